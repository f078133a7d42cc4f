internal import Glibc
package import LinuxSystem

/// A netlink(7) socket, in the network namespace of the thread that opened it.
package final class NetlinkSocket {
    /// The kernel subsystem: `NETLINK_ROUTE`, `NETLINK_NETFILTER` or `NETLINK_GENERIC`.
    package enum Family: Int32, Sendable {
        case route = 0
        case netfilter = 12
        case generic = 16
    }

    /// The flags of a request.
    package struct Flags: OptionSet, Sendable {
        package let rawValue: UInt16
        package init(rawValue: UInt16) { self.rawValue = rawValue }

        /// Lists all objects.
        package static let dump = Self(rawValue: NLMF.dump)
        /// Creates an object, and fails if it exists.
        package static let create = Self(rawValue: NLMF.create | NLMF.exclusive)
        /// Creates an object, or replaces an existing one.
        package static let replace = Self(rawValue: NLMF.create | NLMF.replace)
        /// Creates an object after the existing ones.
        package static let append = Self(rawValue: NLMF.create | NLMF.append)
    }

    private let socket: OwnedDescriptor
    private var sequence: UInt32 = 0

    /// Opens a socket with a receive timeout of five seconds.
    package init(_ family: Family) throws(SystemError) {
        let number = Glibc.socket(AF_NETLINK, Int32(SOCK_RAW.rawValue | SOCK_CLOEXEC.rawValue), family.rawValue)
        guard number >= 0 else { throw .last("open", "a netlink socket") }
        socket = OwnedDescriptor(owning: number)
        var timeout = timeval(tv_sec: 5, tv_usec: 0)
        var enabled = Int32(1)
        unsafe setsockopt(number, SOL_SOCKET, SO_RCVTIMEO, &timeout, socklen_t(MemoryLayout<timeval>.size))
        // Errors must not echo the request, which may hold keys. Strict checking makes dumps honour their filters.
        for option in [NetlinkOption.shortErrors, NetlinkOption.strictChecking] {
            unsafe setsockopt(number, NetlinkOption.level, option, &enabled, socklen_t(MemoryLayout<Int32>.size))
        }
    }

    /// Sends one message and returns the bodies of the responses; `doing` is the verb phrase of the error.
    @discardableResult
    package func request(
        _ type: UInt16,
        flags: Flags = [],
        body: [UInt8],
        doing: @autoclosure () -> String
    ) throws(SystemError) -> [[UInt8]] {
        sequence += 1
        let message = Self.message(type, flags: flags.rawValue | NLMF.acknowledge, sequence: sequence, body: body)
        try socket.write(message, path: "to netlink")
        var responses: [[UInt8]] = []
        while true {
            var rest = try socket.read(upTo: 32_768)[...]
            while rest.count >= NLMSG.headerBytes {
                let message = rest.prefix(max(NLMSG.headerBytes, Int(UInt32(native: rest))))
                rest = rest.dropFirst(message.count.aligned)
                guard UInt32(native: message.dropFirst(NLMSG.sequenceOffset)) == sequence else { continue }
                // An acknowledgement is an error message with code 0.
                guard [NLMSG.error, NLMSG.done].contains(UInt16(native: message.dropFirst(NLMSG.typeOffset))) else {
                    responses.append(Array(message.dropFirst(NLMSG.headerBytes)))
                    continue
                }
                let code = Int32(native: message.dropFirst(NLMSG.headerBytes))
                guard code >= 0 else { throw SystemError(doing(), "", code: -code) }
                return responses
            }
        }
    }

    /// Encodes a request: a `struct nlmsghdr` and the body.
    static func message(_ type: UInt16, flags: UInt16 = 0, sequence: UInt32 = 0, body: [UInt8]) -> [UInt8] {
        let length = UInt32(NLMSG.headerBytes + body.count)
        let allFlags = flags | NLMF.request
        let portID: UInt32 = 0
        return [
            length.nativeBytes, type.nativeBytes, allFlags.nativeBytes, sequence.nativeBytes, portID.nativeBytes, body,
        ].flatMap(\.self)
    }

    /// Looks up the message type of a generic netlink family; throws ENOENT if the kernel lacks the family.
    package func family(named name: String) throws(SystemError) -> UInt16 {
        var query = NetlinkAttributes()
        query.add(GENL.familyName, name)
        let version: UInt8 = 1
        let body = [GENL.getFamily, version, 0, 0] + query.bytes
        let response = try request(GENL.controller, body: body, doing: "find \(name) in the kernel")
        return NetlinkAttributes(parsing: (response.first ?? []).dropFirst(GENL.headerBytes)).integer(GENL.familyID)
            ?? 0
    }
}

/// The attributes after a message's fixed header; each has a length, a type and a value padded to four bytes.
package struct NetlinkAttributes: Sendable {
    /// The attributes in order.
    package private(set) var all: [(type: UInt16, value: [UInt8])] = []

    package init() {}

    /// Parses attributes, and ignores a truncated one at the end.
    package init(parsing bytes: some Collection<UInt8>) {
        var rest = ArraySlice(bytes)
        while case let length = Int(UInt16(native: rest)), length >= NLA.headerBytes, length <= rest.count {
            let type = UInt16(native: rest.dropFirst(NLA.typeOffset)) & NLA.typeMask
            all.append((type, Array(rest.prefix(length).dropFirst(NLA.headerBytes))))
            rest = rest.dropFirst(length.aligned)
        }
    }

    /// The encoded attributes.
    package var bytes: [UInt8] {
        var bytes: [UInt8] = []
        for (type, value) in all {
            bytes += UInt16(NLA.headerBytes + value.count).nativeBytes + type.nativeBytes + value
            bytes += repeatElement(0, count: value.count.aligned - value.count)
        }
        return bytes
    }

    /// Adds a raw value, which must be smaller than 64 KiB.
    package mutating func add(_ type: UInt16, _ value: [UInt8]) { all.append((type, value)) }
    /// Adds an integer in host byte order, as wide as its type.
    package mutating func add(_ type: UInt16, _ value: some FixedWidthInteger) { add(type, value.nativeBytes) }
    /// Adds a null-terminated string.
    package mutating func add(_ type: UInt16, _ value: String) { add(type, Array(value.utf8) + [0]) }

    /// Adds nested attributes.
    package mutating func nest(_ type: UInt16, _ fill: (inout NetlinkAttributes) -> Void) {
        var inner = NetlinkAttributes()
        fill(&inner)
        add(type | NLA.nested, inner.bytes)
    }

    /// The first value of a type.
    package subscript(type: UInt16) -> [UInt8]? { all.first { $0.type == type }?.value }
    /// The first value of a type, as an integer.
    package func integer<Number: FixedWidthInteger>(_ type: UInt16) -> Number? {
        self[type].map { .init(native: $0[...]) }
    }
    /// The first value of a type, as a string.
    package func text(_ type: UInt16) -> String? {
        self[type].map { String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self) }
    }
    /// The first value of a type, as nested attributes.
    package func nested(_ type: UInt16) -> NetlinkAttributes { NetlinkAttributes(parsing: self[type] ?? []) }
}

// Conversions to and from host byte order; both supported architectures are little-endian.
extension FixedWidthInteger {
    var nativeBytes: [UInt8] { (0..<Self.bitWidth / 8).map { UInt8(truncatingIfNeeded: self >> (8 * $0)) } }

    init(native bytes: ArraySlice<UInt8>) {
        self = bytes.prefix(Self.bitWidth / 8).reversed().reduce(0) { $0 << 8 | Self(truncatingIfNeeded: $1) }
    }
}

extension Int {
    fileprivate var aligned: Int { (self + 3) & ~3 }
}
