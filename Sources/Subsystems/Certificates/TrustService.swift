package import ClusterModel
import ClusterState
import ControlMessages
package import Logging
package import NIO
package import Peers
import Raft
package import Replication
import ServiceLifecycle
import Synchronization
package import TLS
package import Transport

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
    private func bind(_ users: UserTable) -> Bool {
        guard users != boundUsers.users || hasKeyExpired || jobTokens.hasChanged else { return false }
        jobTokens.hasChanged = false
        let moment = now()
        let cluster = tls.identity.cluster
        // If two keys have the same hash, the later one in this list wins, so a job's token cannot displace an existing
        // key.
        let keys = users.credentials(at: moment, jobTokens: jobTokens.all.values.sorted { $0.created > $1.created })
        var registered = RegisteredUsers()
        for (key, permissions) in keys {
            registered.keys[key.hash] =
                key.kind == .link
                ? .invitee(cluster: cluster, invitation: InvitationID(keyHash: key.hash))
                : .user(cluster: cluster, user: key.user, right: AccessRole(permissions))
        }
        registered.disabled = Set(users.records.values.filter(\.isDisabled).map(\.name))
        registered.allowsAnonymous = !users.providers.isEmpty
        tls.revocations.bind(users: registered)
        boundUsers = (users, keys.map(\.key.expires).min())
        return true
    }

    /// Applies changes, and closes the connections that would now be refused.
    package func reconcile() async {
        let (state, applied) = await replica.stateForTrust(resolvedThrough: fetchedTrust?.index ?? 0)
        // Of two concurrent passes, the older must not overwrite the newer.
        guard applied >= self.appliedIndex else { return }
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
        let hasChanged = [bind(state.users), bind(state.nodes), desiredTrust != activeTrust].contains(true)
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
        fetchedTrust = (Trust(reply), reply.index, isFromSeed: !status.membership.contains(status.member))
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

/// A reference to the RPC server, for parts that are created before it.
package final class LateBoundServer: Sendable {
    private let server = Mutex<RPCServer?>(nil)

    package init() {}

    /// Sets the server; until then, no connections are reported.
    package func connect(_ server: RPCServer) { self.server.withLock { $0 = server } }

    /// Serves a connection that did not arrive at the listening port, such as a tunnel.
    package func accept(_ channel: any Channel) -> EventLoopFuture<Void> {
        server.withLock { $0 }?.accept(channel) ?? channel.close()
    }

    /// Ends the connections whose certificates fulfil the condition, and says how many there were.
    @discardableResult
    func disconnect(
        because failure: RPCFailure = RPCServer.noLongerTrusted,
        where condition: @escaping @Sendable (CertificateSummary) -> Bool
    ) -> Int {
        server.withLock { $0 }?.disconnect(because: failure, where: condition) ?? 0
    }

    /// Ends the connections that were opened with certificates which have expired since.
    ///
    /// Connections from nodes get a retryable error, because the node has a new certificate by then, and the users
    /// whose calls it forwards are not at fault.
    func disconnect(expiredAt moment: Timestamp) {
        guard let server = server.withLock({ $0 }) else { return }
        let outdated = RPCFailure(.unavailable, "a connection between agents was older than its certificate; try again")
        server.disconnect(because: outdated) { $0.notAfter < moment && $0.identity.node != nil }
        server.disconnect { $0.notAfter < moment && $0.identity.node == nil }
    }

    /// The certificates of all connected peers.
    package var certificates: [CertificateSummary] { server.withLock { $0 }?.certificates ?? [] }
}
