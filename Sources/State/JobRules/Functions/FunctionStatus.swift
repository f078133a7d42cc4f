package import JobModel

/// The status of a function, a job template that runs once per call.
///
/// Users make *direct* calls. The function's *trigger* makes calls for new files in a watched folder or bucket.
package struct FunctionStatus: Sendable, Codable, Equatable {
    /// The maximum number of functions in a cluster.
    package static let countLimit = 1000
    /// A function stops processing new files once this many of its triggered calls have failed.
    package static let failureLimit = 1000
    /// The maximum number of waiting or running direct calls per user and function.
    package static let callerLimit = 200

    /// Increases with each `function apply`.
    package var version = 1
    /// The number of the newest call.
    package var lastCall = 0
    /// How many calls have completed.
    package var completed = 0
    /// The number of calls that the trigger still had to create when it created its newest call, or last counted.
    ///
    /// Autoscaling counts them as demand.
    package var backlog = 0
    /// When the trigger's source was last set.
    ///
    /// The deadline of a call never counts from an earlier time.
    package var triggerSince: Timestamp
}

/// The status that a function call has in addition to its job's state.
package struct CallStatus: Sendable, Codable, Equatable {
    /// Whether the call can or will be retried.
    package enum Phase: String, Sendable, Codable {
        case live
        /// It failed or was cancelled, and `function retry` would run it again.
        case failed
        /// The call waits for the leader to retry it as a new call.
        case due
        /// It was discarded, and its messages are in the trash.
        case trashed
        /// It has completed, or was replaced or discarded.
        case closed
    }

    /// One incarnation of a call in AWS.
    package struct RemoteRun: Sendable, Codable, Equatable {
        package var place: CallPlace
        package var incarnation: Incarnation
        package var attempt: RemoteAttempt
    }

    package var phase = Phase.live
    /// Hashes of the names of the files that triggered the call.
    ///
    /// They keep two versions of one file from being processed concurrently.
    package var names: [UInt64] = []
    /// The places that the call does not try again, because it ran out of time or got no result.
    @OmitEmpty package var abandonedPlaces: [CallPlace] = []
    package var lastRemoteRun: RemoteRun?
    /// What the program of the last attempt has told its caller.
    package var failureMessage: String?
}

extension JobRecord {
    /// Set for a function.
    package var function: FunctionStatus? { flow?.function }
    /// Set for a call of a function.
    package var call: CallStatus? { flow?.call }
    /// The user who made this direct call.
    package var caller: UserID? { specification.files.call?.caller }

    /// Whether this is a call that its function's `atOnce` keeps out of the queue.
    package var isWaitingForOtherCalls: Bool { call != nil && isThrottled }

    /// Whether this is a call with the only copy of a queue's messages.
    package var holdsMessages: Bool { specification.files.call?.holdsMessages == true }

    /// Whether this job is a call whose state, input and result `user` may see without the admin role.
    package func isCall(visibleTo user: UserID) -> Bool { call != nil && (submitter == user || caller == user) }

    /// Whether the record must stay in the state for a retry, because the archive omits the names of input files.
    var isKeptForRetry: Bool {
        call?.phase == .due || call?.phase == .trashed || call?.phase == .failed && caller == nil
    }

    /// The job table's indexes that list this job if it is an ended call.
    var endedCallGroups: [JobGroup] {
        guard let call, let parent else { return [] }
        guard isKeptForRetry, call.phase != .trashed else { return [.endedCalls(of: parent)] }
        return [.endedCalls(of: parent), call.phase == .due ? .dueCalls(of: parent) : .failedCalls(of: parent)]
    }
}
