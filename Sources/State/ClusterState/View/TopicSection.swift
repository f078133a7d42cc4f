import JobModel

/// One whole topic of a ``NetworkView``, in the first update of a stream.
///
/// As a part, a topic is encoded once for all nodes, and is not sent to a reconnecting node that has it.
struct TopicSection: ViewSection {
    static let name = "topic"
    var facts = NetworkView()

    init(_ topic: NetworkTopic, of view: NetworkView) { facts.topics[topic] = view.topics[topic] }

    /// The values come from ``NetworkIndex``, and not from the state.
    init?(scope: String, in state: ClusterState) { return nil }

    static func changedScopes(in delta: StateDelta) -> ViewScopes { .only([]) }
}

/// The encoded topics that were last sent to connecting nodes.
struct TopicCache: Sendable {
    private static let limit = 4096
    private var cached: [NetworkTopic: ViewPart] = [:]

    /// Returns a part for each topic of a view.
    mutating func parts(of view: NetworkView, encode: (inout ViewPart) throws -> Void) rethrows -> [ViewPart] {
        if cached.count > Self.limit { cached = [:] }
        var parts: [ViewPart] = []
        for topic in view.topics.keys.sorted(by: { $0.rawValue < $1.rawValue }) {
            var part = ViewPart(key: TopicSection.key(topic.rawValue), value: TopicSection(topic, of: view))
            if let known = cached[topic], known.hasSameValue(as: part) {
                part = known
            } else {
                try encode(&part)
                cached[topic] = part
            }
            parts.append(part)
        }
        return parts
    }
}

extension ClusterState {
    /// Applies the network changes of an update whose parts have been applied.
    ///
    /// A topic counts as a part until it changes. Whole changes replace only the topics that are not parts.
    mutating func applyTopicChanges(_ changes: NetworkViewChanges) {
        for change in changes.topics { viewParts?[TopicSection.key(change.topic.rawValue)] = nil }
        if changes.isWhole {
            let parts = viewParts
            networkView.topics = networkView.topics.filter { parts?[TopicSection.key($0.key.rawValue)] != nil }
        }
        applyNetworkChanges(NetworkViewChanges(isWhole: false, topics: changes.topics))
    }
}
