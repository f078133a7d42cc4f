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

/// Runs on the leader, sends each user-owned node its view, and accepts that node's commands.
///
/// A *view* is the part of the state that such a node may see, since it is not trusted with the Raft log.
package final class ViewServer: Sendable {
    /// The stream to one node.
    private struct Feed {
        let subscription: ChangeHub.Subscription
        let startedAt: ContinuousClock.Instant
        /// The log index that the node's view must reach before the node sees the result of its latest proposal.
        var awaitedIndex: LogIndex = 0
    }

    /// The interval of empty updates, which show that there is a leader and report the log index.
    private static let heartbeatInterval = Duration.milliseconds(500)
    private static let chunkSize = 512 << 10
    private static let maximumCommandSize = 256 << 10

    private let replica: Replica
    private let hub: ChangeHub
    private let now: @Sendable () -> Timestamp
    private let feeds = Mutex<[NodeID: Feed]>([:])

    package init(replica: Replica, hub: ChangeHub, now: @escaping @Sendable () -> Timestamp) {
        self.replica = replica
        self.hub = hub
        self.now = now
    }

    /// The RPC methods that this server handles.
    package var routes: [Route] {
        [Route(streaming: .viewFollow, follow), Route(.viewPropose, propose), Route(.viewArchive, archive)]
    }

    private static let notLeaderFailure = RPCFailure(
        .unavailable,
        "this agent does not lead; try again",
        isSafeToRetry: true
    )

    /// Identifies the calling user-owned node; throws unless this agent is confirmed as the leader.
    private func caller(of call: RPCCall) async throws -> (node: NodeID, site: SiteID, owner: UserID) {
        guard case .owned(_, let site, let node) = call.peer, let owner = node.owner else {
            throw RPCFailure(.forbidden, "\(call.peer) is not an owned node; only those get a view")
        }
        guard await replica.isUpToDate() else { throw Self.notLeaderFailure }
        return (node, site, owner)
    }

    // MARK: The view

    private func follow(_ request: WireViewFollowRequest, _ replies: Replies<WireViewFollowReply>) async throws {
        let (node, _, owner) = try await caller(of: replies.call)
        let term = await replica.leadingTerm
        let subscription = try await subscribe(node)
        let ticker = Task(name: "view.heartbeat") {
            repeat { subscription.wake() } while (try? await Task.sleep(for: Self.heartbeatInterval)) != nil
        }
        defer {
            ticker.cancel()
            subscription.end()
        }
        var feed = ViewFeed(for: node, of: owner, sentJobs: request.knownJobs.map { JobID(rawValue: $0) })
        var sent = (index: LogIndex(0), at: ContinuousClock.now)
        for await _ in subscription.changes {
            _ = subscription.takeChangedJobs()
            guard let term, await replica.leadingTerm == term else { throw Self.notLeaderFailure }
            let ((state, index), began) = (await replica.indexedState, ContinuousClock.now)
            let issued = replies.call.request.certificate?.issuedAt ?? .epoch
            if let refusal = state.refusal(ofOwned: node, in: replies.call.peer.cluster, issued: issued) {
                throw RPCFailure(.forbidden, refusal.message)
            }
            guard state.version <= request.stateVersion else {
                throw RPCFailure(.conflict, "the cluster is newer than node \(node): install a newer godwitd there")
            }
            let changes = feed.changes(in: state)
            let isAwaited = feeds.withLock { $0[node]?.awaitedIndex ?? 0 } > sent.index
            var busyTime = began.duration(to: .now)
            if !changes.isEmpty || isAwaited || sent.at.duration(to: began) > Self.heartbeatInterval / 2 {
                let bytes = try StateCoding.encode(ViewUpdate(changes, at: index, of: await replica.status))
                busyTime = began.duration(to: .now)
                try await send(bytes, replies)
                sent = (index, began)
            }
            // Limit each node's stream to a fifth of a CPU, however fast its jobs change.
            try await Task.sleep(for: min(busyTime * 4, .seconds(1)))
        }
    }

    /// Subscribes to changes for a node and ends its earlier stream; a node may reconnect at most once a second.
    private func subscribe(_ node: NodeID) async throws -> ChangeHub.Subscription {
        let subscription = hub.subscribe(toAll: true)
        let began = feeds.withLock { feeds in
            let earlier = feeds[node]
            earlier?.subscription.end()
            if feeds.count > 4096 { feeds = feeds.filter { $0.value.startedAt > .now - .seconds(86400) } }
            let began = min(max(.now, earlier.map { $0.startedAt + .seconds(1) } ?? .now), .now + .seconds(1))
            feeds[node] = Feed(subscription: subscription, startedAt: began)
            return began
        }
        do { try await Task.sleep(until: began) } catch {
            subscription.end()
            throw error
        }
        return subscription
    }

    private func send(_ bytes: [UInt8], _ replies: Replies<WireViewFollowReply>) async throws {
        for start in stride(from: 0, to: bytes.count, by: Self.chunkSize) {
            let end = min(start + Self.chunkSize, bytes.count)
            try await replies.send(.with { ($0.part, $0.isLast) = (Data(bytes[start..<end]), end == bytes.count) })
        }
    }

    private func archive(_ request: WireViewArchiveRequest, _ call: RPCCall) async throws -> WireViewArchiveReply {
        let (node, _, owner) = try await caller(of: call)
        guard request.jobs.count <= 100 else { throw RPCFailure(.invalid, "ask for at most 100 jobs") }
        var reply = WireViewArchiveReply()
        for id in request.jobs {
            guard let job = try await replica.job(JobID(rawValue: id)),
                await replica.state.isVisible(job, toOwned: node, isKnown: true)
            else { continue }
            reply.records.append(Data(try StateCoding.encode(job.onNodes(of: owner))))
        }
        return reply
    }

    // MARK: Commands

    private func propose(_ request: WireViewProposeRequest, _ call: RPCCall) async throws -> WireViewProposeReply {
        let (node, site, _) = try await caller(of: call)
        var authorizedCommands = [Command]()
        var refusals = [Refusal?]()
        for bytes in request.commands {
            do throws(Refusal) {
                authorizedCommands.append(try await command(bytes, of: node, at: site))
                refusals.append(nil)
            } catch { refusals.append(error) }
        }
        var outcomes = authorizedCommands.isEmpty ? [] : try await replica.propose(authorizedCommands)[...]
        var reply = WireViewProposeReply()
        reply.outcomes = refusals.map { refusal in
            guard let refusal = refusal ?? outcomes.removeFirst().refusal else { return .init() }
            return .with { ($0.refusalCode, $0.refusal) = (refusal.code.rawValue, refusal.message) }
        }
        reply.index = await replica.indexedState.index
        feeds.withLock { feeds in
            feeds[node]?.awaitedIndex = reply.index
            feeds[node]?.subscription.wake()
        }
        return reply
    }

    /// Decodes and authorizes a node's command.
    private func command(_ bytes: Data, of node: NodeID, at site: SiteID) async throws(Refusal) -> Command {
        guard bytes.count <= Self.maximumCommandSize,
            let command = try? StateCoding.decode(Command.self, from: Array(bytes))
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
    /// Streams the part of the state that a user-owned node may see, and its changes.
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
    /// Hands an owned node's commands to the leader.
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
    /// Fetches the records of jobs that are no longer in a user-owned node's view.
    static let viewArchive = Self(.viewArchive, routing: .local, permission: .node, on: .assignedJob, lane: .cluster)
}
