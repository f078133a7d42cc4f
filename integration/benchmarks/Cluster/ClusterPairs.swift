/// Three agents beside a three-member etcd with its defaults, on the same disk, and what either has lost so far.
///
/// Both clusters stand at the same time and take turns. Every use begins with new ones, because what is written stays.
struct ClusterPairs {
    /// Of the processors: both clusters stand while they wait for their turn.
    static let restingShare = 0.1

    private var found = (ours: 0, peer: 0)
    private var lost = (ours: 0, peer: 0)

    mutating func use(
        _ context: BenchmarkContext,
        _ body: (_ ours: ConsensusTrials, _ peer: ConsensusTrials) async throws -> Void
    ) async throws {
        let peer = ConsensusTrials(try EtcdStore(context), context)
        defer { peer.end() }
        let ours = ConsensusTrials(try GodwitStore(context), context)
        defer { ours.end() }
        try await ours.found()
        try await peer.found()
        try await body(ours, peer)
        found = (found.ours + ours.found, found.peer + peer.found)
        lost = (lost.ours + ours.lost, lost.peer + peer.lost)
    }

    var row: BenchmarkRow {
        BenchmarkRow(
            "acknowledged writes that were gone, ours of \(found.ours), etcd's of \(found.peer)",
            unit: "writes",
            ours: Double(lost.ours),
            peer: Double(lost.peer),
            goal: .atMost(0)
        )
    }
}
