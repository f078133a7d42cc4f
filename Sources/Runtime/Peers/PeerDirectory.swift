package import AgentConfiguration
package import ClusterModel
package import Raft
import Synchronization

/// The addresses and Raft member IDs of the other agents.
///
/// There are three sources, none of which is always correct or available: the replicated node records, the join reply,
/// and incoming calls. All their addresses are kept, ordered by reliability. A wrong address is harmless, because the
/// peer's certificate is verified before a connection is used. The mapping from member to node decides who may send
/// messages as that member, so a less reliable source never overrides it.
package final class PeerDirectory: Sendable {
    /// The sources of information, the most reliable first.
    package enum Source: Int, Sendable, Comparable, CaseIterable {
        /// The replicated node records.
        case replicated
        /// A join reply, or an accepted join request.
        case joined
        /// An authenticated call from the agent itself.
        case contact

        package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
    }

    /// One source's entry for a node.
    private struct SourceEntry {
        var member: RaftMemberID?
        var address: PeerAddress?
    }

    private struct State {
        var sourceEntries: [NodeID: [Source: SourceEntry]] = [:]
        var lineage: UInt64? = 0
        var uplinks: [NodeID: NodeID] = [:]
        var ownAddress: PeerAddress?
        /// Derived from the claims.
        var nodes: [RaftMemberID: (node: NodeID, source: Source)] = [:]

        mutating func deriveMembers() {
            nodes = [:]
            for (node, claims) in sourceEntries.sorted(by: { $0.key < $1.key }) {
                for (source, claim) in claims {
                    guard let member = claim.member else { continue }
                    if let owner = nodes[member], owner.source <= source { continue }
                    nodes[member] = (node, source)
                }
            }
        }
    }

    /// Nodes beyond this limit are ignored.
    let nodeLimit: Int
    private let state = Mutex(State())

    package init(nodeLimit: Int = 4096) { self.nodeLimit = nodeLimit }

    /// The ID of the cluster history that this agent belongs to; nil until it has a log or has joined.
    ///
    /// `godwitd recover` starts a new lineage. Raft traffic from agents of another lineage is refused.
    package var lineage: UInt64? {
        get { state.withLock(\.lineage) }
        set { state.withLock { $0.lineage = newValue } }
    }

    /// This agent's advertised address; nil until it listens.
    package var ownAddress: PeerAddress? {
        get { state.withLock(\.ownAddress) }
        set { state.withLock { $0.ownAddress = newValue } }
    }

    /// Maps each user-owned node to its uplink, the agent through which it is reached.
    ///
    /// Such nodes have no addresses here.
    package var uplinks: [NodeID: NodeID] {
        get { state.withLock(\.uplinks) }
        set { state.withLock { $0.uplinks = newValue } }
    }

    /// Updates a source's entry for a node; a nil argument keeps the old value.
    ///
    /// - Returns: false if the directory is full, or the member belongs to another node.
    @discardableResult
    package func learn(
        _ node: NodeID,
        member: RaftMemberID? = nil,
        address: PeerAddress? = nil,
        from source: Source
    ) -> Bool {
        state.withLock { state in
            let existingClaim = state.sourceEntries[node]?[source]
            // Fast path: this is called for every batch of Raft messages, usually with unchanged values.
            if let existingClaim, member == nil || existingClaim.member == member,
                address == nil || existingClaim.address == address
            {
                return true
            }
            if state.sourceEntries[node] == nil, state.sourceEntries.count >= nodeLimit { return false }
            if let member, let owner = state.nodes[member], owner.node != node, owner.source <= source { return false }
            state.sourceEntries[node, default: [:]][source] = SourceEntry(
                member: member ?? existingClaim?.member,
                address: address ?? existingClaim?.address
            )
            state.deriveMembers()
            return true
        }
    }

    /// Replaces all entries of a source.
    package func replace(with entries: [PeerMember], from source: Source) {
        state.withLock { state in
            for node in state.sourceEntries.keys { state.sourceEntries[node]?[source] = nil }
            for entry in entries {
                guard state.sourceEntries[entry.node] != nil || state.sourceEntries.count < nodeLimit else { continue }
                state.sourceEntries[entry.node, default: [:]][source] = SourceEntry(
                    member: entry.member,
                    address: entry.address
                )
            }
            state.sourceEntries = state.sourceEntries.filter { !$0.value.isEmpty }
            state.deriveMembers()
        }
    }

    /// Forgets a node that has left.
    package func forget(_ node: NodeID) {
        state.withLock { state in
            state.sourceEntries[node] = nil
            state.deriveMembers()
        }
    }

    /// The node with this Raft member ID.
    package func node(of member: RaftMemberID) -> NodeID? { state.withLock { $0.nodes[member]?.node } }

    /// The node's current Raft member ID, according to the most reliable source.
    func member(of node: NodeID) -> RaftMemberID? {
        state.withLock { state in
            state.sourceEntries[node]?.sorted { $0.key < $1.key }.lazy.compactMap(\.value.member).first
        }
    }

    /// The node's known addresses without duplicates, the most reliable first.
    package func addresses(of node: NodeID) -> [PeerAddress] {
        state.withLock { state in
            var addresses: [PeerAddress] = []
            for (_, claim) in (state.sourceEntries[node] ?? [:]).sorted(by: { $0.key < $1.key }) {
                if let address = claim.address, !addresses.contains(address) { addresses.append(address) }
            }
            return addresses
        }
    }

    /// All known nodes that are not user-owned, sorted by name.
    package var nodes: [NodeID] { state.withLock { $0.sourceEntries.keys.sorted() } }
}
