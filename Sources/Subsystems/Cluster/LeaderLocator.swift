import AgentConfiguration
import ClusterModel
import ClusterState
import Peers
import Raft
import Replication
import Synchronization
import Transport

/// Finds the leader for a node that gets no Raft messages.
///
/// The leader decides what a node runs, so the rule of ``VoterVerifier`` applies: a known voter must name it. Other
/// agents are believed only while no known voter leads to it, and only about a node that may vote.
final class LeaderLocator: Sendable {
    /// A node that has confirmed that it leads.
    struct Leader: Sendable {
        let node: NodeID
        let status: PeerRuntimeStatus
        /// Whether nothing but its own word speaks for it.
        var isStranger = false
    }

    private enum Source: Sendable {
        case node(NodeID)
        case seed(PeerAddress)
    }

    private struct State {
        /// The voter that answered last; it is asked first, because a connection to it is open.
        var informant: NodeID?
        var votersAtJoin: [NodeID] = []
        var claim: (node: NodeID, address: PeerAddress)?
        var nextWideSearch = ContinuousClock.now
        /// When the searches began to fail; nil after a success.
        var failingSince: ContinuousClock.Instant?
        var areVotersSilent = false
    }

    private static let uplinkTimeout = Duration.seconds(5)
    private static let standbyLimit = 4

    private let seeds: [PeerAddress]
    private let replica: Replica
    private let fence: LeaderFence
    private let directory: PeerDirectory
    private let link: any PeerLink
    /// Set only on an owned node: returns the agent through which it is connected to the cluster.
    private let uplink: (@Sendable () -> NodeID?)?
    private let state = Mutex(State())

    init(
        seeds: [PeerAddress],
        replica: Replica,
        fence: LeaderFence,
        directory: PeerDirectory,
        link: any PeerLink,
        uplink: (@Sendable () -> NodeID?)?
    ) {
        self.seeds = seeds
        self.replica = replica
        self.fence = fence
        self.directory = directory
        self.link = link
        self.uplink = uplink
    }

    /// The pace for the cluster's size, as of the last lease.
    var pace: SearchPace {
        SearchPace(nodeCount: fence.scale.nodeCount, partitionTimeout: fence.configuration.partitionTimeout)
    }

    /// Whether no voter answered the latest search, and no leader has been found otherwise.
    var areVotersSilent: Bool { state.withLock(\.areVotersSilent) }

    func recordJoin(_ answer: JoinReply) {
        state.withLock { state in
            state.informant = answer.leader
            state.votersAtJoin = answer.members.filter(\.isVoter).map(\.node)
        }
    }

    /// Notes a node that has called to say that it leads.
    func recordClaim(by node: NodeID, at address: PeerAddress) { state.withLock { $0.claim = (node, address) } }

    /// Makes one attempt to find the leader.
    func find() async throws -> Leader {
        if let uplink { return try await find(through: uplink()) }
        do {
            let leader = try await search()
            state.withLock { state in
                state.failingSince = nil
                state.areVotersSilent = false
            }
            return leader
        } catch {
            state.withLock { $0.failingSince = $0.failingSince ?? ContinuousClock.now }
            throw error
        }
    }

    private func search() async throws -> Leader {
        let group = await replica.status.membership
        let known = state.withLock { $0 }
        var voters = (group.isEmpty ? known.votersAtJoin : nodes(of: group.voters)).shuffled()
        if let position = voters.firstIndex(where: { $0 == known.informant }) { voters.swapAt(0, position) }
        let (leader, hasAnswer) = await ask(voters.map(Source.node))
        if let leader { return leader }
        state.withLock { $0.areVotersSilent = !hasAnswer }
        guard !hasAnswer else {
            // The voter that answers may be as outdated as this node. A node that an administrator has named as a
            // voter needs no witness.
            let namedVoters = await replica.state.access.voters
            if let leader = await confirmClaim(where: { namedVoters.contains($0) }) { return leader }
            // An election would be over by now. Any node can claim to lead, so only standbys and seeds are asked.
            if let since = known.failingSince, since + pace.wideSearchInterval <= .now, await replica.isView,
                let leader = await findWithoutVoters(standbys: nodes(of: group.learners), acceptsClaim: false),
                await replica.state.access.mayVote(leader.node)
            {
                return leader
            }
            throw RPCFailure(
                .unavailable,
                "the voters know no leader that this node can reach. If they have been replaced, name a present one in "
                    + "cluster.join, and restart this agent"
            )
        }
        let failingTime = known.failingSince?.duration(to: .now) ?? .zero
        guard failingTime >= pace.wideSearchDelay,
            let leader = await findWithoutVoters(standbys: nodes(of: group.learners), acceptsClaim: true)
        else {
            throw RPCFailure(
                .unavailable,
                "no voter answers. Check the network and the voters' agents. If all voters have been replaced, name a "
                    + "present one in cluster.join, and restart this agent"
            )
        }
        guard await replica.state.access.mayVote(leader.node) else {
            throw RPCFailure(
                .forbidden,
                "node \(leader.node) claims to lead, but may not vote as far as this node knows. If it does lead, move "
                    + "the folder 'state' within folders.state aside, and start this agent with --join"
            )
        }
        return leader
    }

    private func nodes(of members: [RaftMemberID]) -> [NodeID] {
        members.filter { $0 != replica.member }.compactMap(directory.node(of:))
    }

    private func find(through uplink: NodeID?) async throws -> Leader {
        guard let uplink else { throw RPCFailure(.unavailable, "no agent of `cluster.join` answers") }
        let status = try await link.ping(uplink, timeout: Self.uplinkTimeout)
        guard let leader = status.leader else { throw RPCFailure(.unavailable, "node \(uplink) knows no leader") }
        if leader == uplink { return Leader(node: leader, status: status) }
        return Leader(node: leader, status: try await link.ping(leader, timeout: Self.uplinkTimeout))
    }

    private func findWithoutVoters(standbys: [NodeID], acceptsClaim: Bool) async -> Leader? {
        guard state.withLock({ $0.nextWideSearch <= .now }) else { return nil }
        defer { state.withLock { $0.nextWideSearch = .now + pace.wideSearchInterval } }
        let sources = standbys.shuffled().prefix(Self.standbyLimit).map(Source.node) + seeds.map(Source.seed)
        if let leader = await ask(sources).leader { return leader }
        guard acceptsClaim else { return nil }
        return await confirmClaim { _ in true }
    }

    private func confirmClaim(where isAllowed: (NodeID) -> Bool) async -> Leader? {
        guard let claim = state.withLock({ exchange(&$0.claim, with: nil) }), isAllowed(claim.node) else { return nil }
        directory.learn(claim.node, address: claim.address, from: .contact)
        var leader = await confirm(claim.node)
        leader?.isStranger = true
        return leader
    }

    /// Returns the first leader that a source names, and whether any member of the Raft group answered.
    private func ask(_ sources: [Source]) async -> (leader: Leader?, hasAnswer: Bool) {
        await withTaskGroup(of: (leader: Leader?, hasAnswer: Bool).self) { group in
            for (position, source) in sources.enumerated() {
                group.addTask {
                    guard (try? await Task.sleep(for: self.pace.stagger * position)) != nil else { return (nil, false) }
                    return await self.ask(source)
                }
            }
            defer { group.cancelAll() }
            var hasAnswer = false
            for await result in group {
                if result.leader != nil { return result }
                hasAnswer = hasAnswer || result.hasAnswer
            }
            return (nil, hasAnswer)
        }
    }

    private func ask(_ source: Source) async -> (leader: Leader?, hasAnswer: Bool) {
        let answer =
            switch source {
            case .node(let node): try? await link.ping(node, timeout: pace.pingTimeout)
            case .seed(let address): try? await link.ping(at: address, timeout: pace.pingTimeout)
            }
        guard let answer else { return (nil, false) }
        if case .node(let node) = source {
            state.withLock { $0.informant = node }
            if answer.isLeader { return (Leader(node: node, status: answer), true) }
        }
        guard let leader = answer.leader else { return (nil, answer.member != nil) }
        let knownAddresses = directory.addresses(of: leader)
        if let address = answer.leaderAddresses.last(where: { !knownAddresses.contains($0) }) {
            directory.learn(leader, address: address, from: .joined)
        }
        return (await confirm(leader), answer.member != nil)
    }

    private func confirm(_ node: NodeID) async -> Leader? {
        guard let status = try? await link.ping(node, timeout: pace.pingTimeout), status.isLeader else { return nil }
        return Leader(node: node, status: status)
    }
}
