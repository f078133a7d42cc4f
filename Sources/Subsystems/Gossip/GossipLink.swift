import ClusterModel
import Logging
import NIO
import SWIM
import Synchronization
import Transport

/// The transport of encrypted datagrams: a UDP port, or an in-memory transport in tests.
protocol GossipLink: Sendable {
    /// Starts delivering incoming datagrams on the event loop of the ``MembershipShell``; called once.
    func start(_ receive: @escaping @Sendable (_ bytes: [UInt8], _ source: MemberEndpoint) -> Void)

    /// Sends one datagram; it may get lost. Never waits.
    func send(_ bytes: [UInt8], to destination: MemberEndpoint)

    /// Stops receiving.
    func close() async
}

/// The reliable transport for probes and state exchanges: calls over mutual TLS, or in-memory calls in tests.
///
/// Any failure is thrown. ``MembershipShell`` cancels the task when the pool's timeout expires.
protocol GossipStreams: Sendable {
    /// Makes one authenticated round trip to a node.
    @concurrent func probe(node: NodeID, endpoint: MemberEndpoint) async throws

    /// Sends a state exchange request to another agent, and returns the reply of its `answerExchange`.
    ///
    /// `node` is nil if the node at that address is not known yet. Any agent of the cluster may then answer.
    @concurrent func exchange(request: [UInt8], node: NodeID?, endpoint: MemberEndpoint) async throws -> [UInt8]
}

/// The UDP port that all gossip pools of an agent share.
///
/// A pool is one SWIM group. The port itself is the link of the common pool, which spans all sites. Each other pool
/// gets a link from `poolLink(for:)`.
final class GossipPort: GossipLink {
    /// The listening address, with the port that was actually bound.
    let endpoint: MemberEndpoint
    private let socket: GossipSocket
    private let receiver: Receiver

    /// The receive callbacks; datagrams that arrive before a shell has started are dropped.
    private final class Receiver: Sendable {
        /// The callbacks by pool tag.
        let receive = Mutex<[UInt32: @Sendable ([UInt8], MemberEndpoint) -> Void]>([:])
    }

    /// A named pool's share of the port.
    private final class PoolLink: GossipLink {
        private let port: GossipPort
        private let tag: UInt32

        init(_ port: GossipPort, tag: UInt32) {
            self.port = port
            self.tag = tag
        }

        func start(_ receive: @escaping @Sendable ([UInt8], MemberEndpoint) -> Void) {
            port.receiver.receive.withLock { $0[tag] = receive }
        }

        func send(_ bytes: [UInt8], to destination: MemberEndpoint) { port.send(bytes, to: destination) }

        func close() async { _ = port.receiver.receive.withLock { $0.removeValue(forKey: tag) } }
    }

    private init(socket: GossipSocket, receiver: Receiver) {
        self.socket = socket
        self.receiver = receiver
        endpoint = MemberEndpoint(socket.address)
    }

    /// Opens the port on the event loop that the ``MembershipShell`` will use.
    ///
    /// `datagramByteLimit` is the limit in the SWIM configuration, without the encryption overhead.
    /// - Throws: `GossipSocketError` if the address cannot be bound.
    static func open(
        _ address: DatagramAddress,
        datagramByteLimit: Int,
        eventLoop: any EventLoop,
        logger: Logger
    ) async throws -> GossipPort {
        let receiver = Receiver()
        let socket = try await GossipSocket.open(
            address,
            datagramByteLimit: datagramByteLimit + GossipCipher.overheadByteCount + GossipCipher.poolTagByteCount,
            eventLoop: eventLoop,
            reportError: { message, count in
                logger.warning("gossip.socket.failed", metadata: ["reason": "\(message)", "count": "\(count)"])
            },
            receive: { bytes, source in
                // Malformed packets go to the common pool, which counts them.
                let tag = GossipCipher.poolTag(of: bytes) ?? 0
                receiver.receive.withLock { $0[tag] }?(bytes, MemberEndpoint(source))
            }
        )
        return GossipPort(socket: socket, receiver: receiver)
    }

    /// The socket's counters.
    var statistics: GossipSocket.Statistics { socket.statistics }

    /// Returns a link for one pool.
    ///
    /// Closing that link leaves the port open for the other pools.
    func poolLink(for pool: PoolName) -> any GossipLink { PoolLink(self, tag: pool.tag) }

    func start(_ receive: @escaping @Sendable ([UInt8], MemberEndpoint) -> Void) {
        receiver.receive.withLock { $0[0] = receive }
    }

    func send(_ bytes: [UInt8], to destination: MemberEndpoint) {
        socket.send(bytes, to: DatagramAddress(destination))
    }

    func close() async {
        receiver.receive.withLock { $0 = [:] }
        await socket.close()
    }
}

extension MemberEndpoint {
    /// Converts an address of the Transport module.
    init(_ address: DatagramAddress) {
        self.init(ipv6High: address.high, low: address.low, port: address.port)
    }
}

extension DatagramAddress {
    /// Converts an address of the SWIM module.
    init(_ endpoint: MemberEndpoint) { self.init(high: endpoint.high, low: endpoint.low, port: endpoint.port) }
}
