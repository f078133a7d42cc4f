package import ClusterModel
internal import Glibc
package import LinuxSystem
package import Overlay

/// A non-blocking UDP socket; a datagram that cannot be sent counts as lost in the network.
package struct UDPPort: Sendable {
    private let socket: Socket
    /// The bound port number.
    package let number: UInt16

    /// Binds the socket; port 0 lets the kernel choose.
    package init(_ endpoint: UDPEndpoint) throws(SystemError) {
        socket = try Socket(AF_INET, SOCK_DGRAM)
        socket.set(Int32(IPPROTO_IP), IP_PKTINFO, Int32(1).nativeBytes)
        // Enlarge the buffers, so that datagrams waiting for a dead neighbour's ARP reply cannot block probes to live
        // neighbours.
        for option in [SO_SNDBUFFORCE, SO_RCVBUFFORCE] { socket.set(SOL_SOCKET, option, Int32(2 << 20).nativeBytes) }
        guard let bound = socket.bind(to: endpoint.socketAddress) else {
            throw .last("open", "UDP port \(endpoint.port)")
        }
        number = UDPEndpoint(socketAddress: bound).port
    }

    /// The descriptor to poll for reading.
    package var descriptor: Int32 { socket.descriptor.rawValue }

    /// Sends one datagram.
    package func send(_ bytes: [UInt8], over hop: Hop) {
        // `cmsghdr` and `in_pktinfo`, see ip(7).
        var control = Self.control
        control.replaceSubrange(Self.sourceRange, with: hop.source.bytes)
        socket.send(bytes, to: hop.endpoint.socketAddress, control: control)
    }

    /// The position of `ipi_spec_dst` in the control message.
    private static let sourceRange = 20..<24
    /// `CMSG_LEN(sizeof(struct in_pktinfo))`.
    private static let controlBytes = 28
    private static let control: [UInt8] =
        controlBytes.nativeBytes + Int32(IPPROTO_IP).nativeBytes + IP_PKTINFO.nativeBytes + UInt128(0).nativeBytes

    /// Returns the next datagram with the local and remote addresses for a reply; nil if none is waiting.
    package func receive() -> (bytes: [UInt8], hop: Hop)? {
        socket.receive().map { bytes, address, control in
            let localAddress = IPv4Address(rawValue: UInt32(native: control[Self.sourceRange]).bigEndian)
            return (bytes, Hop(from: localAddress, to: UDPEndpoint(socketAddress: address)))
        }
    }
}

/// Sends ICMPv6 echo requests (RFC 4443) to link-local addresses, and receives the replies.
package struct EchoPort: Sendable {
    /// A link-local address, and the index of its interface.
    package struct Target: Sendable, Hashable {
        let address: [UInt8]
        let link: UInt32
    }

    /// The size of an echo without payload: the IPv6 and ICMPv6 headers.
    package static let minimumBytes = 48
    private static let ipHeaderBytes = 40
    private static let echoRequest: UInt8 = 128  // ICMP6_ECHO_REQUEST
    private static let echoReply = 129  // ICMP6_ECHO_REPLY
    private static let filterOption: Int32 = 1  // ICMP6_FILTER
    /// `CMSG_LEN(sizeof(struct in6_pktinfo))`.
    private static let controlBytes = 36
    private let socket: Socket

    /// Opens a raw socket, which requires root.
    package init() throws(SystemError) {
        socket = try Socket(AF_INET6, SOCK_RAW, protocol: Int32(IPPROTO_ICMPV6))
        // The filter has one bit for each ICMPv6 type, and a set bit blocks that type.
        var filter = [UInt8](repeating: 0xff, count: 256 / 8)
        filter[Self.echoReply / 8] = ~(UInt8(1) << (Self.echoReply % 8))
        socket.set(Int32(IPPROTO_ICMPV6), Self.filterOption, filter)
    }

    /// The descriptor to poll for reading.
    package var descriptor: Int32 { socket.descriptor.rawValue }

    /// Sends an echo request with a total size of `bytes`.
    ///
    /// `source` must be an address of the target's interface.
    package func send(bytes: Int, from source: IPAddress, to target: Target) {
        let address: [UInt8] = Int(AF_INET6).nativeBytes + target.address + target.link.nativeBytes
        // Set the source through `in6_pktinfo`, because the kernel might choose an address that the peer does not
        // allow.
        let controlHeader: [UInt8] =
            Self.controlBytes.nativeBytes + Int32(IPPROTO_IPV6).nativeBytes + IPV6_PKTINFO.nativeBytes
        socket.send(
            [Self.echoRequest] + [UInt8](repeating: 0, count: bytes - Self.ipHeaderBytes - 1),
            to: address,
            control: controlHeader + source.bytes + 0.nativeBytes
        )
    }

    /// Returns the size and sender of the next reply; nil if none is waiting.
    package func receive() -> (bytes: Int, from: Target)? {
        socket.receive().map { bytes, address, _ in
            // `sin6_addr` and `sin6_scope_id` of a `sockaddr_in6`.
            let sender = Target(address: Array(address[8..<24]), link: UInt32(native: address[24...]))
            return (bytes.count + Self.ipHeaderBytes, sender)
        }
    }
}

extension EchoPort.Target {
    package init(_ address: IPAddress, link: UInt32) { self.init(address: address.bytes, link: link) }
}

/// Helpers for a dedicated thread that polls sockets.
package enum PollingThread {
    /// Waits until a descriptor is readable or the time is up, and returns the readable ones.
    package static func wait(for descriptors: [Int32], within limit: Duration) -> [Int32] {
        var pollDescriptors = descriptors.map { pollfd(fd: $0, events: Int16(POLLIN), revents: 0) }
        let milliseconds = Int32(clamping: (max(0, limit.nanoseconds) + 999_999) / 1_000_000)
        _ = unsafe poll(&pollDescriptors, nfds_t(descriptors.count), milliseconds)
        return pollDescriptors.filter { $0.revents != 0 }.map(\.fd)
    }

    /// Gives the calling thread real-time priority if possible; it must then work only briefly between waits.
    package static func raisePriority() {
        // Set the nice value as a fallback, in case the kernel refuses real-time scheduling. It gives priority only
        // over other threads in the agent's cgroup.
        setpriority(__priority_which_t(PRIO_PROCESS.rawValue), 0, -20)
        var lowest = sched_param(sched_priority: 1)
        unsafe sched_setscheduler(0, SCHED_RR, &lowest)
    }
}

extension UDPEndpoint {
    /// The endpoint encoded as a `sockaddr_in`.
    var socketAddress: [UInt8] {
        [UInt8(AF_INET), 0, UInt8(port >> 8), UInt8(port & 0xff)] + address.bytes + [UInt8](repeating: 0, count: 8)
    }

    fileprivate init(socketAddress bytes: [UInt8]) {
        self.init(.init(rawValue: UInt32(native: bytes[4...]).bigEndian), port: UInt16(native: bytes[2...]).bigEndian)
    }
}
