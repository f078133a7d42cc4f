import ClusterModel

/// Spreads a change that concerns many views over several batches, so that leases and heartbeats are not delayed.
struct BroadcastQueue {
    static let batchSize = 512

    private var order: [NodeID] = []
    private var waiting: Set<NodeID> = []

    /// Returns the nodes if they are few enough to be woken at once, and otherwise queues them.
    mutating func admit(_ nodes: Set<NodeID>) -> Set<NodeID> {
        guard nodes.count > Self.batchSize else { return nodes }
        for node in nodes where waiting.insert(node).inserted { order.append(node) }
        return []
    }

    /// Removes and returns the nodes that have waited longest.
    mutating func takeBatch() -> [NodeID] {
        let batch = Array(order.prefix(Self.batchSize))
        order.removeFirst(batch.count)
        waiting.subtract(batch)
        return batch
    }
}
