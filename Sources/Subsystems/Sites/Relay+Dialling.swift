import AgentConfiguration
import AgentMessages
import ClusterModel
import ControlMessages
import Logging
package import NIO
import Overlay
import Synchronization
import TLS

// Establishes links. `DialPlan` selects the peers that this node needs, and the relay dials all of their known
// addresses, each with its own backoff. At most one attempt per target runs at a time. A connection becomes a link only
// after mutual TLS has identified its peer.

extension Relay {
    /// An address to dial and the node expected there; any node may answer at a seed address.
    struct Target: Hashable {
        let address: PeerAddress
        var overlayNode: OverlayNode?
    }

    /// The history of dialling one target.
    struct Attempt {
        var task: Task<Void, Never>?
        /// The number of attempts since the last working link.
        var count = 0
        var time = Duration.zero
        var failure: DialFailure?
        /// The node that last answered at the address.
        var respondingNode: OverlayNode?
    }

    private static let dialLimit = 64

    var linkedNodes: Set<OverlayNode> { Set(links.values.filter(\.isLive).map(\.peer)) }

    func dial() {
        guard running != nil, owner != nil || plan.needsLinks || roster.isLeaderless else { return }
        let now = eventLoop.uptime
        let routes = routes
        let due = targets().filter { target in
            guard let attempt = attempts[target] else { return true }
            let hasRoute =
                (target.overlayNode ?? attempt.respondingNode).map { routes[$0.node] != nil } ?? !roster.isLeaderless
            return attempt.task == nil
                && now - attempt.time
                    >= DialPlan.backoff(afterFailures: attempt.count, hasRoute: hasRoute && owner == nil)
        }
        let freeSlots = Self.dialLimit - attempts.values.count { $0.task != nil }
        for target in due.sorted(by: { attempts[$0]?.time ?? .zero < attempts[$1]?.time ?? .zero }).prefix(freeSlots) {
            attempts[target, default: Attempt()].count += 1
            attempts[target]?.task = Task(name: "link.dial") {
                do { try await dial(target) } catch { if running != nil { recordFailure(error, at: target) } }
                attempts[target]?.task = nil
                attempts[target]?.time = eventLoop.uptime
            }
        }
    }

    private func targets() -> Set<Target> {
        guard owner == nil else { return dialledUplink == nil ? Set(settings.seeds.map { Target(address: $0) }) : [] }
        // A link that has just fallen silent is more likely to recover than a new connection is to succeed.
        let recent = links.values.filter {
            $0.isLive || eventLoop.uptime - $0.health.lastArrival < settings.dialTimeout
        }
        let routes = routes
        let linked = Set(recent.map(\.peer))
        let wanted = plan.nodesToDial(from: localNode, linked: linked) { routes[$0] != nil }
        var targets: Set<Target> = []
        for overlayNode in wanted {
            let advertised = adverts[overlayNode.node]?.advert.addresses.compactMap { try? PeerAddress($0) } ?? []
            let recorded = memberAddresses[overlayNode.node].map { [$0] } ?? []
            let addresses = overlayNode.site == localNode.site ? recorded + advertised.prefix(1) : recorded + advertised
            targets.formUnion(addresses.map { Target(address: $0, overlayNode: overlayNode) })
        }
        for seed in (settings.seeds + fallbackAddresses).map({ Target(address: $0) }) {
            if let overlayNode = attempts[seed]?.respondingNode {
                let mayKnowLeader = roster.isLeaderless && overlayNode != localNode && !linked.contains(overlayNode)
                if mayKnowLeader || wanted.contains(overlayNode) { targets.insert(seed) }
            } else if roster.isLeaderless || plan.dialsOtherSites(localNode) && !wanted.isEmpty {
                targets.insert(seed)
            }
        }
        return targets
    }

    private func dial(_ target: Target) async throws {
        let (channel, isProxied) = try await connect(target)
        let id = ObjectIdentifier(channel)
        guard admit(channel) else { return }
        guard await dialler.exchange(Greeting.magic + Greeting.linkTicket, on: channel, until: Greeting.magic) != nil
        else {
            throw DialFailure(
                description:
                    "\(target.address.text()) accepts no link: it is overloaded, is not an agent, or must be upgraded"
            )
        }
        let certificate = try await startTLS(channel, as: tls.client, target: target).get()
        defer { if links[id] == nil, uplinks[id] == nil { channel.close(promise: nil) } }
        let numeric = isProxied ? nil : channel.remoteAddress?.ipAddress.flatMap { try? PeerAddress($0) }
        let resolved = numeric?.with(port: target.address.port ?? PeerAddress.standardPort) ?? target.address
        let dialInfo = Link.DialInfo(address: target.address, resolvedAddress: resolved, isProxied: isProxied)
        guard let link = Link(channel, certificate, dialInfo: dialInfo) else { return }
        let peer = link.peer
        // Different sites may use the same private addresses, so a different node may have answered.
        if let expected = target.overlayNode?.node, expected != peer.node {
            throw DialFailure(description: "\(target.address.text()) is node \(peer.node) here, not \(expected)")
        }
        guard certificate.identity.owner ?? owner == owner, owner == nil || peer.node != localNode.node else {
            throw DialFailure(
                description: "\(target.address.text()) is \(certificate.identity), which cannot relay for it"
            )
        }
        attempts[target]?.respondingNode = peer
        guard owner == nil else {
            if dialledUplink == nil { add(link) }
            return
        }
        let others = Set(
            links.values.filter { $0.isLive || $0.health.roundTrip == nil && $0.dialInfo != nil }.map(\.peer)
        )
        guard !others.contains(peer),
            peer.site == localNode.site || routes[peer.node] == nil || plan.wantsMoreLinks(localNode, linked: others)
        else { return }
        add(link)
    }

    /// Connects through the proxy if the target may be at another site, and falls back to a direct connection.
    private func connect(_ target: Target) async throws -> (any Channel, isProxied: Bool) {
        let isProxied =
            settings.proxy != nil && (target.overlayNode ?? attempts[target]?.respondingNode)?.site != localNode.site
        do { return (try await dialler.connect(to: target.address, throughProxy: isProxied), isProxied) } catch {
            guard isProxied, running != nil,
                let channel = try? await dialler.connect(to: target.address, throughProxy: false)
            else { throw error }
            return (channel, false)
        }
    }

    private func recordFailure(_ error: any Error, at target: Target) {
        let failure = error as? DialFailure ?? DialFailure(description: "at \(target.address.text()) \(error)")
        if attempts[target]?.failure?.description != failure.description {
            // Most addresses of another site are private, so their failure is expected.
            logger.log(
                level: target.overlayNode == nil ? .info : .debug,
                "link.failed",
                metadata: ["reason": "\(advice(failure, to: target.overlayNode?.site))"]
            )
        }
        attempts[target]?.failure = failure
        publishSeedProblems()
    }

    func publishSeedProblems() {
        let failures =
            linkedNodes.isEmpty && dialledUplink == nil
            ? settings.seeds.compactMap { attempts[Target(address: $0)]?.failure } : []
        let lines = failures.prefix(3).map { "No link through `cluster.join`: \(advice($0, to: nil))" }
        let gatewayProblem = owner == nil ? missingGatewayProblem : nil
        shared.withLock { $0.seedProblems = lines + [gatewayProblem].compactMap(\.self) }
    }

    /// Adds fallback addresses, for when neither the members in the state nor the seeds answer.
    func addFallbackAddresses(_ addresses: [PeerAddress]) {
        fallbackAddresses = (fallbackAddresses + addresses.filter { !fallbackAddresses.contains($0) }).suffix(16)
    }

    // MARK: Accepting connections

    /// Makes the first handler in the pipeline of each connection to the agent's ports.
    package nonisolated func greetingReader() -> any ChannelHandler {
        GreetingReader { ticket, descriptor in
            self.dialler.bootstrap.withConnectedSocket(descriptor).whenSuccess { channel in
                self.assumeIsolated { $0.handleGreeting(with: ticket, on: channel) }
            }
        }
    }

    private func handleGreeting(with ticket: [UInt8], on channel: any Channel) {
        if let segment = segments[ticket] { return attach(channel, to: segment) }
        guard admit(channel) else { return }
        if ticket == Greeting.linkTicket {
            channel.writeAndFlush(ByteBuffer(bytes: Greeting.magic), promise: nil)
            _ = startTLS(channel, as: tls.server, target: nil)
        } else if earlyConnections[ticket] == nil {
            earlyConnections[ticket] = channel
            whenClosed(channel) { $0.earlyConnections[ticket] = nil }
        }
    }

    /// Starts a timeout within which a connection must become a link or a stream segment.
    ///
    /// Returns false if the connection was closed at once.
    private func admit(_ channel: any Channel) -> Bool {
        guard running != nil, unidentifiedChannels.count < Self.limits.unidentified else {
            channel.close(promise: nil)
            return false
        }
        let id = ObjectIdentifier(channel)
        unidentifiedChannels[id] = channel
        let limit = after(settings.timeout) { $0.unidentifiedChannels[id]?.close(promise: nil) }
        whenClosed(channel) { relay in
            limit.cancel()
            relay.unidentifiedChannels[id] = nil
        }
        return true
    }

    /// Adds TLS and the link protocol to a connection; `target` is nil if the peer has dialled.
    private func startTLS(
        _ channel: any Channel,
        as context: TLSContext,
        target: Target?
    ) -> EventLoopFuture<CertificateSummary> {
        let handshake = eventLoop.makePromise(of: CertificateSummary.self)
        channel.closeFuture.whenComplete { _ in handshake.fail(TLSError(.truncated, "the connection was closed")) }
        let reader = LinkReader(cluster: context.identity.cluster, handshake: handshake) { error in
            if let target { self.recordFailure(error, at: target) }
        } receive: { message, certificate in
            let id = ObjectIdentifier(channel)
            if let link = self.links[id] ?? self.uplinks[id] { return self.receive(message, on: link) }
            guard target == nil, case .hello(let address) = message.kind,
                self.owner == nil || certificate.identity.owner == self.owner,
                let link = Link(channel, certificate, dialInfo: nil)
            else { return channel.close(promise: nil) }
            if link.peer.site != self.localNode.site, !self.isUplink(link) {
                self.externalAddresses[link.peer.site] = try? PeerAddress(address)
            }
            self.add(link)
        }
        do {
            try channel.syncOptions?.setOption(.writeBufferWaterMark, value: .init(low: 4 << 20, high: 8 << 20))
            let handler = try TLSHandler(context: context, handshakeTimeout: TimeAmount(settings.timeout))
            try channel.pipeline.syncOperations.addHandlers(handler, reader)
        } catch { channel.close(promise: nil) }
        return handshake.futureResult
    }
}
