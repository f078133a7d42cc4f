import ClusterModel
import NIOCore
import NIOHTTP1

/// Streams an uncompressed ZIP archive.
///
/// ZIP is used because tar needs each file's size in advance.
struct ZipWriter {
    /// The file types of `st_mode`.
    enum Kind: UInt32 {
        case file = 0o100000
        case folder = 0o040000
        case link = 0o120000
    }

    private struct Entry {
        let name: String
        let mode: UInt32
        let time: UInt64
        let offset: UInt64
        var size: UInt64 = 0
        var checksum = UInt32.max
    }

    /// The size limit of the central directory, which is kept in memory until the archive ends.
    private static let directoryLimit = 32 << 20
    private static let crcTable = (0..<256).map { byte in
        (0..<8).reduce(UInt32(byte)) { value, _ in value >> 1 ^ (value & 1 == 0 ? 0 : 0xEDB8_8320) }
    }

    private var current: Entry?
    private var directory = ByteBuffer()
    private var entryCount: UInt64 = 0
    private var offset: UInt64 = 0

    /// Starts an entry.
    ///
    /// Like `append` and `finish`, it returns the next bytes of the archive.
    mutating func begin(_ path: String, _ kind: Kind, mode: UInt32, modified: Timestamp? = nil) throws -> ByteBuffer {
        guard let parts = UploadedFiles.parts(of: path), path.utf8.count < 0xFFFF,
            directory.readableBytes < Self.directoryLimit
        else { throw APIError(.conflict, "these files do not fit into a ZIP archive; fetch them with the CLI") }
        var bytes = endEntry()
        guard !parts.isEmpty else { return bytes }
        let name = parts.joined(separator: "/") + (kind == .folder ? "/" : "")
        let time = Self.packed(modified ?? .epoch)
        current = Entry(name: name, mode: kind.rawValue | mode & 0o777, time: time, offset: offset)
        var header = ByteBuffer()
        // The local file header; the checksum and sizes follow the data, in a data descriptor.
        header.put(4, 0x0403_4B50)
        header.putFormat(time: time)
        header.put(4, 0, 0, 0)
        header.put(2, UInt64(name.utf8.count), 0)
        header.writeString(name)
        offset += UInt64(header.readableBytes)
        bytes.writeBuffer(&header)
        return bytes
    }

    mutating func append(_ data: [UInt8]) -> ByteBuffer {
        guard var checksum = current?.checksum else { return ByteBuffer() }
        let crcTable = Self.crcTable
        for byte in data { checksum = crcTable[Int(UInt8(truncatingIfNeeded: checksum) ^ byte)] ^ checksum >> 8 }
        current?.checksum = checksum
        current?.size += UInt64(data.count)
        offset += UInt64(data.count)
        return ByteBuffer(bytes: data)
    }

    mutating func finish() -> ByteBuffer {
        var bytes = endEntry()
        let size = UInt64(directory.readableBytes)
        bytes.writeBuffer(&directory)
        if entryCount >= 0xFFFF || offset >= 0xFFFF_FFFF {
            // The ZIP64 end of central directory record: 44 more bytes, format version 4.5.
            bytes.put(4, 0x0606_4B50)
            bytes.put(8, 44)
            bytes.put(2, 45, 45)
            bytes.put(8, 0, entryCount, entryCount, size, offset)
            // The locator of that record.
            bytes.put(4, 0x0706_4B50, 0)
            bytes.put(8, offset + size)
            bytes.put(4, 1)
        }
        // The end of central directory record.
        bytes.put(4, 0x0605_4B50, 0)
        bytes.put(2, entryCount, entryCount)
        bytes.put(4, size, offset)
        bytes.put(2, 0)
        return bytes
    }

    /// The date and time as in MS-DOS, which has no time zone and the years 1980 to 2107; it is in UTC.
    private static func packed(_ time: Timestamp) -> UInt64 {
        let seconds = min(max(time.rawValue / 1_000_000_000, 315_532_800), 4_354_819_199)
        let date = CivilDate(daysSinceEpoch: seconds / 86400)
        let day: Int64 = (date.year - 1980) * 512 + date.month * 32 + date.day
        let (hour, rest) = (seconds % 86400).quotientAndRemainder(dividingBy: 3600)
        let (minute, second) = rest.quotientAndRemainder(dividingBy: 60)
        let clock: Int64 = hour * 2048 + minute * 32 + second / 2
        return UInt64(day * 65536 + clock)
    }

    /// Returns the data descriptor, and adds the entry to the directory.
    private mutating func endEntry() -> ByteBuffer {
        guard let entry = current.take() else { return ByteBuffer() }
        var descriptor = ByteBuffer()
        descriptor.put(4, 0x0807_4B50, UInt64(~entry.checksum))
        descriptor.put(entry.size >= 0xFFFF_FFFF ? 8 : 4, entry.size, entry.size)
        offset += UInt64(descriptor.readableBytes)
        let zip64Values = [entry.size, entry.size, entry.offset].filter { $0 >= 0xFFFF_FFFF }
        // The central directory header.
        directory.put(4, 0x0201_4B50)
        // Declare Unix as the creating system, so that unzip tools apply the file mode.
        directory.put(2, 3 << 8 | 45)
        directory.putFormat(time: entry.time, isZip64: !zip64Values.isEmpty)
        directory.put(4, UInt64(~entry.checksum), entry.size, entry.size)
        directory.put(
            2,
            UInt64(entry.name.utf8.count),
            zip64Values.isEmpty ? 0 : UInt64(4 + 8 * zip64Values.count),
            0,
            0,
            0
        )
        directory.put(4, UInt64(entry.mode) << 16, entry.offset)
        directory.writeString(entry.name)
        if !zip64Values.isEmpty { directory.put(2, 1, UInt64(8 * zip64Values.count)) }
        for value in zip64Values { directory.put(8, value) }
        entryCount += 1
        return descriptor
    }
}

extension ByteBuffer {
    /// Appends little-endian integers.
    ///
    /// Oversized values saturate, which tells readers to use the ZIP64 fields.
    fileprivate mutating func put(_ width: Int, _ values: UInt64...) {
        for value in values {
            let clamped = Swift.min(value, .max >> (64 - 8 * width))
            writeBytes((0..<width).map { UInt8(truncatingIfNeeded: clamped >> (8 * $0)) })
        }
    }

    /// Appends the header fields for version, flags (data descriptor, UTF-8), method (stored) and time.
    fileprivate mutating func putFormat(time: UInt64, isZip64: Bool = false) {
        put(2, isZip64 ? 45 : 20, 0x0808, 0)
        put(4, time)
    }
}
