package import JobModel
import ClusterState

/// Chooses a node for a job by filtering and scoring.
///
/// Nodes with an ``UnschedulableReason`` are filtered out. Among the rest, those that meet the job's deadline are
/// ranked by `NodeScore`. If none meets it, the least loaded node is taken. A preference therefore never overrides a
/// deadline, and a deadline never overrides a constraint.
package enum Placement {
    /// The maximum number of nodes on which the expensive, exact deadline test runs for one job.
    ///
    /// That test runs only if no node passes the quick test, which adds up the jobs' mean CPU rates.
    static let exactTestLimit = 8
}

/// The node chosen for a job, if any, with an explanation.
package struct PlacementChoice: Sendable, Equatable {
    /// A node that cannot take the job, and the reason.
    package struct Refusal: Sendable, Equatable, CustomStringConvertible {
        package var node: NodeID
        package var blocker: UnschedulableReason
        package var description: String { "\(node) \(blocker.text)" }
    }

    /// The chosen node, or nil if none can take the job now.
    package var node: NodeID?
    /// Whether the job is expected to meet its deadline; nil if there is no deadline or no node.
    package var meetsDeadline: Bool?
    /// A sentence that explains the choice, or why no node can take the job.
    package var reason: String
    /// The nodes that cannot take the job, sorted by name.
    package var refusals: [Refusal]
    /// Whether some node's blocker can clear without intervention.
    package var isTransient: Bool { refusals.contains(where: \.blocker.isTransient) }
}

extension Placement {
    /// Chooses a node for one job among the views from `NodeView.all(of:suspects:now:)`.
    ///
    /// The result is deterministic.
    package static func choose(_ job: PlacementCandidate, among nodes: [NodeView]) -> PlacementChoice {
        var budget = exactTestLimit
        let selection = select(job, among: nodes, exactBudget: &budget)
        let refusals = nodes.compactMap { node in
            UnschedulableReason.firstBlocker(for: job, on: node).map {
                PlacementChoice.Refusal(node: node.record.node, blocker: $0)
            }
        }
        return PlacementChoice(
            node: selection.map { nodes[$0.index].record.node },
            meetsDeadline: job.deadline == nil ? nil : selection?.meetsDeadline,
            reason: selection.map { message(job, $0, among: nodes) }
                ?? WaitReason.rejections(NodeRejections(to: job, among: nodes)).message,
            refusals: refusals.sorted { $0.node < $1.node }
        )
    }

    /// The chosen node, with the counts that its explanation needs.
    struct Selection {
        var index: Int
        /// Whether the job is expected to meet its deadline; true if it has none.
        var meetsDeadline: Bool
        /// The number of nodes that passed the filters.
        var feasibleCount: Int
        /// The number of feasible nodes that were found to meet the deadline.
        var onTimeCount: Int
    }

    /// Filters and scores the `allowed` nodes; `exactTestLimit` counts down the exact deadline tests.
    static func select(
        _ job: PlacementCandidate,
        among nodes: [NodeView],
        only allowed: [Int]? = nil,
        exactBudget: inout Int
    ) -> Selection? {
        var best: NodeScore?
        var feasible: [Int] = []
        var onTimeCount = 0
        let sites = job.spread == .sites ? similarJobCounts(like: job, among: nodes) : [:]
        let isLate = job.deadline != nil && job.pinnedVCPUs == nil && job.demand == nil
        let candidates = allowed ?? Array(nodes.indices)
        let packs =
            (job.spread != .sites || job.role.spreadsOverMachines)
            && candidates.contains { nodes[$0].capacity.machineRank != nil }
        let size = preferredSize(for: job, among: candidates.lazy.map { nodes[$0].capacity })
        // Only the jobs of an account with agreements lose the fast path.
        let hasAgreements = !nodes.isEmpty && nodes[0].agreements?.restricts(job.account) == true
        let isUnconstrained = job.isUnconstrained && !hasAgreements
        for index in candidates where canTake(job, isUnconstrained: isUnconstrained, index, of: nodes) {
            feasible.append(index)
            guard !isLate, nodes[index].capacity.meetsDeadlineByRates(of: job) else { continue }
            onTimeCount += 1
            let ranked = NodeScore(job, index, of: nodes, sites: sites, packs: packs, size: size)
            if best.map({ ranked.isBetter(than: $0) }) ?? true { best = ranked }
        }
        guard !feasible.isEmpty else { return nil }
        if let best {
            return Selection(
                index: best.index,
                meetsDeadline: true,
                feasibleCount: feasible.count,
                onTimeCount: onTimeCount
            )
        }
        // No node passed the cheap deadline test. Run the exact one on the best few.
        let ranked = feasible.map { NodeScore(job, $0, of: nodes, sites: sites, packs: packs, size: size) }.sorted {
            $0.isBetter(than: $1)
        }
        if !isLate {
            for candidate in ranked.prefix(exactTestLimit) where exactBudget > 0 {
                exactBudget -= 1
                if nodes[candidate.index].meetsDeadline(of: job) {
                    return Selection(
                        index: candidate.index,
                        meetsDeadline: true,
                        feasibleCount: feasible.count,
                        onTimeCount: 1
                    )
                }
            }
        }
        // The job is late everywhere, and least so on the least loaded node.
        let leastLoaded = ranked.min { ($0.load, $0.tieBreaker) < ($1.load, $1.tieBreaker) } ?? ranked[0]
        return Selection(index: leastLoaded.index, meetsDeadline: false, feasibleCount: feasible.count, onTimeCount: 0)
    }

    /// The preferred node size in vCPUs: the job's request, capped at the size of the largest node.
    ///
    /// The result is nil if all nodes have at least that size, so that size makes no difference.
    private static func preferredSize(for job: PlacementCandidate, among nodes: some Sequence<NodeCapacity>) -> Double?
    {
        var smallest = job.parallelism
        var largest = 0.0
        for node in nodes where node.isSchedulable && node.acceptsJobs {
            smallest = min(smallest, node.vcpus)
            largest = max(largest, node.vcpus)
        }
        return smallest < min(job.parallelism, largest) ? min(job.parallelism, largest) : nil
    }

    /// Whether a node passes all filters, with fast paths for full nodes and unconstrained jobs.
    private static func canTake(
        _ job: PlacementCandidate,
        isUnconstrained: Bool,
        _ index: Int,
        of nodes: [NodeView]
    ) -> Bool {
        let capacity = nodes[index].capacity
        guard capacity.hasCapacity(for: job) else { return false }
        return isUnconstrained && !capacity.isPilot && nodes[index].reservations.isEmpty && capacity.isUnrestricted
            ? capacity.acceptsJobs : UnschedulableReason.firstBlocker(for: job, on: nodes[index]) == nil
    }

    private static func similarJobCounts(like job: PlacementCandidate, among nodes: [NodeView]) -> [SiteID: Int] {
        guard !job.spreadKey.isEmpty else { return [:] }
        var counts: [SiteID: Int] = [:]
        for index in nodes.indices {
            if let count = nodes[index].spreadCounts[job.spreadKey] {
                counts[nodes[index].record.site, default: 0] += count
            }
        }
        return counts
    }
}

/// A node's score for a job, whose criteria `isBetter(than:)` compares in order.
private struct NodeScore {
    let index: Int
    let load: Double
    let tieBreaker: UInt64
    /// The cost of recovering the job here; see `PlacementCandidate.restoreCost(on:)`.
    private let restoreCost: Double
    /// The site's score, if the job ranks sites: the number of similar jobs there, and then the site's rank.
    ///
    /// A full node gets the worst rank.
    private var site = (0, 0)
    /// With autoscaling: permanent nodes first, then machines in fleet order, then nodes without capacity.
    private let packingRank: Int
    /// If node sizes differ: whether the node has the preferred size and free capacity.
    private let isLargeEnough: Bool
    /// The score under the job's `spread` policy, compared lexicographically; smaller is better.
    private let spreadScore: (Double, Double, Double)

    init(
        _ job: PlacementCandidate,
        _ index: Int,
        of nodes: [NodeView],
        sites: [SiteID: Int],
        packs: Bool,
        size: Double?
    ) {
        self.index = index
        let capacity = nodes[index].capacity
        load = capacity.load(for: job)
        // A job with dedicated vCPUs takes the first of equally good nodes, to match the queue's simulation.
        tieBreaker = job.needsDedicatedCPUs ? 0 : TieBreak.mix(job.seed, capacity.seed)
        restoreCost = job.restoreCost(on: nodes[index].record)
        let similarJobCount = job.spreadKey.isEmpty ? 0 : Double(nodes[index].spreadCounts[job.spreadKey] ?? 0)
        let wanted = job.isBestEffort ? job.parallelism : job.rate
        let vcpus = max(0.01, capacity.vcpus)
        let hasCapacity = load + min(wanted, vcpus) / vcpus <= 1 + 1e-9
        // Service instances prefer permanent nodes too, but spread over autoscaled machines instead of filling them.
        let rank = job.role.spreadsOverMachines ? capacity.machineRank.map { _ in 0 } : capacity.machineRank
        packingRank = !packs ? 0 : hasCapacity || job.needsDedicatedCPUs ? rank ?? -1 : .max
        isLargeEnough = capacity.vcpus >= size ?? .infinity && hasCapacity
        if let ranking = job.siteRanking, ranking.hasPreference {
            let name = nodes[index].record.site
            site = (sites[name] ?? 0, hasCapacity || job.needsDedicatedCPUs ? ranking.rank(of: name) : .max)
        }
        // Prefer a GPU that is already in use for a fractional request, so that whole GPUs stay free.
        let gpuSplitPenalty: Double = job.gpuCount > 0 && nodes[index].splitsGPU(for: job) ? 1e6 : 0
        let loadScore: Double = (job.prefersForImage(nodes[index]) ? -1 : load) + gpuSplitPenalty
        switch job.spread {
        case .nodes: spreadScore = (similarJobCount, loadScore, 0)
        case .sites:
            spreadScore = (sites.isEmpty ? 0 : Double(sites[nodes[index].record.site] ?? 0), similarJobCount, loadScore)
        case .pack:
            // Prefer the fullest node that has capacity, and otherwise the emptiest.
            spreadScore = hasCapacity ? (0, gpuSplitPenalty - load, 0) : (1, load + gpuSplitPenalty, 0)
        }
    }

    func isBetter(than other: NodeScore) -> Bool {
        if restoreCost != other.restoreCost { return restoreCost < other.restoreCost }
        if site != other.site { return site < other.site }
        if packingRank != other.packingRank { return packingRank < other.packingRank }
        if isLargeEnough != other.isLargeEnough { return isLargeEnough }
        if spreadScore != other.spreadScore { return spreadScore < other.spreadScore }
        return (tieBreaker, UInt64(index)) < (other.tieBreaker, UInt64(other.index))
    }
}

// MARK: Explaining the choice

extension Placement {
    static func message(_ job: PlacementCandidate, _ selection: Selection, among nodes: [NodeView]) -> String {
        let node = nodes[selection.index]
        let record = node.record
        var committed = "\(node.committedVCPUs) of \(record.vcpus) vCPUs"
        if job.memory > .zero { committed += " and \(node.memory) of \(record.memory) of memory" }
        let count = selection.feasibleCount
        let onTime = selection.onTimeCount
        let why: String
        if let checkpoint = job.checkpoint, checkpoint.holders == [record.node] {
            why = "the only node that has its checkpoint"
        } else if let checkpoint = job.checkpoint, selection.meetsDeadline {
            why =
                checkpoint.holders.contains(record.node)
                ? "which has its checkpoint"
                : "which fetches its checkpoint, since no node that has it can take the job"
        } else if job.rollbackNode == record.node, selection.meetsDeadline {
            why = "where it wrote its files before the crash"
        } else if job.cacheNode == record.node, selection.meetsDeadline {
            why = "which has the layer cache of the last build"
        } else if count == 1 {
            why = "the only node that can run it now"
        } else if !selection.meetsDeadline {
            why = "where it will be least late: none of \(count) nodes can meet its deadline"
        } else if job.prefersForImage(node) {
            why = "which has built its image"
        } else if let ranking = job.siteRanking, ranking.hasPreference, job.spread != .sites {
            let isBest = ranking.rank(of: record.site) == 0
            let lacking = node.agreements == nil ? "capacity" : "capacity and quota"
            why = isBest ? "at the best site" : "since no better site has a suitable node with free \(lacking)"
        } else if job.gpuRequest?.share != nil, !node.splitsGPU(for: job) {
            why = "where its share fits on a GPU that is already in use"
        } else if record.machineRank != nil, job.spread != .sites {
            why = "since permanent nodes are filled first, then autoscaled machines in order"
        } else if let size = preferredSize(for: job, among: nodes.lazy.map(\.capacity)), node.capacity.vcpus >= size {
            why = "which has more of the vCPUs that it asks for than some other nodes"
        } else {
            let criterion = job.deadline == nil || job.pinnedVCPUs != nil ? "can run it" : "can meet its deadline"
            switch job.spread {
            case .nodes: why = "the least busy of \(onTime) nodes that \(criterion)"
            case .sites:
                why = "the least busy of \(onTime) nodes that \(criterion), at the site with the fewest such jobs"
            case .pack: why = "the fullest of \(onTime) nodes that \(criterion)"
            }
        }
        let late = count == 1 && !selection.meetsDeadline ? " It will probably miss its deadline." : ""
        return "Goes to \(record.node), \(why) (\(committed) committed).\(late)" + job.explanation(ofSite: record.site)
    }
}
