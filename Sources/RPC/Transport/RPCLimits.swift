package import NIO
import TLS
import WireFormat

/// The resource limits of a client's or server's connections.
///
/// Everything that a peer can make this side hold is bounded here.
package struct RPCLimits: Sendable {
    /// Largest frame payload that this side accepts, in bytes; at most `FrameHeader.absolutePayloadLimit`.
    package var maximumFrameBytes: Int
    /// Most streams that one connection may have open at once.
    package var maximumStreamsPerConnection: Int
    /// Credit that this side gives each stream that it reads, in bytes.
    package var receiveWindowBytes: Int
    /// Request payloads that one connection may have in progress, in bytes; further requests are refused as
    /// `exhausted`.
    package var maximumRequestBytesInProgress: Int
    /// Answers that wait for one slow reader, in bytes; beyond, the connection is closed.
    package var maximumHeldBytes: Int
    /// The stream limit for a node's connection, which carries the calls of many users.
    package var maximumStreamsPerNodeConnection: Int
    /// See `maximumRequestBytesInProgress`.
    package var maximumNodeRequestBytesInProgress: Int
    /// See `maximumHeldBytes`.
    package var maximumNodeHeldBytes: Int
    /// Most calls of one connection that stream both ways; each can hold a window and one frame.
    package var maximumExchangesPerConnection: Int
    /// The same for a connection of a node.
    package var maximumExchangesPerNodeConnection: Int
    /// Most connections; further ones are closed before the handshake, which costs next to nothing.
    package var maximumConnections: Int
    /// Most connections that have not finished their handshake, so that strangers cannot use up `maximumConnections`.
    package var maximumHandshakes: Int
    /// Time for the TLS handshake, and again for the first frame.
    package var handshakeTimeout: TimeAmount
    /// A peer that takes nothing for so long is given up.
    package var slowReaderTimeout: TimeAmount
    /// A connection without open streams and without frames for so long is closed.
    package var idleTimeout: TimeAmount

    /// The limits of an agent's server.
    package static let agent = RPCLimits(
        // A document of 1 MiB and its envelope.
        maximumFrameBytes: (1 << 20) + (16 << 10),
        maximumStreamsPerConnection: 128,
        receiveWindowBytes: 256 << 10,
        maximumRequestBytesInProgress: 4 << 20,
        maximumHeldBytes: 16 << 20,
        maximumStreamsPerNodeConnection: 1024,
        maximumNodeRequestBytesInProgress: 32 << 20,
        maximumNodeHeldBytes: 128 << 20,
        maximumExchangesPerConnection: 32,
        maximumExchangesPerNodeConnection: 256,
        maximumConnections: 4096,
        maximumHandshakes: 128,
        handshakeTimeout: .seconds(5),
        slowReaderTimeout: .seconds(30),
        idleTimeout: .minutes(15)
    )

    /// What a client accepts: answers may be longer than requests, because the agent is trusted.
    package static let client: RPCLimits = {
        var limits = RPCLimits.agent
        limits.maximumFrameBytes = FrameHeader.absolutePayloadLimit
        return limits
    }()
}

extension RPCLimits {
    /// The limits that apply to this peer's connection.
    func fitting(_ peer: PeerIdentity) -> RPCLimits {
        var limits = self
        if peer.isVisitor {
            limits.maximumFrameBytes = min(maximumFrameBytes, 256 << 10)
            limits.maximumStreamsPerConnection = 2
        }
        guard peer.node != nil else { return limits }
        limits.maximumStreamsPerConnection = maximumStreamsPerNodeConnection
        limits.maximumExchangesPerConnection = maximumExchangesPerNodeConnection
        // An owned node relays many connections, but may make an agent hold no more than its owner may.
        guard peer.owner == nil else { return limits }
        limits.maximumRequestBytesInProgress = maximumNodeRequestBytesInProgress
        limits.maximumHeldBytes = maximumNodeHeldBytes
        return limits
    }
}

/// The largest first frame, which limits what a peer can send before it is accepted.
let helloPayloadLimit = 4096
/// Credit never adds up to more than the largest window anybody may ask for, in bytes.
let creditLimit = 64 << 20
/// How long a refused peer may take to read why.
let lingerTime = TimeAmount.seconds(1)
/// How long a deferred reply may wait: a little longer than the caller's keepalive interval of two seconds.
let deferralLimit = TimeAmount.milliseconds(2250)
/// The batch size of deferred replies; less than the callers' limit on requests in flight.
let deferredAnswerLimit = 8
/// Frames gathered beyond this are handed to TLS without waiting for the end of the burst, in bytes.
let gatherLimit = 256 << 10
