import ClusterModel
import Overlay
import TLS
import WireFormat

/// Seals what gateways say to each other over UDP, under a key for each pair and direction.
struct ProbeSeal {
    /// No packet of WireGuard begins so; the last byte is the version.
    private static let magic: [UInt8] = [0x67, 0x77, 0, 1]

    private let node: NodeID
    private let key: SealingKey
    /// One for all peers, so that no nonce comes again when one is forgotten and learnt anew.
    private var counter: UInt64 = 0
    private var peers:
        [NodeID: (key: [UInt8], sealing: AuthenticatedCipher, opening: AuthenticatedCipher, last: UInt64)] = [:]

    init(_ node: NodeID) throws {
        (self.node, key) = (node, try SealingKey(secret: SecureRandom.bytes(SealingKey.byteCount)))
    }

    var publicKey: [UInt8] { key.publicKey }

    /// Nil forgets the peer, and so does a key that is none.
    mutating func learn(_ other: [UInt8]?, of peer: NodeID) {
        guard other != peers[peer]?.key else { return }
        peers[peer] = nil
        guard let other else { return }
        let key = key
        func cipher(_ from: NodeID, _ to: NodeID) throws -> AuthenticatedCipher {
            try AuthenticatedCipher(key: key.agree(with: other, salt: Array("godwit probes \(from) \(to)".utf8)))
        }
        peers[peer] = try? (other, cipher(node, peer), cipher(peer, node), 0)
    }

    mutating func seal(_ message: PathMessage, for peer: NodeID) -> [UInt8]? {
        counter += 1
        var head = Self.magic
        head.appendInteger(counter)
        let nonce = head
        head.appendShortText(node.rawValue)
        var bytes = head + message.bytes
        let sealed: Void? = try? peers[peer]?.sealing.seal(&bytes, from: head.count, nonce: nonce, additional: head)
        return sealed == nil ? nil : bytes
    }

    /// Nil also for what comes again, or after a later one.
    mutating func open(_ datagram: [UInt8]) -> (message: PathMessage, sender: NodeID)? {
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
