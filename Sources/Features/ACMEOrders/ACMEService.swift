import ACME
import ClusterState
import Control
import JobModel
import Logging
import Raft
import Replication
import ServiceLifecycle
import SubsystemCore
import Synchronization
import TLS
import Waiting

/// On the leader, orders and renews the certificates of routes with `tls: acme`, one at a time.
final class ACMEService: Service {
    /// Reads and writes the secrets of `UserID.acme`.
    struct Vault: Sendable {
        let decrypt: @Sendable (_ name: String) async throws -> [UInt8]
        let encrypt: @Sendable (_ value: [UInt8], _ name: String) async throws -> StoredSecret
    }

    private let settings: ACMESettings
    private let client: any CertificateOrdering
    private let replica: Replica
    private let vault: Vault
    private let logger: Logger
    private let proxyDelay: Duration
    private let now: @Sendable () -> Timestamp
    /// Why the last pass could not begin or record its order.
    private let lastError = Mutex<String?>(nil)

    /// `proxyDelay` is the time that the proxies get to load a new route or account before the CA asks them.
    init(
        _ settings: ACMESettings,
        client: any CertificateOrdering,
        replica: Replica,
        vault: Vault,
        logger: Logger,
        proxyDelay: Duration = .seconds(3),
        now: @escaping @Sendable () -> Timestamp
    ) {
        self.settings = settings
        self.client = client
        self.replica = replica
        self.vault = vault
        self.logger = logger
        self.proxyDelay = proxyDelay
        self.now = now
    }

    /// The plan for this agent's settings and programs.
    var plan: ACMEPlan {
        ACMEPlan(settings, hasProgram: client.isInstalled, isStalled: lastError.withLock { $0 != nil })
    }

    func run() async {
        guard settings.server != nil else {
            try? await gracefulShutdown()
            return
        }
        await repeatUntilShutdown(every: .seconds(2)) { await self.reconcile() }
    }

    /// Carries out the plan's next step, if this agent leads.
    func reconcile() async {
        // Confirming the leadership costs a round of messages, so first look whether there is anything to do.
        guard let term = await replica.leadingTerm, plan.step(await replica.state, now: now()) != nil,
            await replica.isUpToDate(), let step = plan.step(await replica.state, now: now())
        else { return lastError.withLock { $0 = nil } }
        do {
            switch step {
            case .forget(let host): try await commit(.removeCertificateOrder(host: host), in: term)
            case .order(let order): try await carryOut(order, in: term)
            }
            lastError.withLock { $0 = nil }
        } catch {
            guard !Task.isCancelled else { return }
            let text = "\(error)"
            let previous = lastError.withLock { exchange(&$0, with: text) }
            if previous != text { logger.warning("acme.failed", metadata: ["error": "\(text)"]) }
        }
    }

    /// The problems of all routes, each with its service, so that the owner sees them.
    func problems() async -> [Problem] {
        guard await replica.leadingTerm != nil else { return [] }
        let state = await replica.state
        let services = state.services.filter { !$0.isRemoving && !$0.settings.acmeHosts.isEmpty }
        guard !services.isEmpty else { return [] }
        let plan = plan
        var problems: [Problem] = []
        if let error = lastError.withLock({ $0 }) {
            problems.append(Problem(Reason(.acmeProblem), message: "The leader cannot order certificates: \(error)"))
        }
        for service in services where problems.count < 20 {
            let owner = service.record.submitter
            for notice in plan.notices(about: service.settings.acmeHosts, of: owner, in: state, now: now()) {
                guard let code = notice.code else { continue }
                problems.append(Problem(Reason(code, job: service.record.id), message: notice.text))
            }
        }
        return problems
    }

    private func carryOut(_ attempt: CertificateOrder, in term: Term) async throws {
        var order = attempt
        let account = try await account(in: term)
        // Counted first, so that the next leader waits for the backoff even if this one dies now.
        try await commit(.setCertificateOrder(order, certificate: nil), in: term)
        if settings.dnsProvider == nil { try await Task.sleep(for: proxyDelay) }
        let certificate: HostCertificate
        do {
            certificate = try await client.order(for: [order.host], as: account)
            guard certificate.notAfter > now() else { throw OrderFailure.expiredOnArrival }
        } catch {
            try Task.checkCancellation()
            logger.warning("acme.order.failed", metadata: ["host": "\(order.host)", "error": "\(error)"])
            order.failure = textForOwner(error as? OrderFailure ?? OrderFailure("\(error)"))
            return try await commit(.setCertificateOrder(order, certificate: nil), in: term)
        }
        order.attempts = 0
        order.failure = nil
        order.issued = CertificateOrder.Issued(
            server: order.server,
            renewal: ACMESettings.renewalTime(received: now(), notAfter: certificate.notAfter),
            notAfter: certificate.notAfter
        )
        // The CA has counted this certificate, so store it even if another voter leads by now.
        try await withRetries(.constant(.seconds(1)), within: .seconds(60)) {
            let secret = try await vault.encrypt(Array(certificate.pem.utf8), order.host)
            try await commit(.setCertificateOrder(order, certificate: secret), in: nil)
        }
        logger.notice("acme.issued", metadata: ["host": "\(order.host)", "until": "\(certificate.notAfter)"])
    }

    private func textForOwner(_ failure: OrderFailure) -> String {
        guard settings.dnsProvider == nil else {
            // A DNS provider's errors can describe the administrator's account there.
            let hidden = "lego failed; an administrator finds why in the leader's log"
            return failure.errorType == nil ? hidden : failure.description
        }
        let remedy = "; the name must lead to port 80 of the ingress nodes"
        return failure.description + (failure.isFailedChallenge ? remedy : "")
    }

    /// Reads or creates the account's key, and makes sure that the state has its thumbprint for the proxies.
    private func account(in term: Term) async throws -> ACMEAccountKey {
        let name = ACMERecords.accountKeyName
        let secrets = await replica.state.secrets
        let key: ACMEAccountKey
        var newSecret: StoredSecret?
        if let path = settings.accountKeyFile {
            key = try .read(path)
        } else if secrets.secret(name, of: .acme) != nil {
            key = try await ACMEAccountKey(pem: vault.decrypt(name))
        } else {
            key = try .random()
            newSecret = try await vault.encrypt(Array(key.pem.utf8), name)
        }
        if secrets.acme?.thumbprint != key.thumbprint {
            try await commit(.setACMEAccount(thumbprint: key.thumbprint, key: newSecret), in: term)
        }
        return key
    }

    private func commit(_ command: SecretCommand, in term: Term?) async throws {
        if let refusal = try await replica.propose(.secret(command), in: term).refusal { throw refusal }
    }
}
