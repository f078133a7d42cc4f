package import ClusterModel
package import RPCMessages
import FoundationEssentials
package import NIO
import SwiftProtobuf
package import TLS

/// A request message with proof of who sent it; `proto/wire.md`, "Signed requests", has the layout.
package struct SignedRequest: Sendable {
    /// The signing time, by the signer's clock.
    package let time: Timestamp
    /// A random number that distinguishes this request from a replay.
    package let nonce: UInt64
    private let method: WireMethod
    private let content: Data
    /// The signature, which is unverified until ``signer(verifiedBy:)`` has succeeded.
    package let signature: Signature

    /// Finds the proof in a request; nil when there is none.
    package init?(_ request: RPCRequest) {
        guard let signed = try? request.decode(WireSignedRequest.self), signed.hasProof else { return nil }
        let proof = signed.proof
        time = Timestamp(rawValue: proof.timeUnixNanoseconds)
        nonce = proof.nonce
        method = request.method
        content = signed.unknownFields.data
        signature = Signature(certificates: Array(proof.certificates), bytes: Array(proof.signature))
    }

    /// Verifies the signature for the cluster of `verifier` and returns the signer, or throws `TLSError`.
    ///
    /// The caller must check the time and the nonce.
    package func signer(verifiedBy verifier: any Signer) throws -> PeerIdentity {
        try verifier.signer(of: Self.signedPrefix(verifier.identity.cluster, method, time, nonce) + content, signature)
    }

    /// Appends the proof to a request message; throws `RPCFailure`.
    package static func sign(
        _ content: ByteBuffer,
        of method: WireMethod,
        by signer: any Signer,
        at time: Timestamp? = nil
    ) throws -> ByteBuffer {
        let time = time ?? Timestamp(seconds: Date().timeIntervalSince1970)
        let nonce = UInt64.random(in: .min ... .max)
        let signature: Signature
        do {
            signature = try signer.sign(
                signedPrefix(signer.identity.cluster, method, time, nonce) + content.readableBytesView
            )
        } catch {
            throw RPCFailure(.internal, "the request cannot be signed: \(error)", isSafeToRetry: true)
        }
        var signed = WireSignedRequest()
        signed.proof.timeUnixNanoseconds = time.rawValue
        signed.proof.nonce = nonce
        signed.proof.certificates = Data(signature.certificates)
        signed.proof.signature = Data(signature.bytes)
        var payload = content
        payload.writeImmutableBuffer(ByteBuffer(message: signed))
        return payload
    }

    /// The bytes that are signed ahead of the request's content.
    ///
    /// They keep the signature from being valid for another use of the same key: signed data begins with 64 spaces in
    /// TLS 1.3, and with 0x30 in a DER certificate.
    private static func signedPrefix(
        _ cluster: ClusterID,
        _ method: WireMethod,
        _ time: Timestamp,
        _ nonce: UInt64
    ) -> [UInt8] {
        Array("godwit request 1\n\(cluster)\n\(method.rawValue)\n\(time.rawValue)\n\(nonce)\n".utf8)
    }
}
