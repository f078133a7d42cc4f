/// A job's account, queue, reservation, priority and time limit.
package struct SchedulingOptions: Sendable, Codable, Hashable {
    /// The signal that warns a program before its time limit, like Slurm's `--signal`.
    package struct Warning: Sendable, Codable, Hashable {
        /// The signals that can be used for the warning.
        package static let signals = ["HUP", "INT", "QUIT", "USR1", "USR2", "ALRM", "TERM", "URG", "XCPU"]

        /// The signal's number.
        package var signal: Int32
        /// How long before the time limit the signal is sent.
        package var grace: Duration

        package init(signal: Int32, grace: Duration) {
            self.signal = signal
            self.grace = grace
        }

        /// The signal's name, such as `USR1`.
        package var signalName: String { SignalName.text(signal) }
    }

    /// The range of the priorities of jobs and queues.
    package static let priorityRange = -1000...1000
    /// The range of a time limit.
    package static let timeLimitRange = Duration.seconds(1) ... .seconds(3650 * 86400)

    /// The account that the job is charged to; nil is the account with the owner's name.
    package var account: AccountID?
    package var queue: QueueID?
    package var reservation: ReservationID?
    /// Jobs with a higher priority start first.
    package var priority = 0
    /// The run time after which the job is killed.
    package var timeLimit: Duration?
    package var warning: Warning?

    // A field that is missing here is not stored.
    private enum CodingKeys: String, CodingKey {
        case account, queue, reservation, priority, warning
        case timeLimit = "longestRun"
    }

    package init() {}
}

extension JobSpecification {
    /// The job's account, queue, reservation, priority and time limit.
    package var scheduling: SchedulingOptions {
        get { givenScheduling ?? SchedulingOptions() }
        set { givenScheduling = newValue == SchedulingOptions() ? nil : newValue }
    }

    /// Whether the job has scheduling options or names a kind of GPU, which agents before version 9 would ignore.
    package var hasSchedulingKeys: Bool { givenScheduling != nil || resources.gpuKind != nil }
}
