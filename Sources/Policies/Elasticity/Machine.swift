package import MachineRules

/// A place for one machine of a class; it has its name before anybody is asked for it.
package struct Machine: Sendable {
    /// What becomes known of a machine.
    package enum Event: Sendable {
        /// Its agent is a member.
        case joined
        /// Its provider will not start it, and has made nothing.
        case refused
        /// Its provider has made it, and says that it will never run.
        case failed
        /// The cluster has given it up, with its jobs.
        case lost
        /// Its provider has stopped it.
        case stopped
    }

    /// Of its node.
    package let name: String
    /// The number of its class.
    package let classIndex: Int
    package internal(set) var power = Power.off
    /// That run on it.
    package internal(set) var jobCount = 0
    /// When its power last changed, or it was last told to stop.
    package internal(set) var since = 0.0
    /// When it last had a job, or joined.
    package internal(set) var lastUsed = 0.0
    /// While it boots, whether it was suspended; while it stops, whether it will be.
    package internal(set) var suspends = false
    /// Whether it stays on whatever the jobs and the budgets say.
    package internal(set) var isScaleDownDisabled = false
    /// Whether only somebody else starts it.
    package internal(set) var isScaleUpDisabled = false
}
