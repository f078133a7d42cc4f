import Glibc
package import NIO
import Synchronization

/// Sends and receives the datagrams of gossip on one UDP port.
///
/// Sending never blocks. A datagram that cannot be sent, for example because the kernel's queue is full, is dropped and
/// counted. NIO is used only for receiving: it closes a channel when one destination is forbidden or unreachable, which
/// would cut this node off from all others.
package final class GossipSocket: Sendable {
    /// Counters since the socket was opened.
    package struct Statistics: Sendable, Equatable {
        /// Datagrams that arrived.
        package var packetsIn: UInt64 = 0
        /// The bytes received, excluding UDP and IP headers.
        package var bytesIn: UInt64 = 0
        /// Datagrams that the kernel accepted for sending.
        package var packetsOut: UInt64 = 0
        /// The bytes sent, excluding UDP and IP headers.
        package var bytesOut: UInt64 = 0
        /// The counts of send and receive errors by `errno`, where `EAGAIN` means a full queue.
        package var failures: [Int32: UInt64] = [:]
    }

    /// Called on the event loop with each datagram that arrives.
    package typealias Receive = @Sendable (_ bytes: [UInt8], _ source: DatagramAddress) -> Void
    /// Called at most once a second with the latest error and the number of errors since the previous call.
    package typealias ReportError = @Sendable (_ message: String, _ count: Int) -> Void

    /// The maximum number of datagrams read before timers run.
    ///
    /// An agent that was stalled thus sees the queued acknowledgements before its probes time out.
    private static let batchCount: UInt = 64

    /// The bound address, with the actual port.
    package let address: DatagramAddress
    private let descriptor: DatagramDescriptor
    private let channel: any Channel
    private let counters: DatagramCounters

    private init(descriptor: DatagramDescriptor, channel: any Channel, counters: DatagramCounters) throws {
        address = try descriptor.boundAddress()
        self.descriptor = descriptor
        self.channel = channel
        self.counters = counters
    }

    /// Opens the port and begins to receive.
    ///
    /// Port 0 selects a free port. Datagrams longer than `datagramByteLimit` are truncated.
    /// - Throws: `GossipSocketError` if the address cannot be bound.
    package static func open(
        _ address: DatagramAddress,
        datagramByteLimit: Int,
        eventLoop: any EventLoop,
        reportError: @escaping ReportError,
        receive: @escaping Receive
    ) async throws -> GossipSocket {
        let descriptor = try DatagramDescriptor(address)
        let counters = DatagramCounters(reportError: reportError)
        let channel = try await DatagramBootstrap(group: eventLoop)
            // One datagram per system call: they mostly arrive alone, and preparing a vector read costs more.
            .channelOption(.maxMessagesPerRead, value: batchCount)
            .channelOption(.recvAllocator, value: FixedSizeRecvByteBufferAllocator(capacity: datagramByteLimit))
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(DatagramInput(counters: counters, receive: receive))
                }
            }
            .withBoundSocket(try descriptor.duplicate()).get()
        return try GossipSocket(descriptor: descriptor, channel: channel, counters: counters)
    }

    /// Sends one datagram, or drops and counts it.
    package func send(_ bytes: [UInt8], to destination: DatagramAddress) {
        let failure = descriptor.send(bytes, to: destination)
        guard failure == 0 else { return counters.record(failure: failure, "send to \(destination)") }
        counters.change {
            $0.packetsOut += 1
            $0.bytesOut += UInt64(bytes.count)
        }
    }

    /// The current counters.
    package var statistics: Statistics { counters.statistics }

    /// Closes the socket.
    package func close() async { try? await channel.close().get() }
}

/// A failure to open the gossip port, whose description also says how to fix it.
package struct GossipSocketError: Error, Sendable, CustomStringConvertible {
    /// The address that could not be bound.
    package let address: DatagramAddress
    /// `errno`.
    package let errorNumber: Int32

    package var description: String {
        let remedy =
            switch errorNumber {
            case EADDRINUSE: "another process has this UDP port; stop it, or choose another port (listen.port)"
            case EADDRNOTAVAIL: "this machine does not have that address; check listen.address and cluster.advertise"
            case EACCES, EPERM: "ports below 1024 need CAP_NET_BIND_SERVICE; choose another (listen.port)"
            case EMFILE, ENFILE: "too many files are open; raise the limit of the service"
            default: "check listen.address and listen.port"
            }
        return "cannot receive gossip on UDP \(address): \(Self.reason(errorNumber)); \(remedy)"
    }

    static func reason(_ number: Int32) -> String { unsafe String(cString: strerror(number)) }
}

/// Thread-safe counters, with rate-limited error reports.
final class DatagramCounters: Sendable {
    private struct State {
        var statistics = GossipSocket.Statistics()
        var unreportedCount = 0
        var lastReport: NIODeadline?
    }

    private let state = Mutex(State())
    private let reportError: GossipSocket.ReportError

    init(reportError: @escaping GossipSocket.ReportError) { self.reportError = reportError }

    var statistics: GossipSocket.Statistics { state.withLock { $0.statistics } }

    func change(_ body: (inout GossipSocket.Statistics) -> Void) { state.withLock { body(&$0.statistics) } }

    /// Counts an error, and reports it unless one was reported within the last second.
    func record(failure number: Int32, _ operation: @autoclosure () -> String) {
        let now = NIODeadline.now()
        let count: Int? = state.withLock { state in
            state.statistics.failures[number, default: 0] += 1
            state.unreportedCount += 1
            if let lastReport = state.lastReport, now - lastReport < .seconds(1) { return nil }
            defer { (state.unreportedCount, state.lastReport) = (0, now) }
            return state.unreportedCount
        }
        guard let count else { return }
        reportError("cannot \(operation()): \(GossipSocketError.reason(number))", count)
    }
}

/// Takes datagrams off the channel.
private final class DatagramInput: ChannelInboundHandler, Sendable {
    typealias InboundIn = AddressedEnvelope<ByteBuffer>

    private let counters: DatagramCounters
    private let receive: GossipSocket.Receive

    init(counters: DatagramCounters, receive: @escaping GossipSocket.Receive) {
        self.counters = counters
        self.receive = receive
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let envelope = unwrapInboundIn(data)
        counters.change {
            $0.packetsIn += 1
            $0.bytesIn += UInt64(envelope.data.readableBytes)
        }
        guard let source = DatagramAddress(envelope.remoteAddress) else { return }
        receive(Array(buffer: envelope.data), source)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        counters.record(failure: (error as? IOError)?.errnoCode ?? 0, "receive gossip")
    }
}

/// A bound UDP socket, for sending; closed with the last reference.
final class DatagramDescriptor: Sendable {
    private static let bufferBytes: Int32 = 1 << 20

    private let number: Int32
    private let isInet6: Bool
    private let requestedAddress: DatagramAddress

    init(_ address: DatagramAddress) throws(GossipSocketError) {
        requestedAddress = address
        isInet6 = address.ipv4 == nil
        number = socket(
            isInet6 ? AF_INET6 : AF_INET,
            Int32(SOCK_DGRAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue) | Int32(SOCK_NONBLOCK.rawValue),
            0
        )
        guard number >= 0 else { throw GossipSocketError(address: address, errorNumber: errno) }
        var (disabled, size): (Int32, Int32) = (0, Self.bufferBytes)
        let length = socklen_t(MemoryLayout<Int32>.size)
        // `::` listens on both address families. The kernel silently caps the buffer size.
        if isInet6 { unsafe setsockopt(number, Int32(IPPROTO_IPV6), IPV6_V6ONLY, &disabled, length) }
        unsafe setsockopt(number, SOL_SOCKET, SO_RCVBUF, &size, length)
        // `deinit` closes the socket also when this throws.
        let bound = unsafe address.withSocketAddress(isInet6: isInet6) { unsafe bind(number, $0, $1) }
        guard bound == 0 else { throw GossipSocketError(address: address, errorNumber: errno) }
    }

    deinit { close(number) }

    /// Duplicates the descriptor for the receiving channel, which must close it.
    func duplicate() throws(GossipSocketError) -> Int32 {
        let other = fcntl(number, F_DUPFD_CLOEXEC, 0)
        guard other >= 0 else { throw GossipSocketError(address: requestedAddress, errorNumber: errno) }
        return other
    }

    func boundAddress() throws(GossipSocketError) -> DatagramAddress {
        if isInet6 {
            var address = sockaddr_in6()
            guard readSocketName(&address) else {
                throw GossipSocketError(address: requestedAddress, errorNumber: errno)
            }
            return DatagramAddress(address.sin6_addr, port: UInt16(bigEndian: address.sin6_port))
        }
        var address = sockaddr_in()
        guard readSocketName(&address) else { throw GossipSocketError(address: requestedAddress, errorNumber: errno) }
        return DatagramAddress(
            ipv4: UInt32(bigEndian: address.sin_addr.s_addr),
            port: UInt16(bigEndian: address.sin_port)
        )
    }

    private func readSocketName<Address>(_ address: inout Address) -> Bool {
        var length = socklen_t(MemoryLayout<Address>.size)
        return unsafe withUnsafeMutableBytes(of: &address) { bytes in
            guard let base = bytes.baseAddress else { return false }
            return unsafe getsockname(number, base.assumingMemoryBound(to: sockaddr.self), &length) == 0
        }
    }

    /// Sends a datagram, and returns 0 or `errno`.
    func send(_ bytes: [UInt8], to destination: DatagramAddress) -> Int32 {
        if !isInet6, destination.ipv4 == nil { return EAFNOSUPPORT }
        return unsafe destination.withSocketAddress(isInet6: isInet6) { address, length in
            while true {
                if unsafe sendto(number, bytes, bytes.count, Int32(MSG_DONTWAIT), address, length) >= 0 {
                    return 0
                }
                if errno != EINTR { return errno }
            }
        }
    }
}
