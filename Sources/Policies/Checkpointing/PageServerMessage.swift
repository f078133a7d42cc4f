/// A 32-byte message of CRIU's page server protocol, which raw pages may follow.
///
/// The layout is CRIU 4.2's `struct page_server_iov` (criu/page-xfer.c): 32 bits of command and flags, 4 bytes of
/// padding, and three 64-bit words. It uses host byte order, which is little-endian wherever Godwit runs.
package struct PageServerMessage: Sendable, Equatable {
    /// The command, in the low 16 bits of the first word.
    package enum Command: UInt16, Sendable, CaseIterable {
        /// Announces pages to store, in the message format without flags.
        case add = 1
        /// Announces pages that are in an earlier dump, in the message format without flags.
        case hole = 2
        case open = 3
        /// As `open`, answered with one byte: whether there is an earlier dump.
        case openAnswered = 4
        /// Asks whether there is an earlier dump; answered with 32 bits.
        case parent = 5
        /// Describes a page range, whose data follows if the flags include `present`.
        case addWithFlags = 6
        /// Requests pages; answered with `addWithFlags` and up to that many pages.
        case get = 7
        /// The last message, answered with a 32-bit status that is 0 on success.
        case close = 0x1023
        /// Like `close`, but sent on a socket that was passed to CRIU rather than opened by it.
        case forceClose = 0x1024
    }

    /// Its length on the wire.
    package static let byteCount = 32
    /// The most pages per message, which is 16 GiB of 4 KiB pages; CRIU requests at most 4 MiB.
    package static let pageLimit: UInt64 = 1 << 22

    package var command: Command
    /// The high 16 bits of the first word.
    package var flags: PageFlags
    /// The number of pages, from 1 to `pageLimit`; unused by commands without pages.
    package var pageCount: UInt64
    /// The page-aligned virtual address in the dumped process.
    package var address: UInt64
    /// For `get`, the PID in the container's namespace; otherwise that number shifted left by 8 bits, plus a type.
    package var owner: UInt64

    package init(
        _ command: Command,
        flags: PageFlags = [],
        pageCount: UInt64 = 0,
        address: UInt64 = 0,
        owner: UInt64 = 0
    ) {
        self.command = command
        self.flags = flags
        self.pageCount = pageCount
        self.address = address
        self.owner = owner
    }

    /// The reply to this `get`, announcing `pageCount` pages.
    package func reply(pageCount: Int) -> PageServerMessage {
        PageServerMessage(
            .addWithFlags,
            flags: .present,
            pageCount: UInt64(pageCount),
            address: address,
            owner: owner
        )
    }

    /// Encodes the message, with zeros as padding.
    package func encoded() -> [UInt8] {
        var writer = ByteWriter()
        writer.append(UInt32(command.rawValue) | UInt32(flags.rawValue) << 16)
        writer.append(UInt32(0))
        writer.append(pageCount)
        writer.append(address)
        writer.append(owner)
        return writer.bytes
    }

    /// Decodes a message, and throws for a wrong length, an unknown command or an impossible page range.
    package static func decode(_ bytes: Span<UInt8>) throws(CRIUImageError) -> PageServerMessage {
        let place = "message of the page server"
        func refuse(_ problem: String) -> CRIUImageError { CRIUImageError(location: place, problem: problem) }
        guard bytes.count == byteCount else { throw refuse("\(bytes.count) bytes instead of \(byteCount)") }
        func word(at offset: Int, count: Int) -> UInt64 {
            var value: UInt64 = 0
            for index in 0..<count { value |= UInt64(bytes[offset + index]) << UInt64(8 * index) }
            return value
        }
        let first = word(at: 0, count: 4)
        guard let command = Command(rawValue: UInt16(first & 0xFFFF)) else {
            throw refuse("unknown command \(first & 0xFFFF)")
        }
        let message = PageServerMessage(
            command,
            flags: PageFlags(rawValue: UInt32(first >> 16)),
            pageCount: word(at: 8, count: 8),
            address: word(at: 16, count: 8),
            owner: word(at: 24, count: 8)
        )
        switch command {
        case .add, .hole, .addWithFlags, .get:
            // Check against 4 KiB, because every kernel's page size is a multiple of that.
            let page: UInt64 = 4096
            guard (1...pageLimit).contains(message.pageCount) else {
                throw refuse("page count \(message.pageCount) is not between 1 and \(pageLimit)")
            }
            guard message.address % page == 0, message.address <= UInt64.max - message.pageCount * page else {
                throw refuse("address \(message.address) is unaligned or out of range")
            }
        case .open, .openAnswered, .parent, .close, .forceClose: break
        }
        return message
    }
}

/// CRIU's page map flags (`PE_PARENT`, `PE_LAZY`, `PE_PRESENT`).
package struct PageFlags: OptionSet, Sendable, Hashable {
    package let rawValue: UInt32
    package init(rawValue: UInt32) { self.rawValue = rawValue }
    /// The pages are in a parent dump.
    package static let parent = PageFlags(rawValue: 1)
    /// The pages may be fetched after the process has resumed.
    package static let lazy = PageFlags(rawValue: 2)
    /// The pages are in the pages file.
    package static let present = PageFlags(rawValue: 4)
}
