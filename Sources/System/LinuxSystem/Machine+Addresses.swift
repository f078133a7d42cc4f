internal import Glibc

extension Machine {
    /// The IP addresses of this machine by which others may reach it, as text: IPv4 before IPv6, in the kernel's order;
    /// neither loopback nor link-local ones, and only of interfaces that are up (getifaddrs(3)).
    package static func addresses() -> [String] {
        var first: UnsafeMutablePointer<ifaddrs>?
        guard unsafe getifaddrs(&first) == 0 else { return [] }
        defer { unsafe freeifaddrs(first) }
        var (four, six): ([String], [String]) = ([], [])
        var next = unsafe first
        while let entry = unsafe next {
            unsafe next = entry.pointee.ifa_next
            let flags = unsafe Int32(bitPattern: entry.pointee.ifa_flags)
            guard flags & Int32(IFF_UP) != 0, flags & Int32(IFF_LOOPBACK) == 0,
                let address = unsafe entry.pointee.ifa_addr
            else { continue }
            // Those of the cluster's own network: links between agents must not depend on what they carry.
            let interface = unsafe String(cString: entry.pointee.ifa_name)
            guard !["godwit", "gwt", "gwg"].contains(where: { interface.hasPrefix($0) }) else { continue }
            let family = unsafe Int32(address.pointee.sa_family)
            let length =
                family == AF_INET
                ? MemoryLayout<sockaddr_in>.size : family == AF_INET6 ? MemoryLayout<sockaddr_in6>.size : 0
            guard length > 0 else { continue }
            var text = [CChar](repeating: 0, count: Int(NI_MAXHOST))
            guard
                unsafe getnameinfo(
                    address,
                    socklen_t(length),
                    &text,
                    socklen_t(text.count),
                    nil,
                    0,
                    NI_NUMERICHOST
                ) == 0
            else { continue }
            let name = String(decoding: text.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
            if family == AF_INET, !name.hasPrefix("169.254.") { four.append(name) }
            if family == AF_INET6, !name.hasPrefix("fe80") { six.append(name) }
        }
        return four + six
    }
}
