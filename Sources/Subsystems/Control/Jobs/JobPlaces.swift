import JobModel
import ClusterState
import Replication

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
    /// Machines that were stopped before their output could be fetched.
    private(set) var unfetched: Set<NodeID> = []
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
        for decision in story {
            for name in Self.nodes(of: decision) where known.contains(name) {
                let keeper = machines.keeper(of: name, since: decision.time)
                if keeper == name { unfetched.insert(name) }
                let place = keeper ?? name
                add(place, since: decision.time)
                if decision.kind == .migrated { certain.insert(place) }
                if decision.kind == .restarted, decision.cause == Reason(.nodeLost, node: name) { lost.insert(name) }
            }
        }
        if let last = record.node {
            let moment = record.ended ?? story.last?.time ?? record.submitted
            // A migration keeps the start time, and may lead to a new machine with the name of an earlier one.
            let arrival = story.last { $0.kind == .migrated && $0.reason?.node == last }?.time ?? .epoch
            let place = machines.keeper(of: last, since: max(record.incarnationStarted ?? moment, arrival)) ?? last
            add(place, since: moment)
            certain.insert(place)
        }
        separateStays()
    }

    /// The nodes on which a decision places the job, in order.
    private static func nodes(of decision: Decision) -> [NodeID] {
        switch (decision.kind, decision.reason) {
        case (.placed, let reason?), (.started, let reason?), (.restored, let reason?), (.migrated, let reason?),
            (.restarted, let reason?), (.adopted, let reason?):
            [reason.names["source"].map(NodeID.init(rawValue:)), reason.node].compactMap(\.self)
        case (.placed, nil), (.started, nil), (.restored, nil), (.migrated, nil), (.restarted, nil), (.adopted, nil),
            (.queued, nil):
            LegacyMessages.nodes(in: decision.sentence)
        default: []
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
            let left = stays[index + 1].since
            let back = stays[next].since
            let middle = left + (back - left) / 2
            stays[index].until = middle
            stays[next].from = middle
        }
    }
}

extension Replica {
    /// Only output outlasts a machine.
    nonisolated func places(of record: JobRecord, forOutput: Bool) async throws -> JobPlaces {
        let story = try await decisions(of: record.id, after: 0, limit: 10_000).map(\.decision)
        let state = await self.state
        return JobPlaces(
            of: record,
            story: story,
            among: state.nodes.map(\.node),
            machines: forOutput ? state.machines : MachineTable()
        )
    }
}
