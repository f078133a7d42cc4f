package import JobModel

/// Sorts the network facts of the full state into topics, and tells which nodes a change concerns.
///
/// A changed job costs time for its own facts, and a changed node for the facts of its site.
package struct NetworkIndex: Sendable {
    /// The part of the state from which a group of facts is derived.
    enum Source: Sendable, Hashable {
        case settings
        case site(SiteID)
        case job(JobID)
        case lease(IPv4Address)
        case service(JobID)
    }

    /// Up to this many nodes, the address of a new node is sent to all others at once.
    ///
    /// In a larger cluster, a node without isolated jobs gets it with its next update. Otherwise the traffic for
    /// starting a cluster would grow with the square of its size.
    static let promptNodeLimit = 256
    /// The same limit for the sites' sizes, which are only displayed.
    private static let promptSizeLimit = 32

    private var state = ClusterState()
    private var facts = NetworkView()
    private var derived: [Source: [NetworkKey: NetworkFact]] = [:]
    private var leases: [IPv4Address: AddressLease] = [:]
    /// Whether there are several sites and a gateway, so that nodes keep links between sites.
    private var hasLinks = false
    private var subscriptions: [NodeID: Set<NetworkTopic>] = [:]
    private var subscribers: [NetworkTopic: Set<NodeID>] = [:]

    package init() {}

    /// Follows the state, and returns the subscribed nodes whose views may have changed.
    ///
    /// A node's view also depends on its own record, its jobs and the security settings, which the caller watches.
    @discardableResult
    package mutating func update(to newState: ClusterState) -> Set<NodeID> {
        let older = exchange(&state, with: newState)
        let changed = rederive(changedSources(since: older).union(updateLeases(since: older)))
        if changed.contains(.contacts) {
            let contacts = facts.facts(.contacts).compactMap { if case .contact(let node) = $0 { node } else { nil } }
            hasLinks = contacts.contains(where: \.isGateway) && Set(contacts.map(\.site)).count > 1
        }
        if state.nodeCount <= Self.promptNodeLimit, changed.contains(.nodeAddresses) { return Set(subscriptions.keys) }
        if state.nodeCount <= Self.promptSizeLimit, changed.contains(.siteSizes) { return Set(subscriptions.keys) }
        return changed.reduce(into: []) { $0.formUnion(subscribers[$1] ?? []) }
    }

    /// Returns a node's view as of the last update, and subscribes the node to its changes.
    package mutating func view(for node: NodeID) -> NetworkView {
        let leased = facts.facts(.node(node)).compactMap { if case .lease(let lease) = $0 { lease } else { nil } }
        let isGateway = facts[NetworkKey(.gateways, node)] != nil
        var topics = state.networkTopics(of: node, leases: leased, isGateway: isGateway)
        if hasLinks { topics.insert(.borderNodes) }
        let advertising = NetworkTopic.advertising(state.node(node)?.address ?? "")
        subscribe(node, to: state.nodeCount <= Self.promptNodeLimit ? topics.union([advertising]) : topics)
        var view = NetworkView()
        for topic in topics.union([.siteSizes, .nodeAddresses]) { view.topics[topic] = facts.topics[topic] }
        var advertisers = facts.topics[advertising]?.makeIterator()
        view[NetworkKey(.addressHolder, "")] = advertisers?.next()?.value
        return view
    }

    /// Forgets a node that no longer follows its view.
    package mutating func unsubscribe(_ node: NodeID) {
        subscribe(node, to: [])
        subscriptions[node] = nil
    }

    private mutating func subscribe(_ node: NodeID, to topics: Set<NetworkTopic>) {
        let before = subscriptions[node] ?? []
        guard before != topics else { return }
        subscriptions[node] = topics
        for topic in topics.subtracting(before) { subscribers[topic, default: []].insert(node) }
        for topic in before.subtracting(topics) {
            subscribers[topic]?.remove(node)
            if subscribers[topic]?.isEmpty == true { subscribers[topic] = nil }
        }
    }

    // MARK: Finding what has changed

    private func changedSources(since older: ClusterState) -> Set<Source> {
        let services = state.jobs(in: .services).lazy.map { Source.service($0.id) }
        guard !derived.isEmpty, state.network.withAttachments([]) == older.network.withAttachments([]),
            state.networkPolicy.rules == older.networkPolicy.rules
        else {
            return Set(derived.keys).union([.settings]).union(services)
                .union((state.nodeSites + state.network.sites.map(\.site)).map(Source.site))
                .union(state.jobs(in: .withOwnAddress).map { .job($0.id) })
        }
        var sources = changedNodeSources(since: older)
        if state.networkPolicy != older.networkPolicy { sources.insert(.settings) }
        if state.secrets != older.secrets { sources.formUnion(services) }
        guard [state, older].contains(where: { $0.count(of: .withOwnAddress) + $0.count(of: .services) > 0 }) else {
            return sources
        }
        for id in state.changedJobs(since: older) {
            guard let job = state.job(id) ?? older.job(id) else { continue }
            if job.address != nil || derived[.job(id)] != nil { sources.insert(.job(id)) }
            if job.service != nil { sources.insert(.service(id)) }
            if job.instance != nil, let parent = job.parent { sources.insert(.service(parent)) }
        }
        return sources
    }

    private func changedNodeSources(since older: ClusterState) -> Set<Source> {
        var sources: Set<Source> = []
        for node in state.changedNodes(since: older) + state.network.changedNodes(since: older.network) {
            let attached = [state, older].map { $0.network.attachment(of: node)?.report.site }
            for case let site? in attached + [state.node(node)?.site, older.node(node)?.site] {
                sources.insert(.site(site))
            }
            guard attached[0] != attached[1] else { continue }
            sources.formUnion(state.jobs(in: .on(node)).map { .job($0.id) })
            sources.formUnion(state.addressLeases.filter { $0.node == node }.map { .lease($0.address) })
        }
        return sources
    }

    private mutating func updateLeases(since older: ClusterState) -> [Source] {
        guard state.addressLeases != older.addressLeases else { return [] }
        let current = Dictionary(state.addressLeases.map { ($0.address, $0) }) { $1 }
        let before = exchange(&leases, with: current)
        return Set(before.keys).union(current.keys).filter { before[$0] != current[$0] }.map(Source.lease)
    }

    /// Derives the facts of these sources again, and returns the topics that have changed.
    private mutating func rederive(_ sources: Set<Source>) -> Set<NetworkTopic> {
        var changed: Set<NetworkTopic> = []
        var additions: [NetworkKey: NetworkFact] = [:]
        for source in sources {
            let new = currentFacts(of: source)
            let old = exchange(&derived[source], with: new.isEmpty ? nil : new) ?? [:]
            for key in old.keys where new[key] == nil {
                facts[key] = nil
                changed.insert(key.topic)
            }
            for (key, fact) in new where old[key] != fact { additions[key] = fact }
        }
        // Additions come last, because an address may have passed from one job to another.
        for (key, fact) in additions {
            facts[key] = fact
            changed.insert(key.topic)
        }
        return changed
    }

    private func currentFacts(of source: Source) -> [NetworkKey: NetworkFact] {
        switch source {
        case .settings: state.settingsFacts
        case .site(let site): state.networkFacts(at: site)
        case .job(let id): state.job(id).map(state.networkFacts) ?? [:]
        case .lease(let address): leases[address].map(state.networkFacts) ?? [:]
        case .service(let id): state.service(id).map(state.networkFacts) ?? [:]
        }
    }
}
