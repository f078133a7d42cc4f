package import ClusterModel
package import ControlMessages
import FoundationEssentials
import LinuxSystem
import SwiftProtobuf
package import TLS
import Transport

/// The secret of an API token, a session or a one-time link, encoded as specified in `proto/users.proto`.
package struct AccessToken: Sendable {
    private static let prefix = "godwit_"

    package let key: TokenKey
    /// The token's owner; nil for a one-time link.
    ///
    /// An agent refuses the token if its key is registered to a different user.
    package let user: UserID?
    /// When the token expires, or 0 if that is unknown; the cluster forgets an expired token, and so cannot say.
    private let expiresUnixSeconds: UInt32

    /// The public ID under which the token is listed.
    package var id: String { InvitationID(keyHash: key.hash).rawValue }

    /// The secret text; it needs no escaping in URLs, headers and cookies.
    package var text: String {
        var wire = WireTokenSecret()
        wire.secret = Data(key.secret)
        wire.user = user?.rawValue ?? ""
        wire.expiresUnixSeconds = expiresUnixSeconds
        return Self.prefix + TokenText.encode((try? wire.serializedBytes()) ?? [])
    }

    /// The cause and the remedy, for when the cluster refuses the token.
    package var refusalMessage: String {
        let expiry = Timestamp(seconds: Double(expiresUnixSeconds))
        let cause =
            if expiresUnixSeconds == 0 { "is unknown, has expired or was revoked" } else if expiry <= WallClock.now() {
                "expired at \(expiry.secondsText)"
            } else { "was revoked, has ended with its owner's access, or belongs to another cluster" }
        // The token of an invitation states no expiry, and may be its holder's only credential.
        let remedy =
            expiresUnixSeconds == 0
            ? "ask an administrator for a new invitation" : "create another with `godwit token create`"
        return "the token \(cause); sign in again, or \(remedy)"
    }

    /// The token for a key that the cluster has registered.
    package init(_ key: TokenKey, registered token: WireToken) {
        self.key = key
        user = token.kind == "link" ? nil : UserID(rawValue: token.user)
        // A renewal does not change the text.
        expiresUnixSeconds = token.isRenewable ? 0 : UInt32(saturating: token.expiresUnixSeconds)
    }

    /// Reads a token's text.
    ///
    /// - Throws: `RPCFailure` with code `forbidden`, which never quotes the text.
    package init(_ text: String) throws {
        guard text.utf8.count <= 256, text.hasPrefix(Self.prefix),
            let bytes = TokenText.decode(text.dropFirst(Self.prefix.count)),
            let wire = try? WireTokenSecret(serializedBytes: bytes), wire.secret.count == 32,
            wire.user.isEmpty || isDNSLabel(wire.user)
        else {
            throw RPCFailure(
                .forbidden,
                "the token is incomplete or damaged: one begins with \(Self.prefix), and comes from `godwit token create`"
            )
        }
        key = try TokenKey(secret: [UInt8](wire.secret))
        user = wire.user.isEmpty ? nil : UserID(rawValue: wire.user)
        expiresUnixSeconds = wire.expiresUnixSeconds
    }

    /// Generates a key, registers its hash through `call`, and returns the reply with the token's text added.
    package static func create(
        _ request: WireTokenCreateRequest,
        call: (WireTokenCreateRequest) async throws -> WireTokenReply
    ) async throws -> WireTokenReply {
        let key = try TokenKey.random()
        var request = request
        request.keyHash = key.hash
        var reply = try await call(request)
        reply.secret = AccessToken(key, registered: reply.token).text
        return reply
    }
}
