import AgentConfiguration
import AgentMessages
import ClusterModel
import ControlMessages
import FoundationEssentials
import Methods
import NIO
import Raft
import SwiftProtobuf
import Synchronization
import TLS
import Transport

/// Limits and timeouts for traffic between agents.
package struct PeerSettings: Sendable {
    /// The limits on the Raft messages queued for one peer.
    var queueLimits = (count: 1024, byteCount: 8 << 20)
    /// The maximum bytes of Raft messages in one delivery, which is one RPC.
    ///
    /// A larger message gets its own delivery.
    var deliveryByteLimit = 512 << 10
    /// The limit on unacknowledged deliveries to one peer.
    ///
    /// It is twice the number that an agent acknowledges in one batch.
    var deliveriesInFlight = 16
    /// Once the peer accepts deliveries, only one in this many repeats our address, in case the peer has lost it.
    static let deliveriesPerAddress = 16
    /// A delivery of more bytes than this is acknowledged at once instead of in a batch.
    static let deferredAckByteLimit = 16 << 10
    /// The limit on unacknowledged bytes to one peer.
    var bytesInFlight = 4 << 20
    /// The delay after the first failure to connect, which doubles with each further failure.
    ///
    /// Jitter shortens each delay by up to half.
    var firstRetryDelay = Duration.milliseconds(50)
    var longestRetryDelay = Duration.seconds(2)
    /// The timeout for the TCP connection, and separately for the handshake.
    var connectTimeout = TimeAmount.seconds(2)
    /// The connection is closed if calls are pending and the peer is silent for twice this interval.
    var keepaliveInterval = TimeAmount.seconds(2)
    /// The longer times of a worker: when many workers give up on a busy leader, their handshakes keep it busy.
    var workerHandshakeTimeout = TimeAmount.seconds(10)
    var workerKeepaliveInterval = TimeAmount.seconds(5)
    /// The flow-control window of relayed bulk transfers: enough for 1 Gbit/s at a round trip of 16 ms.
    static let relayedWindowBytes = 4 << 20

    init() {}
}

/// The dependencies that all connections of an agent share.
struct PeerContext: Sendable {
    /// This agent's node.
    let localNode: NodeID
    let directory: PeerDirectory
    /// This agent's Raft member ID.
    let member: RaftMemberID
    let tls: @Sendable () throws -> TLSContext
    let software: String
    let group: any EventLoopGroup
    let settings: PeerSettings
    let counters: PeerCounters
    let now: @Sendable () -> ContinuousClock.Instant
    /// Returns a random number in 0..<1.
    let random: @Sendable () -> Double
    let observe: @Sendable (PeerEvent) -> Void
    /// The provider of relayed routes; nil if peers are reached only directly.
    let routes: (any PeerRoutes)?
}

/// The connection to one node for one lane, which is a class of traffic.
///
/// It is opened on demand, kept open, and reopened with backoff.
final class PeerConnection: Sendable {
    let node: NodeID
    private let lane: MethodLane
    private let context: PeerContext

    private enum Phase {
        case idle
        case connecting(Task<Void, Never>)
        case open(RPCClient, since: ContinuousClock.Instant)
        case backingOff(until: ContinuousClock.Instant, RPCFailure)
        /// Closed permanently: the node has left, or the agent is stopping.
        case ended
    }

    private struct State {
        var phase = Phase.idle
        /// Numbers the connection attempts, so that late events of an earlier one are ignored.
        var attempt: UInt64 = 0
        /// Failed attempts since the last stable connection.
        var failureCount = 0
        var queue: PeerMessageQueue
        var inFlight = (count: 0, byteCount: 0)
        /// Consecutive deliveries that the peer has accepted on this connection.
        var acceptedCount = 0
        var hasReportedRefusal = false
        var waiters: [UInt64: CheckedContinuation<RPCClient, any Error>] = [:]
        var nextWaiter: UInt64 = 0
    }
    private let state: Mutex<State>

    init(_ node: NodeID, lane: MethodLane, _ context: PeerContext) {
        self.node = node
        self.lane = lane
        self.context = context
        state = Mutex(State(queue: PeerMessageQueue(limits: context.settings.queueLimits)))
    }

    // MARK: Raft messages

    /// Sends messages in order, or drops them when the node cannot be reached; never waits.
    func send(_ messages: [[UInt8]]) {
        guard !messages.isEmpty else { return }
        state.withLock { state in
            switch state.phase {
            case .open, .connecting: break
            case .idle: connect(&state)
            case .backingOff(let end, _):
                guard end <= context.now() else {
                    context.counters.unreachable.add(messages.count)
                    return
                }
                connect(&state)
            case .ended:
                context.counters.unreachable.add(messages.count)
                return
            }
            context.counters.dropped.add(state.queue.append(messages))
            deliver(&state)
        }
    }

    /// Sends queued messages up to the in-flight limits.
    ///
    /// The lock is held while a delivery is handed to the connection, so that deliveries keep their order.
    private func deliver(_ state: inout State) {
        guard case .open(let client, _) = state.phase else { return }
        let settings = context.settings
        while !state.queue.isEmpty, state.inFlight.count < settings.deliveriesInFlight,
            state.inFlight.byteCount < settings.bytesInFlight
        {
            let batch = state.queue.takeBatch(byteLimit: settings.deliveryByteLimit)
            let includesAddress =
                state.acceptedCount == 0
                || (state.acceptedCount + state.inFlight.count).isMultiple(of: PeerSettings.deliveriesPerAddress)
            let delivery = WireRaftDelivery.with { delivery in
                delivery.messages = batch.map { Data($0) }
                delivery.fromMember = context.member.rawValue
                if includesAddress { delivery.fromAddress = context.directory.ownAddress?.text() ?? "" }
                delivery.lineage = context.directory.lineage ?? 0
            }
            guard let bytes: [UInt8] = try? delivery.serializedBytes() else {
                context.counters.lost.add(batch.count)
                continue
            }
            let attempt = state.attempt
            let count = batch.count
            state.inFlight.count += 1
            state.inFlight.byteCount += bytes.count
            context.counters.deliveries.add(1)
            client.call(.raft, payload: ByteBuffer(bytes: bytes), timeout: nil) { result in
                self.acknowledge(attempt, messageCount: count, byteCount: bytes.count, result)
            }
        }
    }

    private func acknowledge(
        _ attempt: UInt64,
        messageCount: Int,
        byteCount: Int,
        _ result: Result<ByteBuffer, RPCFailure>
    ) {
        var event: PeerEvent?
        state.withLock { state in
            guard state.attempt == attempt else { return }
            state.inFlight.count -= 1
            state.inFlight.byteCount -= byteCount
            if case .success = result { state.acceptedCount += 1 } else { state.acceptedCount = 0 }
            if case .failure(let failure) = result, failure.code != .unavailable, !state.hasReportedRefusal {
                state.hasReportedRefusal = true
                event = .refused(node, failure)
            } else if case .success = result, state.hasReportedRefusal {
                state.hasReportedRefusal = false
                event = .connected(node)
            }
            deliver(&state)
        }
        switch result {
        case .success: context.counters.sent.add(messageCount)
        case .failure: context.counters.lost.add(messageCount)
        }
        if let event { context.observe(event) }
    }

    // MARK: Calls

    /// The connection, if there is one.
    var openClient: RPCClient? {
        state.withLock { if case .open(let client, _) = $0.phase { client } else { nil } }
    }

    /// Starts connecting, unless already connected or backing off.
    func prepare() {
        state.withLock { state in
            switch state.phase {
            case .idle: connect(&state)
            case .backingOff(let end, _) where end <= context.now(): connect(&state)
            case .backingOff, .connecting, .open, .ended: break
            }
        }
    }

    /// Returns the client, connecting if necessary; throws `RPCFailure` with `wasNotBegun` set.
    func client(within timeout: Duration?) async throws -> RPCClient {
        let (client, waiter) = state.withLock { state -> (RPCClient?, UInt64) in
            if case .open(let client, _) = state.phase { return (client, 0) }
            state.nextWaiter += 1
            return (nil, state.nextWaiter)
        }
        if let client { return client }
        let timer = timeout.map { timeout in
            context.group.next().scheduleTask(in: TimeAmount(timeout)) { [self] in
                resume(waiter, with: RPCFailure(.deadlineExceeded, "node \(node) could not be reached in time"))
            }
        }
        defer { timer?.cancel() }
        return try await withTaskCancellationHandler {
            try await withCheckedThrowingContinuation { continuation in
                let result = state.withLock { state -> Result<RPCClient, RPCFailure>? in
                    if Task.isCancelled { return .failure(RPCFailure(.cancelled, "the call was cancelled")) }
                    switch state.phase {
                    case .open(let client, _): return .success(client)
                    case .backingOff(let end, let failure) where context.now() < end: return .failure(failure)
                    case .idle, .backingOff: connect(&state)
                    case .connecting: break
                    case .ended: return .failure(Self.closedFailure(node))
                    }
                    state.waiters[waiter] = continuation
                    return nil
                }
                if let result { continuation.resume(with: result.mapError { $0.markedSafeToRetry }) }
            }
        } onCancel: {
            resume(waiter, with: RPCFailure(.cancelled, "the call was cancelled"))
        }
    }

    private func resume(_ waiter: UInt64, with failure: RPCFailure) {
        state.withLock { $0.waiters.removeValue(forKey: waiter) }?.resume(throwing: failure.markedSafeToRetry)
    }

    private static func closedFailure(_ node: NodeID) -> RPCFailure {
        RPCFailure(.unavailable, "node \(node) has left the cluster, or this agent is stopping")
    }

    // MARK: Connecting

    private func connect(_ state: inout State) {
        state.attempt += 1
        let attempt = state.attempt
        let failureCount = state.failureCount
        state.inFlight = (0, 0)
        state.acceptedCount = 0
        state.hasReportedRefusal = false
        state.phase = .connecting(
            Task(name: "connect to \(node)") {
                do throws(RPCFailure) {
                    handleOpened(try await openConnection(failureCount), attempt)
                } catch {
                    handleFailure(error, attempt)
                }
            }
        )
    }

    /// Connects, and verifies the peer's identity.
    @concurrent
    private func openConnection(_ failureCount: Int) async throws(RPCFailure) -> RPCClient {
        do {
            return try await context.connect(
                to: node,
                addressIndex: failureCount,
                isBulk: lane != .cluster && lane != .users
            )
        } catch let failure as RPCFailure {
            if failure.code == .forbidden, failureCount < 2 {
                context.observe(.certificateRefused(node, failure))
            }
            let reason = failure.reason.code == .certificateExpired ? Reason(.certificateExpired, node: node) : nil
            throw RPCFailure(.unavailable, "node \(node) cannot be reached: \(failure.message)", reason: reason)
        } catch {
            throw RPCFailure(.unavailable, "node \(node) cannot be reached: \(error)")
        }
    }

    private func handleOpened(_ client: RPCClient, _ attempt: UInt64) {
        let waiters = state.withLock { state -> [CheckedContinuation<RPCClient, any Error>]? in
            guard state.attempt == attempt, case .connecting = state.phase else { return nil }
            state.phase = .open(client, since: context.now())
            context.counters.connected.add(1)
            deliver(&state)
            defer { state.waiters = [:] }
            return state.waiters.sorted { $0.key < $1.key }.map(\.value)
        }
        // The attempt was abandoned in the meantime. Releasing the client closes its connection.
        guard let waiters else { return }
        context.observe(.connected(node))
        for waiter in waiters { waiter.resume(returning: client) }
        client.whenClosed { [weak self] in self?.handleClosed(attempt) }
    }

    private func handleFailure(_ failure: RPCFailure, _ attempt: UInt64) {
        let failure = failure.markedSafeToRetry
        var isFirstFailure = false
        let waiters = state.withLock { state -> [UInt64: CheckedContinuation<RPCClient, any Error>] in
            context.counters.failed.add(1)
            guard state.attempt == attempt, case .connecting = state.phase else { return [:] }
            isFirstFailure = state.failureCount == 0
            backOff(&state, failure)
            context.counters.unreachable.add(state.queue.removeAll())
            defer { state.waiters = [:] }
            return state.waiters
        }
        if isFirstFailure { context.observe(.unreachable(node, failure)) }
        for (_, waiter) in waiters.sorted(by: { $0.key < $1.key }) { waiter.resume(throwing: failure) }
    }

    private func handleClosed(_ attempt: UInt64) {
        // The client is released outside the lock, because closing it may run completion handlers.
        let client = state.withLock { state -> RPCClient? in
            guard state.attempt == attempt, case .open(let client, let since) = state.phase else { return nil }
            // Only a stable connection resets the backoff; one that keeps closing counts as failing.
            if since.duration(to: context.now()) >= context.settings.longestRetryDelay {
                state.failureCount = 0
                state.phase = .idle
            } else {
                backOff(&state, RPCFailure(.unavailable, "node \(node) closed the connection").markedSafeToRetry)
            }
            context.counters.unreachable.add(state.queue.removeAll())
            return client
        }
        if client != nil, lane == .cluster { context.observe(.closed(node)) }
        withExtendedLifetime(client) {}
    }

    private func backOff(_ state: inout State, _ failure: RPCFailure) {
        let settings = context.settings
        state.failureCount += 1
        let delay = Backoff(first: settings.firstRetryDelay, maximum: settings.longestRetryDelay)
            .delay(attempt: state.failureCount)
        state.phase = .backingOff(until: context.now() + delay * (0.5 + context.random() / 2), failure)
    }

    /// Shortens the backoff: the node has contacted us, so it is probably reachable.
    func noteContact() {
        state.withLock { state in
            guard case .backingOff(let end, let failure) = state.phase else { return }
            state.phase = .backingOff(
                until: min(end, context.now() + context.settings.firstRetryDelay),
                failure
            )
        }
    }

    /// Abandons the current backoff or attempt, because a route has appeared.
    func routeAppeared() {
        state.withLock { state in
            state.failureCount = 0
            switch state.phase {
            case .backingOff: state.phase = .idle
            case .connecting(let task):
                task.cancel()
                connect(&state)
            case .idle, .open, .ended: break
            }
        }
    }

    /// Closes the connection permanently.
    func end() async {
        let (phase, waiters) = state.withLock { state in
            defer { (state.phase, state.waiters) = (.ended, [:]) }
            context.counters.unreachable.add(state.queue.removeAll())
            return (state.phase, state.waiters)
        }
        for (_, waiter) in waiters.sorted(by: { $0.key < $1.key }) {
            waiter.resume(throwing: Self.closedFailure(node).markedSafeToRetry)
        }
        switch phase {
        case .open(let client, _): await client.close()
        // Do not wait for the attempt: it may take seconds, and its result would be discarded.
        case .connecting(let task): task.cancel()
        case .idle, .backingOff, .ended: break
        }
    }
}

extension RPCFailure {
    /// This failure, marked as safe to retry.
    var markedSafeToRetry: RPCFailure {
        var failure = self
        failure.isSafeToRetry = true
        return failure
    }
}
