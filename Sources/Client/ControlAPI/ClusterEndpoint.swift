package import ClusterModel
package import ControlMessages
package import Joining
package import Methods
import SwiftProtobuf
package import TLS
import Transport

/// The agents' addresses and the CA certificates of a cluster, which a client needs in addition to a token.
package struct ClusterEndpoint: Sendable {
    package let cluster: ClusterID
    /// The CA certificates.
    ///
    /// The list is empty only while a first login fetches them, and agents are not verified then.
    package let caCertificates: [Certificate]
    /// Tried in this order.
    package var agents: [AgentAddress]
    /// The local cache of revoked agent certificates, or nil to keep none.
    package var revocations: RevocationFile?

    package init(cluster: ClusterID, caCertificates: [Certificate], agents: [AgentAddress]) {
        self.cluster = cluster
        self.caCertificates = caCertificates
        self.agents = agents
    }

    /// Reads the cluster's name from its CA certificates; throws `RPCFailure` when none has one.
    package init(caCertificates: [Certificate], agents: [AgentAddress]) throws {
        guard let cluster = caCertificates.compactMap(\.authorityCluster).first else {
            throw RPCFailure(.invalid, "this is not the CA certificate of a Godwit cluster; name its ca.crt")
        }
        self.init(cluster: cluster, caCertificates: caCertificates, agents: agents)
    }

    /// The credentials of a token's holder.
    ///
    /// The certificate always has the role `read`. The agent ignores that and uses the role registered in the cluster.
    package func credentials(for token: AccessToken) throws -> Credentials {
        let identity: PeerIdentity =
            token.user.map { .user(cluster: cluster, user: $0, right: .read) }
            ?? .invitee(cluster: cluster, invitation: InvitationID(keyHash: token.key.hash))
        return Credentials(
            identity: try token.key.bundle(as: identity, trusting: caCertificates),
            agents: agents,
            revocations: revocations
        )
    }

    /// Exchanges a single-use login link for a session and its token.
    package func openSession(link: AccessToken, software: String) async throws -> WireTokenReply {
        let key = try TokenKey.random()
        let request = WireSessionOpenRequest.with { $0.keyHash = key.hash }
        let reply: WireTokenReply
        do { reply = try await call(.sessionOpen, request, as: credentials(for: link), software: software) } catch let
            failure as RPCFailure where failure.code == .forbidden || failure.code == .conflict
        {
            throw RPCFailure(.forbidden, "this link has been used or has expired; ask for a new one")
        }
        return try await waitUntilAccepted(reply, key: key, software: software)
    }

    /// Calls one method on a connection of its own.
    package func call<Request, Reply>(
        _ method: Method<Request, Reply>,
        _ request: Request,
        as credentials: Credentials,
        software: String
    ) async throws -> Reply {
        let client = try await ControlClient.connect(credentials, software: software)
        do {
            let reply = try await client.call(method, request)
            await client.close()
            return reply
        } catch {
            await client.close()
            throw error
        }
    }

    /// Returns `reply` with the new token as its secret, after waiting for an agent to accept the token's key.
    ///
    /// It waits up to five seconds for an agent that lags behind the leader.
    package func waitUntilAccepted(
        _ reply: WireTokenReply,
        key: TokenKey,
        software: String
    ) async throws -> WireTokenReply {
        let token = AccessToken(key, registered: reply.token)
        let credentials = try credentials(for: token)
        var backoff = Backoff(first: .milliseconds(10), maximum: .seconds(3))
        for _ in 0..<9 {
            do {
                try await ControlClient.connect(credentials, software: software).close()
                break
            } catch let failure as RPCFailure {
                guard failure.code == .forbidden else { break }
                try await Task.sleep(for: backoff.next())
            }
        }
        var reply = reply
        reply.secret = token.text
        return reply
    }
}
