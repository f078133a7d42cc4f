package import ClusterModel
package import ControlMessages
import FoundationEssentials
import Glibc
import LinuxSystem
import SwiftProtobuf
package import TLS
import Transport

/// A token with which a machine or a user joins a cluster, as specified in `proto/invitations.proto`.
package struct InvitationToken: Sendable {
    /// The invited node or user.
    ///
    /// An owned node is one that a user brings to run their own jobs.
    ///
    /// The cluster uses its own record of the invitation, so altering this field grants nothing.
    package enum Holder: Sendable, Equatable {
        case node(site: SiteID, role: NodeRole)
        case ownedNode(site: SiteID, owner: UserID)
        case user(UserID, role: AccessRole)
    }

    package let cluster: ClusterID
    package let holder: Holder
    /// Agents to ask, as `HOST:PORT`.
    package let addresses: [String]
    /// The fingerprint of the cluster's root CA, 64 hexadecimal digits.
    package let caFingerprint: String
    package let key: TokenKey

    private static let prefix = "godwit1-"
    private static let limitBytes = 16 << 10

    /// Encodes the token for an invitation that the cluster has registered under the hash of `key`.
    package static func text(of reply: WireInviteReply, key: TokenKey) throws -> String {
        let digits = Array(reply.caFingerprint)
        let wire = WireInvitationToken.with { wire in
            wire.secret = Data(key.secret)
            wire.cluster = reply.cluster
            wire.addresses = reply.addresses
            wire.user = reply.invitation.user
            wire.site = reply.invitation.site
            wire.role = reply.invitation.role
            if wire.role == PeerIdentity.ownedUnit { wire.owner = reply.invitation.createdBy }
            wire.caFingerprint = Data(
                stride(from: 1, to: digits.count, by: 2).compactMap { UInt8(String(digits[$0 - 1...$0]), radix: 16) }
            )
        }
        return prefix + TokenText.encode(try wire.serializedBytes())
    }

    /// Reads the token of a command line: the argument itself, standard input for `-`, or a file.
    ///
    /// - Throws: `RPCFailure` with code `invalid`, which never quotes the token.
    package static func read(
        argument: String?,
        file: String?,
        standardInput: () throws -> [UInt8] = readStandardInput
    ) throws -> InvitationToken {
        guard (argument == nil) != (file == nil) else {
            throw RPCFailure(
                .invalid,
                "give the token once: as an argument, with --token-file, or - for standard input"
            )
        }
        if let argument, argument != "-" { return try InvitationToken(argument) }
        let bytes: [UInt8]
        do { bytes = try file.map { try FileSystem.read($0, limit: limitBytes) } ?? standardInput() } catch {
            throw RPCFailure(.invalid, "cannot read the token: \(error)")
        }
        return try InvitationToken(String(decoding: bytes, as: UTF8.self))
    }

    /// Reads standard input to its end, or until it is too long for a token.
    package static func readStandardInput() -> [UInt8] {
        var bytes: [UInt8] = []
        while bytes.count <= limitBytes, let byte = UInt8(exactly: getchar()) { bytes.append(byte) }
        return bytes
    }

    /// Reads a token, or the whole line that `invite` printed.
    ///
    /// Line breaks within the token do not matter.
    package init(_ text: String) throws {
        guard text.utf8.count <= Self.limitBytes, let start = text.firstRange(of: Self.prefix) else {
            throw RPCFailure(
                .invalid,
                "this is not a token: one begins with \(Self.prefix), and comes from `godwit node invite` or `godwit "
                    + "user invite`"
            )
        }
        let damaged = RPCFailure(.invalid, "the token is incomplete or damaged; copy it again")
        guard let content = TokenText.decode(text[start.upperBound...].filter { !$0.isWhitespace }),
            let wire = try? WireInvitationToken(serializedBytes: content),
            wire.secret.count == 32, wire.caFingerprint.count == 32, isDNSLabel(wire.cluster), !wire.addresses.isEmpty
        else { throw damaged }
        if isDNSLabel(wire.user), let role = AccessRole(role: wire.role) {
            holder = .user(UserID(rawValue: wire.user), role: role)
        } else if isDNSLabel(wire.site), let role = NodeRole(rawValue: wire.role) {
            holder = .node(site: SiteID(rawValue: wire.site), role: role)
        } else if isDNSLabel(wire.site), isDNSLabel(wire.owner) {
            holder = .ownedNode(site: SiteID(rawValue: wire.site), owner: UserID(rawValue: wire.owner))
        } else {
            throw damaged
        }
        cluster = ClusterID(rawValue: wire.cluster)
        addresses = wire.addresses
        caFingerprint = wire.caFingerprint.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
        key = try TokenKey(secret: [UInt8](wire.secret))
    }
}

/// Encodes a token's bytes as base64url with a checksum.
enum TokenText {
    static func encode(_ bytes: [UInt8]) -> String { base64URL(bytes + checksum(bytes)) }

    /// Decodes a token's text; nil if the encoding or checksum is invalid.
    static func decode(_ text: some StringProtocol) -> [UInt8]? {
        guard let bytes = [UInt8](base64URL: text) else { return nil }
        let content = Array(bytes.dropLast(4))
        return Array(bytes.suffix(4)) == checksum(content) ? content : nil
    }

    /// Computes a 32-bit FNV-1a checksum.
    ///
    /// The checksum catches a copying mistake before a join attempt consumes one of the invitation's uses.
    private static func checksum(_ bytes: [UInt8]) -> [UInt8] {
        let sum = bytes.reduce(UInt32(0x811C_9DC5)) { ($0 ^ UInt32($1)) &* 0x0100_0193 }
        return [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: sum >> UInt32($0)) }
    }
}
