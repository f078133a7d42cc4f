import Certificates
import ClusterModel
import ClusterState
import ControlMessages
import Methods
import OpenID
import Replication
import SubsystemCore
import SwiftProtobuf
import TLS
import Transport

/// Answers `godwit access login`.
struct ProviderHandler: Sendable {
    let node: LocalNodeInfo
    let store: UserStore
    let verifier: IDTokenVerifier
    let setup: SetupJobs

    var routes: [Route] { [Route(.accessLogin, change), Route(.accessLoginShow) { _, _ in await reply() }] }

    func change(_ request: WireAccessLoginRequest, _ call: RPCCall) async throws -> WireAccessLoginReply {
        let user = try call.requireUser().name
        guard !request.remove else {
            try await store.commit(.removeLoginProvider(name: request.name, by: user, time: store.now()))
            return await reply()
        }
        let before = await provider(request.name)
        guard before != nil || request.hasIssuer else {
            throw RPCFailure(.notFound, "there is no such provider; create it with --issuer and --client-id")
        }
        var changed = before ?? LoginProvider(name: request.name, issuer: "", clientID: "")
        try changed.apply(request, by: user)
        if request.hasClientSecret, let secret = changed.clientSecret,
            await store.replica.state.secrets.secret(secret.name, of: user) == nil
        {
            // The text is not repeated, because it may be the secret's value.
            throw RPCFailure(
                .notFound,
                "--client-secret takes the name of one of your secrets; store the value with `godwit secret set NAME`"
            )
        }
        var trial = await store.replica.users
        try trial.set(changed)
        // Probe only if the OpenID settings changed, so that mappings can be edited while the provider is down.
        if changed.openID != before?.openID {
            do { try await verifier.probe(changed.openID, now: store.now()) } catch {
                throw RPCFailure(
                    .invalid,
                    "\(error); --ca-file names the CA of a provider that the leader does not trust"
                )
            }
        }
        if request.hasSetupJob, let job = changed.setupJob { try await setup.check(job) }
        guard await provider(request.name) == before else {
            throw RPCFailure(.conflict, "somebody else has changed this provider meanwhile; run the command again")
        }
        try await store.commit(.setLoginProvider(changed, by: user, time: store.now()))
        return await reply()
    }

    private func provider(_ name: String) async -> LoginProvider? {
        await store.replica.users.providers.first { $0.name == name }
    }

    private func reply() async -> WireAccessLoginReply {
        let state = await store.replica.state
        return .with { reply in
            reply.providers = state.users.providers.map(\.wire)
            reply.cluster = node.cluster.rawValue
            reply.addresses = state.seeds(at: node.site)
            reply.caFingerprint = store.trust?.tls.bundle.ownAuthority?.fingerprintDigits ?? ""
        }
    }
}

extension LoginProvider {
    var openID: OpenIDProvider { OpenIDProvider(issuer: issuer, clientID: clientID, caCertificates: authorities) }

    /// Applies the fields that are set in the request.
    fileprivate mutating func apply(_ request: WireAccessLoginRequest, by user: UserID) throws {
        func duration(_ seconds: Double) -> Duration { .seconds(seconds.isFinite ? min(max(seconds, 0), 1e9) : 0) }
        let before = openID
        if request.hasIssuer { issuer = request.issuer }
        if request.hasClientID { clientID = request.clientID }
        if request.hasScopes { scopes = request.scopes.split(separator: " ").map(String.init) }
        if request.hasCaPem { authorities = try Self.certificates(in: request.caPem) }
        if request.hasClientSecret {
            clientSecret = request.clientSecret.isEmpty ? nil : ClientSecret(name: request.clientSecret, owner: user)
        } else if clientSecret != nil, openID != before {
            throw RPCFailure(
                .invalid,
                "the client secret belongs to the present issuer, client ID and CA; add --client-secret NAME, or none"
            )
        }
        if request.hasRedirectsToLocalhost { redirectsToLocalhost = request.redirectsToLocalhost }
        if request.hasAllowsDeviceFlow { allowsDeviceFlow = request.allowsDeviceFlow }
        if request.hasRedirectPort { redirectPort = Int(request.redirectPort) }
        if request.hasUsesUserinfo { usesUserinfo = request.usesUserinfo }
        if request.hasGroupsClaim { groupsClaim = request.groupsClaim }
        if request.hasNameClaim { nameClaim = request.nameClaim }
        if request.hasLoginSeconds { loginLifetime = duration(request.loginSeconds) }
        if request.hasMembershipSeconds { membershipLifetime = duration(request.membershipSeconds) }
        if request.hasFirstUid || request.hasLastUid {
            guard request.firstUid <= request.lastUid else {
                throw RPCFailure(.invalid, "write the IDs of Unix users as FIRST-LAST")
            }
            unixUsers = request.lastUid == 0 ? nil : request.firstUid...request.lastUid
        }
        if request.hasUidClaim { uidClaim = request.uidClaim.isEmpty ? nil : request.uidClaim }
        if request.hasSetupJob {
            setupJob = request.setupJob.isEmpty ? nil : SetupJob(text: request.setupJob, owner: user)
        }
        if request.hasUnmap {
            guard let index = mappings.firstIndex(where: { $0.group == request.unmap }) else {
                throw RPCFailure(.notFound, "this group has no mapping; `godwit access login show` lists them")
            }
            mappings.remove(at: index)
        }
        if request.hasMap {
            let mapping = try GroupMapping(request.map)
            let index = mappings.firstIndex { $0.group == mapping.group }
            if let index, mappings[index].kind != mapping.kind {
                throw RPCFailure(
                    .conflict,
                    "a mapping of another kind has this name; repeat the --email, --domain or --subject that made it"
                )
            }
            if let index { mappings[index] = mapping } else { mappings.append(mapping) }
        }
    }

    /// Extracts only the certificates from a PEM file, because the result is public and the file may contain a key.
    private static func certificates(in pem: String) throws -> String? {
        guard !pem.isEmpty else { return nil }
        let certificates = try readCertificates(pem: Array(pem.utf8))
        guard !certificates.isEmpty else { throw RPCFailure(.invalid, "the CA file holds no certificate in PEM") }
        return try certificates.map { try $0.pem }.joined()
    }
}
