import JobModel
import ClusterState

/// Where a job was, in order: what it wrote and what was measured of it stayed there.
///
/// Its record names the last node only, and its story the others.
struct JobPlaces: Equatable {
    /// One stay on a node.
    struct Stay: Equatable {
        var node: NodeID
        var since: Timestamp
        /// What the node has of the job from this moment on, and up to this one, is of this stay; nil where the node
        /// had no other before or after.
        var from: Timestamp?
        var until: Timestamp?
    }

    private(set) var stays: [Stay] = []
    /// Nodes that it moved from or to, or is on: a story also names some that it was only meant for, and some that took
    /// what it wrote with them.
    private(set) var certain: Set<NodeID> = []
    /// Nodes that were lost with it: what it wrote there is missing until they are back.
    private(set) var lost: Set<NodeID> = []
    /// Each node once, by its last stay.
    var nodes: [NodeID] {
        var seen: Set<NodeID> = []
        return stays.reversed().map(\.node).filter { seen.insert($0).inserted }.reversed()
    }

    /// In the place of a machine that has gone stands the node that keeps its output.
    init(
        of record: JobRecord,
        story: [Decision],
        among nodes: some Sequence<NodeID>,
        machines: MachineTable = MachineTable()
    ) {
        let known = Set(nodes).union(machines.all.map(\.name))
        for decision in story where Self.tellsPlaces(decision.kind) {
            for name in Self.names(in: decision.sentence) where known.contains(name) {
                let place = machines.keeper(of: name, since: decision.time) ?? name
                add(place, since: decision.time)
                if decision.kind == .migrated { certain.insert(place) }
                let isLost = decision.kind == .restarted && decision.sentence.hasPrefix("Node \(name) is lost")
                if isLost { lost.insert(name) }
            }
        }
        if let last = record.node {
            let moment = record.ended ?? story.last?.time ?? record.submitted
            let place = machines.keeper(of: last, since: record.incarnationStarted ?? moment) ?? last
            add(place, since: moment)
            certain.insert(place)
        }
        separateStays()
    }

    /// What a sentence calls a node: a node may be called like any other word, too.
    ///
    /// The table of decisions has no column for it, and with one more the release before could not open the file.
    private static func names(in sentence: String) -> [NodeID] {
        let words = sentence.split(whereSeparator: { !($0.isLetter || $0.isNumber || $0 == "-") })
        return words.indices.dropFirst().compactMap { index in
            let isNamed = words[index - 1].lowercased() == "node" || index == 2 && words[..<2] == ["Goes", "to"]
            return isNamed ? NodeID(rawValue: String(words[index])) : nil
        }
    }

    private static func tellsPlaces(_ kind: Decision.Kind) -> Bool {
        switch kind {
        case .placed, .started, .restored, .migrated, .restarted, .adopted, .queued: true
        default: false
        }
    }

    private mutating func add(_ node: NodeID, since moment: Timestamp) {
        if stays.last?.node != node { stays.append(Stay(node: node, since: moment)) }
    }

    /// Parts what a node has of several stays in the middle of the time in which the job was elsewhere, as clocks
    /// differ a little.
    private mutating func separateStays() {
        for index in stays.indices {
            let node = stays[index].node
            guard let next = stays[(index + 1)...].firstIndex(where: { $0.node == node }) else { continue }
            let (left, back) = (stays[index + 1].since, stays[next].since)
            let middle = left + (back - left) / 2
            (stays[index].until, stays[next].from) = (middle, middle)
        }
    }
}
