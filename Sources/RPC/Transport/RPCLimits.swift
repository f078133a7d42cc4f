package import NIO
import TLS
import WireFormat

/// The resource limits of a client's or server's connections.
///
/// These limits bound the memory and the connections that a peer can tie up on this side.
package struct RPCLimits: Sendable {
    /// Largest frame payload that this side accepts, in bytes; at most `FrameHeader.absolutePayloadLimit`.
    package var maximumFrameBytes: Int
    /// The maximum number of open streams per connection.
    package var maximumStreamsPerConnection: Int
    /// The flow-control credit that this side grants to each stream that it reads, in bytes.
    package var receiveWindowBytes: Int
    /// Request payloads that one connection may have in progress, in bytes; further requests are refused as
    /// `exhausted`.
    package var maximumRequestBytesInProgress: Int
    /// The maximum bytes of replies queued for one slow reader.
    ///
    /// A connection that exceeds it is closed.
    package var maximumHeldBytes: Int
    /// The stream limit for a node's connection, which carries the calls of many users.
    package var maximumStreamsPerNodeConnection: Int
    /// Replaces `maximumRequestBytesInProgress` for a node's connection.
    package var maximumNodeRequestBytesInProgress: Int
    /// Replaces `maximumHeldBytes` for a node's connection.
    package var maximumNodeHeldBytes: Int
    /// The maximum number of bidirectional calls per connection.
    ///
    /// Each can buffer a receive window and one frame.
    package var maximumExchangesPerConnection: Int
    /// Replaces `maximumExchangesPerConnection` for a node's connection.
    package var maximumExchangesPerNodeConnection: Int
    /// The maximum number of connections.
    ///
    /// Further ones are closed before the costly handshake.
    package var maximumConnections: Int
    /// The maximum number of unfinished handshakes, so that unauthenticated peers cannot use up `maximumConnections`.
    package var maximumHandshakes: Int
    /// The timeout for the TLS handshake, and separately for the hello frame that follows it.
    package var handshakeTimeout: TimeAmount
    /// A peer that reads nothing for this long is disconnected.
    package var slowReaderTimeout: TimeAmount
    /// A connection is closed after this long without open streams or frames.
    package var idleTimeout: TimeAmount

    /// The limits of an agent's server.
    package static let agent = RPCLimits(
        // Fits a submitted document of 1 MiB, plus 16 KiB for the rest of the request.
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

    /// The limits of a client, which accepts larger frames than a server because it trusts the agent.
    package static let client: RPCLimits = {
        var limits = RPCLimits.agent
        limits.maximumFrameBytes = FrameHeader.absolutePayloadLimit
        return limits
    }()
}

extension RPCLimits {
    /// The limits that apply to this peer's connection.
    func adjusted(_ peer: PeerIdentity) -> RPCLimits {
        var limits = self
        // A visitor is a client that has not logged in yet.
        if peer.isAnonymous {
            limits.maximumFrameBytes = min(maximumFrameBytes, 256 << 10)
            limits.maximumStreamsPerConnection = 2
        }
        guard peer.node != nil else { return limits }
        limits.maximumStreamsPerConnection = maximumStreamsPerNodeConnection
        limits.maximumExchangesPerConnection = maximumExchangesPerNodeConnection
        // A node that a user owns relays many connections, so it gets a node's stream limits but a user's memory
        // limits.
        guard peer.owner == nil else { return limits }
        limits.maximumRequestBytesInProgress = maximumNodeRequestBytesInProgress
        limits.maximumHeldBytes = maximumNodeHeldBytes
        return limits
    }
}

/// The largest first frame, which limits what a peer can send before it is accepted.
let helloPayloadLimit = 4096
/// The maximum flow-control credit that a stream can accumulate, in bytes.
let creditLimit = 64 << 20
/// How long a refused connection stays open, so that the peer can read the reason.
let lingerTime = TimeAmount.seconds(1)
/// How long a deferred reply may wait: a little longer than the caller's keepalive interval of two seconds.
let deferralLimit = TimeAmount.milliseconds(2250)
/// The batch size of deferred replies; less than the callers' limit on requests in flight.
let deferredReplyLimit = 8
/// Outgoing frames are flushed to TLS once this many bytes are buffered, even in the middle of a burst.
let flushThreshold = 256 << 10
