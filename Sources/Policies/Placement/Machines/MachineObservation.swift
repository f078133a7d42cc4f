package import JobModel
package import ClusterState

/// What a leader knows of machines beside the replicated state.
package struct MachineObservation: Sendable {
    /// How long ago each node asked for its right to run; only those that have in this reign.
    package var silences: [NodeID: Duration] = [:]
    /// Nodes to which nothing goes now.
    package var suspects: Set<NodeID> = []
    /// Nodes that must not be stopped, since they vote.
    package var voters: Set<NodeID> = []
    /// What providers have answered; each counts only while its machine is at that step.
    package var reports: [MachineStep: MachineReport] = [:]

    /// Whether to decide as if no class were paused, to see what would be done.
    package var ignoresPauses = false

    /// Knows nothing.
    package init() {}
}

/// One stretch in the life of one machine; what was learnt in it says nothing about any other.
package struct MachineStep: Sendable, Hashable {
    /// Of the machine.
    package let name: NodeID
    private let token: String
    private let power: Power
    private let since: Timestamp
    private let drained: Timestamp?

    /// That at which a machine is.
    package init(_ record: MachineRecord) {
        name = record.name
        token = record.token
        power = record.power
        since = record.since
        drained = record.drained
    }
}

/// What came of an order, or was seen at a provider.
package enum MachineReport: Sendable, Equatable {
    /// The provider will not start it and has made nothing; in its words.
    case refused(String)
    /// It is there and will never run; in the provider's words.
    case failed(String)
    /// Its provider has announced its end.
    case reclaimed
    /// It is suspended.
    case suspended
    /// The provider does not have it.
    case gone
    /// What its jobs wrote is on another node; nil: it could not be fetched.
    case emptied(keeper: NodeID?)
}
