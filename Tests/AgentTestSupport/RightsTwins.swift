import JobModel
import Methods
import Peers
import TLS
import Transport

/// Signs with a name and a checksum: the twin of certificates on a network in memory.
struct PlainSigner: Signer {
    let identity: PeerIdentity

    func sign(_ message: [UInt8]) -> Signature {
        Signature(certificates: Array("\(identity.uri) \(identity.organizationalUnit)".utf8), bytes: Self.sum(message))
    }

    func signer(of message: [UInt8], _ signature: Signature) throws -> PeerIdentity {
        let words = String(decoding: signature.certificates, as: UTF8.self).split(separator: " ").map(String.init)
        guard words.count == 2, signature.bytes == Self.sum(message) else {
            throw TLSError(.certificateRefused, "the signature does not match the request")
        }
        return try PeerIdentity(uri: words[0], organizationalUnit: words[1])
    }

    private static func sum(_ message: [UInt8]) -> [UInt8] { Array(String(message.hashValue).utf8) }
}

/// Believes every agent and records nothing: for tests of the way that calls take.
struct OpenDoor: Authenticating {
    func admit(owned request: RPCRequest) {}

    func caller(
        of request: RPCRequest,
        _ method: MethodDescriptor,
        from sender: PeerIdentity,
        isForHolder: Bool
    ) -> (PeerIdentity, CallAuthentication) {
        (request.peer, .assertion(of: NodeID(rawValue: sender.commonName)))
    }

    func runAudited(
        _ request: RPCRequest,
        _ method: MethodDescriptor,
        _ evidence: CallAuthentication,
        _ body: @Sendable () async throws -> Void
    ) async throws {
        try await body()
    }
}
