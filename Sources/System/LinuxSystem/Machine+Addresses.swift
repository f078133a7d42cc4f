internal import Glibc

extension Machine {
    /// The IP addresses at which other machines may reach this one.
    ///
    /// IPv4 comes before IPv6, each in the order of getifaddrs(3). Loopback and link-local addresses, and interfaces
    /// that are down, are omitted.
    package static func addresses() -> [String] {
        var first: UnsafeMutablePointer<ifaddrs>?
        guard unsafe getifaddrs(&first) == 0 else { return [] }
        defer { unsafe freeifaddrs(first) }
        var ipv4Addresses: [String] = []
        var ipv6Addresses: [String] = []
        var next = unsafe first
        while let entry = unsafe next {
            unsafe next = entry.pointee.ifa_next
            let flags = unsafe Int32(bitPattern: entry.pointee.ifa_flags)
            guard flags & Int32(IFF_UP) != 0, flags & Int32(IFF_LOOPBACK) == 0,
                let address = unsafe entry.pointee.ifa_addr
            else { continue }
            // Skip the cluster network's interfaces, because connections between agents must not depend on the overlay.
            let interface = unsafe String(cString: entry.pointee.ifa_name)
            guard !["godwit", "gwt", "gwg"].contains(where: { interface.hasPrefix($0) }) else { continue }
            let family = unsafe Int32(address.pointee.sa_family)
            let length =
                family == AF_INET
                ? MemoryLayout<sockaddr_in>.size : family == AF_INET6 ? MemoryLayout<sockaddr_in6>.size : 0
            guard length > 0 else { continue }
            guard let name = unsafe text(of: address, length: socklen_t(length)) else { continue }
            if family == AF_INET, !name.hasPrefix("169.254.") { ipv4Addresses.append(name) }
            if family == AF_INET6, !name.hasPrefix("fe80") { ipv6Addresses.append(name) }
        }
        return ipv4Addresses + ipv6Addresses
    }

    /// The IP addresses of a host; empty if it is unknown.
    ///
    /// Resolving a name may block. Without `resolvesNames`, only an IP address gives a result.
    package static func addresses(of host: String, resolvesNames: Bool = true) -> [String] {
        var hints = unsafe addrinfo()
        unsafe hints.ai_flags = resolvesNames ? 0 : AI_NUMERICHOST
        unsafe hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var first: UnsafeMutablePointer<addrinfo>?
        guard unsafe getaddrinfo(host, nil, &hints, &first) == 0 else { return [] }
        defer { unsafe freeaddrinfo(first) }
        var addresses: [String] = []
        var next = unsafe first
        while let entry = unsafe next?.pointee {
            unsafe next = entry.ai_next
            if let address = unsafe text(of: entry.ai_addr, length: entry.ai_addrlen) { addresses.append(address) }
        }
        return addresses
    }

    /// The source address that the kernel would use to reach `host`, if it is in ``addresses()``.
    ///
    /// No packet is sent.
    package static func address(toward host: String) -> String? {
        var hints = unsafe addrinfo()
        unsafe hints.ai_flags = AI_NUMERICHOST
        unsafe hints.ai_socktype = Int32(SOCK_DGRAM.rawValue)
        var found: UnsafeMutablePointer<addrinfo>?
        // Any port will do: connecting a datagram socket only looks up the route.
        guard unsafe getaddrinfo(host, "9", &hints, &found) == 0, let target = unsafe found?.pointee else { return nil }
        defer { unsafe freeaddrinfo(found) }
        let descriptor = unsafe socket(target.ai_family, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        // The local address has the target's family, so it fits into the target's buffer.
        var length = unsafe target.ai_addrlen
        guard unsafe connect(descriptor, target.ai_addr, length) == 0,
            unsafe getsockname(descriptor, target.ai_addr, &length) == 0,
            let name = unsafe text(of: target.ai_addr, length: length)
        else { return nil }
        return addresses().contains(name) ? name : nil
    }

    /// Whether a TCP port can be bound on all IPv4 addresses.
    package static func isFree(port: UInt16) -> Bool {
        let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        var address = sockaddr()
        address.sa_family = sa_family_t(AF_INET)
        address.sa_data.0 = CChar(truncatingIfNeeded: port >> 8)
        address.sa_data.1 = CChar(truncatingIfNeeded: port)
        return unsafe bind(descriptor, &address, socklen_t(MemoryLayout<sockaddr>.size)) == 0
    }

    private static func text(of address: UnsafePointer<sockaddr>, length: socklen_t) -> String? {
        var text = [CChar](repeating: 0, count: Int(NI_MAXHOST))
        guard unsafe getnameinfo(address, length, &text, socklen_t(text.count), nil, 0, NI_NUMERICHOST) == 0 else {
            return nil
        }
        return String(decoding: text.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
    }
}
