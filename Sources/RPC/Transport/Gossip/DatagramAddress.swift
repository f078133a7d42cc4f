import Glibc
import NIO

/// A UDP address and port in 18 bytes, with IPv4 stored as an IPv4-mapped IPv6 address.
package struct DatagramAddress: Hashable, Sendable, CustomStringConvertible {
    /// The first eight bytes of the IPv6 address.
    package let high: UInt64
    /// The last eight bytes of the IPv6 address.
    package let low: UInt64
    /// The port, or 0 to bind any free port.
    package let port: UInt16

    package init(high: UInt64, low: UInt64, port: UInt16) {
        self.high = high
        self.low = low
        self.port = port
    }

    /// Parses a numeric address such as `10.0.0.1` or `fd00::1`, and fails for anything else.
    package init?(numeric text: String, port: UInt16) {
        var address4 = in_addr()
        if unsafe inet_pton(AF_INET, text, &address4) == 1 {
            self.init(ipv4: UInt32(bigEndian: address4.s_addr), port: port)
            return
        }
        var address6 = in6_addr()
        guard unsafe inet_pton(AF_INET6, text, &address6) == 1 else { return nil }
        self.init(address6, port: port)
    }

    init(_ address: in6_addr, port: UInt16) {
        let words = unsafe withUnsafeBytes(of: address) {
            unsafe $0.bindMemory(to: UInt64.self).map { UInt64(bigEndian: $0) }
        }
        self.init(high: words[0], low: words[1], port: port)
    }

    init?(_ address: SocketAddress) {
        switch address {
        case .v4(let address4):
            self.init(
                ipv4: UInt32(bigEndian: address4.address.sin_addr.s_addr),
                port: UInt16(bigEndian: address4.address.sin_port)
            )
        case .v6(let address6):
            self.init(address6.address.sin6_addr, port: UInt16(bigEndian: address6.address.sin6_port))
        case .unixDomainSocket: return nil
        }
    }

    init(ipv4 address: UInt32, port: UInt16) {
        self.init(high: 0, low: 0xFFFF_0000_0000 | UInt64(address), port: port)
    }

    /// The IPv4 address; nil for an IPv6 address.
    var ipv4: UInt32? { high == 0 && low >> 32 == 0xFFFF ? UInt32(truncatingIfNeeded: low) : nil }

    private var inet4: sockaddr_in {
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = port.bigEndian
        address.sin_addr.s_addr = UInt32(truncatingIfNeeded: low).bigEndian
        return address
    }

    private var inet6: sockaddr_in6 {
        var address = sockaddr_in6()
        address.sin6_family = sa_family_t(AF_INET6)
        address.sin6_port = port.bigEndian
        unsafe withUnsafeMutableBytes(of: &address.sin6_addr) { bytes in
            unsafe bytes.storeBytes(of: high.bigEndian, as: UInt64.self)
            unsafe bytes.storeBytes(of: low.bigEndian, toByteOffset: 8, as: UInt64.self)
        }
        return address
    }

    /// Calls `body` with a `sockaddr` of the socket's family, mapping IPv4 addresses for an IPv6 socket.
    func withSocketAddress<Result>(
        isInet6: Bool,
        _ body: (UnsafePointer<sockaddr>, socklen_t) -> Result
    ) -> Result {
        func callBody<Address>(_ address: Address) -> Result {
            unsafe withUnsafePointer(to: address) { pointer in
                unsafe pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                    unsafe body($0, socklen_t(MemoryLayout<Address>.size))
                }
            }
        }
        return isInet6 ? callBody(inet6) : callBody(inet4)
    }

    package var description: String {
        var text = [CChar](repeating: 0, count: 64)
        if ipv4 != nil {
            var address4 = inet4.sin_addr
            unsafe inet_ntop(AF_INET, &address4, &text, socklen_t(text.count))
        } else {
            var address6 = inet6.sin6_addr
            unsafe inet_ntop(AF_INET6, &address6, &text, socklen_t(text.count))
        }
        let name = String(decoding: text.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
        return ipv4 != nil ? "\(name):\(port)" : "[\(name)]:\(port)"
    }
}
