package import MachineRules

/// A slot for one machine of a class, which is named before the machine is requested from a provider.
package struct Machine: Sendable {
    /// An observed change in a machine's state.
    package enum Event: Sendable {
        /// The machine's agent has joined the cluster.
        case joined
        /// The provider refused the request and created nothing.
        case refused
        /// The provider created the machine, but reports that it will never run.
        case failed
        /// The cluster has declared the node lost.
        case lost
        /// The provider has stopped the machine.
        case stopped
    }

    /// The node name.
    package let name: String
    /// An index into ``Fleet/classes``.
    package let classIndex: Int
    package internal(set) var power = PowerState.off
    /// The number of jobs that run on the machine.
    package internal(set) var jobCount = 0
    /// When the power state last changed, or the stop order was last repeated.
    package internal(set) var since = 0.0
    /// When the machine last had a job, or joined.
    package internal(set) var lastUsed = 0.0
    /// Whether a booting machine is resuming from suspension, or a stopping one is being suspended.
    package internal(set) var suspends = false
    /// Whether the machine stays on regardless of demand and budgets.
    package internal(set) var isScaleDownDisabled = false
    /// Whether the autoscaler must not start the machine.
    package internal(set) var isScaleUpDisabled = false
}
