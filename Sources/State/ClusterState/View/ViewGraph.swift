import JobModel

/// The parts that some view holds, with their readers and with what each reader has yet to receive.
///
/// A node reads its *roots* and everything that they refer to. References are counted for each reader, so a change
/// costs time only for the parts and readers that it affects.
struct ViewGraph: Sendable {
    private struct Entry: Sendable {
        var part: ViewPart
        var references: Set<ViewKey>
        /// The number of roots and references through which each node reads the part.
        var readers: [NodeID: Int] = [:]
    }

    private(set) var state = ClusterState()
    private var entries: [ViewKey: Entry] = [:]
    private var scopesBySection: [String: Set<String>] = [:]
    private var roots: [NodeID: Set<ViewKey>] = [:]
    /// The parts that changed since each node's last update, and whether the node had them then.
    ///
    /// A part that comes and goes between two updates is dropped, so a slow node's backlog is bounded by its view.
    private var backlogs: [NodeID: [ViewKey: Bool]] = [:]
    private var affectedNodes: Set<NodeID> = []

    var partCount: Int { entries.count }

    func readers(of key: ViewKey) -> [NodeID] { entries[key].map { Array($0.readers.keys) } ?? [] }

    func isRoot(_ key: ViewKey, of node: NodeID) -> Bool { roots[node]?.contains(key) == true }

    mutating func addRoot(_ key: ViewKey, to node: NodeID) {
        if roots[node, default: []].insert(key).inserted { retain(key, for: node) }
    }

    mutating func removeRoot(_ key: ViewKey, from node: NodeID) {
        if roots[node]?.remove(key) != nil { release(key, for: node) }
    }

    mutating func removeReader(_ node: NodeID) {
        for key in roots.removeValue(forKey: node) ?? [] { release(key, for: node) }
        backlogs[node] = nil
        affectedNodes.remove(node)
    }

    /// Moves on to a newer state, and computes the parts again that may have changed.
    mutating func apply(_ delta: StateDelta) {
        state = delta.new
        for section in ViewSections.all where scopesBySection[section.name]?.isEmpty == false {
            switch section.changedScopes(in: delta) {
            case .all: for scope in scopesBySection[section.name] ?? [] { refresh(section.key(scope)) }
            case .only(let scopes): for scope in scopes { refresh(section.key(scope)) }
            }
        }
    }

    /// Returns the nodes whose backlog has grown since the last call.
    mutating func takeAffectedNodes() -> Set<NodeID> { exchange(&affectedNodes, with: []) }

    /// Empties a node's backlog; `encode` is called for the parts that have no bytes yet.
    mutating func takeBacklog(
        of node: NodeID,
        encode: (inout ViewPart) throws -> Void
    ) rethrows -> (parts: [ViewPart], removed: [ViewKey]) {
        var parts: [ViewPart] = []
        var removed: [ViewKey] = []
        for (key, wasHeld) in (backlogs[node] ?? [:]).sorted(by: { $0.key < $1.key }) {
            if entries[key]?.readers[node] != nil, var part = entries[key]?.part, part.value != nil {
                if part.bytes.isEmpty {
                    try encode(&part)
                    entries[key]?.part = part
                }
                parts.append(part)
            } else if wasHeld {
                removed.append(key)
            }
        }
        backlogs[node] = nil
        affectedNodes.remove(node)
        return (parts, removed)
    }

    private func makeEntry(_ key: ViewKey) -> Entry {
        guard let section = ViewSections.byName[key.section] else { preconditionFailure("unlisted section in \(key)") }
        return Entry(
            part: ViewPart(key: key, value: section.init(scope: key.scope, in: state)),
            references: Set(section.references(of: key.scope, in: state))
        )
    }

    private mutating func refresh(_ key: ViewKey) {
        guard let old = entries[key] else { return }
        let new = makeEntry(key)
        if !new.part.hasSameValue(as: old.part) {
            entries[key]?.part = new.part
            for node in old.readers.keys {
                recordChange(of: key, for: node, wasHeld: old.part.value != nil, isHeld: new.part.value != nil)
            }
        }
        guard new.references != old.references else { return }
        entries[key]?.references = new.references
        for added in new.references.subtracting(old.references) {
            for node in old.readers.keys { retain(added, for: node) }
        }
        for dropped in old.references.subtracting(new.references) {
            for node in old.readers.keys { release(dropped, for: node) }
        }
    }

    private mutating func retain(_ key: ViewKey, for node: NodeID) {
        if entries[key] == nil {
            entries[key] = makeEntry(key)
            scopesBySection[key.section, default: []].insert(key.scope)
        }
        let count = entries[key]?.readers[node] ?? 0
        entries[key]?.readers[node] = count + 1
        guard count == 0, let entry = entries[key] else { return }
        if entry.part.value != nil { recordChange(of: key, for: node, wasHeld: false, isHeld: true) }
        for reference in entry.references { retain(reference, for: node) }
    }

    private mutating func release(_ key: ViewKey, for node: NodeID) {
        guard let count = entries[key]?.readers[node] else { return }
        entries[key]?.readers[node] = count > 1 ? count - 1 : nil
        guard count == 1, let entry = entries[key] else { return }
        if entry.part.value != nil { recordChange(of: key, for: node, wasHeld: true, isHeld: false) }
        if entry.readers.isEmpty {
            entries[key] = nil
            scopesBySection[key.section]?.remove(key.scope)
        }
        for reference in entry.references { release(reference, for: node) }
    }

    private mutating func recordChange(of key: ViewKey, for node: NodeID, wasHeld: Bool, isHeld: Bool) {
        let wasSent = backlogs[node]?[key] ?? wasHeld
        backlogs[node, default: [:]][key] = wasSent || isHeld ? wasSent : nil
        affectedNodes.insert(node)
    }
}
