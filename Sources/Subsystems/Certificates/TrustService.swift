import AgentMessages
package import ClusterModel
import ClusterState
import ControlMessages
import Methods
package import Logging
package import Peers
import Raft
package import Replication
import ServiceLifecycle
import SwiftProtobuf
import Synchronization
package import TLS
import Transport

/// Applies the replicated CAs, revocations and keys to TLS, and reloads a renewed identity file.
package actor TrustService: Service {
    nonisolated let replica: Replica
    package nonisolated let tls: ReloadableTLSContext
    package let server: LateBoundServer
    /// The connections that this agent has made.
    package let peers: PeerConnections?
    private let sources: TrustSources?
    private let hub: ChangeHub?
    package let logger: Logger
    let now: @Sendable () -> Timestamp
    /// The time within which a revocation takes effect, also on open connections.
    let period: Duration = .seconds(1)

    private var activeTrust = Trust()
    private var sites: [NodeID: SiteID] = [:]
    /// The records from which `sites` was made.
    private var records: [NodeRecord] = []
    /// The users whose keys TLS currently accepts, and when the first of those keys expires.
    private var boundUsers: (users: UserTable, until: Timestamp?) = (UserTable(), nil)
    /// The tokens of jobs that have containers, and whether TLS has yet to learn of a change.
    private var jobTokens: (all: [JobID: UserKey], hasChanged: Bool) = ([:], false)
    /// The keys that TLS accepts.
    private var holders = KeyHolders()
    /// Whether this agent is a worker, which looks keys up.
    private var looksUpKeys = false
    /// When each key that a worker has looked up was last in use.
    private var lastKeyUses: [String: ContinuousClock.Instant] = [:]
    private var lookupsInFlight = 0
    /// Anybody can connect with an unknown key, so a worker limits its concurrent lookups.
    private static let concurrentLookupLimit = 64
    /// How long a worker keeps a key that no connection uses.
    private static let unusedKeyLifetime = Duration.seconds(10)
    /// The cluster history to which `appliedIndex` belongs.
    private var lineage: UInt64?
    /// The invitations whose keys TLS accepts.
    private var invitations = InvitationTable()
    /// The applied log index at the last reconcile pass.
    private var appliedIndex: LogIndex = 0
    /// The trust settings from another agent, which apply until the local log reaches their index.
    private var fetchedTrust: (trust: Trust, index: LogIndex, isFromSeed: Bool)?
    /// The fingerprints of all CAs that were trusted at the last pass, including those in the identity file.
    private let trustedFingerprints = Mutex<Set<String>>([])

    package init(
        replica: Replica,
        tls: ReloadableTLSContext,
        server: LateBoundServer,
        peers: PeerConnections?,
        sources: TrustSources? = nil,
        hub: ChangeHub? = nil,
        logger: Logger,
        now: @escaping @Sendable () -> Timestamp
    ) {
        self.replica = replica
        self.tls = tls
        self.server = server
        self.peers = peers
        self.sources = sources
        self.hub = hub
        self.logger = logger
        self.now = now
    }

    package func run() async throws { await cancelWhenGracefulShutdown { await self.watch() } }

    /// Reconciles until the task is cancelled.
    package func watch() async {
        await withDiscardingTaskGroup { group in
            // A separate task, so that an unresponsive agent cannot delay a revocation.
            group.addTask(name: "trust.ask") {
                for attempt in 0... {
                    await self.fetchTrust(attempt: attempt)
                    do { try await self.replica.idleBackoff.wait(self.period, wakingOn: .cluster) } catch { return }
                }
            }
            // Changed files and expiry send no event, so they are polled.
            group.addTask(name: "trust.poll") {
                while (try? await Ticker.wait(self.period)) != nil { await self.checkFileAndExpiry() }
            }
            group.addTask(name: "trust.keys") {
                while (try? await Ticker.wait(self.period)) != nil { await self.refreshKeys() }
            }
            // Follow changes immediately, because a new token must work at once and a revoked token must stop working.
            if let subscription = hub?.subscribe(toAll: true) {
                group.addTask(name: "trust.users") {
                    defer { subscription.end() }
                    await self.syncUsers(andJobs: nil)
                    for await _ in subscription.changes {
                        await self.syncUsers(andJobs: subscription.takeChangedJobs())
                    }
                }
            }
            while !Task.isCancelled {
                await reconcile()
                try? await replica.idleBackoff.wait(period, wakingOn: .cluster)
            }
        }
    }

    private func checkFileAndExpiry() async {
        if reloadIdentity() || hasKeyExpired { await reconcile() } else { server.disconnect(expiredAt: now()) }
    }

    private var hasKeyExpired: Bool { boundUsers.until.map { $0 <= now() } ?? false }

    /// Updates TLS after a change to users, invitations or these jobs' tokens; nil checks all jobs.
    private func syncUsers(andJobs jobs: [JobID]?) async {
        let tokens = await replica.activeTokens(of: jobs)
        for id in jobs ?? Array(tokens.keys) where jobTokens.all[id] != tokens[id] {
            jobTokens.all[id] = tokens[id]
            jobTokens.hasChanged = true
        }
        let invitationsChanged = await replica.invitations != invitations
        if await replica.users != boundUsers.users || jobTokens.hasChanged || invitationsChanged { await reconcile() }
    }

    /// Gives TLS the registered keys; returns whether they have changed.
    private func bind(_ users: UserTable, isView: Bool) -> Bool {
        let isWorker = isView && tls.identity.owner == nil
        let hasSwitched = exchange(&looksUpKeys, with: isWorker) != isWorker
        guard hasSwitched || users != boundUsers.users || hasKeyExpired || jobTokens.hasChanged else { return false }
        jobTokens.hasChanged = false
        boundUsers.users = users
        if !isWorker {
            holders = KeyHolders(users, jobTokens: Array(jobTokens.all.values), in: tls.identity.cluster, at: now())
        } else if hasSwitched {
            dropUnusedKeys()
            tls.revocations.bind(keyLookup: { [weak self] hash in await self?.lookUpKey(hash) ?? false })
        }
        bindHolders()
        if !isWorker { tls.revocations.bind(keyLookup: nil) }
        return true
    }

    private func bindHolders() {
        let moment = now()
        holders.byHash = holders.byHash.filter { moment < $0.value.expires }
        var registered = RegisteredUsers()
        registered.keys = holders.byHash.mapValues(\.identity)
        registered.disabled = Set(boundUsers.users.records.values.filter(\.isDisabled).map(\.name))
        registered.allowsAnonymous = !boundUsers.users.providers.isEmpty
        tls.revocations.bind(users: registered)
        boundUsers.until = holders.byHash.values.map(\.expires).min()
    }

    /// Tells a worker who holds some keys.
    func handleLookup(_ request: WireKeyLookupRequest) async throws -> WireKeyLookupReply {
        try await replica.requireWholeState()
        guard lineage != nil, !looksUpKeys else { throw FullReplicas.unreachable }
        let invitations = await replica.invitations
        return holders.reply(for: request.hashes, invitations: invitations, at: now())
    }

    private func lookUpKey(_ hash: String) async -> Bool {
        guard lookupsInFlight < Self.concurrentLookupLimit,
            holders.byHash.count + lookupsInFlight < KeyHolders.lookupLimit
        else { return false }
        lookupsInFlight += 1
        defer { lookupsInFlight -= 1 }
        guard await fetchKeys([hash]) else { return false }
        if holders.byHash[hash] != nil { lastKeyUses[hash] = .now }
        bindHolders()
        return true
    }

    /// Checks a worker's keys again, so that a revocation takes effect as quickly as on a full replica.
    ///
    /// A worker that is cut off keeps its keys until they expire.
    func refreshKeys() async {
        guard looksUpKeys, !holders.byHash.isEmpty else { return }
        let before = holders
        guard await fetchKeys(Array(holders.byHash.keys)), looksUpKeys else { return }
        dropUnusedKeys()
        guard holders != before else { return }
        bindHolders()
        await closeUntrustedConnections()
    }

    private func fetchKeys(_ hashes: [String]) async -> Bool {
        let request = WireKeyLookupRequest.with { $0.hashes = hashes }
        guard let reply = try? await sources?.fullReplicas(of: replica).call(.keyLookup, request) else { return false }
        if looksUpKeys { holders.update(hashes, from: reply) }
        return true
    }

    private func dropUnusedKeys() {
        let moment = ContinuousClock.now
        for hash in server.certificates.compactMap(\.keyHash) { lastKeyUses[hash] = moment }
        lastKeyUses = lastKeyUses.filter { moment < $0.value + Self.unusedKeyLifetime }
        holders.byHash = holders.byHash.filter { lastKeyUses[$0.key] != nil }
    }

    /// Applies changes, and closes the connections that would now be refused.
    package func reconcile() async {
        let (state, applied) = await replica.stateForTrust(resolvedThrough: fetchedTrust?.index ?? 0)
        // Of two concurrent passes, the older must not overwrite the newer.
        guard applied >= self.appliedIndex || state.lineage != lineage else { return }
        lineage = state.lineage
        self.appliedIndex = applied
        reloadIdentity()
        if let fetched = fetchedTrust {
            // A seed (an agent in `cluster.join`) might not be a voter. So its answer is trusted only until this node
            // appears in the local log, whatever index the seed claimed.
            let isKnown = tls.identity.node.flatMap(state.node)?.member == replica.member.rawValue
            if fetched.index <= applied || fetched.isFromSeed && isKnown { fetchedTrust = nil }
        }
        var desiredTrust = Trust(state)
        if let fetchedTrust {
            desiredTrust.authorities = fetchedTrust.trust.authorities
            desiredTrust.revocations += fetchedTrust.trust.revocations
        }
        invitations = state.invitations
        tls.revocations.bind(invitations: Set(invitations.all.map(\.keyHash)))
        let hasChanged = [bind(state.users, isView: state.isView), bind(state.nodes), desiredTrust != activeTrust]
            .contains(true)
        if desiredTrust != activeTrust { activate(desiredTrust) }
        let fingerprints = tls.trustedFingerprints
        if trustedFingerprints.withLock({ exchange(&$0, with: fingerprints) }) != fingerprints || hasChanged {
            await closeUntrustedConnections()
        }
        // TLS checks expiry only during the handshake, so open connections are checked here.
        server.disconnect(expiredAt: now())
    }

    /// Gives TLS the site of each node; returns whether that has changed.
    private func bind(_ records: [NodeRecord]) -> Bool {
        defer { self.records = records }
        guard records != self.records else { return false }
        let nodes = records.lazy.filter { $0.state != .left }.map { ($0.node, $0.site) }
        let sites = Dictionary(nodes) { first, _ in first }
        tls.revocations.bind(nodes: sites)
        return exchange(&self.sites, with: sites) != sites
    }

    /// Fetches the trusted CAs and revocations from another agent, if this agent has no contact with a leader.
    func fetchTrust(attempt: Int) async {
        let status = await replica.status
        guard !status.hasLeaderContact(at: replica.clock()),
            let reply = await sources?.fetchChanges(
                attempt: attempt,
                after: max(status.applied, fetchedTrust?.index ?? 0),
                status
            )
        else { return }
        fetchedTrust = (Trust(reply), reply.index, isFromSeed: !status.hasJoined)
        await reconcile()
    }

    /// Whether a peer that has shown this certificate would be refused now.
    package nonisolated func refuses(_ certificate: CertificateSummary) -> Bool {
        if tls.revocations.revokes(certificate) { return true }
        guard !certificate.rootFingerprint.isEmpty else { return false }
        return !trustedFingerprints.withLock { $0.contains(certificate.rootFingerprint) }
            || !tls.revocations.allows(
                certificate.identity,
                of: certificate.rootFingerprint,
                through: certificate.delegation
            )
    }

    private func activate(_ trust: Trust) {
        tls.revocations.replace(with: trust.revocations)
        do {
            let added = try trust.authorities.flatMap { authority in
                try readAuthorities(pem: Array(authority.pem.utf8), source: "an added authority").map {
                    (certificate: $0, fingerprint: $0.fingerprintDigits, site: authority.site)
                }
            }
            let siteRestrictions = added.compactMap { authority in authority.site.map { (authority.fingerprint, $0) } }
            // Restrict the CAs to their sites before trusting them, so that no peer is admitted without the
            // restriction.
            tls.revocations.bind(
                authorities: Dictionary(siteRestrictions) { first, _ in first },
                removed: trust.removedAuthorities.subtracting(added.map(\.fingerprint))
            )
            try tls.trust(added.map(\.certificate))
            if trust.authorities != activeTrust.authorities {
                logger.notice("trust.changed", metadata: ["authorities": "\(added.count)"])
            }
            activeTrust = trust
        } catch {
            logger.error("trust.failed", metadata: ["error": "\(error)"])
        }
    }

    /// Ends every connection whose peer would be refused now.
    private func closeUntrustedConnections() async {
        var closedCount = server.disconnect(because: RPCServer.credentialEnded) {
            $0.keyHash != nil && self.refuses($0)
        }
        closedCount += server.disconnect { $0.keyHash == nil && self.refuses($0) }
        closedCount += await peers?.disconnect(where: refuses) ?? 0
        guard closedCount > 0 else { return }
        logger.notice("trust.connections.ended", metadata: ["count": "\(closedCount)"])
    }

    /// Reloads the identity file, and returns whether it has changed.
    @discardableResult
    private func reloadIdentity() -> Bool {
        do {
            guard try tls.reloadIfChanged() else { return false }
            logger.notice("identity.reloaded", metadata: ["expires": "\(tls.certificate.notAfter)"])
            return true
        } catch {
            logger.error("identity.reload.failed", metadata: ["error": "\(error)"])
            return false
        }
    }
}

/// The CAs of this agent and of its connected peers, for the control plane.
package struct TrustView: Sendable {
    package let tls: ReloadableTLSContext
    /// Returns the certificates of the peers that are connected to this agent.
    let peerCertificates: @Sendable () -> [CertificateSummary]

    package init(tls: ReloadableTLSContext, peerCertificates: @escaping @Sendable () -> [CertificateSummary]) {
        self.tls = tls
        self.peerCertificates = peerCertificates
    }

    /// The connected node whose certificate has this serial number, in any notation; nil if there is none.
    package func node(ofSerial serial: String) -> NodeID? {
        let target = TLS::Revocation(serial: serial)
        return peerCertificates().first { TLS::Revocation(serial: $0.serial) == target }?.identity.node
    }

    /// Nodes that are connected with certificates of a CA, by name.
    package func nodes(of authority: String) -> [NodeID] {
        let nodes = peerCertificates().compactMap { certificate -> NodeID? in
            guard certificate.rootFingerprint == authority, case .node(_, _, let node, _) = certificate.identity else {
                return nil
            }
            return node
        }
        return Set(nodes).sorted()
    }

    /// Why a CA cannot be removed; nil if it can.
    ///
    /// `own` is the fingerprint of this agent's CA, and `nodes` are the nodes that depend on the CA in question.
    package static func refusalReason(
        forRemoving fingerprint: String,
        own: String?,
        nodes: [NodeID],
        isForced: Bool
    ) -> String? {
        if fingerprint == own {
            return
                "the leader itself uses this CA: renew its certificate from another trusted CA, then remove this one"
        }
        guard !nodes.isEmpty, !isForced else { return nil }
        return
            "\(nodes.count == 1 ? "node" : "nodes") \(nodes.map(\.rawValue).joined(separator: ", ")) would be "
            + "shut out: issue them certificates of another CA first, or use --force"
    }
}
