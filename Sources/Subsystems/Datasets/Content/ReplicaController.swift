import ClusterState
import JobModel
import Logging
import SubsystemCore

/// Chooses the nodes that keep a replica of each dataset version (its holders), and replaces lost or draining ones.
///
/// For a version with too few replicas, or none at a site that its owner has named, it asks the best candidates to
/// fetch a copy. A holder that is still a member is dropped only when enough other nodes have reported complete
/// replicas, so a replacement never loses the last copy.
struct ReplicaController: LeaderController {
    private struct Attempt {
        var count: Int
        var next: Timestamp
    }

    /// The most commands in one pass.
    private static let batchLimit = 200

    let name = "dataset.replicas"
    /// The nodes that were asked for a version that still lacks replicas.
    private var attempts: [DatasetVersionID: [NodeID: Attempt]] = [:]
    /// The inputs of the last pass if it had nothing to do or wait for.
    ///
    /// Passes are skipped until these inputs change.
    private var lastIdleInputs: (datasets: DatasetTable, nodes: [NodeRecord])?

    mutating func steps(_ view: LeaderView) -> [LeaderStep] {
        commands(for: view.state, suspects: view.unresponsiveNodes, now: view.now).map { .propose(.dataset($0)) }
    }

    mutating func commands(for state: ClusterState, suspects: Set<NodeID>, now: Timestamp) -> [DatasetCommand] {
        guard !state.datasets.all.isEmpty,
            lastIdleInputs?.datasets != state.datasets || lastIdleInputs?.nodes != state.nodes
        else {
            return []
        }
        let availableNodes = state.members.filter {
            $0.keepsReplicas && $0.state == .active && !suspects.contains($0.node)
        }
        var commands: [DatasetCommand] = []
        for dataset in state.datasets.all {
            let datasetHolders = Set(dataset.versions.flatMap(\.holders))
            for version in dataset.versions where version.keepsFiles && commands.count < Self.batchLimit {
                let place = placement(of: version, dataset.replicas, in: state, now: now) { controller in
                    controller.candidates(
                        for: version,
                        among: availableNodes,
                        datasetHolders: datasetHolders,
                        in: state,
                        now: now
                    )
                }
                guard place.wanted != version.wantedHolders || !place.dropped.isEmpty else { continue }
                commands.append(.placeDataset(version.id, wanted: place.wanted, dropped: place.dropped))
            }
        }
        attempts = attempts.filter { state.datasets[$0.key]?.keepsFiles == true }
        let isWaiting = !suspects.isEmpty || attempts.values.contains { $0.values.contains { $0.next > now } }
        lastIdleInputs = commands.isEmpty && !isWaiting ? (state.datasets, state.nodes) : nil
        return commands
    }

    /// The nodes that should fetch a version, sorted, and the holders that are no longer needed.
    private mutating func placement(
        of version: DatasetVersion,
        _ replicas: Int,
        in state: ClusterState,
        now: Timestamp,
        candidates: (Self) -> [NodeID]
    ) -> (wanted: [NodeID], dropped: [NodeID]) {
        func first(_ nodes: [NodeID], at site: SiteID) -> NodeID? { nodes.first { state.node($0)?.site == site } }
        let holders = version.holders.filter { state.node($0)?.keepsReplicas == true }
        let fetching = version.wantedHolders.filter { state.node($0)?.keepsReplicas == true }
        let copySites = version.copySites ?? []
        let lackingSites = copySites.filter { first(holders, at: $0) == nil }
        let missingCount = max(0, replicas - holders.count)
        var wanted = lackingSites.compactMap { first(fetching, at: $0) ?? first(candidates(self), at: $0) }
        wanted += fetching.filter { !wanted.contains($0) }.prefix(max(0, missingCount - wanted.count))
        if wanted.count < missingCount {
            wanted += candidates(self).filter { !wanted.contains($0) }.prefix(missingCount - wanted.count)
        }
        for node in wanted where !fetching.contains(node) { recordAttempt(of: node, for: version.id, now: now) }
        // A lost or draining holder stays listed until it is replaced: it may have the only copy.
        guard missingCount == 0 else { return (wanted.sorted(), version.holders.filter(state.hasLeft)) }
        if lackingSites.isEmpty { attempts[version.id] = nil }
        // A copy is kept in addition to the replicas, so that it never moves the data away from their sites.
        let copies = copySites.compactMap { first(holders, at: $0) }
        let kept = copies + holders.filter { !copies.contains($0) }.prefix(replicas)
        return (wanted.sorted(), version.holders.filter { !kept.contains($0) })
    }

    /// Ranks nodes by earlier failures, then by transfer cost, and breaks ties by a hash to spread the datasets.
    private func candidates(
        for version: DatasetVersion,
        among availableNodes: [NodeRecord],
        datasetHolders: Set<NodeID>,
        in state: ClusterState,
        now: Timestamp
    ) -> [NodeID] {
        let sites = version.sites
        let holderSites = Set(version.holders.compactMap { state.node($0)?.site })
        var ranked: [(node: NodeID, cost: Int, hash: UInt64)] = []
        for record in availableNodes where record.isInAllowedSites(sites) && !version.isKept(on: record.node) {
            let attempt = attempts[version.id]?[record.node]
            if let attempt, attempt.next > now { continue }
            // The weights are powers of two, so each criterion outweighs all later ones together.
            var cost = (attempt?.count ?? 0) * 8
            if !datasetHolders.contains(record.node) { cost += 4 }
            if !holderSites.contains(record.site) { cost += 2 }
            if !record.takesJobs { cost += 1 }
            ranked.append((record.node, cost, stableHash("\(record.node) \(version.id.name)")))
        }
        return ranked.sorted { ($0.cost, $0.hash) < ($1.cost, $1.hash) }.map(\.node)
    }

    /// Backs off before asking the node again: 15 s at first, doubling up to an hour.
    private mutating func recordAttempt(of node: NodeID, for id: DatasetVersionID, now: Timestamp) {
        let count = attempts[id]?[node]?.count ?? 0
        let pause = Backoff(first: .seconds(15), maximum: .seconds(3600)).delay(attempt: count + 1)
        attempts[id, default: [:]][node] = Attempt(count: count + 1, next: now + pause)
    }
}

extension ClusterState {
    fileprivate func hasLeft(_ name: NodeID) -> Bool { node(name).map { $0.state == .left } ?? true }
}
