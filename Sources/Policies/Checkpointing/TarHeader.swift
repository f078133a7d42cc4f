/// An error in the format of a tar archive.
package struct TarError: Error, Sendable, Equatable, CustomStringConvertible {
    /// The defect, as a clause for a message.
    package var description: String
    package init(_ description: String) { self.description = description }
}

/// The header of one file in a ustar archive (POSIX.1-2001).
///
/// Sizes of 8 GiB or more use GNU tar's binary encoding.
package struct TarHeader: Sendable, Equatable {
    /// The tar block size, to a multiple of which headers and content are padded.
    package static let blockBytes = 512
    /// The end-of-archive marker: two blocks of zeros.
    package static let end = [UInt8](repeating: 0, count: 2 * blockBytes)

    /// At most 100 bytes.
    package var name: String
    /// Bytes of the content, without padding.
    package var size: UInt64
    /// Seconds since 1970.
    package var modified: UInt64

    package init(name: String, size: UInt64, modified: UInt64 = 0) {
        self.name = name
        self.size = size
        self.modified = modified
    }

    /// The number of zero bytes that pad content of this size to a whole block.
    package static func padding(after size: UInt64) -> Int {
        Int((UInt64(blockBytes) - size % UInt64(blockBytes)) % UInt64(blockBytes))
    }

    /// Encodes the header, with a mode that lets only the owner read the file.
    ///
    /// The field offsets are: name 0, mode 100, uid 108, gid 116, size 124, mtime 136, checksum 148, type 156,
    /// magic 257, user name 265, group name 297 and path prefix 345.
    package func encoded() -> [UInt8] {
        precondition((1...100).contains(name.utf8.count))
        var block = [UInt8](repeating: 0, count: Self.blockBytes)
        func put(_ bytes: some Sequence<UInt8>, at offset: Int) {
            for (index, byte) in bytes.enumerated() { block[offset + index] = byte }
        }
        func octal(_ value: UInt64, digits: Int) -> [UInt8] {
            let text = Array(String(value, radix: 8).utf8)
            return [UInt8](repeating: UInt8(ascii: "0"), count: max(0, digits - text.count)) + text
        }
        put(name.utf8, at: 0)
        put(octal(0o600, digits: 7), at: 100)
        put(octal(0, digits: 7), at: 108)
        put(octal(0, digits: 7), at: 116)
        if size < 1 << 33 {
            put(octal(size, digits: 11), at: 124)
        } else {
            block[124] = 0x80
            for index in 0..<8 { block[128 + index] = UInt8(truncatingIfNeeded: size >> UInt64(8 * (7 - index))) }
        }
        put(octal(min(modified, 1 << 33 - 1), digits: 11), at: 136)
        block[156] = UInt8(ascii: "0")
        put("ustar\u{0}00".utf8, at: 257)
        put("root".utf8, at: 265)
        put("root".utf8, at: 297)
        put(octal(Self.checksum(block), digits: 6) + [0, 0x20], at: 148)
        return block
    }

    /// Reads a header; nil for a block of zeros, which ends a tar.
    package static func decode(_ block: [UInt8]) throws(TarError) -> TarHeader? {
        precondition(block.count == blockBytes)
        if block.allSatisfy({ $0 == 0 }) { return nil }
        guard block[257..<262].elementsEqual("ustar".utf8) else { throw TarError("it is not a tar") }
        guard let expected = octal(block[148..<156]), expected == checksum(block) else {
            throw TarError("a header in it is damaged")
        }
        guard block[156] == UInt8(ascii: "0") || block[156] == 0 else {
            throw TarError("it has an entry that is not a regular file")
        }
        let name = block[..<100].prefix { $0 != 0 }
        guard !name.isEmpty, block[345] == 0, let text = String(validating: name, as: UTF8.self) else {
            throw TarError("it has an invalid file name")
        }
        let size: UInt64?
        if block[124] == 0x80 {
            size =
                block[125..<128].allSatisfy { $0 == 0 } && block[128] < 0x80
                ? block[128..<136].reduce(UInt64(0)) { $0 << 8 | UInt64($1) } : nil
        } else {
            size = octal(block[124..<136])
        }
        guard let size, let modified = octal(block[136..<148]) else {
            throw TarError("it has an invalid file size or time")
        }
        return TarHeader(name: text, size: size, modified: modified)
    }

    /// The header checksum: the sum of all bytes, with the checksum field counted as spaces.
    private static func checksum(_ block: [UInt8]) -> UInt64 {
        block.indices.reduce(0) { $0 + UInt64((148..<156).contains($1) ? 0x20 : block[$1]) }
    }

    private static func octal(_ bytes: ArraySlice<UInt8>) -> UInt64? {
        let digits = bytes.drop { $0 == 0x20 }.prefix { (UInt8(ascii: "0")...UInt8(ascii: "7")).contains($0) }
        guard bytes.drop(while: { $0 == 0x20 }).dropFirst(digits.count).allSatisfy({ $0 == 0 || $0 == 0x20 }) else {
            return nil
        }
        return digits.reduce(UInt64(0)) { $0 << 3 | UInt64($1 - UInt8(ascii: "0")) }
    }
}

/// The files of an exported checkpoint, in their order.
package enum ArchiveEntry: String, Sendable, CaseIterable {
    /// The checkpoint's metadata, which comes first so that an unrelated archive is rejected at once.
    case description = "godwit-checkpoint.json"
    /// The job specification.
    case job = "job.json"
    /// The data file, compressed but not encrypted.
    case data
    /// The index of the data file.
    case index
    /// The SHA-256 of the other files in `sha256sum` format, which comes last so that truncation is detected.
    case sums = "SHA256SUMS"

    /// The largest accepted size of the entry, or nil if only disk space limits it.
    package var byteLimit: UInt64? {
        switch self {
        case .description, .sums: 64 << 10
        case .job: 2 << 20
        case .data: nil
        case .index: 256 << 20
        }
    }
}
