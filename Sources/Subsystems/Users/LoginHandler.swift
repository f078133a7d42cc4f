import Certificates
import ClusterModel
import ClusterState
import ControlMessages
import Logging
import Methods
import OpenID
import Replication
import SwiftProtobuf
import TLS
import Transport

/// Handles OpenID Connect logins by verifying the ID token and registering the client's key.
struct LoginHandler: Sendable {
    let store: UserStore
    let verifier: IDTokenVerifier
    let logger: Logger

    var routes: [Route] { [Route(.loginOptions, options), Route(.login, logIn)] }

    func options(_ request: WireLoginOptionsRequest, _ call: RPCCall) async throws -> WireLoginOptionsReply {
        var reply = WireLoginOptionsReply()
        reply.providers = await store.replica.users.providers.map(\.client)
        reply.caPem = try store.callers.authorities.map { try $0.pem }.joined()
        return reply
    }

    func logIn(_ request: WireLoginRequest, _ call: RPCCall) async throws -> WireTokenReply {
        guard let provider = await store.replica.users.providers.first(where: { $0.name == request.provider }) else {
            throw RPCFailure(.notFound, "the cluster has no login provider of this name")
        }
        var login: Login
        let missingClaims: [String]
        do {
            let key = try store.callers.certificate(of: call).own.keyHash
            (login, missingClaims) = try await Self.read(
                request,
                of: provider,
                key: key,
                verifier: verifier,
                now: store.now()
            )
        } catch let error as OpenIDError {
            logger.notice("login.refused", metadata: ["provider": "\(provider.name)", "reason": "\(error)"])
            throw RPCFailure(error.isTransient ? .unavailable : .forbidden, error.description)
        }
        login.address = call.request.address
        login.time = store.now()
        let known = await store.replica.users.user(issuer: login.issuer, subject: login.subject)
        // Also record the login of a known user who has lost all groups, because recording it invalidates that user's
        // tokens.
        if !login.groups.isEmpty || known?.membership?.groups.isEmpty == false {
            var trial = await store.replica.state
            if let refusal = trial.apply(.user(.logIn(login))).refusal { throw refusal }
            try await store.commit(.logIn(login))
        }
        if let known, known.isDisabled {
            throw RPCFailure(.forbidden, "user \(known.name) is disabled; ask an administrator")
        }
        guard !login.groups.isEmpty else {
            logger.notice("login.unmapped", metadata: ["provider": "\(provider.name)", "subject": "\(login.subject)"])
            let cause =
                missingClaims.isEmpty
                ? "none of your groups in the claim '\(provider.groupsClaim)' has a role in this cluster"
                : "you have no role in this cluster, and the provider sent no \(missingClaims.joined(separator: " and no "))"
            throw RPCFailure(
                .forbidden,
                "\(cause); ask an administrator, who admits people with `godwit access login map` (your subject is "
                    + "'\(login.subject)')"
            )
        }
        return try await store.reply(withKey: login.keyHash)
    }

    /// Verifies a request's tokens, and reads the user's identity from them.
    ///
    /// `key` is the hash of the key that signed the request. `missingClaims` helps to explain a refusal.
    static func read(
        _ request: WireLoginRequest,
        of provider: LoginProvider,
        key: String,
        verifier: IDTokenVerifier,
        now: Timestamp
    ) async throws -> (login: Login, missingClaims: [String]) {
        let token = try await verifier.verify(request.idToken, of: provider.openID, now: now)
        let nonce = token.claims["nonce"]?.text ?? ""
        guard nonce.isEmpty || nonce == key else {
            throw RPCFailure(.forbidden, "the ID token was issued for another key; log in again")
        }
        guard !nonce.isEmpty || provider.allowsDeviceFlow else {
            throw RPCFailure(.forbidden, "the device flow is turned off; log in with a browser")
        }
        let claims =
            provider.usesUserinfo
            ? try await verifier.userinfo(for: token, accessToken: request.accessToken, of: provider.openID)
            : token.claims
        func claim(_ name: String) -> Claims? { claims[name] ?? token.claims[name] }
        var login = Login(
            issuer: provider.issuer,
            subject: token.subject,
            tokenHash: token.hash,
            tokenExpires: token.expires,
            keyHash: key,
            time: now
        )
        func short(_ text: String?) -> String { String(decoding: (text ?? "").utf8.prefix(254), as: UTF8.self) }
        // An address counts only with the `email_verified` of the same document.
        let email = (claims["email_verified"] == nil ? token.claims : claims).verifiedEmail
        let groups = claim(provider.groupsClaim)?.texts
        login.groups = provider.mappedGroups(subject: token.subject, verifiedEmail: email, groups: groups ?? [])
        login.email = escapingControls(short(claim("email")?.text))
        login.name = short(claim(provider.nameClaim)?.text ?? claim("email")?.text)
        login.uid = provider.uidClaim.flatMap(claim)?.number.flatMap(UInt32.init(exactly:))
        login.isSession = request.isSession
        var missingClaims = groups == nil ? ["claim '\(provider.groupsClaim)'"] : []
        if email == nil, provider.mappings.contains(where: { $0.kind == .email || $0.kind == .domain }) {
            missingClaims.append("verified email address")
        }
        return (login, missingClaims)
    }
}
