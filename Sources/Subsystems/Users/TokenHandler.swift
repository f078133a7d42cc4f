import Certificates
import ClusterModel
import ClusterState
import ControlMessages
import JobModel
import Methods
import Replication
import SwiftProtobuf
import TLS
import Transport

/// Creates, lists, renews and revokes tokens and one-time login links, and opens sessions.
struct TokenHandler: Sendable {
    let store: UserStore

    var routes: [Route] {
        [
            Route(.tokenCreate, create), Route(.tokenList, list), Route(.tokenRevoke, revoke),
            Route(.tokenRenew, renew), Route(.sessionOpen, open),
        ]
    }

    func create(_ request: WireTokenCreateRequest, _ call: RPCCall) async throws -> WireTokenReply {
        let caller = try call.requireUser()
        let now = store.now()
        guard let role = request.role.isEmpty ? caller.role : UserRole(rawValue: request.role) else {
            throw RPCFailure(.invalid, "the role of a token must be read, call, submit or admin")
        }
        guard caller.role.permissions.allowRequests(of: role.permissions) else {
            throw RPCFailure(.forbidden, "a token has at most its owner's role, which is \(caller.role)")
        }
        let creator = try await store.callers.grant(of: call, at: now)
        // Jobs may not create tokens, because such a token would outlive the job.
        if creator.isJobToken { throw RPCFailure(.forbidden, "a job cannot create tokens; use your own login") }
        var key = UserKey(
            hash: request.keyHash,
            kind: request.isLink ? .link : .token,
            user: caller.name,
            role: role,
            created: now,
            expires: try Self.expiry(request, limit: request.isLink ? creator.expires : creator.limit, now: now)
        )
        key.name = request.name
        key.origins = creator.origins
        key.grantLimit = key.expires
        key.authenticated = creator.authenticated
        if role == .read {
            key.makerSeesAll = call.peer.right?.permissions.contains(.viewAll) == true
        }
        if request.isLink {
            key.sessionExpires = key.expires
            key.grantLimit = creator.limit
            key.expires = min(key.expires, now + UserKey.linkLifetime)
        }
        if request.isRenewable, !request.isLink, try await mayBeRenewable(key, call) {
            key.isRenewable = true
        }
        try await store.commit(.createKey(key))
        if key.isRenewable { await createHome(for: key) }
        return try await store.reply(withKey: key.hash)
    }

    /// Gives an invited user a home volume, as a login at a provider does.
    private func createHome(for key: UserKey) async {
        let volumes = await store.replica.state.volumes
        guard key.role.permissions.contains(.run), let home = volumes.volume(VolumeMount.home, of: key.user),
            volumes[home.id] == nil
        else { return }
        // A failure must not block the sign-in, and the first use of the volume tries again.
        _ = try? await store.replica.propose(.volume(.createHomeVolume(user: key.user, time: store.now())))
    }

    /// Only an invitation gives lasting access; a certificate that was issued by hand or a login must end on time.
    private func mayBeRenewable(_ key: UserKey, _ call: RPCCall) async throws -> Bool {
        let state = await store.replica.state
        guard state.users[key.user]?.membership == nil else { return false }
        return try await store.callers.isInvited(call, as: key.role, at: key.created)
    }

    func renew(_ request: WireTokenRenewRequest, _ call: RPCCall) async throws -> WireTokenReply {
        _ = try call.requireUser()
        let hash = try store.callers.certificate(of: call).own.keyHash
        let now = store.now()
        guard let key = await store.replica.users.key(hash: hash, at: now), key.isRenewable else {
            throw RPCFailure(.conflict, "only the token of an invitation can be renewed; create a new token instead")
        }
        if key.isDueForRenewal(at: now) { try await store.commit(.renewKey(id: key.id, time: now)) }
        await createHome(for: key)
        return try await store.reply(withKey: hash)
    }

    /// A token's expiry; the default lifetime is shortened to `limit`, and a longer explicit one is refused.
    static func expiry(_ request: WireTokenCreateRequest, limit: Timestamp?, now: Timestamp) throws -> Timestamp {
        guard request.lifetimeSeconds != 0 else {
            let defaultExpiry = now + .seconds(request.isLink ? 12 * 3600 : 30 * 86_400)
            return min(defaultExpiry, limit ?? defaultExpiry)
        }
        guard (1...UserKey.lifetimeLimit.inSeconds).contains(request.lifetimeSeconds) else {
            throw RPCFailure(.invalid, "a token's lifetime must be 1s to 366d")
        }
        let requestedExpiry = now + .seconds(request.lifetimeSeconds)
        guard let limit, requestedExpiry > limit else { return requestedExpiry }
        throw RPCFailure(
            .invalid,
            "a token cannot outlive the credential that creates it, which expires at \(limit); request a shorter lifetime"
        )
    }

    func list(_ request: WireTokenListRequest, _ call: RPCCall) async throws -> WireTokenListReply {
        let user = try call.user(named: request.user)
        if request.all { try call.require(.admin) }
        let keys = await store.replica.users.keys(at: store.now()).filter { request.all || $0.user == user }
        return .with { $0.tokens = keys.wire }
    }

    func revoke(_ request: WireTokenRevokeRequest, _ call: RPCCall) async throws -> WireTokenReply {
        let caller = try call.requireUser()
        guard let key = await store.replica.users.effectiveKey(request.id),
            key.user == caller.name || caller.role == .admin
        else { throw RPCFailure(.notFound, "no token has this ID; `godwit token list` shows yours") }
        guard caller.role.permissions.allowRequests(of: key.role.permissions) else {
            throw RPCFailure(.forbidden, "this token has the role \(key.role); revoking it requires that role")
        }
        try await store.commit(.revokeKey(id: key.id, by: caller.name, time: store.now()))
        var reply = WireTokenReply()
        reply.token = key.wire
        reply.warnings = await store.replica.state.revocationWarnings
        return reply
    }

    func open(_ request: WireSessionOpenRequest, _ call: RPCCall) async throws -> WireTokenReply {
        let link = try store.callers.certificate(of: call).own.keyHash
        // Check the link before proposing anything, so that unauthenticated callers cannot fill the Raft log.
        guard await store.replica.users.key(hash: link, at: store.now())?.kind == .link else {
            throw RPCFailure(.forbidden, "this link has been used or has expired; ask for a new one")
        }
        try await store.commit(.openSession(link: link, keyHash: request.keyHash, time: store.now()))
        return try await store.reply(withKey: request.keyHash)
    }
}
