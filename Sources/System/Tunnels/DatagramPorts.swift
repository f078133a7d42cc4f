package import ClusterModel
internal import Glibc
package import LinuxSystem
package import Overlay

/// A UDP port that never waits: what cannot be sent is as good as lost on the line.
package struct UDPPort: Sendable {
    private let socket: Socket
    /// The one that it got.
    package let number: UInt16

    /// Port 0 is any.
    package init(_ endpoint: UDPEndpoint) throws(SystemError) {
        socket = try Socket(AF_INET, SOCK_DGRAM)
        socket.set(Int32(IPPROTO_IP), IP_PKTINFO, Int32(1).native)
        // What waits for a dead neighbour's hardware address must leave room for the probes of the living.
        for option in [SO_SNDBUFFORCE, SO_RCVBUFFORCE] { socket.set(SOL_SOCKET, option, Int32(2 << 20).native) }
        guard let bound = socket.bind(to: endpoint.socketAddress) else {
            throw .last("open", "UDP port \(endpoint.port)")
        }
        number = UDPEndpoint(socketAddress: bound).port
    }

    /// For ``Readiness``.
    package var descriptor: Int32 { socket.descriptor.rawValue }

    /// Sends one datagram.
    package func send(_ bytes: [UInt8], over hop: Hop) {
        // `cmsghdr` and `in_pktinfo`, see ip(7).
        var control = Self.control
        control.replaceSubrange(20..<24, with: hop.source.bytes)
        socket.send(bytes, to: hop.endpoint.socketAddress, control: control)
    }

    private static let control: [UInt8] = 28.native + Int32(IPPROTO_IP).native + IP_PKTINFO.native + UInt128(0).native

    /// The next datagram, and how to answer it.
    package func receive() -> (bytes: [UInt8], hop: Hop)? {
        socket.receive().map { bytes, address, control in
            let own = IPv4Address(rawValue: UInt32(native: control[20...]).bigEndian)
            return (bytes, Hop(from: own, to: UDPEndpoint(socketAddress: address)))
        }
    }
}

/// Sends echo requests of ICMPv6 (RFC 4443) to link-local addresses, and hears the replies.
package struct EchoPort: Sendable {
    /// A link-local address, and the index of its interface.
    package struct Target: Sendable, Hashable {
        let address: [UInt8]
        let link: UInt32
    }

    /// The headers alone.
    package static let leastBytes = 48
    private let socket: Socket

    /// Needs root.
    package init() throws(SystemError) {
        socket = try Socket(AF_INET6, SOCK_RAW, protocol: Int32(IPPROTO_ICMPV6))
        // ICMP6_FILTER: no type but 129.
        socket.set(Int32(IPPROTO_ICMPV6), 1, (0..<32).map { $0 == 16 ? 0xfd : 0xff })
    }

    /// For ``Readiness``.
    package var descriptor: Int32 { socket.descriptor.rawValue }

    /// Sends a packet of that size, from an address of the same interface.
    package func send(bytes: Int, from source: IPAddress, to target: Target) {
        let address: [UInt8] = Int(AF_INET6).native + target.address + target.link.native
        // `cmsghdr` and `in6_pktinfo`: the kernel may have given the interface an address that the peer does not allow.
        let head: [UInt8] = 36.native + Int32(IPPROTO_IPV6).native + IPV6_PKTINFO.native
        socket.send(
            [128] + [UInt8](repeating: 0, count: bytes - 41),
            to: address,
            control: head + source.bytes + 0.native
        )
    }

    /// The next reply.
    package func receive() -> (bytes: Int, from: Target)? {
        socket.receive().map { bytes, address, _ in
            (bytes.count + 40, Target(address: Array(address[8..<24]), link: UInt32(native: address[24...])))
        }
    }
}

extension EchoPort.Target {
    /// Takes the values as they are.
    package init(_ address: IPAddress, link: UInt32) { self.init(address: address.bytes, link: link) }
}

/// For a thread that serves ports.
package enum Readiness {
    /// Those of some descriptors that have something to read, as soon as one has or the time is over.
    package static func wait(for descriptors: [Int32], within limit: Duration) -> [Int32] {
        var queries = descriptors.map { pollfd(fd: $0, events: Int16(POLLIN), revents: 0) }
        let milliseconds = Int32(clamping: (max(0, limit.nanoseconds) + 999_999) / 1_000_000)
        _ = unsafe poll(&queries, nfds_t(descriptors.count), milliseconds)
        return queries.filter { $0.revents != 0 }.map(\.fd)
    }

    /// Lets the calling thread go before others, as far as it may; it must then work only briefly between waits.
    package static func hurry() {
        // Niceness counts only within the agent's cgroup. But some kernels allow no real time in one.
        setpriority(__priority_which_t(PRIO_PROCESS.rawValue), 0, -20)
        var lowest = sched_param(sched_priority: 1)
        unsafe sched_setscheduler(0, SCHED_RR, &lowest)
    }
}

extension UDPEndpoint {
    /// `sockaddr_in`.
    var socketAddress: [UInt8] {
        [UInt8(AF_INET), 0, UInt8(port >> 8), UInt8(port & 0xff)] + address.bytes + [UInt8](repeating: 0, count: 8)
    }

    fileprivate init(socketAddress bytes: [UInt8]) {
        self.init(.init(rawValue: UInt32(native: bytes[4...]).bigEndian), port: UInt16(native: bytes[2...]).bigEndian)
    }
}
