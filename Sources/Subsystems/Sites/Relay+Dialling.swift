import AgentConfiguration
import ClusterModel
import ControlMessages
import Logging
package import NIO
import Overlay
import Synchronization
import TLS

// How links come about.

extension Relay {
    /// An address, and who is expected there; at a seed anybody.
    struct Target: Hashable {
        let address: PeerAddress
        var station: Station?
    }

    /// How dialling a target has gone.
    struct Attempt {
        var task: Task<Void, Never>?
        /// Since the last link that lived.
        var count = 0
        var at = Duration.zero
        var failure: DialFailure?
        /// Who has answered there.
        var answered: Station?
    }

    private static let dialLimit = 64

    var linked: Set<Station> { Set(links.values.filter(\.isLive).map(\.peer)) }

    func dial() {
        guard host != nil, owner != nil || plan.needsLinks || roster.isSeeking else { return }
        let now = eventLoop.uptime
        let ways = ways
        let due = targets().filter { target in
            guard let attempt = attempts[target] else { return true }
            let hasWay = (target.station ?? attempt.answered).map { ways[$0.node] != nil } ?? !roster.isSeeking
            return attempt.task == nil
                && now - attempt.at >= DialPlan.pause(afterFailures: attempt.count, hasWay: hasWay && owner == nil)
        }
        let room = Self.dialLimit - attempts.values.count { $0.task != nil }
        for target in due.sorted(by: { attempts[$0]?.at ?? .zero < attempts[$1]?.at ?? .zero }).prefix(room) {
            attempts[target, default: Attempt()].count += 1
            attempts[target]?.task = Task(name: "link.dial") {
                do { try await dial(target) } catch { if host != nil { note(error, at: target) } }
                attempts[target]?.task = nil
                attempts[target]?.at = eventLoop.uptime
            }
        }
    }

    private func targets() -> Set<Target> {
        guard owner == nil else { return dialledUplink == nil ? Set(settings.seeds.map { Target(address: $0) }) : [] }
        // A link that has only just fallen silent will more likely come back than a new one answer.
        let recent = links.values.filter { $0.isLive || eventLoop.uptime - $0.pulse.heard < settings.dialTimeout }
        let ways = ways
        let linked = Set(recent.map(\.peer))
        let wanted = plan.wanted(by: own, linked: linked) { ways[$0] != nil }
        var targets: Set<Target> = []
        for station in wanted {
            let told = adverts[station.node]?.advert.addresses.compactMap { try? PeerAddress($0) } ?? []
            let recorded = listed[station.node].map { [$0] } ?? []
            let addresses = station.site == own.site ? recorded + told.prefix(1) : recorded + told
            targets.formUnion(addresses.map { Target(address: $0, station: station) })
        }
        for seed in (settings.seeds + remembered).map({ Target(address: $0) }) {
            if let station = attempts[seed]?.answered {
                let mayTell = roster.isSeeking && station != own && !linked.contains(station)
                if mayTell || wanted.contains(station) { targets.insert(seed) }
            } else if roster.isSeeking || plan.isOutward(own) && !wanted.isEmpty {
                targets.insert(seed)
            }
        }
        return targets
    }

    private func dial(_ target: Target) async throws {
        let (channel, isProxied) = try await connect(target)
        let id = ObjectIdentifier(channel)
        guard admit(channel) else { return }
        guard await dialler.ask(Greeting.mark + Greeting.link, on: channel, until: Greeting.mark) != nil else {
            throw DialFailure(
                description:
                    "\(target.address.text()) accepts no link: it is overloaded, is not an agent, or must be upgraded"
            )
        }
        let certificate = try await secure(channel, as: tls.client, target: target).get()
        defer { if links[id] == nil, uplinks[id] == nil { channel.close(promise: nil) } }
        let numeric = isProxied ? nil : channel.remoteAddress?.ipAddress.flatMap { try? PeerAddress($0) }
        let resolved = numeric?.with(port: target.address.port ?? PeerAddress.standardPort) ?? target.address
        let approach = Link.Approach(address: target.address, resolved: resolved, isProxied: isProxied)
        guard let link = Link(channel, certificate, approach: approach) else { return }
        let peer = link.peer
        // Sites may use the same private addresses.
        if let expected = target.station?.node, expected != peer.node {
            throw DialFailure(description: "\(target.address.text()) is node \(peer.node) here, not \(expected)")
        }
        guard certificate.identity.owner ?? owner == owner, owner == nil || peer.node != own.node else {
            throw DialFailure(
                description: "\(target.address.text()) is \(certificate.identity), which cannot relay for it"
            )
        }
        attempts[target]?.answered = peer
        guard owner == nil else {
            if dialledUplink == nil { add(link) }
            return
        }
        let others = Set(
            links.values.filter { $0.isLive || $0.pulse.roundTrip == nil && $0.approach != nil }.map(\.peer)
        )
        guard !others.contains(peer),
            peer.site == own.site || ways[peer.node] == nil || plan.hasRoom(own, linked: others)
        else { return }
        add(link)
    }

    /// Through the proxy, if there is one and the target may be at another site; else, or failing that, directly.
    private func connect(_ target: Target) async throws -> (any Channel, isProxied: Bool) {
        let isProxied = settings.proxy != nil && (target.station ?? attempts[target]?.answered)?.site != own.site
        do { return (try await dialler.connect(to: target.address, throughProxy: isProxied), isProxied) } catch {
            guard isProxied, host != nil,
                let channel = try? await dialler.connect(to: target.address, throughProxy: false)
            else { throw error }
            return (channel, false)
        }
    }

    private func note(_ error: any Error, at target: Target) {
        let failure = error as? DialFailure ?? DialFailure(description: "at \(target.address.text()) \(error)")
        if attempts[target]?.failure?.description != failure.description {
            // Most addresses of another site are not meant to answer.
            logger.log(
                level: target.station == nil ? .info : .debug,
                "link.failed",
                metadata: ["reason": "\(advice(failure, to: target.station?.site))"]
            )
        }
        attempts[target]?.failure = failure
        tellSeedProblems()
    }

    func tellSeedProblems() {
        let failures =
            linked.isEmpty && dialledUplink == nil
            ? settings.seeds.compactMap { attempts[Target(address: $0)]?.failure } : []
        let lines = failures.prefix(3).map { "No link through `cluster.join`: \(advice($0, to: nil))" }
        let gatewayProblem = owner == nil ? missingGatewayProblem : nil
        shared.withLock { $0.seedProblems = lines + [gatewayProblem].compactMap(\.self) }
    }

    /// Keeps addresses to dial when the state and the seeds lead nowhere.
    func remember(_ addresses: [PeerAddress]) {
        remembered = (remembered + addresses.filter { !remembered.contains($0) }).suffix(16)
    }

    // MARK: Being dialled

    /// The handler that stands first on each connection to the agent's ports.
    package nonisolated func greetingReader() -> any ChannelHandler {
        GreetingReader { ticket, descriptor in
            self.dialler.bootstrap.withConnectedSocket(descriptor).whenSuccess { channel in
                self.assumeIsolated { $0.greeted(with: ticket, on: channel) }
            }
        }
    }

    private func greeted(with ticket: [UInt8], on channel: any Channel) {
        if let leg = legs[ticket] { return attach(channel, to: leg) }
        guard admit(channel) else { return }
        if ticket == Greeting.link {
            channel.writeAndFlush(ByteBuffer(bytes: Greeting.mark), promise: nil)
            _ = secure(channel, as: tls.server, target: nil)
        } else if early[ticket] == nil {
            early[ticket] = channel
            whenClosed(channel) { $0.early[ticket] = nil }
        }
    }

    /// Gives a connection a short time to become a link or a leg; false when it was closed instead.
    private func admit(_ channel: any Channel) -> Bool {
        guard host != nil, strangers.count < Self.limits.strangers else {
            channel.close(promise: nil)
            return false
        }
        let id = ObjectIdentifier(channel)
        strangers[id] = channel
        let limit = after(settings.timeout) { $0.strangers[id]?.close(promise: nil) }
        whenClosed(channel) { relay in
            limit.cancel()
            relay.strangers[id] = nil
        }
        return true
    }

    private func secure(
        _ channel: any Channel,
        as context: TLSContext,
        target: Target?
    ) -> EventLoopFuture<CertificateSummary> {
        let handshake = eventLoop.makePromise(of: CertificateSummary.self)
        channel.closeFuture.whenComplete { _ in handshake.fail(TLSError(.truncated, "the connection was closed")) }
        let reader = LinkReader(cluster: context.identity.cluster, handshake: handshake) { error in
            if let target { self.note(error, at: target) }
        } receive: { message, certificate in
            let id = ObjectIdentifier(channel)
            if let link = self.links[id] ?? self.uplinks[id] { return self.receive(message, on: link) }
            guard target == nil, case .hello(let address) = message.kind,
                self.owner == nil || certificate.identity.owner == self.owner,
                let link = Link(channel, certificate, approach: nil)
            else { return channel.close(promise: nil) }
            if link.peer.site != self.own.site, !self.isUplink(link) {
                self.dialledAs[link.peer.site] = try? PeerAddress(address)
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
