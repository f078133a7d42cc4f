package import ClusterModel

/// The power state of a machine.
package enum PowerState: String, Sendable, Codable {
    case off, suspended
    /// The machine was requested from its provider, and has not joined yet.
    case booting
    case on
    /// It is on and takes no more jobs.
    case draining
    /// The machine was told to stop, and costs money until it has stopped.
    case stopping

    /// Whether it costs money.
    package var isBilled: Bool { self != .off && self != .suspended }
}

/// The state of one autoscaled machine, which is stored before its provider is called.
package struct MachineRecord: Sendable, Codable, Equatable {
    /// A manual start or stop, which the autoscaler does not undo.
    package enum ManualOverride: String, Sendable, Codable { case started, stopped }

    /// The name of the machine's node.
    package let name: NodeID
    /// The name of the machine's class.
    package let className: String
    package var power = PowerState.off
    /// When the power state last changed, not counting a drain.
    package var since: Timestamp
    /// Whether a booting machine is resuming from suspension, or a stopping machine is being suspended.
    package var suspends = false
    /// Distinguishes this machine from earlier and later ones of the same name; empty while it is off.
    package var token = ""
    /// The PEM public key of its issued certificate; nil before enrolment, or if it has its own certificate.
    package internal(set) var key: String?
    package var manualOverride: ManualOverride?
    /// Whether the scheduler of an external class has held or released the machine; nil if it has done neither.
    package internal(set) var isHeld: Bool?
    /// When the machine's drain began.
    package var drained: Timestamp?
    /// When the provider's notice to reclaim the machine arrived.
    package internal(set) var reclaimed: Timestamp?
    /// A message that describes the latest scaling decision about the machine.
    package var reason = ""

    private enum CodingKeys: String, CodingKey {
        case name, className, power, since, suspends, token, key, drained, reclaimed, reason, isHeld
        case manualOverride = "hand"
    }

    /// Creates the record of a machine that is off.
    package init(_ name: NodeID, of className: String, at time: Timestamp) {
        self.name = name
        self.className = className
        since = time
    }

    /// Whether another scheduler may have jobs on the machine, so that it must not be stopped.
    ///
    /// A machine with its own agent may have run since before its class was made, so it needs an explicit release.
    package func isClaimed(in settings: ClassSettings) -> Bool {
        settings.isExternal == true && isHeld ?? (!settings.nodes.isEmpty && power.isBilled)
    }
}

/// The measurements, failures and spending of a machine class; all times are in seconds.
package struct ClassHistory: Sendable, Codable, Equatable {
    /// The spending in one budget period.
    package struct Spending: Sendable, Codable, Equatable {
        /// The amount in the currency of the class.
        package var amount: Double
        /// The end of the period.
        package var end: Double
        /// Whether administrators were warned that the budget is nearly spent.
        package var hasWarned: Bool

        package init(amount: Double, end: Double, hasWarned: Bool) {
            self.amount = amount
            self.end = end
            self.hasWarned = hasWarned
        }
    }

    /// The measured time until a new machine takes jobs; nil until a boot has been measured.
    package var boot: Double?
    /// The measured time until a suspended machine takes jobs.
    package var wake: Double?
    /// The allocatable vCPUs, as most recently reported by a machine of the class.
    package var vcpus: VCPUCount?
    /// The allocatable memory, as most recently reported by a machine of the class.
    package var memory: ByteCount?
    /// The number of GPUs, as most recently reported by a machine of the class.
    package var gpus: Int?
    /// The spending of the current day, followed by the spending of the current month.
    package var spendings: [Spending] = []
    /// The time up to which spending has been counted.
    package var chargedUntil: Double?
    /// The end of the backoff after a failure.
    package var pausedUntil = 0.0
    /// When the last round of failures began; machines that fail together count as one round.
    package var lastFailure = 0.0
    /// The number of rounds of failed starts since a machine last joined.
    package var failureCount = 0
    /// The number of rounds in which machines were lost soon after they joined.
    package var flapCount = 0
    /// The message of the latest failure, which is cleared when a machine joins.
    package var complaint: String?

    package init() {}
}

/// Records which node has the job output of a machine that was stopped.
package struct OutputCopyRecord: Sendable, Codable, Equatable {
    package var machine: NodeID
    /// The node that has a copy of the output, or the machine itself if no copy was made.
    package var keeper: NodeID
    /// The record covers the jobs that were placed on the machine before this time.
    package var until: Timestamp

    package init(machine: NodeID, keeper: NodeID, until: Timestamp) {
        self.machine = machine
        self.keeper = keeper
        self.until = until
    }
}
