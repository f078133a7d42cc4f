import AgentConfiguration
import AgentMessages
import ClusterModel
import ControlMessages
import NIO
import Overlay
import SwiftProtobuf
import TLS
import Transport

/// A persistent control connection between two agents.
///
/// It carries heartbeats, link-state advertisements (adverts) and requests to open relayed streams. Each hop of such a
/// stream, called a segment, uses a separate TCP connection.
final class Link {
    /// How the dialling end reached its peer; the link's segments are dialled in the same manner.
    struct DialInfo {
        let address: PeerAddress
        /// The IP address that was reached, kept because one name may resolve to several gateways.
        ///
        /// Behind a proxy this is still the name.
        let resolvedAddress: PeerAddress
        let isProxied: Bool
    }

    let channel: any Channel
    let peer: OverlayNode
    let certificate: CertificateSummary
    /// How this end dialled the peer, or nil if this end accepted the connection.
    let dialInfo: DialInfo?
    var health: LinkHealth
    var isLive = false
    /// The round-trip time that this node last advertised for the link.
    var advertisedRoundTrip = Duration.zero
    /// The peer's last heartbeat, and when it arrived.
    var lastHeartbeat: (beat: WireLinkBeat, at: Duration)?
    /// The number of seconds by which the peer's wall clock is ahead.
    var clockOffset = 0.0
    /// The random identifiers (tickets) of the segments that were opened through this link.
    var tickets: Set<[UInt8]> = []
    /// Adverts whose signer was not trusted on arrival, by node.
    ///
    /// They are checked again, because a new node learns of intermediate CAs only later.
    var unverifiedAdverts: [String: WireSignedAdvert] = [:]

    init?(_ channel: any Channel, _ certificate: CertificateSummary, dialInfo: DialInfo?) {
        guard let peer = OverlayNode(anyNode: certificate.identity) else { return nil }
        self.channel = channel
        self.peer = peer
        self.certificate = certificate
        self.dialInfo = dialInfo
        health = LinkHealth(now: channel.eventLoop.uptime)
    }

    /// Sends a message, or closes the link if the peer has left megabytes unread.
    func send(_ kind: WireLinkMessage.OneOf_Kind) {
        guard channel.isWritable else { return close() }
        let message = ByteBuffer(message: WireLinkMessage.with { $0.kind = kind })
        channel.write(ByteBuffer(integer: UInt32(message.readableBytes)), promise: nil)
        channel.writeAndFlush(message, promise: nil)
    }

    func close() { channel.close(promise: nil) }
}

/// Checks the peer's certificate, and decodes the length-prefixed messages of a link.
final class LinkReader: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private static let messageByteLimit = 256 << 10
    private let handshake: EventLoopPromise<CertificateSummary>
    private let receive: (WireLinkMessage, CertificateSummary) -> Void
    private let onTLSError: (TLSError) -> Void
    private let cluster: ClusterID
    private var certificate: CertificateSummary?
    private var buffer = ByteBuffer()

    init(
        cluster: ClusterID,
        handshake: EventLoopPromise<CertificateSummary>,
        onTLSError: @escaping (TLSError) -> Void,
        receive: @escaping (WireLinkMessage, CertificateSummary) -> Void
    ) {
        self.cluster = cluster
        self.handshake = handshake
        self.onTLSError = onTLSError
        self.receive = receive
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard let completion = event as? TLSHandshakeCompletion else { return }
        guard let presented = completion.certificate, presented.identity.cluster == cluster,
            presented.identity.node != nil
        else {
            handshake.fail(TLSError(.wrongPeer, "the peer is not an agent of cluster \(cluster)"))
            return context.close(promise: nil)
        }
        certificate = presented
        handshake.succeed(presented)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard let certificate else { return }
        buffer.discardReadBytes()
        buffer.writeImmutableBuffer(unwrapInboundIn(data))
        while context.channel.isActive, let count = buffer.getInteger(at: buffer.readerIndex, as: UInt32.self) {
            guard count <= Self.messageByteLimit else { return context.close(promise: nil) }
            guard let bytes = buffer.readLengthPrefixedSlice(as: UInt32.self) else { return }
            guard let message = try? WireLinkMessage(serializedBytes: bytes.readableBytesSpan) else {
                return context.close(promise: nil)
            }
            receive(message, certificate)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        handshake.fail(error)
        // After a TLS error, the TLS handler closes the channel itself, once the peer has had time to read the alert.
        if let error = error as? TLSError, error.code != .truncated { return onTLSError(error) }
        context.close(promise: nil)
    }
}

extension OverlayNode {
    /// Describes the node of a certificate, and treats a user-owned node as a worker; nil for a user.
    init?(anyNode identity: PeerIdentity) {
        guard case .owned(_, let site, let node) = identity else {
            self.init(identity)
            return
        }
        self.init(node, site: site, isGateway: false)
    }

    /// Describes the cluster member of a certificate; nil for a user or a user-owned node.
    init?(_ identity: PeerIdentity) {
        guard case .node(_, let site, let node, let role) = identity else { return nil }
        self.init(node, site: site, isGateway: role == .gateway)
    }
}
