import ClusterModel
import ClusterState
import ControlMessages
import Logging
import Methods
import OpenID
import Replication
import SwiftProtobuf
import Transport

/// Sends the requests of a login to a provider that requires a client secret.
struct LoginRelayHandler: Sendable {
    let store: UserStore
    let verifier: IDTokenVerifier
    let readSecret: @Sendable (String, UserID) async throws -> [UInt8]
    let logger: Logger

    var routes: [Route] { [Route(.loginRelay, relay)] }

    func relay(_ request: WireLoginRelayRequest, _ call: RPCCall) async throws -> WireLoginRelayReply {
        guard let provider = await store.replica.users.providers.first(where: { $0.name == request.provider }),
            let reference = provider.clientSecret
        else {
            throw RPCFailure(.notFound, "the cluster has no such login provider with a client secret; log in again")
        }
        guard provider.allowsDeviceFlow || request.form["grant_type"] == "authorization_code" else {
            throw RPCFailure(.forbidden, "the device flow is turned off; log in with a browser")
        }
        let secret = try await value(of: reference)
        var reply = WireLoginRelayReply()
        do {
            let client = try await verifier.confidentialClient(
                of: provider.openID,
                secret: secret,
                scopes: provider.scopes,
                now: store.now()
            )
            reply.fields = try await client.post(request.form)
        } catch {
            throw RPCFailure(error.isTransient ? .unavailable : .forbidden, error.description)
        }
        if !provider.usesUserinfo { reply.fields["access_token"] = nil }
        return reply
    }

    /// The first line of a stored secret.
    private func value(of reference: LoginProvider.ClientSecret) async throws -> String {
        do {
            let text = String(decoding: try await readSecret(reference.name, reference.owner), as: UTF8.self)
            if let line = text.split(whereSeparator: \.isNewline).first { return String(line) }
        } catch let failure as RPCFailure where failure.code == .notFound {
            // The message names an administrator, and the caller is anonymous.
            logger.warning("login.secret.missing", metadata: ["error": "\(failure)"])
        }
        throw RPCFailure(
            .notFound,
            "the client secret is missing or empty; have an administrator set the secret that `godwit access login "
                + "show` names"
        )
    }
}
