package import JobModel

/// A question about the whole state, which a worker asks the leader because the answer is too rare or big for its view.
package protocol StateQuery: Sendable, Codable {
    associatedtype Answer: Sendable, Codable

    /// The query's name on the wire.
    static var name: String { get }

    /// Computes the answer for the asking node.
    func answer(in state: ClusterState, for node: NodeID) -> Answer
}

extension ClusterState {
    /// Whether this is the view of a worker of the cluster, and neither the whole state nor an owned node's view.
    package var isWorkerView: Bool { viewParts?.isEmpty == false }
}
