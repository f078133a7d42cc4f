import ClusterModel
import ControlAPI
import ControlMessages
import Digests
import Joining
import LinuxSystem
import Methods
import NIOHTTP1
import SwiftProtobuf
import TLS
import Transport
import WebMessages

/// Turns a user's invitation into a token, for people who cannot run the Linux CLI.
///
/// The server joins as the CLI does, creates a token with the new certificate, and forgets the certificate's key.
actor Invitations {
    /// An invitation, with the keys that the server makes for it.
    struct Acceptance {
        let invitation: InvitationToken
        let identity: PeerIdentity
        let certificateKey: TokenKey
        let tokenKey: TokenKey

        /// Checks a request.
        ///
        /// The keys follow from the request alone, so a retry on any server gets the same token, although the
        /// invitation has only one use.
        init(_ request: WireInvitationAcceptRequest, cluster: ClusterID) throws {
            invitation = try InvitationToken(request.invitation)
            guard case .user(let user, let role) = invitation.holder else {
                throw APIError(.badRequest, "this token is for a machine: run 'godwitd join' with it, as root")
            }
            guard invitation.cluster == cluster else {
                throw APIError(
                    .badRequest,
                    "this invitation is for cluster \(invitation.cluster), which this server does not serve; ask your "
                        + "administrator for the address"
                )
            }
            guard request.retrySecret.isEmpty || request.retrySecret.utf8.count >= 32 else {
                throw APIError(.badRequest, "a retrySecret has at least 32 random characters")
            }
            let seed = request.retrySecret.isEmpty ? base64URL(try SecureRandom.bytes(32)) : request.retrySecret
            identity = .user(cluster: cluster, user: user, right: role)
            certificateKey = try Self.key("certificate", seed, of: invitation)
            tokenKey = try Self.key("token", seed, of: invitation)
        }

        private static func key(_ purpose: String, _ seed: String, of invitation: InvitationToken) throws -> TokenKey {
            let digest = try RunningDigest()
            digest.update(invitation.key.secret + Array("\(purpose) \(seed)".utf8))
            return try TokenKey(secret: digest.bytes())
        }
    }

    /// The maximum number of invitations in progress, so that bogus ones cannot keep the agents busy.
    private static let concurrencyLimit = 8
    /// How much earlier than its certificate a token ends, because the leader's clock may differ from this server's.
    private static let clockMargin = Duration.seconds(3600)

    private var activeCount = 0

    /// Uses the invitation, and returns a renewable token that first lasts as long as the certificate would.
    func accept(_ request: WireInvitationAcceptRequest, at cluster: ClusterEndpoint) async throws -> WireTokenReply {
        let acceptance = try Acceptance(request, cluster: cluster.cluster)
        guard activeCount < Self.concurrencyLimit else { throw ConnectionPool.busyError }
        activeCount += 1
        defer { activeCount -= 1 }
        return try await Self.redeem(acceptance, at: cluster)
    }

    private static func redeem(_ acceptance: Acceptance, at cluster: ClusterEndpoint) async throws -> WireTokenReply {
        let software = ConnectionPool.software
        var lastReason = ""
        let identity: IdentityBundle
        do {
            // Anybody can write addresses into a token, so use only this server's own agents.
            identity = try await Enrolment(
                acceptance.invitation,
                for: acceptance.identity,
                key: acceptance.certificateKey
            ).run(
                at: cluster.agents.map(\.description),
                connect: { try await ControlClient.connect(to: $0, tls: $1, software: software) },
                onRetry: { lastReason = $0 },
                store: { _ in }
            )
        } catch let failure as RPCFailure where failure.code == .unavailable {
            throw RPCFailure(.unavailable, "no agent has issued a certificate (\(lastReason)); try again")
        }
        let lifetime = identity.certificate.notAfter - WallClock.now() - clockMargin
        let request = WireTokenCreateRequest.with {
            $0.keyHash = acceptance.tokenKey.hash
            $0.name = "invitation"
            $0.isRenewable = true
            // Zero asks for the default, which the leader shortens to the certificate's remaining time.
            $0.lifetimeSeconds = max(lifetime.inSeconds.rounded(.down), 0)
        }
        let credentials = Credentials(
            identity: identity.trusting(cluster.caCertificates),
            agents: cluster.agents,
            revocations: cluster.revocations
        )
        let reply = try await cluster.call(.tokenCreate, request, as: credentials, software: software)
        return try await cluster.waitUntilAccepted(reply, key: acceptance.tokenKey, software: software)
    }
}
