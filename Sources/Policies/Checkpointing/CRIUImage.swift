/// An error in the format of a CRIU image or message.
package struct CRIUImageError: Error, Sendable, Equatable, CustomStringConvertible {
    /// The file, and the entry in it.
    package var location: String
    /// A short description of the defect.
    package var problem: String

    package init(location: String, problem: String) {
        self.location = location
        self.problem = problem
    }

    package var description: String { "\(location): \(problem)" }
}

/// The encoding of a protobuf field, from the low three bits of its tag.
enum ProtobufWireType: UInt64 {
    case varint = 0
    case fixed64 = 1
    case lengthDelimited = 2
    case fixed32 = 5
}

/// A reader for CRIU image files, which hold magic numbers followed by protobuf messages with 32-bit length prefixes.
///
/// Only varint fields are decoded, since page maps and the inventory need no others.
struct CRIUImage: Sendable {
    /// `IMG_COMMON_MAGIC`, which starts every image except the inventory since format 1.1.
    static let commonMagic: UInt32 = 0x5456_4319
    static let pageMapMagic: UInt32 = 0x5608_4025
    static let inventoryMagic: UInt32 = 0x5831_3116

    /// The maximum file size.
    ///
    /// At about 20 bytes per entry, a page map of this size describes 50 GiB of fully fragmented memory.
    static let byteLimit = 256 << 20
    /// The largest accepted entry size, far above the entry sizes in a page map or an inventory.
    private static let entryLimit: UInt32 = 1 << 20

    /// The varint fields of one message, by field number; the last value of a repeated field wins.
    struct Entry: Sendable {
        /// An array, because a linear search of up to a dozen fields is faster than hashing.
        fileprivate(set) var fields: [(number: UInt64, value: UInt64)] = []

        subscript(_ number: UInt64) -> UInt64? { fields.last { $0.number == number }?.value }
    }

    let name: String
    private let bytes: [UInt8]
    private var position: Int
    private(set) var entryNumber = 0

    init(name: String, _ bytes: [UInt8], magic: UInt32) throws(CRIUImageError) {
        self.name = name
        self.bytes = bytes
        guard bytes.count <= Self.byteLimit else {
            throw CRIUImageError(location: name, problem: "\(bytes.count) bytes exceed the size limit")
        }
        let magics = magic == Self.inventoryMagic ? [magic] : [Self.commonMagic, magic]
        position = magics.count * 4
        guard bytes.count >= position else {
            throw CRIUImageError(location: name, problem: "the header is truncated")
        }
        for (index, magic) in magics.enumerated() where Self.word(bytes, at: 4 * index) != magic {
            throw CRIUImageError(location: name, problem: "wrong magic number")
        }
    }

    private static func word(_ bytes: [UInt8], at offset: Int) -> UInt32 {
        (0..<4).reduce(0) { $0 | UInt32(bytes[offset + $1]) << UInt32(8 * $1) }
    }

    func error(_ problem: String) -> CRIUImageError {
        CRIUImageError(location: "\(name), entry \(entryNumber)", problem: problem)
    }

    /// The next entry; nil at the end of the file.
    mutating func next() throws(CRIUImageError) -> Entry? {
        guard position < bytes.count else { return nil }
        entryNumber += 1
        guard bytes.count - position >= 4 else { throw error("the entry's length prefix is truncated") }
        let length = Self.word(bytes, at: position)
        position += 4
        guard length <= Self.entryLimit else { throw error("the entry length \(length) exceeds the limit") }
        guard Int(length) <= bytes.count - position else { throw error("the entry is truncated") }
        let end = position + Int(length)
        var entry = Entry()
        while position < end {
            let key = try readVarint(before: end)
            switch ProtobufWireType(rawValue: key & 7) {
            case .varint: entry.fields.append((key >> 3, try readVarint(before: end)))
            case .fixed64: try skip(8, before: end)
            case .lengthDelimited: try skip(try readVarint(before: end), before: end)
            case .fixed32: try skip(4, before: end)
            case nil: throw error("unknown protobuf wire type \(key & 7)")
            }
        }
        return entry
    }

    private mutating func skip(_ count: UInt64, before end: Int) throws(CRIUImageError) {
        guard count <= UInt64(end - position) else { throw error("a field is longer than its entry") }
        position += Int(count)
    }

    /// Reads a protobuf varint, which has at most 10 bytes.
    private mutating func readVarint(before end: Int) throws(CRIUImageError) -> UInt64 {
        var value: UInt64 = 0
        var shift: UInt64 = 0
        while position < end, shift < 70 {
            let byte = bytes[position]
            position += 1
            guard shift < 63 || byte <= 1 else { break }
            value |= UInt64(byte & 0x7F) << shift
            if byte < 0x80 { return value }
            shift += 7
        }
        throw error("a varint is unterminated or too large")
    }
}
