import ClusterModel
import Overlay
import TLS
import WireFormat

/// Encrypts the UDP messages between gateways, with a key for each pair and direction.
///
/// The nonce is a counter. A receiver accepts only increasing values, which rejects replays.
struct ProbeCipher {
    /// The prefix that distinguishes these messages from WireGuard packets, ending in a version byte.
    private static let magic: [UInt8] = [0x67, 0x77, 0, 1]

    private let node: NodeID
    private let key: EncryptionKeyPair
    /// The nonce counter, shared by all peers so that no nonce repeats when a peer is removed and added again.
    private var counter: UInt64 = 0
    private var peers:
        [NodeID: (key: [UInt8], sealing: AuthenticatedCipher, opening: AuthenticatedCipher, last: UInt64)] = [:]

    init(_ node: NodeID) throws {
        self.node = node
        key = try EncryptionKeyPair(secret: SecureRandom.bytes(EncryptionKeyPair.byteCount))
    }

    var publicKey: [UInt8] { key.publicKey }

    /// Derives the keys for a peer from its public key; nil or an invalid key removes the peer.
    mutating func setPublicKey(_ other: [UInt8]?, of peer: NodeID) {
        guard other != peers[peer]?.key else { return }
        peers[peer] = nil
        guard let other else { return }
        let key = key
        func cipher(_ from: NodeID, _ to: NodeID) throws -> AuthenticatedCipher {
            try AuthenticatedCipher(
                key: key.deriveSharedKey(with: other, salt: Array("godwit probes \(from) \(to)".utf8))
            )
        }
        peers[peer] = try? (other, cipher(node, peer), cipher(peer, node), 0)
    }

    mutating func encrypt(_ message: PathMessage, for peer: NodeID) -> [UInt8]? {
        counter += 1
        var head = Self.magic
        head.appendInteger(counter)
        let nonce = head
        head.appendShortText(node.rawValue)
        var bytes = head + message.bytes
        let sealed: Void? = try? peers[peer]?.sealing.seal(&bytes, from: head.count, nonce: nonce, additional: head)
        return sealed == nil ? nil : bytes
    }

    /// Decrypts a datagram; nil if it is invalid, replayed or out of order.
    mutating func decrypt(_ datagram: [UInt8]) -> (message: PathMessage, sender: NodeID)? {
        var bytes = datagram
        var offset = Self.magic.count
        guard datagram.starts(with: Self.magic), let number: UInt64 = try? datagram.span.readInteger(at: &offset),
            let sender = try? NodeID(rawValue: datagram.span.readShortText("node", limit: 63, at: &offset)),
            let peer = peers[sender], number > peer.last,
            peer.opening.open(
                &bytes,
                from: offset,
                nonce: Array(datagram[..<12]),
                additional: Array(datagram[..<offset])
            )
        else { return nil }
        peers[sender]?.last = number
        return PathMessage(Array(bytes[offset...])).map { ($0, sender) }
    }
}
