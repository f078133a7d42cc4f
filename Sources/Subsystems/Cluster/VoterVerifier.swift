import ClusterModel
import ClusterState
import Logging
import Peers
import Raft
import Replication
import Synchronization

/// Verifies a member that acts as leader or candidate although this agent's log does not list it as a voter.
///
/// Either the local log is behind, or the member is lying. This agent finds out by asking the voters that it does know.
final class VoterVerifier: Sendable {
    /// How long a confirmation is valid; if the log still lags then, the voters are asked again.
    private static let lifetime: Duration = .seconds(10)
    /// The interval between two queries about one member.
    private static let retryDelay: Duration = .milliseconds(200)

    private struct State {
        var confirmedUntil: [RaftMemberID: ContinuousClock.Instant] = [:]
        var pendingNodes: Set<NodeID> = []
        /// The voters that the leader named when this node joined, and the log index at that time.
        ///
        /// They are needed while this node catches up, because early log entries may list only nodes that are long
        /// gone.
        var atJoin: (voters: [NodeID], index: LogIndex) = ([], 0)
    }

    private let replica: Replica
    private let directory: PeerDirectory
    private let peers: any PeerLink
    private let logger: Logger
    private let state = Mutex(State())

    init(replica: Replica, directory: PeerDirectory, peers: any PeerLink, logger: Logger) {
        self.replica = replica
        self.directory = directory
        self.peers = peers
        self.logger = logger
    }

    /// Trusts the voters named in the join reply.
    func recordJoin(_ answer: JoinReply) {
        let voters = answer.members.filter(\.isVoter)
        state.withLock { $0.atJoin = (voters.map(\.node), answer.index) }
        for voter in voters { confirm(voter.member) }
    }

    func isConfirmed(_ member: RaftMemberID) -> Bool {
        state.withLock { $0.confirmedUntil[member] }.map { replica.clock() < $0 } ?? false
    }

    /// Starts verifying a member; Raft retransmits the messages that are dropped meanwhile.
    func verify(_ member: RaftMemberID) {
        guard let node = directory.node(of: member), state.withLock({ $0.pendingNodes.insert(node).inserted }) else {
            return
        }
        Task(name: "cluster.witnesses") {
            if await isVoter(member, on: node) {
                confirm(member)
            } else {
                let remedy =
                    "if that node is a voter and this persists, move this agent's log aside and rejoin; otherwise revoke it"
                logger.warning("raft.claim.refused", metadata: ["node": "\(node)", "remedy": "\(remedy)"])
                try? await Task.sleep(for: Self.retryDelay)
            }
            state.withLock { _ = $0.pendingNodes.remove(node) }
        }
    }

    private func confirm(_ member: RaftMemberID) {
        let now = replica.clock()
        state.withLock { state in
            state.confirmedUntil = state.confirmedUntil.filter { now < $0.value }
            state.confirmedUntil[member] = now + Self.lifetime
        }
    }

    private func isVoter(_ member: RaftMemberID, on node: NodeID) async -> Bool {
        let (status, allowedVoters) = await (replica.status, replica.state.access.voters)
        if allowedVoters.contains(node) { return true }
        // If this agent is the confirmed leader, its log is up to date, so the member's claim must be false.
        if status.isLeader, await replica.isUpToDate() { return false }
        let voters = (status.membership.voters + status.membership.outgoingVoters).filter { $0 != status.member }
        let atJoin = state.withLock { status.applied < $0.atJoin.index ? $0.atJoin.voters : [] }
        return await withTaskGroup(of: PeerRuntimeStatus?.self) { [peers] group in
            for peer in Set(voters.compactMap(directory.node(of:)) + atJoin + allowedVoters) {
                group.addTask { try? await peers.ping(peer, timeout: .seconds(1)) }
            }
            defer { group.cancelAll() }
            var isDenied = false
            // A former voter may have a view by now, which lists the present voters.
            for await case let reply? in group where reply.member != nil || reply.hasView {
                if reply.voters.isEmpty || reply.voters.contains(member) { return true }
                isDenied = true
            }
            // No voter has confirmed the member. Accept it if none denied it and voting is unrestricted, so that a
            // surviving quorum can still elect a leader.
            return !isDenied && allowedVoters.isEmpty
        }
    }
}
