package import ClusterModel
package import ClusterState

extension Placement {
    /// Exact questions about deadlines that one plan asks at most.
    static let exactBudget = 500

    /// What the leader has to propose so that every queued job has the node that it should have.
    ///
    /// Nothing, when nothing has changed. Jobs are taken by deadline, then weight, then age. Call it when jobs or nodes
    /// have changed, and once a second besides: a job that waits for its next try is placed when that is due.
    ///
    /// - Parameters:
    ///   - state: as of the last applied command; propose only as its leader.
    ///   - suspects: nodes that gossip suspects or that the leader does not hear from.
    ///   - now: goes into the commands.
    ///   - limit: commands at most; what is left comes with the next call.
    /// - Returns: `assign`, `unassign` and `waiting`, in the order in which they are to be proposed.
    package static func plan(
        _ state: ClusterState,
        suspects: Set<NodeID> = [],
        now: Timestamp,
        limit: Int = 512
    ) -> [Command] {
        guard state.nodes.contains(where: { $0.state != .left }) else { return [] }
        let jobs = state.liveJobs
        let open = jobs.indices.filter { index in
            guard jobs[index].state == .queued, !jobs[index].isGated else { return false }
            guard let node = jobs[index].assignment?.node else {
                return jobs[index].notBefore.map { $0 <= now } ?? true
            }
            guard !suspects.contains(node), let record = state.node(node), record.acceptsAssignments else {
                return true
            }
            return Obstacle.isRefused(jobs[index].specification, by: record) || Obstacle.isDiskFull(record)
                || (jobs[index].resumption != nil
                    && PlacementCandidate(jobs[index], now: now).platformObstacle(on: record) != nil)
        }
        guard !open.isEmpty else { return [] }
        // What a job holds where it cannot stay counts against nobody.
        let isOpen = Set(open)
        let others = jobs.indices.filter { !isOpen.contains($0) }.map { jobs[$0] }
        var nodes = NodeView.all(of: state, with: others, suspects: suspects, now: now)
        var commands: [Command] = []
        var waiting: [(record: JobRecord, job: PlacementCandidate)] = []
        var budget = exactBudget
        let order = open.map { Urgency(jobs[$0], index: $0) }.sorted()
        for urgency in order {
            guard commands.count < limit else { break }
            let record = jobs[urgency.index]
            // It waits for a node that is lost, and was told so when that happened.
            guard state.absentHolders(for: record).isEmpty else { continue }
            let job = PlacementCandidate(record, now: now)
            guard let selection = select(job, among: nodes, exactBudget: &budget) else {
                waiting.append((record, job))
                continue
            }
            let reason = sentence(job, selection, among: nodes)
            let node = nodes[selection.index].record.node
            nodes[selection.index].add(job)
            commands.append(.job(.assign(job: record.id, node: node, reason: reason, time: now)))
        }
        // Why the others wait is told when all is placed that can be: the next plan would say the same.
        for (record, job) in waiting where commands.count < limit {
            commands += command(withoutNodeFor: record, job, among: nodes, state, now: now)
        }
        return commands
    }

    private static func command(
        withoutNodeFor record: JobRecord,
        _ job: PlacementCandidate,
        among nodes: [NodeView],
        _ state: ClusterState,
        now: Timestamp
    ) -> [Command] {
        let reason = unfitNodes(for: job, of: record, among: nodes) ?? obstacles(to: job, among: nodes)
        guard let node = record.assignedNode else {
            return isSameReason(record.message, reason)
                ? [] : [.job(.waiting(job: record.id, reason: reason, time: now))]
        }
        // A node that only hesitates may keep what nobody else can take, and one that knows more of what is in the way
        // says it itself.
        guard let place = state.node(node), place.acceptsAssignments else {
            return [.job(.unassign(job: record.id, reason: reason, time: now))]
        }
        guard Obstacle.isDiskFull(place), record.restoreObstacle == nil else { return [] }
        return [.job(.unassign(job: record.id, reason: reason, time: now))]
    }
}

/// When nobody can go on from the checkpoint that a job waits with.
extension Placement {
    private static let unfitNodesHead = "Waits for a node that can go on from checkpoint "

    /// Whether a message of a job says that no node can take its checkpoint, so that it may wait for long.
    package static func isWithoutFitNode(_ message: String) -> Bool { message.hasPrefix(unfitNodesHead) }

    /// What kind of node a job waits for whose checkpoint no node can take; nil when one could that only has no room
    /// now.
    ///
    /// The job waits however long that takes: only who owns it knows whether what is done is worth less than the time.
    private static func unfitNodes(
        for job: PlacementCandidate,
        of record: JobRecord,
        among nodes: [NodeView]
    ) -> String? {
        guard let resumption = record.resumption, job.platform != nil else { return nil }
        var unfit: [String] = []
        var lost: [String] = []
        for node in nodes where node.record.state != .left {
            if case .platform(let obstacle) = Obstacle.first(to: job, on: node) {
                unfit.append("\(node.record.node) \(obstacle.text)")
            } else if job.platformObstacle(on: node.record) == nil {
                guard node.record.state == .lost else { return nil }
                lost.append(node.record.node.rawValue)
            }
        }
        guard !unfit.isEmpty else { return nil }
        let others = unfit.count > 3 ? "; so it is with \(unfit.count - 3) more" : ""
        let list = unfit.prefix(3).joined(separator: "; ") + others
        let remedy = ["Add one that can"] + lost.prefix(1).map { "bring \($0) back" } + ["or begin the job anew with "]
        return "\(unfitNodesHead)\(resumption.generation): \(list). \(remedy.joined(separator: ", "))"
            + "`godwit job restore \(record.specification.name) --from-beginning`."
    }
}

/// Deadlines first, by time; then weight, then age.
private struct Urgency: Comparable {
    let deadline: Timestamp
    let weight: Double
    /// Among the live jobs by age.
    let index: Int

    init(_ job: JobRecord, index: Int) {
        deadline = job.deadline ?? Timestamp(rawValue: .max)
        weight = job.specification.weight
        self.index = index
    }

    static func < (left: Self, right: Self) -> Bool {
        (left.deadline, -left.weight, left.index) < (right.deadline, -right.weight, right.index)
    }
}
