package import ClusterModel
package import StateCore

/// The nodes by name.
package struct NodeTable: Sendable, Equatable {
    /// All nodes, kept sorted by name because readers often need the whole list.
    package private(set) var all: [NodeRecord] = []
    /// The highest Raft member ID that any node has had.
    package private(set) var lastMember: UInt64
    private var index = NodeIndex()

    /// Creates the table from stored records.
    package init(_ records: [NodeRecord] = [], lastMember: UInt64 = 0) {
        self.lastMember = lastMember
        for record in records { self[record.node] = record }
    }

    /// The record of a node.
    package private(set) subscript(node: NodeID) -> NodeRecord? {
        get {
            let position = position(of: node)
            return position < all.count && all[position].node == node ? all[position] : nil
        }
        set {
            let position = position(of: node)
            let isKnown = position < all.count && all[position].node == node
            index.replace(isKnown ? all[position] : nil, by: newValue)
            switch (newValue, isKnown) {
            case (let record?, true): all[position] = record
            case (let record?, false): all.insert(record, at: position)
            case (nil, true): all.remove(at: position)
            case (nil, false): break
            }
        }
    }

    /// The nodes that belong to the cluster rather than to a user, sorted by name.
    package var members: [NodeRecord] { hasOwnedNodes ? all.filter { $0.owner == nil } : all }

    /// Whether a user owns any of the nodes.
    package var hasOwnedNodes: Bool { index.ownedCount > 0 }

    /// The sites of all records, sorted.
    package var sites: [SiteID] { index.nodesBySite.keys.sorted() }

    /// The lowest state format among the live nodes that no user owns.
    package var commonVersion: Int? { index.liveCountsByVersion.keys.min() }

    /// The records of a site, sorted by name.
    package func nodes(in site: SiteID) -> [NodeRecord] { (index.nodesBySite[site] ?? []).compactMap { self[$0] } }

    /// Whether a site has a record that satisfies a predicate.
    package func hasNode(in site: SiteID, where isWanted: (NodeRecord) -> Bool) -> Bool {
        for node in index.nodesBySite[site] ?? [] {
            if let record = self[node], isWanted(record) { return true }
        }
        return false
    }

    /// The nodes that were added, changed or removed between two tables, sorted.
    ///
    /// It takes constant time if no record was written, and otherwise compares one pointer for each unchanged node.
    package func changed(since older: NodeTable) -> [NodeID] {
        guard all != older.all else { return [] }
        var old = 0
        var new = 0
        var names: [NodeID] = []
        while old < older.all.count, new < all.count {
            if older.all[old] == all[new] {
                old += 1
                new += 1
                continue
            }
            let oldName = older.all[old].node
            let newName = all[new].node
            names.append(min(oldName, newName))
            if oldName <= newName { old += 1 }
            if newName <= oldName { new += 1 }
        }
        return names + (older.all[old...] + all[new...]).map(\.node)
    }

    /// Removes and then stores records without any check, for a view or a hypothetical state.
    package mutating func replace(_ records: [NodeRecord], removing removed: [NodeID] = []) {
        for node in removed { self[node] = nil }
        for record in records { self[record.node] = record }
    }

    /// The index at which a node's record is stored, or would be inserted.
    private func position(of node: NodeID) -> Int { all.firstSortedIndex { $0.node >= node } }

    /// Whether a node is being drained.
    package func isDraining(_ node: NodeID?) -> Bool { node.flatMap { self[$0]?.isDraining } ?? false }
}

extension NodeTable {
    /// The maximum number of nodes, not counting those that have left.
    package static let limit = 16_384
    /// The maximum while every node is in the Raft group.
    package static let limitWithoutViews = 1024

    /// The node with a Raft member ID; nil if there is none, or it has left.
    package func node(withMember member: UInt64) -> NodeRecord? {
        index.node(withMember: member).flatMap { self[$0] }
    }

    /// Applies a registration in a cluster of the given state version, and returns whether the record changed.
    package mutating func register(
        _ registration: NodeRegistration,
        version: Int,
        audit: inout AuditLog
    ) throws(Refusal) -> Bool {
        try check(registration)
        let node = registration.node
        var registration = registration
        registration.labels.sort { $0.key < $1.key }
        let existing = self[node]
        if let existing, existing.state != .left, existing.owner?.user != registration.owner?.user {
            throw Refusal(.conflict, "The name \(node) belongs to another node. Choose another name.")
        }
        if let existing, existing.state.isLive, existing.member != registration.member {
            throw Refusal(
                .conflict,
                "Node \(node) is \(existing.state.rawValue) as member \(existing.member), so member \(registration.member) "
                    + "cannot use that name. If its disk was replaced, wait until it is lost, or remove it with `godwit "
                    + "node remove \(node)`."
            )
        }
        if let holder = self.node(withMember: registration.member), holder.node != node {
            throw Refusal(
                .conflict,
                "Member \(registration.member) is node \(holder.node). A new node needs a number of its own: join "
                    + "again."
            )
        }
        guard registration.speaks >= version else {
            throw Refusal(
                .conflict,
                "Node \(node) runs godwitd \(registration.version), which knows version \(registration.speaks) of the "
                    + "state, and the cluster is at version \(version). Install a newer godwitd there."
            )
        }
        let otherNodeCount = index.currentCount - (existing == nil || existing?.state == .left ? 0 : 1)
        guard otherNodeCount < (StateFeature.workerViews.exists(in: version) ? Self.limit : Self.limitWithoutViews)
        else {
            throw Refusal(.exhausted, "The cluster has \(otherNodeCount) nodes, which is the maximum.")
        }
        var record = existing ?? NodeRecord(registration)
        record.update(registration)
        lastMember = max(lastMember, registration.member)
        guard record != existing else { return false }
        self[node] = record
        auditRegistration(record, after: existing, at: registration.time, audit: &audit)
        record.auditGPUHealth(since: existing, at: registration.time, in: &audit)
        return true
    }

    private func check(_ registration: NodeRegistration) throws(Refusal) {
        func require(_ condition: Bool, _ what: String) throws(Refusal) {
            guard condition else { throw Refusal(.invalid, "Node \(registration.node) cannot register: \(what).") }
        }
        try require(isDNSLabel(registration.node.rawValue), "its name is not a DNS label")
        try require(isDNSLabel(registration.site.rawValue), "its site is not a DNS label")
        try require(registration.member != 0, "its member number is 0")
        try require((3...300).contains(registration.address.utf8.count), "its address is not host:port")
        try require(
            registration.vcpus.rawValue.isFinite && (0...65_536).contains(registration.vcpus.rawValue),
            "it has \(registration.vcpus) vCPUs"
        )
        try require(registration.memory >= .zero, "its memory is negative")
        try require((0...4096).contains(registration.deviceCount), "it has \(registration.deviceCount) devices")
        if let gpus = registration.gpus {
            let areShort = gpus.allSatisfy { $0.model?.utf8.count ?? 0 <= 256 }
            try require(areShort && gpus.count == registration.deviceCount, "the list of its devices is wrong")
        }
        if let devices = registration.gpuDevices {
            let counts: Set<Int> = [devices.count, Set(devices.map(\.id)).count, Set(devices.map(\.index)).count]
            let areValid = devices.allSatisfy(\.isValid)
            try require(areValid && counts == [registration.deviceCount], "the list of its GPUs is wrong")
        }
        if let network = registration.network {
            try require(
                network.subnet.network == network.subnet && network.subnet.contains(network.range.first)
                    && network.subnet.contains(network.range.last) && network.range.first <= network.range.last,
                "the range of its network is not within the subnet"
            )
        }
        if let platform = registration.platform {
            try require(
                (1...32).contains(platform.architecture.utf8.count),
                "its architecture name must have 1 to 32 bytes"
            )
            try require(platform.stateSize >= 0, "the size of its processor state is negative")
        }
        let keys = Set(registration.labels.map(\.key))
        let isCountRight = keys.count == registration.labels.count && keys.count <= 64
        try require(isCountRight, "it has more than 64 labels, or a duplicate key")
        let longest = registration.labels.map { max($0.key.utf8.count, $0.value.utf8.count) }.max() ?? 0
        try require(longest <= 1024 && registration.version.utf8.count <= 64, "a label or its version is too long")
    }

    private func auditRegistration(
        _ record: NodeRecord,
        after existing: NodeRecord?,
        at time: Timestamp,
        audit: inout AuditLog
    ) {
        let details = "member \(record.member), site \(record.site), \(record.role.rawValue), \(record.address)"
        let what: String? =
            switch (existing?.state, record.state) {
            case (nil, _), (.left, _): "Node \(record.node) joined the cluster (\(details))."
            case (.lost, _): "Node \(record.node) came back (\(details))."
            case (.joining, .active): "Node \(record.node) is ready."
            default:
                existing?.address == record.address || record.owner != nil
                    ? nil : "Node \(record.node) moved to \(record.address)."
            }
        if let what {
            audit.add(what, reason: Reason(.nodeRegistered, node: record.node), by: "node:\(record.node)", at: time)
        }
    }

    /// Removes a node permanently; the caller has checked that no jobs or data depend on it.
    package mutating func leave(_ departure: NodeDeparture, audit: inout AuditLog) {
        let node = departure.node
        self[node]?.fields.state = .left
        self[node]?.fields.since = departure.time
        self[node]?.fields.reason = departure.by.map { "Removed by \($0)." } ?? "It left by itself."
        audit.add(
            "Node \(node) left the cluster.",
            reason: Reason(.nodeLeft, node: node),
            by: departure.by?.rawValue ?? "node:\(node)",
            at: departure.time
        )
    }

    /// Declares a node lost, and returns a message about the loss.
    package mutating func declareLost(
        _ node: NodeID,
        reason: String,
        at time: Timestamp,
        audit: inout AuditLog
    ) throws(Refusal) -> String {
        var record = try requireNode(node)
        guard record.state.isLive else { throw Refusal(.stale, "Node \(node) is \(record.state.rawValue).") }
        record.fields.state = .lost
        record.fields.since = time
        record.fields.reason = reason
        self[node] = record
        let why = reason.isEmpty ? "" : ": " + (reason.hasSuffix(".") ? String(reason.dropLast()) : reason)
        let sentence = "Node \(node) is lost\(why)."
        audit.add(sentence, reason: Reason(.nodeLost, node: node), by: "leader", at: time)
        return sentence
    }

    /// Sets a node's part of the cluster network, and returns whether anything changed.
    ///
    /// A node with a manually configured bridge keeps that bridge.
    package mutating func setNetwork(_ network: NodeNetwork?, on node: NodeID) -> Bool {
        guard let record = self[node], record.network != network,
            record.network == nil || record.network?.isRouted == true
        else { return false }
        self[node]?.fields.network = network
        return true
    }

    /// Marks a node as unschedulable, and returns whether anything changed.
    package mutating func cordon(_ node: NodeID) throws(Refusal) -> Bool {
        try change(node) { $0.fields.isCordoned = true }
    }

    /// Begins or ends a drain, and with it the cordon, and returns whether anything changed.
    package mutating func setDraining(_ node: NodeID, _ drains: Bool) throws(Refusal) -> Bool {
        try change(node) {
            $0.fields.isCordoned = drains
            $0.fields.isDraining = drains
        }
    }

    private mutating func change(_ node: NodeID, _ body: (inout NodeRecord) -> Void) throws(Refusal) -> Bool {
        var record = try requireCurrentNode(node)
        body(&record)
        guard self[node] != record else { return false }
        self[node] = record
        return true
    }

    /// Sets a node's administrator-assigned labels, queues and placement rank, and returns whether anything changed.
    package mutating func setPlacementAttributes(_ node: NodeID, labels: [Label], queues: [QueueID], rank: Int?) -> Bool
    {
        // A node that is unknown or has left needs no update.
        let isChanged = try? change(node) {
            $0.fields.machineRank = rank
            $0.fields.givenLabels = labels.isEmpty ? nil : labels
            $0.fields.queues = queues.isEmpty ? nil : queues
        }
        return isChanged ?? false
    }

    /// Sets the user and account whose jobs a user-owned node runs, and returns whether anything changed.
    package mutating func setOwner(_ node: NodeID, to owner: NodeOwner) -> Bool {
        (try? change(node) { $0.fields.owner = owner }) ?? false
    }

    /// Gives a node a new Raft member ID during a recovery.
    package mutating func renumber(_ node: NodeID, as member: UInt64) {
        self[node]?.fields.member = member
        lastMember = max(lastMember, member)
    }

    /// Forgets nodes that left at least `retention` ago.
    package mutating func prune(after retention: Duration, at time: Timestamp, into acceptance: inout Acceptance) {
        for record in all where record.state == .left && record.since + retention <= time {
            self[record.node] = nil
            acceptance.changedNodes.append(record.node)
        }
    }

    /// The record of a node; throws a refusal that suggests a similar name if there is none.
    package func requireNode(_ node: NodeID) throws(Refusal) -> NodeRecord {
        if let record = self[node] { return record }
        var message = "There is no node \(node)."
        if let closest = closestText(to: node.rawValue, among: all.map(\.node.rawValue)) {
            message += " Did you mean '\(closest)'?"
        }
        throw Refusal(.notFound, message + " `godwit node list` shows every node.")
    }

    private func requireCurrentNode(_ node: NodeID) throws(Refusal) -> NodeRecord {
        let record = try requireNode(node)
        guard record.state != .left else {
            throw Refusal(
                .conflict,
                "Node \(node) has left the cluster. It can join again with a certificate of this name."
            )
        }
        return record
    }
}
