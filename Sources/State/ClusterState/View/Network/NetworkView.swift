import JobModel

/// The facts about other nodes, containers and services that one node needs for its network.
///
/// ``NetworkIndex`` makes it. It holds no job records, and each topic reveals only the fields that its readers use.
package struct NetworkView: Sendable, Equatable {
    /// The facts by topic and name; no topic is empty.
    var topics: [NetworkTopic: SortedMap<String, NetworkFact>] = [:]

    package init() {}

    /// Whether there are no facts, as in the state of a full replica or of an owned node.
    package var isEmpty: Bool { topics.isEmpty }

    subscript(key: NetworkKey) -> NetworkFact? {
        get { topics[key.topic]?[key.name] }
        set {
            topics[key.topic, default: SortedMap()][key.name] = newValue
            if topics[key.topic]?.isEmpty == true { topics[key.topic] = nil }
        }
    }

    /// The facts of these topics, each topic in the order of its names.
    func facts(_ wanted: NetworkTopic...) -> [NetworkFact] { wanted.flatMap { topics[$0]?.map(\.value) ?? [] } }

    /// The facts of the topics whose kind `extract` accepts, in no particular order.
    ///
    /// Only the first fact of any other topic is visited.
    func all<Value>(_ extract: (NetworkFact) -> Value?) -> [Value] {
        topics.values.flatMap { facts -> [Value] in
            var iterator = facts.makeIterator()
            guard let first = iterator.next(), extract(first.value) != nil else { return [] }
            return facts.compactMap { extract($0.value) }
        }
    }

    func addressBlocks(_ topic: NetworkTopic) -> [AddressBlock] {
        facts(topic).compactMap { if case .addresses(let block) = $0 { block } else { nil } }
    }

    /// The known network members, sorted by name.
    var members: [NetworkMember] {
        Set(all { if case .member(let member) = $0 { member } else { nil } }).sorted { $0.node < $1.node }
    }

    /// What turns `older` into this view, or nil if they are equal; without `older`, the whole view.
    package func changes(since older: NetworkView?) -> NetworkViewChanges? {
        var changes = NetworkViewChanges(isWhole: older == nil)
        for (topic, facts) in topics {
            let names = facts.keys(differingFrom: older?.topics[topic] ?? SortedMap(), isSame: ==)
            guard !names.isEmpty else { continue }
            changes.topics.append(.init(topic: topic, entries: names.map { .init(name: $0, fact: facts[$0]) }))
        }
        for topic in (older?.topics ?? [:]).keys where topics[topic] == nil {
            changes.topics.append(.init(topic: topic, entries: nil))
        }
        changes.topics.sort { $0.topic.rawValue < $1.topic.rawValue }
        return changes.isWhole || !changes.topics.isEmpty ? changes : nil
    }

    mutating func apply(_ changes: NetworkViewChanges) {
        if changes.isWhole { topics = [:] }
        for change in changes.topics {
            if change.entries == nil { topics[change.topic] = nil }
            for entry in change.entries ?? [] { self[NetworkKey(change.topic, entry.name)] = entry.fact }
        }
    }
}

extension NetworkView: Codable {
    package init(from decoder: any Decoder) throws {
        self.init()
        apply(try NetworkViewChanges(from: decoder))
    }

    package func encode(to encoder: any Encoder) throws { try changes(since: nil)?.encode(to: encoder) }
}

/// An update of a ``NetworkView``.
package struct NetworkViewChanges: Sendable, Codable, Equatable {
    struct Entry: Sendable, Codable, Equatable {
        let name: String
        /// Nil removes the fact.
        let fact: NetworkFact?
    }

    struct TopicChange: Sendable, Codable, Equatable {
        let topic: NetworkTopic
        /// Nil removes the topic.
        let entries: [Entry]?
    }

    /// Whether this replaces the view.
    let isWhole: Bool
    var topics: [TopicChange] = []

    /// Whether the node should store its view again; the routes to other nodes' containers alone are no reason to.
    package var isDurable: Bool { isWhole || topics.contains { !$0.topic.isRouting } }
}

extension NetworkFact {
    var container: PlacedAddress? { if case .container(let container) = self { container } else { nil } }
    var stableAddress: StableAddress? { if case .stableAddress(let address) = self { address } else { nil } }
    var service: ServiceEndpoints? { if case .service(let service) = self { service } else { nil } }
}
