/// A path relative to the top of a mount, whose names need not be UTF-8.
struct MountPath: Hashable, Comparable, Sendable {
    /// The encoded path, with a slash before each component.
    ///
    /// Bytes other than visible ASCII, and `%`, are percent-encoded.
    let text: String

    static let top = MountPath(encoded: "")

    init(encoded: String) { text = encoded }

    /// Encodes a raw path, which must be empty or begin with a slash.
    init(_ bytes: some Collection<UInt8>) { text = Self.encode(bytes) }

    static func < (left: Self, right: Self) -> Bool { left.text < right.text }

    /// The parent folder; nil for the top of the mount.
    var parent: MountPath? { lastSlash.map { MountPath(encoded: String(text[..<$0])) } }

    /// The enclosing folders, nearest first.
    var ancestors: some Sequence<MountPath> { sequence(first: self, next: \.parent).dropFirst() }

    /// The last component, as a path of its own.
    var leaf: MountPath { lastSlash.map { MountPath(encoded: String(text[$0...])) } ?? .top }

    var name: [UInt8] { lastSlash.map { Self.decode(text[$0...].dropFirst()) } ?? [] }

    /// The decoded path, without the leading slash.
    var relativeBytes: [UInt8] { Self.decode(text.dropFirst()) }

    /// The path for display; it stays encoded if it has control characters or invalid UTF-8.
    var displayText: String {
        guard let plain = String(validating: Self.decode(text[...]), as: UTF8.self),
            !plain.unicodeScalars.contains(where: { [.control, .format].contains($0.properties.generalCategory) })
        else { return text }
        return plain
    }

    /// Whether the name is that of an SQLite journal, WAL or shared-memory file.
    var isDatabaseJournal: Bool { ["-wal", "-shm", "-journal"].contains(where: text.hasSuffix) }

    func appending(_ name: some Collection<UInt8>) -> MountPath { MountPath(encoded: text + "/" + Self.encode(name)) }

    func appending(_ path: MountPath) -> MountPath { MountPath(encoded: text + path.text) }

    private var lastSlash: String.Index? { text.utf8.lastIndex(of: UInt8(ascii: "/")) }

    static func encode(_ bytes: some Collection<UInt8>) -> String {
        var result: [UInt8] = []
        result.reserveCapacity(bytes.count)
        for byte in bytes {
            if byte > UInt8(ascii: " "), byte <= UInt8(ascii: "~"), byte != UInt8(ascii: "%") {
                result.append(byte)
            } else {
                result += ((byte < 16 ? "%0" : "%") + String(byte, radix: 16)).utf8
            }
        }
        return String(decoding: result, as: UTF8.self)
    }

    static func decode(_ text: Substring) -> [UInt8] {
        let parts = text.utf8.split(separator: UInt8(ascii: "%"), omittingEmptySubsequences: false)
        return parts.dropFirst().reduce(into: Array(parts[0])) { bytes, part in
            bytes.append(UInt8(Substring(part.prefix(2)), radix: 16) ?? UInt8(ascii: "%"))
            bytes += part.dropFirst(2)
        }
    }
}
