package import JobModel
import NodeRules

/// The nodes that have a copy of a checkpoint, and those that are asked to fetch one.
package struct CheckpointCopies: Sendable, Codable, Equatable {
    /// The nodes with a durable copy, in the order in which they got it; never empty in a catalog.
    package internal(set) var holders: [NodeID]
    /// The nodes that are asked to fetch a copy from a holder, sorted.
    package internal(set) var wanted: [NodeID] = []
    /// The nodes that could not store a copy, sorted.
    package internal(set) var declined: [NodeID] = []
    /// When and how often each node in ``declined`` refused, where that is known.
    @OmitEmpty package internal(set) var declines: [CopyDecline] = []

    init(holders: [NodeID]) { self.holders = holders }

    /// A node's latest refusal of a copy; nil if none is recorded.
    package func decline(of node: NodeID) -> CopyDecline? { declines.first { $0.node == node } }

    mutating func noteDecline(of node: NodeID, at time: Timestamp) {
        let count = decline(of: node)?.count ?? 0
        forgetDecline(of: node)
        declined = (declined + [node]).sorted()
        let all = declines + [CopyDecline(node: node, last: time, count: count + 1)]
        declines = all.sorted { $0.node < $1.node }
    }

    mutating func forgetDecline(of node: NodeID) {
        declined.removeAll { $0 == node }
        declines.removeAll { $0.node == node }
    }
}

/// A node's refusals to store a copy of one checkpoint.
package struct CopyDecline: Sendable, Codable, Equatable {
    package var node: NodeID
    /// The time of the latest refusal.
    package var last: Timestamp
    /// The number of refusals.
    package var count: Int
}

extension CatalogEntry {
    /// The nodes with a durable copy of the files.
    package var holders: [NodeID] { copies?.holders ?? [node] }

    /// The nodes that are asked to fetch a copy from a holder.
    package var wantedCopies: [NodeID] { copies?.wanted ?? [] }

    /// Whether a quorum of the requested copies is durable, so that the checkpoint survives the loss of its node.
    ///
    /// An unencrypted checkpoint is never copied, so it counts as safe at once.
    package func isSafe(replicas: Int) -> Bool {
        seal == nil || holders.count >= Self.quorum(replicas: replicas)
    }

    /// The majority of all copies, which are the original and its `replicas`.
    package static func quorum(replicas: Int) -> Int { (replicas + 1) / 2 + 1 }

    mutating func changeCopies(_ change: (inout CheckpointCopies) -> Void) {
        var changed = copies ?? CheckpointCopies(holders: [node])
        change(&changed)
        copies = changed == CheckpointCopies(holders: [node]) ? nil : changed
    }
}

extension NodeTable {
    /// Whether a live node has the checkpoint; always true for a standalone agent, whose node table is empty.
    func hasLiveCopy(_ entry: CatalogEntry) -> Bool {
        all.isEmpty || entry.holders.contains { self[$0]?.state.isLive == true }
    }

    /// The live nodes that have the checkpoint.
    func liveHolders(of entry: CatalogEntry) -> [NodeID] {
        all.isEmpty ? entry.holders : entry.holders.filter { self[$0]?.state.isLive == true }
    }

    /// Whether a node has the checkpoint, or can fetch it from a live node.
    func canRestore(_ entry: CatalogEntry, on node: NodeID) -> Bool {
        entry.holders.contains(node) || (entry.seal != nil && hasLiveCopy(entry))
    }
}
