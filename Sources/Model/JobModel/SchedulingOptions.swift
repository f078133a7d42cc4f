/// On which terms a job waits and runs.
package struct SchedulingOptions: Sendable, Codable, Hashable {
    /// What tells a program that its time is nearly over.
    package struct Warning: Sendable, Codable, Hashable {
        /// The signals that programs take for such news.
        package static let signals = ["HUP", "INT", "QUIT", "USR1", "USR2", "ALRM", "TERM", "URG", "XCPU"]

        /// Its number.
        package var signal: Int32
        /// How long before the end it is sent.
        package var grace: Duration

        package init(signal: Int32, grace: Duration) {
            self.signal = signal
            self.grace = grace
        }

        /// Such as `USR1`.
        package var signalName: String { SignalName.text(signal) }
    }

    /// The priorities of jobs and of queues.
    package static let priorities = -1000...1000
    /// The range of a time limit.
    package static let runs = Duration.seconds(1) ... .seconds(3650 * 86400)

    /// Nil is the account that has the owner's name.
    package var account: AccountID?
    package var queue: QueueID?
    package var reservation: ReservationID?
    /// Higher ones start first.
    package var priority = 0
    /// The job is killed when it has run so long.
    package var timeLimit: Duration?
    package var warning: Warning?

    // A field that is missing here is not stored.
    private enum CodingKeys: String, CodingKey {
        case account, queue, reservation, priority, warning
        case timeLimit = "longestRun"
    }

    /// Those of a job that says nothing.
    package init() {}
}

extension JobSpecification {
    /// On which terms it waits and runs.
    package var scheduling: SchedulingOptions {
        get { givenScheduling ?? SchedulingOptions() }
        set { givenScheduling = newValue == SchedulingOptions() ? nil : newValue }
    }

    /// Whether it has terms or names a kind of GPU, which agents before version 9 would overlook.
    package var hasSchedulingKeys: Bool { givenScheduling != nil || resources.gpuKind != nil }
}
