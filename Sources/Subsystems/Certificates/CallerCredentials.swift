package import ClusterState
import Digests
package import JobModel
package import Replication
package import TLS
package import Transport

/// Finds out from a request's signature which certificate or key its caller holds.
package struct CallerCredentials: Sendable {
    /// The limits and origins that new keys inherit from the credential that creates them.
    package struct Grant: Sendable {
        /// When the credential itself ends.
        package let expires: Timestamp
        /// The latest expiry that a new key may have; nil if there is no such limit.
        package let limit: Timestamp?
        /// The credentials whose revocation also revokes the derived keys.
        package let origins: [UserKey.Origin]
        /// When the certificate or login from which the credential derives was issued.
        package let authenticated: Timestamp?
        /// Whether it is the token of a job.
        package var isJobToken = false
    }

    let replica: Replica
    let signer: any Signer
    let tls: ReloadableTLSContext?

    package init(replica: Replica, signer: any Signer, tls: ReloadableTLSContext?) {
        self.replica = replica
        self.signer = signer
        self.tls = tls
    }

    /// The root CAs that this agent trusts.
    package var authorities: [Certificate] { tls.map { $0.bundle.authorities + $0.additionalAuthorities } ?? [] }

    /// The certificate that the caller has signed the request with, and the CA that issued it.
    package func certificate(of call: RPCCall) throws -> (own: Certificate, authority: Certificate?) {
        guard let signed = SignedRequest(call.request), (try? signed.signer(verifiedBy: signer)) == call.peer,
            let found = signed.signature.certificate(among: authorities)
        else { throw RPCFailure(.forbidden, "this request must be signed with the caller's own key") }
        return found
    }

    /// The limits and origins that new keys inherit from the caller's credential.
    package func grant(of call: RPCCall, at time: Timestamp) async throws -> Grant {
        let (own, authority) = try certificate(of: call)
        guard own.isSelfIssued else {
            let issuer = authority.map { [UserKey.Origin.authority(fingerprint: $0.fingerprintDigits)] } ?? []
            return Grant(
                expires: own.notAfter,
                limit: own.notAfter,
                origins: [UserKey.Origin(serial: own.serial)] + issuer,
                authenticated: try own.summary.issuedAt
            )
        }
        let hash = own.keyHash
        if let key = await replica.users.key(hash: hash, at: time), key.user.rawValue == call.peer.commonName {
            let origins = key.origins + (key.kind == .token ? [.token(id: key.id)] : [])
            let authenticationTime = key.authenticated ?? key.created
            return Grant(
                expires: key.expires,
                limit: key.grantLimit,
                origins: origins,
                authenticated: authenticationTime
            )
        }
        let tokens = await replica.activeTokens().values
        guard let key = tokens.first(where: { $0.hash == hash && $0.user.rawValue == call.peer.commonName }) else {
            throw RPCServer.credentialEnded
        }
        let authenticationTime = key.authenticated ?? key.created
        return Grant(
            expires: key.expires,
            limit: key.expires,
            origins: key.origins,
            authenticated: authenticationTime,
            isJobToken: true
        )
    }

    /// Whether the caller holds the certificate that a stored invitation with this role has granted.
    package func isInvited(_ call: RPCCall, as role: UserRole, at time: Timestamp) async throws -> Bool {
        let own = try certificate(of: call).own
        guard !own.isSelfIssued else { return false }
        let key = try RunningDigest.of(text: publicKey(of: own))
        let state = await replica.state
        return state.hasInvited(UserID(rawValue: call.peer.commonName), as: role, key: key, at: time)
    }

    /// Creates the token for a job that the caller submits.
    ///
    /// It gets the longest lifetime that `godwit token create` would allow the caller.
    package func jobToken(hash: String, for call: RPCCall, at time: Timestamp) async throws -> UserKey {
        guard hash.utf8.count == 64, hash.allSatisfy("0123456789abcdef".contains) else {
            throw RPCFailure(.invalid, "the hash of a key has 64 hexadecimal digits")
        }
        let grant = try await grant(of: call, at: time)
        let user = UserID(rawValue: call.peer.commonName)
        let expires = grant.limit ?? time + UserKey.lifetimeLimit
        var key = UserKey(hash: hash, kind: .token, user: user, role: .submit, created: time, expires: expires)
        key.origins = grant.origins
        key.authenticated = grant.authenticated
        return key
    }
}

extension JobSpecification {
    /// Generates a new key for the job's token, stores it in `GODWIT_JOB_KEY` as `sbatch` does, and returns its hash.
    package mutating func replaceJobKey(for owner: PeerIdentity, trusting authorities: [Certificate]) throws -> String {
        let name = "GODWIT_JOB_KEY"
        let key = try TokenKey.random()
        let text = try key.bundle(as: owner, trusting: authorities).pem
        environment = environment.filter { $0.name != name } + [EnvironmentVariable(name: name, value: text)]
        return key.hash
    }
}
