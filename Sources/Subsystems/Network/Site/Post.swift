import ClusterModel

/// An interface on which a gateway holds addresses that move.
struct Post: Equatable {
    var link: String
    var hardwareAddress: [UInt8]
    var addresses: [IPAddress]

    /// The frames that tell all on the link that the addresses are here now.
    var announcements: [[UInt8]] { addresses.map { $0.isIPv6 ? advertisement($0.bytes) : request($0.bytes) } }

    /// An ARP announcement (RFC 5227, 2.3).
    private func request(_ address: [UInt8]) -> [UInt8] {
        let fields: [[UInt8]] = [
            [255, 255, 255, 255, 255, 255], hardwareAddress, [0x08, 0x06, 0, 1, 0x08, 0, 6, 4, 0, 1],
            hardwareAddress, address, [0, 0, 0, 0, 0, 0], address,
        ]
        return fields.flatMap(\.self)
    }

    /// An unsolicited neighbour advertisement of a router, which overrides (RFC 4861, 7.2.6).
    private func advertisement(_ address: [UInt8]) -> [UInt8] {
        let ends = address + [0xFF, 2, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1]
        var message: [UInt8] = [136, 0, 0, 0, 0xA0, 0, 0, 0] + address
        message += [2, 1] + hardwareAddress
        var sum = message.count + 58
        for (index, byte) in (ends + message).enumerated() { sum += Int(byte) << (index % 2 == 0 ? 8 : 0) }
        while sum > 0xFFFF { sum = (sum & 0xFFFF) + (sum >> 16) }
        message[2] = ~UInt8(sum >> 8)
        message[3] = ~UInt8(sum & 0xFF)
        let fields: [[UInt8]] = [
            [0x33, 0x33, 0, 0, 0, 1], hardwareAddress, [0x86, 0xDD, 0x60, 0, 0, 0, 0, 32, 58, 255], ends, message,
        ]
        return fields.flatMap(\.self)
    }
}
