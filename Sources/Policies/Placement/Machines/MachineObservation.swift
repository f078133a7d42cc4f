package import JobModel
package import ClusterState

/// The leader's volatile knowledge of machines, which is not in the replicated state.
package struct MachineObservation: Sendable {
    /// The time since each node last renewed its lease, for the nodes that have done so in this term.
    package var heartbeatAges: [NodeID: Duration] = [:]
    /// Unresponsive nodes, which get no new jobs.
    package var suspects: Set<NodeID> = []
    /// The Raft voters, which must not be stopped.
    package var voters: Set<NodeID> = []
    /// The providers' reports, each valid only while its machine remains in the same lifecycle phase
    /// (`MachinePhaseID`).
    package var reports: [MachinePhaseID: MachineReport] = [:]

    /// Whether to decide as if no class were paused, to see what would be done.
    package var ignoresPauses = false

    package init() {}
}

/// Identifies one phase of one machine's lifecycle, so that a stale report cannot apply to a later phase.
package struct MachinePhaseID: Sendable, Hashable {
    /// The machine's name.
    package let name: NodeID
    private let token: String
    private let power: PowerState
    private let since: Timestamp
    private let drainedAt: Timestamp?

    /// The current step of a machine.
    package init(_ record: MachineRecord) {
        name = record.name
        token = record.token
        power = record.power
        since = record.since
        drainedAt = record.drained
    }
}

/// The result of a provider operation, or a state observed at the provider.
package enum MachineReport: Sendable, Equatable {
    /// The provider refused with this message, and created nothing.
    case refused(String)
    /// The machine exists but will never run, according to this message from the provider.
    case failed(String)
    /// The provider has announced that it will reclaim the machine.
    case reclaimed
    case suspended
    /// The machine does not exist at the provider.
    case gone
    /// The output of the machine's jobs was moved to the node `keeper`; nil means that the output could not be fetched.
    case outputEvacuated(keeper: NodeID?)
}
