import ClusterModel

/// An interface on which the elected gateway holds floating addresses.
struct FloatingInterface: Equatable {
    var link: String
    var hardwareAddress: [UInt8]
    var addresses: [IPAddress]

    /// The frames that tell the other hosts on the link that the addresses have moved here.
    var announcements: [[UInt8]] { addresses.map { $0.isIPv6 ? advertisement($0.bytes) : arpAnnouncement($0.bytes) } }

    /// An ARP announcement (RFC 5227, 2.3).
    private func arpAnnouncement(_ address: [UInt8]) -> [UInt8] {
        let broadcast = [UInt8](repeating: 0xFF, count: 6)
        let etherType: [UInt8] = [0x08, 0x06]
        // Ethernet, IPv4, the lengths of their addresses, and the operation "request".
        let header: [UInt8] = [0, 1, 0x08, 0, 6, 4, 0, 1]
        let unknown = [UInt8](repeating: 0, count: 6)
        let fields = [broadcast, hardwareAddress, etherType, header, hardwareAddress, address, unknown, address]
        return fields.flatMap(\.self)
    }

    /// An unsolicited neighbour advertisement with the router and override flags (RFC 4861, 7.2.6).
    private func advertisement(_ address: [UInt8]) -> [UInt8] {
        let icmpv6: UInt8 = 58
        let neighbourAdvertisement: UInt8 = 136
        let routerAndOverride: UInt8 = 0xA0
        let targetAddressOption: [UInt8] = [2, 1]
        let allNodes: [UInt8] = [0xFF, 2, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1]
        let endpoints = address + allNodes
        var message: [UInt8] = [neighbourAdvertisement, 0, 0, 0, routerAndOverride, 0, 0, 0] + address
        message += targetAddressOption + hardwareAddress
        // The Internet checksum, over the pseudo-header and the message.
        var sum = message.count + Int(icmpv6)
        for (index, byte) in (endpoints + message).enumerated() { sum += Int(byte) << (index % 2 == 0 ? 8 : 0) }
        while sum > 0xFFFF { sum = (sum & 0xFFFF) + (sum >> 16) }
        message[2] = ~UInt8(sum >> 8)
        message[3] = ~UInt8(sum & 0xFF)
        let multicast: [UInt8] = [0x33, 0x33, 0, 0, 0, 1]
        let etherType: [UInt8] = [0x86, 0xDD]
        // Version 6, 32 bytes of payload, and the hop limit that neighbour discovery requires.
        let header: [UInt8] = [0x60, 0, 0, 0, 0, 32, icmpv6, 255]
        let fields = [multicast, hardwareAddress, etherType, header, endpoints, message]
        return fields.flatMap(\.self)
    }
}
