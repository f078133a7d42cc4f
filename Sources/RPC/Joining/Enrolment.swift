import ClusterModel
import ControlMessages
import FoundationEssentials
import LinuxSystem
import Methods
import SwiftProtobuf
package import TLS
package import Transport

/// Obtains a node's or user's first certificate, using an invitation token or a bootstrap certificate.
///
/// The private key is generated locally, so it cannot be recovered from the token or from an autoscaled machine's
/// cloud-init user data.
package struct Enrolment: Sendable {
    /// Connects to the agent at an address.
    package typealias Connect = @Sendable (_ address: String, TLSContext) async throws -> RPCClient

    /// Where the new key comes from; a retry must use the same one.
    private enum KeySource {
        /// A file that keeps it until the certificate is stored.
        case file(String)
        case given(TokenKey)
    }

    private let credential: IdentityBundle
    private let requestedIdentity: PeerIdentity
    /// The CA fingerprint from the invitation token; nil with a bootstrap certificate, whose bundle includes the CA.
    private let caFingerprint: String?
    private let deadline: Timestamp
    private let keySource: KeySource

    /// How long enrolment with a token retries while no agent answers.
    private static let tokenTimeout = Duration.seconds(30)
    /// How long to retry while every agent refuses the handshake.
    ///
    /// An agent refuses a new invitation until it has learned of it, which takes up to a second.
    private static let refusalTimeout = Duration.seconds(5)

    /// Creates an enrolment for an autoscaled machine, which retries until its bootstrap certificate expires.
    ///
    /// Fails unless `bundle` has such a certificate, with a `newcomer` identity.
    package init?(newcomer bundle: IdentityBundle, file: String) {
        guard case .newcomer(let cluster, let site, let name, _) = bundle.identity else { return nil }
        credential = bundle
        caFingerprint = nil
        deadline = bundle.certificate.notAfter
        keySource = .file(file + ".key")
        requestedIdentity = .node(cluster: cluster, site: site, node: name, role: .worker)
    }

    /// Creates an enrolment with an invitation token.
    ///
    /// `file` is where the identity will be stored.
    package init(_ token: InvitationToken, for identity: PeerIdentity, file: String) throws {
        try self.init(token, for: identity, keySource: .file(file + ".key"))
    }

    /// Creates an enrolment with an invitation token that writes no file.
    package init(_ token: InvitationToken, for identity: PeerIdentity, key: TokenKey) throws {
        try self.init(token, for: identity, keySource: .given(key))
    }

    private init(_ token: InvitationToken, for identity: PeerIdentity, keySource: KeySource) throws {
        credential = try token.key.bundle(in: token.cluster)
        requestedIdentity = identity
        caFingerprint = token.caFingerprint
        deadline = WallClock.now() + Self.tokenTimeout
        self.keySource = keySource
    }

    /// Asks the agents in turn until one answers, and hands the new identity to `store`.
    ///
    /// `onRetry` is called once for each distinct reason for a retry. After a failure, the key stays on disk only if
    /// the cluster may have issued a certificate for it, so that the next run can fetch that certificate.
    package func run(
        at addresses: [String],
        connect: Connect,
        onRetry: (String) -> Void,
        store: (IdentityBundle) throws -> Void
    ) async throws -> IdentityBundle {
        guard !addresses.isEmpty else {
            throw RPCFailure(.invalid, "specify the agents to contact, with cluster.join or --join")
        }
        let keyFile: String? = if case .file(let path) = keySource { path } else { nil }
        var mayBeIssued = keyFile.map { FileSystem.exists($0) } ?? false
        defer {
            if !mayBeIssued, let keyFile { bestEffort("remove an unused key") { try FileSystem.removeAll(keyFile) } }
        }
        let pending =
            switch keySource {
            case .file(let path): try PendingCertificate(of: credential, for: requestedIdentity, keyFile: path)
            case .given(let key): try PendingCertificate(of: credential, for: requestedIdentity, key: key)
            }
        let tls = try TLSContext(.client, credential)
        let began = ContinuousClock.now
        var backoff = Backoff(first: .milliseconds(100), maximum: .seconds(caFingerprint == nil ? 5 : 1))
        var reportedReasons = Set<String>()
        while WallClock.now() < deadline {
            var refusalCount = 0
            for address in addresses {
                var isSent = false
                let identity: IdentityBundle
                do {
                    let client = try await connect(address, tls)
                    isSent = true
                    identity = try await complete(pending, with: requestCertificate(client, pending.request, tls))
                } catch {
                    let failure = error as? RPCFailure
                    if let failure, failure.code == .conflict { throw failure }
                    if isSent, failure?.isSafeToRetry != true { mayBeIssued = true }
                    var reason = "\(address): \(error)"
                    if caFingerprint != nil, !isSent, failure?.code == .forbidden {
                        guard began.duration(to: .now) > Self.refusalTimeout else { continue }
                        refusalCount += 1
                        reason = "\(address) does not accept this invitation"
                    }
                    if reportedReasons.count < 100, reportedReasons.insert(reason).inserted { onRetry(reason) }
                    continue
                }
                mayBeIssued = true
                try store(identity)
                mayBeIssued = false
                return identity
            }
            if refusalCount == addresses.count {
                throw RPCFailure(
                    .forbidden,
                    "no agent knows this invitation: it has expired, or belongs to another cluster; ask for a new one"
                )
            }
            try await Task.sleep(for: backoff.next())
        }
        throw timeout
    }

    private var timeout: RPCFailure {
        guard caFingerprint != nil else {
            return RPCFailure(
                .forbidden,
                "this machine's bootstrap certificate expired at \(deadline); raise the --boot-limit of its class, or set its clock"
            )
        }
        return RPCFailure(
            .unavailable,
            "no agent issued a certificate within \(Self.tokenTimeout.text); fix the cause above, and run the same "
                + "command again"
        )
    }

    private func requestCertificate(_ client: RPCClient, _ request: [UInt8], _ tls: TLSContext) async throws -> [UInt8]
    {
        do {
            let method = Method.enrol
            let payload = try method.payload(.with { $0.request = Data(request) }, signedBy: tls)
            let reply = try await method.reply(client.call(.enrol, payload: payload, timeout: .seconds(30)))
            await client.close()
            return [UInt8](reply.certificates)
        } catch {
            await client.close()
            throw error
        }
    }

    /// Verifies the issued certificate against the expected CA.
    ///
    /// With a token, the handshake did not authenticate the agent, so this check is the only protection.
    func complete(_ pending: PendingCertificate, with answer: [UInt8]) throws -> IdentityBundle {
        let pinnedAuthorities = try readAuthorities(pem: answer, source: "the answer").filter {
            $0.fingerprintDigits == caFingerprint
        }
        return try pending.completed(with: answer, trusting: pinnedAuthorities, now: WallClock.now())
    }
}
