import ClusterModel
package import ControlAPI
package import ControlMessages
import Methods
import OpenID
import SwiftProtobuf
import TLS
import Transport

/// An OpenID Connect login that the user has yet to confirm at the identity provider.
package struct PendingLogin: Sendable {
    private enum Flow {
        case code(redirect: String, verifier: String)
        case device(OpenIDClient.DeviceRequest)
    }

    /// The URL that the user opens in a browser.
    package let address: String
    /// The OAuth `state` value, which identifies this login when the browser is redirected back.
    package let state: String
    private let provider: WireLoginClient
    private let client: OpenIDClient
    private let key: TokenKey
    private let flow: Flow

    /// The code that the user enters or confirms in the device flow; nil in the authorization code flow.
    package var userCode: String? { if case .device(let request) = flow { request.userCode } else { nil } }

    /// Begins the authorization code flow, or the device flow if `redirect` is nil.
    ///
    /// - Throws: `RPCFailure`.
    package init(
        provider: WireLoginClient,
        redirect: String?,
        at cluster: ClusterEndpoint,
        software: String
    ) async throws {
        precondition(!cluster.caCertificates.isEmpty, "codes go only to an agent that was checked")
        self.provider = provider
        key = try TokenKey.random()
        state = base64URL(try SecureRandom.bytes(24))
        let openIDProvider = OpenIDProvider(
            issuer: provider.issuer,
            clientID: provider.clientID,
            caCertificates: provider.caPem.isEmpty ? nil : provider.caPem
        )
        let relay =
            provider.usesRelay ? LeaderRelay(provider: provider.name, cluster: cluster, software: software) : nil
        let client = try await Self.withRPCErrors {
            try await OpenIDClient(openIDProvider, scopes: provider.scopes, relay: relay)
        }
        self.client = client
        let verifier = base64URL(try SecureRandom.bytes(32))
        if let redirect {
            let state = state
            let nonce = key.hash
            flow = .code(redirect: redirect, verifier: verifier)
            address = try await Self.withRPCErrors {
                try client.authorizationURL(redirect: redirect, state: state, nonce: nonce, verifier: verifier)
            }
        } else {
            guard provider.allowsDeviceFlow, client.hasDeviceFlow else {
                throw RPCFailure(.unimplemented, "provider \(provider.name) has no device flow; log in with --browser")
            }
            let request = try await Self.withRPCErrors { try await client.requestDeviceCode(verifier: verifier) }
            flow = .device(request)
            address = request.verificationURL
        }
    }

    /// Obtains the ID token, uses it to register this login's key with the cluster, and returns the new access token.
    ///
    /// `query` holds the parameters of the browser's redirect. The device flow waits for the user's confirmation
    /// instead.
    ///
    /// - Throws: `RPCFailure`.
    package func finish(
        query: [String: String] = [:],
        at cluster: ClusterEndpoint,
        isSession: Bool,
        software: String
    ) async throws -> WireTokenReply {
        precondition(!cluster.caCertificates.isEmpty, "an ID token goes only to an agent that was checked")
        let tokens = try await Self.withRPCErrors {
            switch flow {
            case .device(let request): return try await client.wait(for: request)
            case .code(let redirect, let verifier):
                guard query["state"] == state else {
                    throw RPCFailure(.forbidden, "this answer belongs to another login; log in again")
                }
                return try await client.redeem(query, redirect: redirect, verifier: verifier)
            }
        }
        let request = WireLoginRequest.with {
            $0.provider = provider.name
            $0.idToken = tokens.id
            $0.isSession = isSession
            if provider.usesUserinfo { $0.accessToken = tokens.access }
        }
        let reply = try await cluster.call(.login, request, as: cluster.anonymousCredentials(key), software: software)
        return try await cluster.waitUntilAccepted(reply, key: key, software: software)
    }

    private static func withRPCErrors<Result>(_ body: () async throws -> Result) async throws -> Result {
        do { return try await body() } catch let error as OpenIDError {
            throw RPCFailure(error.isTransient ? .unavailable : .forbidden, error.description)
        }
    }
}

/// Has the leader add the client secret, so that users' machines never see it.
private struct LeaderRelay: OpenIDRelay {
    let provider: String
    let cluster: ClusterEndpoint
    let software: String

    func post(_ form: [String: String]) async throws(OpenIDError) -> [String: String] {
        let request = WireLoginRelayRequest.with {
            $0.provider = provider
            $0.form = form
        }
        do {
            let credentials = try cluster.anonymousCredentials(.random())
            return try await cluster.call(.loginRelay, request, as: credentials, software: software).fields
        } catch let failure as RPCFailure {
            throw OpenIDError(failure.message, isTransient: ![.forbidden, .notFound, .invalid].contains(failure.code))
        } catch {
            throw OpenIDError("\(error)", isTransient: true)
        }
    }
}

extension ClusterEndpoint {
    /// The cluster's providers and CAs; throws `RPCFailure` with code `forbidden` when it has no provider.
    package func loginOptions(software: String) async throws -> WireLoginOptionsReply {
        do {
            return try await call(.loginOptions, .init(), as: anonymousCredentials(.random()), software: software)
        } catch let failure as RPCFailure where failure.reason.code == .keyUnknown {
            throw RPCFailure(
                .forbidden,
                "cluster \(cluster) has no login provider; an administrator adds one with `godwit access login set`"
            )
        }
    }

    fileprivate func anonymousCredentials(_ key: TokenKey) throws -> Credentials {
        let identity = try key.bundle(as: .invitee(cluster: cluster, invitation: .login), trusting: caCertificates)
        return Credentials(identity: identity, agents: agents, revocations: revocations)
    }
}
