package import JobModel
import StateCore

/// The commands for functions; a function is paused by a hold, and removed by a cancellation.
package enum FunctionCommand: SubsystemCommand {
    /// Why the leader makes a call.
    package enum Origin: Sendable, Codable, Equatable {
        /// The trigger has found these objects; see ``CallStatus/names`` and ``FunctionStatus/backlog``.
        case trigger(objects: [HandledObjects.Key], names: [UInt64], backlog: Int)
        /// The new call replaces this one, which is due for a retry.
        case retry(of: JobID)
    }

    /// Creates the submitter's function of that name, or replaces its file.
    ///
    /// `skipped` is what counts as handled if the trigger's source is new. It is stale unless `replacing` is still the
    /// version, or 0 for no function.
    indirect case applyFunction(Submission, skipped: HandledObjects?, replacing: Int? = nil)
    /// A user's direct call; a repetition with the same idempotency key finds the first.
    indirect case callFunction(function: JobID, call: Submission)
    /// Marks failed calls for a retry, or takes them off the list; nil means all of them.
    case settleCalls(function: JobID, calls: [JobID]?, retries: Bool, by: UserID, time: Timestamp)
    /// The leader's call, made from that version of the function; the submission's time is that of the arrival.
    ///
    /// It is stale if one of its objects has been handled, so a repeated or late proposal makes no second job.
    indirect case addCall(function: JobID, version: Int, call: Submission, origin: Origin, time: Timestamp)

    /// The commands' names in the replicated log, which must never change.
    package enum CodingKeys: String, CodingKey, CaseIterable {
        case applyFunction, callFunction, settleCalls, addCall
    }

    package var requiredVersion: Int {
        if case .applyFunction(let submission, _, _) = self { return max(10, submission.specification.requiredVersion) }
        return 10
    }

    package var time: Timestamp? {
        switch self {
        case .applyFunction(let submission, _, _), .callFunction(_, let submission): submission.time
        case .settleCalls(_, _, _, _, let time), .addCall(_, _, _, _, let time): time
        }
    }
}
