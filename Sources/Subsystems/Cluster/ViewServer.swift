package import JobModel
import ClusterState
import ControlMessages
import FoundationEssentials
package import Methods
import Peers
import Raft
package import Replication
import Storage
import SwiftProtobuf
import Synchronization
import TLS
import Transport
import Waiting

/// Runs on the leader, sends each node without the log its view, and accepts that node's commands.
///
/// A *view* is the part of the state that a worker needs, or that a user-owned node may see; see proto/views.md.
package final class ViewServer: Sendable {
    private static let chunkSize = 512 << 10
    private static let maximumOwnedCommandSize = 256 << 10
    /// The size from which an update has a send timeout; a smaller one holds too little memory to need a timer.
    private static let largeUpdateSize = 64 << 10
    private static let sendTimeout = Duration.seconds(120)
    /// The shortest interval between two streams of an owned node, whose first update may need a scan of all jobs.
    private static let ownedReconnectInterval = Duration.seconds(1)
    /// How many proposals of workers are in progress at once, which bounds the work ahead of leases and heartbeats.
    static let proposalSlotCount: UInt64 = 128

    private let replica: Replica
    private let streams: ViewStreams
    let proposalSlots = KeyedLock<UInt64>(limit: 1000)
    private let proposalCount = Atomic<UInt64>(0)
    private let now: @Sendable () -> Timestamp
    /// The earliest start of each owned node's next stream.
    private let nextOwnedStarts = Mutex<[NodeID: ContinuousClock.Instant]>([:])

    package init(replica: Replica, hub: ChangeHub, now: @escaping @Sendable () -> Timestamp) {
        self.replica = replica
        streams = ViewStreams(replica: replica, hub: hub)
        self.now = now
    }

    /// The RPC methods that this server handles.
    package var routes: [Route] {
        [Route(streaming: .viewFollow, follow), Route(.viewPropose, proposeInTurn), Route(.viewArchive, archive)]
    }

    /// Returns the term that this agent leads; throws unless its state has every acknowledged change.
    @discardableResult
    private func confirmLeadership() async throws -> Term {
        guard let term = await replica.leadingTerm, await replica.mayServeViews() else {
            throw ViewStreams.notLeaderFailure
        }
        return term
    }

    /// Throws unless a worker is in the cluster, and has the given member ID if there is one.
    private func requireMember(_ node: NodeID, member: UInt64?) async throws {
        guard let record = await replica.state.node(node), record.owner == nil, record.state != .left,
            record.member == member ?? record.member
        else { throw RPCFailure(.forbidden, "the cluster does not know this agent as node \(node); join with --join") }
    }

    // MARK: The view

    private func follow(_ request: WireViewFollowRequest, _ replies: Replies<WireViewFollowReply>) async throws {
        let node = try replies.call.request.callingNode()
        let owner = replies.call.peer.owner
        if owner != nil { try await delayReconnection(ofOwned: node) }
        let term = try await confirmLeadership()
        var knownJobs = request.knownJobs.suffix(ViewCoding.knownJobLimit).map { JobID(rawValue: $0) }
        if owner == nil {
            try await requireMember(node, member: request.member)
            knownJobs = await KeptJobs(replica: replica).allowed(among: knownJobs, on: node)
        }
        let handle = try await streams.open(
            for: node,
            owned: scanJobs(for: node, of: owner),
            keeping: knownJobs,
            in: term
        )
        defer { Task(name: "view.close") { await streams.close(handle) } }
        for await _ in handle.signals {
            let next = try await streams.takeUpdate(for: handle) { try Self.authorize(request, replies.call, in: $0) }
            guard var update = next else { continue }
            let began = ContinuousClock.now
            if update.changes.isWhole {
                update.changes.resume(from: Set(request.digests.prefix(ViewCoding.digestLimit)))
            }
            let bytes = try ViewCoding.encode(update)
            let busyTime = began.duration(to: .now)
            try await send(bytes, replies)
            // An owned node's update is encoded for it alone, so its stream is limited to a fifth of a CPU.
            if owner != nil { try await Task.sleep(for: min(busyTime * 4, .seconds(1))) }
        }
        throw RPCFailure(.unavailable, "the leader has changed, or the node has connected again", isSafeToRetry: true)
    }

    @concurrent private func scanJobs(for node: NodeID, of owner: UserID?) async -> OwnedJobScan? {
        guard let owner else { return nil }
        return OwnedJobScan(for: node, of: owner, in: await replica.state)
    }

    private static func authorize(_ request: WireViewFollowRequest, _ call: RPCCall, in state: ClusterState) throws {
        let node = try call.request.callingNode()
        if call.peer.owner != nil {
            let issued = call.request.certificate?.issuedAt ?? .epoch
            if let refusal = state.refusal(ofOwned: node, in: call.peer.cluster, issued: issued) {
                throw RPCFailure(.forbidden, refusal.message)
            }
        }
        // An older agent would ignore job keys and rules that it does not know.
        guard state.version <= request.stateVersion else {
            throw RPCFailure(.conflict, "the cluster is newer than node \(node): install a newer godwitd there")
        }
    }

    private func delayReconnection(ofOwned node: NodeID) async throws {
        let now = ContinuousClock.now
        let start = try nextOwnedStarts.withLock { starts in
            starts = starts.filter { $0.value > now }
            let start = starts[node] ?? now
            guard start <= now + Self.ownedReconnectInterval else {
                throw RPCFailure(.exhausted, "node \(node) asks for its view too often; try again", isSafeToRetry: true)
            }
            starts[node] = start + Self.ownedReconnectInterval
            return start
        }
        try await Task.sleep(until: start)
    }

    private func send(_ bytes: [UInt8], _ replies: Replies<WireViewFollowReply>) async throws {
        for start in stride(from: 0, to: bytes.count, by: Self.chunkSize) {
            let end = min(start + Self.chunkSize, bytes.count)
            let reply = WireViewFollowReply.with {
                $0.part = Data(bytes[start..<end])
                $0.isLast = end == bytes.count
            }
            guard bytes.count >= Self.largeUpdateSize else { return try await replies.send(reply) }
            let failure = RPCFailure(.unavailable, "the node reads its view too slowly; check its network")
            try await withTimeout(Self.sendTimeout, throwing: failure) { try await replies.send(reply) }
        }
    }

    private func archive(_ request: WireViewArchiveRequest, _ call: RPCCall) async throws -> WireViewArchiveReply {
        let node = try call.request.callingNode()
        try await confirmLeadership()
        if call.peer.owner == nil { try await requireMember(node, member: nil) }
        guard request.jobs.count <= 100 else { throw RPCFailure(.invalid, "ask for at most 100 jobs") }
        var reply = WireViewArchiveReply()
        let isArchiveComplete = try await replica.archiveGaps().isEmpty
        for id in request.jobs {
            guard var job = try await replica.job(JobID(rawValue: id)) else {
                // The node takes a missing record for a deleted job.
                if isArchiveComplete { continue }
                throw RPCFailure(
                    .unavailable,
                    "the leader is still fetching its archive; try again",
                    isSafeToRetry: true
                )
            }
            if let owner = call.peer.owner {
                guard await replica.state.isVisible(job, toOwned: node, isKnown: true) else { continue }
                job = job.onNodes(of: owner)
            } else if !job.involves(node) {
                job = job.forOtherWorkers
            }
            reply.records.append(Data(try StateCoding.encode(job)))
        }
        return reply
    }

    // MARK: Commands

    func proposeInTurn(_ request: WireViewProposeRequest, _ call: RPCCall) async throws -> WireViewProposeReply {
        // Owned nodes have a rate limit instead, and a request without commands may be restoring a lease.
        guard call.peer.owner == nil, !request.commands.isEmpty else { return try await propose(request, call) }
        let slot = proposalCount.wrappingAdd(1, ordering: .relaxed).newValue % Self.proposalSlotCount
        return try await proposalSlots.run(slot) { try await propose(request, call) }
    }

    private func propose(_ request: WireViewProposeRequest, _ call: RPCCall) async throws -> WireViewProposeReply {
        let node = try call.request.callingNode()
        try await confirmLeadership()
        let outcomes =
            switch call.peer {
            case .owned(_, let site, _): try await commit(request.commands, ofOwned: node, at: site)
            case .node(_, let site, _, let role): try await commit(request, of: node, at: site, as: role)
            default: throw RPCFailure(.forbidden, "only a node can propose commands")
            }
        let (state, index) = await replica.indexedState
        var reply = WireViewProposeReply()
        reply.index = index
        // A command may also change other nodes' jobs, such as those that depend on a job that has ended.
        reply.outcomes = try outcomes.map { outcome in
            try .init(outcome) { call.peer.owner == nil && state.job($0)?.isReportable(by: node) == true }
        }
        await streams.bring(node, to: index)
        return reply
    }

    /// Commits a worker's commands, or none of them if one is not allowed.
    private func commit(
        _ request: WireViewProposeRequest,
        of node: NodeID,
        at site: SiteID,
        as role: NodeRole
    ) async throws -> [Outcome] {
        var commands: [Command] = []
        for bytes in request.commands {
            let userInfo = replica.features.userInfo
            guard let command = try? StateCoding.decode(Command.self, from: Array(bytes), userInfo: userInfo) else {
                let message = "node \(node) proposed a command that the leader cannot read; upgrade the older one"
                throw RPCFailure(.forbidden, message, isSafeToRetry: true)
            }
            let refusal = await replica.state.refusal(
                of: command,
                from: node,
                member: request.member,
                site: site,
                role: role
            )
            if let refusal { throw RPCFailure(.forbidden, refusal.message, isSafeToRetry: true) }
            commands.append(.attributed(.ofNode(node: node, command: command)))
        }
        return commands.isEmpty ? [] : try await replica.propose(commands)
    }

    /// Commits those of an owned node's commands that are allowed.
    private func commit(_ commands: [Data], ofOwned node: NodeID, at site: SiteID) async throws -> [Outcome] {
        var authorizedCommands = [Command]()
        var refusals = [Refusal?]()
        for bytes in commands {
            do throws(Refusal) {
                authorizedCommands.append(try await command(bytes, of: node, at: site))
                refusals.append(nil)
            } catch { refusals.append(error) }
        }
        var outcomes = authorizedCommands.isEmpty ? [] : try await replica.propose(authorizedCommands)[...]
        return refusals.map { $0.map(Outcome.refused) ?? outcomes.removeFirst() }
    }

    /// Decodes and authorizes an owned node's command.
    private func command(_ bytes: Data, of node: NodeID, at site: SiteID) async throws(Refusal) -> Command {
        guard bytes.count <= Self.maximumOwnedCommandSize,
            let command = try? StateCoding.decode(Command.self, from: Array(bytes), userInfo: replica.features.userInfo)
        else { throw Refusal(.invalid, "The leader cannot read what node \(node) proposes; upgrade the older one.") }
        guard command.hasPlausibleNumbers else {
            throw Refusal(.invalid, "Node \(node) sent a number that is out of range.")
        }
        var state = await replica.state
        if let refusal = command.refusal(fromOwned: node, at: site, now: now()) ?? state.versionRefusal(to: command) {
            throw refusal
        }
        if case .node(.registerNode) = command {
            // Keep a refused registration out of the log, because the node retries it every second.
            if let refusal = state.apply(command).refusal { throw refusal }
        } else if state.node(node).map({ $0.owner != nil && $0.state != .left }) != true {
            throw Refusal(.stale, "Node \(node) is not registered.")
        }
        return .attributed(.ofNode(node: node, command: command))
    }
}

extension Method<WireViewFollowRequest, WireViewFollowReply> {
    /// Streams the part of the state that a node may see, and its changes.
    static let viewFollow = Self(
        .viewFollow,
        routing: .local,
        permission: .node,
        on: .caller,
        streaming: .serverStream,
        lane: .cluster,
        isLongRunning: { _ in true }
    )
}

extension Method<WireViewProposeRequest, WireViewProposeReply> {
    /// Hands the commands of a node with a view to the leader.
    static let viewPropose = Self(
        .viewPropose,
        routing: .local,
        permission: .node,
        on: .assignedJob,
        lane: .cluster,
        lineage: .field(\.lineage)
    )
}

extension Method<WireViewArchiveRequest, WireViewArchiveReply> {
    /// Fetches the records of jobs that are no longer in a node's view.
    static let viewArchive = Self(.viewArchive, routing: .local, permission: .node, on: .assignedJob, lane: .cluster)
}
