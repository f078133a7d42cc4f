import AgentConfiguration
import ClusterModel
import ClusterState
import Raft

/// The content of a ``PeerDirectory``; changing one node takes constant time.
struct PeerTable {
    /// One source's entry for a node.
    struct Entry {
        var member: RaftMemberID?
        var address: PeerAddress?
    }

    /// What is remembered of a node that is not in this agent's view.
    struct Lookup {
        /// The last answer of a full replica, and its time.
        var answer: (record: NodeRecord, time: ContinuousClock.Instant)?
        /// When its address was last confirmed, by a full replica or by gossip.
        var confirmed = ContinuousClock.now
    }

    /// The most nodes that are remembered from lookups.
    static let lookupLimit = 512

    private(set) var entries: [NodeID: [PeerDirectory.Source: Entry]] = [:]
    private var claims: [RaftMemberID: [(source: PeerDirectory.Source, node: NodeID)]] = [:]
    private(set) var uplinks: [NodeID: NodeID] = [:]
    private(set) var lookups: [NodeID: Lookup] = [:]
    /// The state from which the replicated entries come.
    private(set) var cluster = ClusterState()
    private(set) var group = Raft.Membership()
    private var contactCache = ContactCache()
    private var contacts: [NodeContact] = []

    /// The most reliable claim to a member ID.
    func claim(to member: RaftMemberID) -> (source: PeerDirectory.Source, node: NodeID)? {
        claims[member]?.min { $0 < $1 }
    }

    mutating func set(_ entry: Entry?, of node: NodeID, from source: PeerDirectory.Source) {
        if let member = entries[node]?[source]?.member {
            claims[member]?.removeAll { $0 == (source, node) }
            if claims[member]?.isEmpty == true { claims[member] = nil }
        }
        entries[node, default: [:]][source] = entry
        if entries[node]?.isEmpty == true { entries[node] = nil }
        if let member = entry?.member { claims[member, default: []].append((source, node)) }
    }

    /// Updates the replicated entries of the nodes that have changed.
    mutating func follow(_ state: ClusterState, group newGroup: Raft.Membership) {
        var changed = Set(state.changedNodes(since: cluster))
        if newGroup != group { changed.formUnion(state.nodes.filter { $0.state == .left }.map(\.node)) }
        if !state.isView { for node in lookups.keys { forgetLookup(of: node) } }
        let newContacts = state.networkView.isEmpty ? [] : contactCache.contacts(in: state)
        if newContacts != contacts { changed.formUnion((contacts + newContacts).map(\.node)) }
        cluster = state
        group = newGroup
        contacts = newContacts
        guard !changed.isEmpty else { return }
        let listed = Dictionary(contacts.map { ($0.node, $0.address) }) { $1 }
        for node in changed {
            // A node that has left is kept while it is in the Raft group, because its vote may be needed.
            let record = state.node(node).flatMap {
                $0.state != .left || newGroup.contains(RaftMemberID(rawValue: $0.member)) ? $0 : nil
            }
            let address =
                record?.owner == nil ? (record?.address ?? listed[node]).flatMap { try? PeerAddress($0) } : nil
            let member = record.map { RaftMemberID(rawValue: $0.member) }
            forgetLookup(of: node)
            uplinks[node] = record?.uplink
            set(address.map { Entry(member: member, address: $0) }, of: node, from: .replicated)
        }
    }

    /// Remembers where a node outside the view is; `record` is nil if gossip gave the address.
    mutating func remember(_ node: NodeID, at address: PeerAddress?, record: NodeRecord?) {
        guard cluster.node(node) == nil else { return }
        if lookups[node] == nil, lookups.count >= Self.lookupLimit,
            let oldest = lookups.min(by: { $0.value.confirmed < $1.value.confirmed })
        {
            forgetLookup(of: oldest.key)
        }
        lookups[node] = Lookup(answer: record.map { ($0, .now) } ?? lookups[node]?.answer)
        let hasLeft = record?.state == .left
        uplinks[node] = hasLeft ? nil : record?.uplink
        set(hasLeft ? nil : address.map { Entry(address: $0) }, of: node, from: .lookedUp)
    }

    mutating func forgetLookup(of node: NodeID) {
        guard lookups.removeValue(forKey: node) != nil else { return }
        uplinks[node] = nil
        set(nil, of: node, from: .lookedUp)
    }
}
