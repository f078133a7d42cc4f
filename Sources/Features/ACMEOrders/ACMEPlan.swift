import ClusterState
import Control
import JobModel

/// Decides which ACME certificate the leader orders next, and explains why a route has none.
struct ACMEPlan: CertificateOrders {
    /// What the leader does next.
    enum Step: Equatable {
        /// Orders a certificate; the record already counts this attempt.
        case order(CertificateOrder)
        case forget(host: String)
    }

    private static let week = Duration.seconds(7 * 86_400)

    let settings: ACMESettings
    private let hasProgram: Bool
    /// Whether the leader failed to begin its last order, for example because it cannot read the account's key.
    private let isStalled: Bool

    init(_ settings: ACMESettings, hasProgram: Bool, isStalled: Bool) {
        self.settings = settings
        self.hasProgram = hasProgram
        self.isStalled = isStalled
    }

    /// Why this leader can order nothing, with the remedy; nil if it can.
    var obstacle: String? {
        if settings.server == nil {
            return "the leader has no ACME server; an administrator sets `acme.server` and `acme.email` on all voters"
        }
        return hasProgram ? nil : "the leader lacks the program lego; an administrator installs it on all voters"
    }

    /// The next step, or nil if nothing is due; hosts that have failed less often come first.
    func step(_ state: ClusterState, now: Timestamp) -> Step? {
        guard let server = settings.server, obstacle == nil else { return nil }
        let orders = state.secrets.acme?.orders ?? []
        let ordersByHost = Dictionary(orders.map { ($0.host, $0) }) { first, _ in first }
        var wanted = Set<String>()
        var due: [CertificateOrder] = []
        for service in state.services where !service.isRemoving {
            let hosts = service.settings.acmeHosts.filter { wanted.insert($0).inserted }
            guard !hosts.isEmpty, canAnswerChallenges(for: service, in: state) else { continue }
            let owner = service.record.submitter
            for host in hosts {
                if let order = ordersByHost[host] {
                    if nextAttempt(of: order, in: state) <= now { due.append(order) }
                } else if limit(of: owner, among: orders, now: now) == nil {
                    due.append(CertificateOrder(host: host, requester: owner, server: server, time: now))
                }
            }
        }
        if var order = due.min(by: { ($0.attempts, $0.lastAttempt) < ($1.attempts, $1.lastAttempt) }) {
            order.attempts = order.server == server ? order.attempts + 1 : 1
            order.server = server
            order.lastAttempt = now
            return .order(order)
        }
        // A record outlasts its route, so that removing and applying a service neither orders anew nor ends a backoff.
        return orders.first {
            !wanted.contains($0.host) && max($0.lastAttempt + Self.week, $0.issued?.notAfter ?? .epoch) <= now
        }.map { .forget(host: $0.host) }
    }

    /// What the owner should know about these host names; nothing for a certificate that is in order.
    func notices(
        about hosts: [String],
        of owner: UserID,
        in state: ClusterState,
        now: Timestamp
    ) -> [CertificateNotice] {
        let orders = state.secrets.acme?.orders ?? []
        return hosts.compactMap { host in
            let order = orders.first { $0.host == host }
            let issued = state.secrets.secret(host, of: .acme) == nil ? nil : order?.issued
            let subject =
                issued.map {
                    "The certificate of \(host) \($0.notAfter < now ? "expired" : "expires") at \($0.notAfter), "
                        + "and is not renewed"
                } ?? "\(host) has no certificate"
            if let obstacle { return CertificateNotice(code: .acmeProblem, text: "\(subject): \(obstacle).") }
            if let order, let failure = order.failure {
                let next = nextAttempt(of: order, in: state)
                return CertificateNotice(
                    code: issued == nil ? .certificateMissing : .acmeProblem,
                    text: "\(subject): \(failure). The next attempt is at \(next)."
                )
            }
            if order == nil, let limit = limit(of: owner, among: orders, now: now) {
                return CertificateNotice(code: .certificateMissing, text: "\(subject): \(limit).")
            }
            guard issued == nil else { return nil }
            guard isStalled else { return CertificateNotice(text: "\(host) waits for its certificate.") }
            let cause = "the leader cannot begin an order; an administrator sees why in `godwit status`"
            return CertificateNotice(code: .certificateMissing, text: "\(subject): \(cause).")
        }
    }

    private func nextAttempt(of order: CertificateOrder, in state: ClusterState) -> Timestamp {
        // The failures at another server do not count. One pause remains, in case the voters' settings differ.
        let failures = order.server == settings.server ? order.attempts : 1
        let retry = order.lastAttempt + ACMESettings.backoff.delay(attempt: failures)
        guard let issued = order.issued, issued.server == settings.server,
            state.secrets.secret(order.host, of: .acme) != nil
        else { return retry }
        return max(retry, issued.renewal)
    }

    /// Whether an order can succeed; one that cannot would use up the failures that the CA allows.
    private func canAnswerChallenges(for service: ServiceView, in state: ClusterState) -> Bool {
        settings.dnsProvider != nil
            || state.nodes.contains { $0.isIngress && $0.state.isLive && $0.isInAllowedSites(service.allowedSites) }
    }

    /// Why a user may not order for a new host name now; the CA's own limits are shared by all users.
    private func limit(of owner: UserID, among orders: [CertificateOrder], now: Timestamp) -> String? {
        if orders.count >= ACMERecords.hostLimit {
            return "the cluster has certificates for \(ACMERecords.hostLimit) host names, which is the limit"
        }
        let recent = orders.filter { $0.requester == owner && $0.created + Self.week > now }.map(\.created).sorted()
        guard let oldest = recent.dropLast(settings.newHostsPerWeek - 1).last else { return nil }
        return "\(owner) has reached the limit of \(settings.newHostsPerWeek) new host names a week; it is ordered at "
            + "\(oldest + Self.week), or when an administrator raises `acme.newHostsPerWeek`"
    }
}

extension Reason.Code {
    /// A route with `tls: acme` has no certificate, because the order failed or a limit is reached.
    static let certificateMissing = Self(rawValue: "certificateMissing")
    /// The leader cannot order certificates, or a renewal has failed.
    static let acmeProblem = Self(rawValue: "acmeProblem")
}
