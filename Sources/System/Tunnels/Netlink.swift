internal import Glibc
package import LinuxSystem

/// A connection with the kernel (netlink(7)), in the network namespace of the thread that opened it.
package final class NetlinkSocket {
    /// Which part of the kernel answers.
    package enum Family: Int32, Sendable {
        case route = 0
        case netfilter = 12
        case generic = 16
    }

    /// `NLM_F_*`.
    package struct Flags: OptionSet, Sendable {
        package let rawValue: UInt16
        package init(rawValue: UInt16) { self.rawValue = rawValue }

        /// Asks for all that there are.
        package static let dump = Self(rawValue: 0x300)
        /// Makes one, and fails if it is there.
        package static let create = Self(rawValue: 0x600)
        /// Makes one, in the place of one that is there.
        package static let replace = Self(rawValue: 0x500)
        /// Makes one, beside those that are there.
        package static let append = Self(rawValue: 0xC00)
    }

    private let socket: OwnedDescriptor
    private var sequence: UInt32 = 0

    /// Opens one; no answer is waited for longer than five seconds.
    package init(_ family: Family) throws(SystemError) {
        let number = Glibc.socket(AF_NETLINK, Int32(SOCK_RAW.rawValue | SOCK_CLOEXEC.rawValue), family.rawValue)
        guard number >= 0 else { throw .last("open", "a netlink socket") }
        socket = OwnedDescriptor(owning: number)
        var limit = timeval(tv_sec: 5, tv_usec: 0)
        var yes = Int32(1)
        unsafe setsockopt(number, SOL_SOCKET, SO_RCVTIMEO, &limit, socklen_t(MemoryLayout<timeval>.size))
        // NETLINK_CAP_ACK: errors do not repeat the request, which may hold keys. NETLINK_GET_STRICT_CHK: dumps filter.
        for option: Int32 in [10, 12] { unsafe setsockopt(number, 270, option, &yes, 4) }
    }

    /// Sends one message and returns the bodies of the answers; `doing` is the verb phrase of the error.
    @discardableResult
    package func request(
        _ type: UInt16,
        flags: Flags = [],
        body: [UInt8],
        doing: @autoclosure () -> String
    ) throws(SystemError) -> [[UInt8]] {
        sequence += 1
        // NLM_F_REQUEST and NLM_F_ACK.
        let header = [UInt32(16 + body.count).native, type.native, (flags.rawValue | 5).native, sequence.native]
        try socket.write(header.flatMap(\.self) + [0, 0, 0, 0] + body, path: "to netlink")
        var answers: [[UInt8]] = []
        while true {
            var rest = try socket.read(upTo: 32_768)[...]
            while rest.count >= 16 {
                let message = rest.prefix(max(16, Int(UInt32(native: rest))))
                rest = rest.dropFirst(message.count.aligned)
                guard UInt32(native: message.dropFirst(8)) == sequence else { continue }
                // NLMSG_ERROR, which acknowledges too, and NLMSG_DONE.
                guard (2...3).contains(UInt16(native: message.dropFirst(4))) else {
                    answers.append(Array(message.dropFirst(16)))
                    continue
                }
                let code = Int32(native: message.dropFirst(16))
                guard code >= 0 else { throw SystemError(doing(), "", code: -code) }
                return answers
            }
        }
    }

    /// The type of the messages of a family of generic netlink; the error `isAbsent` when the kernel lacks it.
    package func family(named name: String) throws(SystemError) -> UInt16 {
        var question = NetlinkAttributes()
        question.add(2, name)
        let answer = try request(16, body: [3, 1, 0, 0] + question.bytes, doing: "find \(name) in the kernel")
        return NetlinkAttributes(parsing: (answer.first ?? []).dropFirst(4)).integer(1) ?? 0
    }
}

/// What follows the fixed header of a message: length, type and value, each padded to four bytes.
package struct NetlinkAttributes: Sendable {
    /// In their order.
    package private(set) var all: [(type: UInt16, value: [UInt8])] = []

    /// None.
    package init() {}

    /// Reads as many as are whole.
    package init(parsing bytes: some Collection<UInt8>) {
        var rest = ArraySlice(bytes)
        while case let length = Int(UInt16(native: rest)), length >= 4, length <= rest.count {
            all.append((UInt16(native: rest.dropFirst(2)) & 0x3FFF, Array(rest.prefix(length).dropFirst(4))))
            rest = rest.dropFirst(length.aligned)
        }
    }

    /// As they are sent.
    package var bytes: [UInt8] {
        var bytes: [UInt8] = []
        for (type, value) in all {
            bytes += UInt16(4 + value.count).native + type.native + value
            bytes += repeatElement(0, count: value.count.aligned - value.count)
        }
        return bytes
    }

    /// Adds bytes, fewer than 64 KiB.
    package mutating func add(_ type: UInt16, _ value: [UInt8]) { all.append((type, value)) }
    /// Adds a number in the machine's order, as wide as its type.
    package mutating func add(_ type: UInt16, _ value: some FixedWidthInteger) { add(type, value.native) }
    /// Adds a text and its zero.
    package mutating func add(_ type: UInt16, _ value: String) { add(type, Array(value.utf8) + [0]) }

    /// Adds attributes within one.
    package mutating func nest(_ type: UInt16, _ fill: (inout NetlinkAttributes) -> Void) {
        var inner = NetlinkAttributes()
        fill(&inner)
        add(type | 0x8000, inner.bytes)
    }

    /// The first value of a type.
    package subscript(type: UInt16) -> [UInt8]? { all.first { $0.type == type }?.value }
    /// That value as a number.
    package func integer<Number: FixedWidthInteger>(_ type: UInt16) -> Number? {
        self[type].map { .init(native: $0[...]) }
    }
    /// That value as a text.
    package func text(_ type: UInt16) -> String? {
        self[type].map { String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self) }
    }
    /// The attributes within that value.
    package func nested(_ type: UInt16) -> NetlinkAttributes { NetlinkAttributes(parsing: self[type] ?? []) }
}

// Both architectures that Godwit runs on have the lowest byte first.
extension FixedWidthInteger {
    var native: [UInt8] { (0..<Self.bitWidth / 8).map { UInt8(truncatingIfNeeded: self >> (8 * $0)) } }

    init(native bytes: ArraySlice<UInt8>) {
        self = bytes.prefix(Self.bitWidth / 8).reversed().reduce(0) { $0 << 8 | Self(truncatingIfNeeded: $1) }
    }
}

extension Int {
    fileprivate var aligned: Int { (self + 3) & ~3 }
}
