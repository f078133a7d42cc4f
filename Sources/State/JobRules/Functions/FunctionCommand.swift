package import JobModel
import StateCore

/// The commands for functions, which are job templates that run once per call.
///
/// To pause or remove a function, the ordinary commands that hold or cancel a job are used.
package enum FunctionCommand: SubsystemCommand {
    /// Why the leader makes a call.
    package enum Origin: Sendable, Codable, Equatable {
        /// The trigger has found these objects; see ``CallStatus/names`` and ``FunctionStatus/backlog``.
        case trigger(objects: [HandledObjects.Key], names: [UInt64], backlog: Int)
        /// The new call replaces the given call, which is due for a retry.
        case retry(of: JobID)
    }

    /// Creates the submitter's function of that name, or replaces its specification.
    ///
    /// `skipped` lists the objects to treat as handled if the trigger's source is new. The command is refused as stale
    /// unless `replacing` is the function's current version, or 0 if the function does not exist yet.
    indirect case applyFunction(Submission, skipped: HandledObjects?, replacing: Int? = nil)
    /// A user's direct call.
    ///
    /// Repeating it with the same idempotency key returns the first call.
    indirect case callFunction(function: JobID, call: Submission)
    /// Marks failed calls for a retry, or discards them.
    ///
    /// If `calls` is nil, this applies to all failed calls.
    case retryOrDiscardCalls(function: JobID, calls: [JobID]?, retries: Bool, by: UserID, time: Timestamp)
    /// A call that the leader creates from the given version of the function.
    ///
    /// The submission's time is when the input arrived. The command is refused as stale if one of its objects has been
    /// handled, so a repeated or late proposal cannot create a second job.
    indirect case addCall(function: JobID, version: Int, call: Submission, origin: Origin, time: Timestamp)
    /// Updates ``FunctionStatus/backlog`` while the function makes no calls.
    case setBacklog(function: JobID, backlog: Int, time: Timestamp)
    /// Begins a waiting call in AWS; `node` relays its files, and `reason` completes a sentence after "because".
    case sendCall(job: JobID, place: CallPlace, node: NodeID, attempt: RemoteAttempt, reason: String, time: Timestamp)
    /// Records why a call's program says that it has failed; the exit is reported next.
    case explainFailure(job: JobID, incarnation: Incarnation, message: String, time: Timestamp)

    /// The commands' names in the replicated log, which must never change.
    package enum CodingKeys: String, CodingKey, CaseIterable {
        case applyFunction, callFunction, addCall, setBacklog
        case retryOrDiscardCalls = "settleCalls"
        case sendCall, explainFailure
    }

    package var requiredVersion: Int {
        if case .sendCall = self { return 11 }
        if case .explainFailure = self { return 11 }
        if case .applyFunction(let submission, _, _) = self { return max(10, submission.specification.requiredVersion) }
        if case .setBacklog = self { return 11 }
        return 10
    }

    package var time: Timestamp? {
        switch self {
        case .applyFunction(let submission, _, _), .callFunction(_, let submission): submission.time
        case .sendCall(_, _, _, _, _, let time): time
        case .retryOrDiscardCalls(_, _, _, _, let time), .addCall(_, _, _, _, let time): time
        case .setBacklog(_, _, let time), .explainFailure(_, _, _, let time): time
        }
    }
}
