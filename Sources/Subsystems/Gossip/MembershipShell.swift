import ClusterModel
import Logging
import Metrics
import NIO
import SWIM
import Telemetry
import Transport
import WireFormat

/// The reason that this node is not in a gossip pool, described with its remedy.
enum MembershipShellError: Error, Equatable, CustomStringConvertible {
    /// No seed answered.
    case joinFailed(seeds: [MemberEndpoint], attempts: Int)
    /// This node has left the pool, or the shell was closed.
    case ended
    /// This node is not in the pool that a request is for.
    case otherPool

    private static let listedSeedLimit = 8

    var description: String {
        switch self {
        case .joinFailed(let seeds, let attempts):
            "none of \(seeds.prefix(Self.listedSeedLimit).map(\.description).joined(separator: ", "))"
                + (seeds.count > Self.listedSeedLimit ? " and others" : "")
                + " answered in \(attempts) attempts: check that agents of this"
                + " cluster run there, and that TCP and UDP reach their port"
        case .otherPool: "this node is not in that pool: the two agents' lists of nodes differ for a moment; try again"
        case .ended: "this node has left the pool: restart the agent to come back"
        }
    }
}

/// Drives one `SWIM.Membership`: encrypts and sends its datagrams, runs its streams and timers, and reports its events.
///
/// The actor runs on the event loop that receives the datagrams and fires the timers, so a busy global thread pool
/// cannot delay a tick. Give it an event loop that does no slow work.
actor MembershipShell {
    nonisolated let eventLoop: any EventLoop
    nonisolated private let executor: any SerialExecutor
    nonisolated var unownedExecutor: UnownedSerialExecutor { unsafe executor.asUnownedSerialExecutor() }

    nonisolated let pool: PoolName
    nonisolated private let events: MembershipEvents
    private let link: any GossipLink
    private let streams: any GossipStreams
    private let metrics: MembershipMetrics
    private let logger: Logger
    private let streamLimit: Int

    private var membership: SWIM.Membership
    private let cipher: GossipCipher
    private var isOpen = false
    private var isClosed = false
    /// The one timer, and when it fires.
    private var timer: (task: NIOScheduledCallback, at: NIODeadline)?
    private var openStreams: [UInt64: (task: Task<Void, Never>, limit: Scheduled<Void>)] = [:]
    private var nextNumber: UInt64 = 0
    private var seeds: [MemberEndpoint] = []
    private var joinWaiters: [UInt64: CheckedContinuation<Int, any Error>] = [:]
    private var leaveWaiters: [UInt64: CheckedContinuation<Void, Never>] = [:]
    private var factsLimiter = NodeFactsRateLimiter()
    private var refusals: [String: UInt64] = [:]
    private var log: MembershipLog
    private var publishedStatistics: MembershipStatistics
    private var metricsPublishedAt: ContinuousClock.Instant?

    private static let origin = ContinuousClock().systemEpoch

    /// Creates a shell; nothing is sent or received before `start`.
    /// - Throws: `MembershipConfigurationError` for an invalid setting; `TLSError` if libcrypto runs out of memory.
    init(
        _ settings: MembershipSettings,
        link: any GossipLink,
        streams: any GossipStreams,
        eventLoop: any EventLoop,
        registry: MetricsRegistry,
        logger: Logger
    ) throws {
        self.eventLoop = eventLoop
        executor = eventLoop.executor
        self.link = link
        self.streams = streams
        self.logger = logger
        streamLimit = settings.streamLimit
        metrics = MembershipMetrics(registry: registry, pool: settings.pool)
        pool = settings.pool
        log = MembershipLog(logger, pool: settings.pool)
        events = MembershipEvents(dropped: metrics.eventsDropped)
        membership = try SWIM.Membership(
            node: settings.node,
            endpoint: settings.endpoint,
            incarnation: settings.incarnation,
            configuration: settings.configuration.reservingTagSpace(settings.pool),
            pool: settings.pool,
            seed: settings.seed,
            now: Self.instant(eventLoop.now)
        )
        publishedStatistics = membership.statistics
        cipher = try GossipCipher(
            cluster: settings.cluster,
            pool: settings.pool.rawValue,
            tag: settings.pool.tag,
            sender: membership.key.rawValue,
            keyring: settings.keyring,
            session: settings.session,
            senderLimit: 2 * settings.configuration.memberLimit
        )
    }

    /// Converts event loop time to an instant for SWIM.
    ///
    /// Only differences between such instants are meaningful.
    private static func instant(_ deadline: NIODeadline) -> ContinuousClock.Instant {
        origin + .nanoseconds(Int64(clamping: deadline.uptimeNanoseconds))
    }

    private static func deadline(_ instant: ContinuousClock.Instant) -> NIODeadline {
        let (seconds, attoseconds) = (instant - origin).components
        return .uptimeNanoseconds(UInt64(max(0, seconds * 1_000_000_000 + attoseconds / 1_000_000_000)))
    }

    private var now: ContinuousClock.Instant { Self.instant(eventLoop.now) }

    // MARK: Life cycle

    /// Starts receiving and answering datagrams.
    func start() {
        guard !isOpen, !isClosed else { return }
        isOpen = true
        link.start { [weak self] bytes, source in
            self?.assumeIsolated { $0.receive(bytes, from: source) }
        }
        runEffects()
    }

    /// Joins the pool through these seed addresses, retrying as configured.
    ///
    /// Without seeds, the node forms a pool by itself at once.
    ///
    /// - Returns: the number of live members, including this node.
    /// - Throws: `MembershipShellError`; `CancellationError` if the task is cancelled, which does not stop the join.
    @discardableResult
    func join(seeds: [MemberEndpoint]) async throws -> Int {
        guard isOpen, !isClosed, membership.state != .leaving, membership.state != .left else {
            throw MembershipShellError.ended
        }
        let number = makeNumber()
        return try await withTaskCancellationHandler {
            try await withCheckedThrowingContinuation { continuation in
                guard !Task.isCancelled else { return continuation.resume(throwing: CancellationError()) }
                joinWaiters[number] = continuation
                self.seeds = seeds
                membership.join(seeds: seeds, now: now)
                runEffects()
            }
        } onCancel: {
            eventLoop.execute { self.assumeIsolated { $0.stopWaiting(number) } }
        }
    }

    private func stopWaiting(_ number: UInt64) {
        joinWaiters.removeValue(forKey: number)?.resume(throwing: CancellationError())
    }

    /// Leaves gracefully, and returns when all members know or the configured timeout has passed.
    func leave() async {
        guard isOpen, !isClosed, membership.state != .left else { return }
        let number = makeNumber()
        // The protocol has its own timeout, but its clock stops while the process is stalled.
        let limit = eventLoop.scheduleTask(in: .nanoseconds(2 * membership.configuration.leaveTimeout.nanoseconds)) {
            self.assumeIsolated { $0.finishLeave() }
        }
        await withCheckedContinuation { continuation in
            leaveWaiters[number] = continuation
            membership.leave(now: now)
            runEffects()
        }
        limit.cancel()
    }

    private func finishLeave() {
        for continuation in leaveWaiters.values { continuation.resume() }
        leaveWaiters = [:]
    }

    /// Ends everything: timers, streams, events and the link.
    func close() async {
        guard !isClosed else { return }
        isClosed = true
        timer?.task.cancel()
        timer = nil
        for stream in openStreams.values { stream.task.cancel() }
        for continuation in joinWaiters.values { continuation.resume(throwing: MembershipShellError.ended) }
        joinWaiters = [:]
        finishLeave()
        publishMetrics()
        events.finish()
        await link.close()
    }

    // MARK: For the agent

    /// All known members, including dead and departed ones, sorted by key.
    var members: [Member] { membership.allMembers() }

    /// The member of this name.
    func member(_ node: NodeID) -> Member? { membership.member(node) }

    /// This node as others should see it.
    var localMember: Member { membership.localMember }

    /// All known members, including those of other pools.
    var snapshot: PoolSnapshot { PoolSnapshot(membership) }

    /// This node's lifecycle state in the pool.
    var state: SWIM.Membership.State { membership.state }

    /// Monotonic counters.
    var statistics: MembershipStatistics { membership.statistics }

    /// Datagrams that were dropped, by reason: `GossipDropReason`, or `malformed`.
    var refusedCounts: [String: UInt64] { refusals }

    /// Probes and exchanges over streams that are under way.
    var openStreamCount: Int { openStreams.count }

    /// Returns a stream of all future events, which drops the oldest when more than `limit` are buffered.
    ///
    /// Ends when the shell is closed.
    nonisolated func subscribe(limit: Int = 1_024) -> AsyncStream<MembershipEvent> { events.subscribe(limit: limit) }

    /// Answers another agent's state exchange request, from which the pool's tag has been removed.
    /// - Throws: `DecodeError` for a malformed request; `MembershipShellError` when this node has left.
    func answerExchange(_ request: [UInt8]) throws -> [UInt8] {
        guard isOpen, !isClosed, membership.state != .left else { throw MembershipShellError.ended }
        defer { runEffects() }
        return try membership.answerExchange(request.span, now: now)
    }

    /// Publishes this node's facts (its address, capabilities and load), at the rate that `NodeFactsRateLimiter`
    /// allows.
    func setFacts(_ facts: NodeFactsSummary) {
        let now = now
        guard factsLimiter.mustPublish(facts, memberCount: membership.liveCount, now: now) else { return }
        let bytes = facts.encoded()
        if !membership.publish(facts: bytes, now: now) {
            logger.error(
                "gossip.facts.tooLarge",
                metadata: ["bytes": "\(bytes.count)", "limit": "\(membership.configuration.factsByteLimit)"]
            )
        }
        runEffects()
    }

    /// Switches to new settings, such as WAN timings once a second site has joined.
    /// - Throws: `MembershipConfigurationError` for a value out of its range.
    func reconfigure(_ configuration: MembershipConfiguration) throws {
        try membership.adopt(configuration.reservingTagSpace(pool), now: now)
        runEffects()
    }

    // MARK: Between the pools of one agent

    /// Sets whether this pool's changes are copied to the agent's other pool.
    func setBridging(_ isBridging: Bool) { membership.setBridging(isBridging) }

    /// The changes since the last call, with the nodes' load removed, because other pools do not need it.
    func takeChanges() -> [PoolEntry] {
        membership.takeChanges().map { claim in
            var claim = claim
            claim.entry.member.facts.bytes = NodeFactsSummary.shortened(claim.entry.member.facts.bytes)
            return claim
        }
    }

    /// Disseminates entries from the agent's other pool in this pool.
    func disseminate(_ entries: [PoolEntry]) {
        guard isOpen, !isClosed, !entries.isEmpty else { return }
        membership.mergeBridged(entries, now: now)
        runEffects()
    }

    /// Forgets the members of other pools, except for those of `pools`.
    func keep(pools: Set<PoolName>) { membership.keep(pools: pools) }

    /// Encrypts and decrypts with these keys from now on.
    /// - Throws: `TLSError` if libcrypto runs out of memory; the old keys then stay in use.
    func setKeyring(_ keyring: GossipKeyring) throws {
        let before = cipher.keyring
        guard keyring != before else { return }
        try cipher.replaceKeyring(keyring)
        logger.notice("gossip.keyring.changed", metadata: ["keyring": "\(keyring)", "before": "\(before)"])
    }

    /// The keys as they are now.
    var keyring: GossipKeyring { cipher.keyring }

    private func makeNumber() -> UInt64 {
        nextNumber += 1
        return nextNumber
    }

    // MARK: Datagrams and timers

    private func receive(_ sealed: [UInt8], from source: MemberEndpoint) {
        guard isOpen, !isClosed else { return }
        metrics.packetsIn.increment()
        metrics.bytesIn.increment(by: Int64(sealed.count))
        let now = now
        let datagram: [UInt8]
        do { datagram = try cipher.decrypt(sealed, now: now) } catch {
            return refuse(error.rawValue, source, error.remedy)
        }
        do { try membership.receive(datagram.span, from: source, now: now) } catch {
            return refuse("malformed", source, "\(error): compare the versions of the agents")
        }
        runEffects()
    }

    private func refuse(_ reason: String, _ source: MemberEndpoint, _ remedy: String) {
        refusals[reason, default: 0] += 1
        metrics.countDropped(reason)
        log.logDropped(reason, from: source, remedy: remedy, at: now)
    }

    private func tick() {
        timer = nil
        guard isOpen, !isClosed else { return }
        membership.tick(now: now)
        runEffects()
    }

    /// Sets the timer to the membership's deadline; a timer that fires too early does no harm.
    private func schedule() {
        guard !isClosed, let deadline = membership.deadline else { return }
        let at = Self.deadline(deadline)
        if let timer {
            if timer.at <= at { return }
            timer.task.cancel()
        }
        // Scheduling fails only if the event loop has shut down.
        timer = try? (eventLoop.scheduleCallback(at: at, handler: Ticker(shell: self)), at)
    }

    /// A timer callback, which avoids the promise and future that a scheduled task would allocate.
    private struct Ticker: NIOScheduledCallbackHandler, Sendable {
        weak let shell: MembershipShell?

        func handleScheduledCallback(eventLoop: some EventLoop) { shell?.assumeIsolated { $0.tick() } }
    }

    // MARK: Effects

    private func runEffects() {
        guard isOpen, !isClosed else { return }
        for effect in membership.drainEffects() {
            switch effect {
            case .send(let datagram, let endpoint): send(datagram, to: endpoint)
            case .probeStream(let number, let node, let endpoint): probe(number, node, endpoint)
            case .exchange(let number, let request, let endpoint): exchange(number, request, endpoint)
            case .report(let event): report(event)
            }
        }
        if metricsPublishedAt.map({ now - $0 >= .seconds(1) }) ?? true { publishMetrics() }
        schedule()
    }

    private func send(_ datagram: [UInt8], to endpoint: MemberEndpoint) {
        do {
            let sealed = try cipher.encrypt(datagram)
            metrics.packetsOut.increment()
            metrics.bytesOut.increment(by: Int64(sealed.count))
            link.send(sealed, to: endpoint)
        } catch {
            refuse("notSealed", endpoint, "\(error)")
        }
    }

    private func probe(_ number: UInt32, _ node: NodeID, _ endpoint: MemberEndpoint) {
        // A failure needs no report, because SWIM times the probe out.
        run { shell in
            do { try await shell.streams.probe(node: node, endpoint: endpoint) } catch { return }
            shell.membership.streamProbeSucceeded(number, now: shell.now)
            shell.runEffects()
        }
    }

    private func exchange(_ number: UInt32, _ request: [UInt8], _ endpoint: MemberEndpoint) {
        let node = membership.allMembers().first { $0.endpoint == endpoint && $0.status.isLive }?.node
        let isRunning = run { shell in
            do {
                let answer = try await shell.streams.exchange(
                    request: shell.pool.envelope + request,
                    node: node,
                    endpoint: endpoint
                )
                try shell.membership.exchangeSucceeded(number, answer: answer.span, now: shell.now)
            } catch {
                shell.logger.debug(
                    "gossip.exchange.failed",
                    metadata: ["endpoint": "\(endpoint)", "error": "\(error)"]
                )
                shell.membership.exchangeFailed(number, now: shell.now)
            }
            shell.runEffects()
        }
        if !isRunning { membership.exchangeFailed(number, now: now) }
    }

    /// Runs `body` in a task that is cancelled at the exchange timeout; false if too many streams are open.
    @discardableResult
    private func run(_ body: @escaping @Sendable (isolated MembershipShell) async -> Void) -> Bool {
        guard openStreams.count < streamLimit else { return false }
        let number = makeNumber()
        let limit = TimeAmount.nanoseconds(membership.configuration.exchangeTimeout.nanoseconds)
        let task = Task(name: "gossip stream") {
            await body(self)
            openStreams.removeValue(forKey: number)?.limit.cancel()
        }
        openStreams[number] = (task, eventLoop.scheduleTask(in: limit) { task.cancel() })
        return true
    }

    private func report(_ event: MembershipEvent) {
        log.write(event, seeds: seeds, memberLimit: membership.configuration.memberLimit, at: now)
        switch event {
        case .joinSucceeded(let count):
            for continuation in joinWaiters.values { continuation.resume(returning: count) }
            joinWaiters = [:]
        case .joinFailed(let attempts):
            let error = MembershipShellError.joinFailed(seeds: seeds, attempts: attempts)
            for continuation in joinWaiters.values { continuation.resume(throwing: error) }
            joinWaiters = [:]
        case .leaveFinished: finishLeave()
        default: break
        }
        events.publish(event)
    }

    private func publishMetrics() {
        let membership = membership
        metrics.set { membership.count(of: $0) }
        metrics.add(membership.statistics, since: publishedStatistics)
        publishedStatistics = membership.statistics
        metricsPublishedAt = now
    }
}

extension MembershipConfiguration {
    /// The configuration with a datagram limit that leaves space for the pool's tag.
    fileprivate func reservingTagSpace(_ pool: PoolName) -> MembershipConfiguration {
        guard pool != .common else { return self }
        var configuration = self
        configuration.datagramByteLimit = max(768, datagramByteLimit - GossipCipher.poolTagByteCount)
        return configuration
    }
}

extension PoolName {
    /// The prefix of an exchange request in a named pool: the byte 2 and the tag; empty in the common pool.
    fileprivate var envelope: [UInt8] {
        guard self != .common else { return [] }
        return [2] + [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: tag >> UInt32($0)) }
    }

    /// Splits a request into its pool's tag and its payload.
    static func splitEnvelope(_ request: [UInt8]) -> (tag: UInt32, request: [UInt8]) {
        guard request.first == 2, request.count > 5 else { return (0, request) }
        return (request[1..<5].reduce(0) { $0 << 8 | UInt32($1) }, Array(request[5...]))
    }
}
