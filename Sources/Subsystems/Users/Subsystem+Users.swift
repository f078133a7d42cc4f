package import Certificates
package import ClusterModel
import ClusterState
import ControlMessages
package import Logging
package import Methods
import OpenID
package import Replication
package import SubsystemCore
package import TLS
import Transport

extension Subsystem {
    /// Manages tokens, logins and users; `jobs` has the routes that plan and submit set-up jobs.
    package static func users(
        on node: LocalNodeInfo,
        replica: Replica,
        signer: any Signer,
        trust: TrustService?,
        jobs: [Route],
        readSecret: @escaping @Sendable (String, UserID) async throws -> [UInt8],
        logger: Logger,
        now: @escaping @Sendable () -> Timestamp
    ) -> Subsystem {
        let store = UserStore(replica: replica, signer: signer, trust: trust, now: now)
        let verifier = IDTokenVerifier()
        let setup = SetupJobs(cluster: node.cluster, routes: jobs)
        let routes = [
            TokenHandler(store: store).routes,
            LoginHandler(store: store, verifier: verifier, logger: logger).routes,
            LoginRelayHandler(store: store, verifier: verifier, readSecret: readSecret, logger: logger).routes,
            ProviderHandler(node: node, store: store, verifier: verifier, setup: setup).routes,
            UserHandler(store: store).routes,
        ]
        return Subsystem(
            "users",
            routes: routes.flatMap(\.self),
            services: [MembershipService(store: store, setup: setup, logger: logger)]
        )
    }
}

/// The handlers' shared access to the replicated state and to signature verification.
struct UserStore: Sendable {
    let replica: Replica
    let signer: any Signer
    let trust: TrustService?
    let now: @Sendable () -> Timestamp

    var callers: CallerCredentials { CallerCredentials(replica: replica, signer: signer, tls: trust?.tls) }

    /// Proposes a change, and returns once it is in effect for this agent's TLS handshakes.
    func commit(_ command: UserCommand) async throws {
        if let refusal = try await replica.propose(.user(command)).refusal { throw refusal }
        await trust?.reconcile()
    }

    /// Builds the reply that describes a newly registered key.
    func reply(withKey hash: String) async throws -> WireTokenReply {
        guard let key = await replica.users.key(hash: hash, at: now()) else {
            throw RPCFailure(.conflict, "the key has already expired or been revoked; try again")
        }
        var reply = WireTokenReply()
        reply.token = key.wire
        return reply
    }
}

extension RPCCall {
    /// Returns the calling user and the request's role, and throws if the caller is a node.
    func requireUser() throws -> (name: UserID, role: UserRole) {
        guard case .user(_, let name, let right) = peer, let role = UserRole(rawValue: right.role.rawValue) else {
            throw RPCFailure(.forbidden, "\(peer) may not do this: it requires the identity of a user")
        }
        return (name, role)
    }

    /// The user whom a request names, by default the caller; only an administrator may name another.
    func user(named name: String) throws -> UserID {
        let caller = try requireUser().name
        guard !name.isEmpty, name != caller.rawValue else { return caller }
        try require(.admin)
        return UserID(rawValue: name)
    }
}
