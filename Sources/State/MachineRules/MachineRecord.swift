package import ClusterModel

/// The power state of a machine.
package enum PowerState: String, Sendable, Codable {
    case off, suspended
    /// It was asked for and has not joined.
    case booting
    case on
    /// It is on and takes no more jobs.
    case draining
    /// It was told to stop, and is paid for until it has.
    case stopping

    /// Whether it costs money.
    package var isPaid: Bool { self != .off && self != .suspended }
}

/// What the cluster knows of one machine; it is stored before anybody is asked for the machine.
package struct MachineRecord: Sendable, Codable, Equatable {
    /// What somebody has done to a machine, which the leader does not undo.
    package enum ManualOverride: String, Sendable, Codable { case started, stopped }

    /// That of its node.
    package let name: NodeID
    /// Of its class.
    package let className: String
    package var power = PowerState.off
    /// When it was last told to start or to stop, or had done so; draining does not count.
    package var since: Timestamp
    /// While it boots, whether it was suspended; while it stops, whether it will be.
    package var suspends = false
    /// Tells it from earlier and later machines of its name; empty while it is off.
    package var token = ""
    /// The public key for which it was given its certificate, in PEM; nil before that, and with one of its own.
    package internal(set) var key: String?
    package var manualOverride: ManualOverride?
    /// Since when it is draining.
    package var drained: Timestamp?
    /// When it was heard that its provider takes it back.
    package internal(set) var reclaimed: Timestamp?
    /// The last decision about it, as a sentence.
    package var reason = ""

    private enum CodingKeys: String, CodingKey {
        case name, className, power, since, suspends, token, key, drained, reclaimed, reason
        case manualOverride = "hand"
    }

    /// Of a machine that is off.
    package init(_ name: NodeID, of className: String, at time: Timestamp) {
        self.name = name
        self.className = className
        since = time
    }
}

/// What leaders have learnt about a class, and spent on it; moments and lengths are seconds.
package struct ClassHistory: Sendable, Codable, Equatable {
    /// What is spent in one period.
    package struct Spending: Sendable, Codable, Equatable {
        /// In the currency of its class.
        package var amount: Double
        /// Of the period.
        package var end: Double
        /// Whether administrators were told that the budget nears its end.
        package var hasWarned: Bool

        package init(amount: Double, end: Double, hasWarned: Bool) {
            self.amount = amount
            self.end = end
            self.hasWarned = hasWarned
        }
    }

    /// Until a new machine takes jobs; nil before one was timed.
    package var boot: Double?
    /// The same for one that was suspended.
    package var wake: Double?
    /// What the last machine really had for jobs.
    package var vcpus: VCPUCount?
    /// What the last machine really had for jobs.
    package var memory: ByteCount?
    /// What the last machine really had.
    package var gpus: Int?
    /// Of the day, then of the month.
    package var spendings: [Spending] = []
    /// The moment up to which they count.
    package var chargedUntil: Double?
    /// No machine is started before.
    package var pausedUntil = 0.0
    /// The beginning of the last round of failures.
    package var lastFailure = 0.0
    /// Rounds of failed starts since a machine last joined.
    package var failureCount = 0
    /// Rounds of machines lost soon after they joined.
    package var flapCount = 0
    /// The last failure as a sentence, until a machine joins.
    package var complaint: String?

    package init() {}
}

/// Says where the output is that jobs have written on a machine before it went.
package struct OutputKeeper: Sendable, Codable, Equatable {
    package var machine: NodeID
    /// The node that has a copy; the machine itself when none has.
    package var keeper: NodeID
    /// Of jobs that came to the machine before this moment.
    package var until: Timestamp

    package init(machine: NodeID, keeper: NodeID, until: Timestamp) {
        self.machine = machine
        self.keeper = keeper
        self.until = until
    }
}
