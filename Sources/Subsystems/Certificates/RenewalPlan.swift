import ClusterModel
import TLS

/// Decides when a node renews its certificate, and at which issuer (an agent with a CA key); it does no I/O.
///
/// Renewal is due halfway through the lifetime, plus jitter, so that nodes that were set up together do not renew
/// together. Failures are retried with exponential backoff, each time at the next issuer.
struct RenewalPlan: Sendable, Equatable {
    /// The next action.
    enum Step: Sendable, Equatable {
        case wait(until: Timestamp)
        case ask(NodeID)
        /// Renewal is due, but no agent has a CA key to sign the new certificate.
        case noIssuer
    }

    /// The range of the jitter, as a fraction of the certificate's lifetime.
    static let jitterRange = 0.05
    static let backoff = Backoff(first: .seconds(60), maximum: .seconds(3600))

    /// This node's jitter in 0..<1, which is chosen randomly once.
    let jitter: Double
    /// Consecutive failed attempts.
    private(set) var failureCount = 0
    private var retryTime: Timestamp?

    init(jitter: Double) { self.jitter = jitter }

    /// When the certificate is to be replaced.
    func renewalTime(_ certificate: CertificateSummary) -> Timestamp {
        certificate.issuedAt + certificate.lifetime * (0.5 + Self.jitterRange * jitter)
    }

    /// The next action for this certificate.
    ///
    /// `issuers` are the nodes that have said that they renew certificates; their order does not matter.
    func next(_ certificate: CertificateSummary, issuers: [NodeID], now: Timestamp) -> Step {
        let time = max(renewalTime(certificate), retryTime ?? .distantPast)
        guard now >= time else { return .wait(until: time) }
        guard !issuers.isEmpty else { return .noIssuer }
        let first = Int(jitter * Double(issuers.count))
        return .ask(issuers.sorted()[(first + failureCount) % issuers.count])
    }

    /// Records a failed attempt; `random` is a random number in 0..<1.
    ///
    /// The retry delay is at most an eighth of the certificate's remaining lifetime, and jitter shortens it by up to
    /// half.
    mutating func recordFailure(_ certificate: CertificateSummary, now: Timestamp, random: Double) {
        let remainingLifetime = max(.seconds(8), certificate.notAfter - now)
        failureCount += 1
        let retryDelay = min(Self.backoff.delay(attempt: failureCount), remainingLifetime / 8)
        retryTime = now + retryDelay * (0.5 + random / 2)
    }

    /// Records that the certificate was replaced.
    mutating func recordSuccess() {
        failureCount = 0
        retryTime = nil
    }

    /// A warning that the certificate needs renewal, with the remedy; nil if no action is needed.
    ///
    /// Without an issuer, the warning appears halfway through the certificate's lifetime. With an issuer it appears
    /// only in the last quarter, because the agent retries automatically. `failure` is the error of the last attempt,
    /// and `file` is the agent's identity file.
    static func problem(
        _ certificate: CertificateSummary,
        hasIssuer: Bool,
        failure: String?,
        now: Timestamp,
        file: String
    ) -> String? {
        guard let problem = certificate.renewalProblem(at: now, file: file) else { return nil }
        guard hasIssuer else {
            return problem
                + " An agent with an issuer (`identity.issuer`, from `godwit ca intermediate`) would renew it by itself."
        }
        guard now > certificate.notAfter - certificate.lifetime / 4 else { return nil }
        return problem + " No issuer of the cluster has renewed it: \(failure ?? "none was asked yet")."
    }
}

extension Timestamp {
    /// The earliest representable time.
    fileprivate static let distantPast = Timestamp(rawValue: .min)
}
