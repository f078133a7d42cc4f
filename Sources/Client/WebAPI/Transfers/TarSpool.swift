import ClusterModel
import DatasetFiles
import Digests
import Glibc
import LinuxSystem
import NIOHTTP1
import Synchronization
import TLS
import Transport

/// An uploaded tar archive in a temporary file without a name; it is read in place, and never unpacked.
///
/// It reads the formats ustar, GNU and pax.
final class TarSpool: Sendable {
    /// An entry of the archive, and where its content begins.
    struct Member: Sendable {
        var entry: Manifest.Entry
        var offset: Int64 = 0
    }

    private static let blockBytes: Int64 = 512
    private static let extensionLimit: Int64 = 1 << 20
    private static let storageError = APIError(
        .insufficientStorage,
        "the web server cannot store the upload; ask its administrator to check its temporary folder",
        code: RPCFailure.Code.exhausted.reason.code
    )
    private static let damage = APIError(
        .badRequest,
        "the body is not a whole, uncompressed tar archive; make one with `tar -c -C FOLDER .`"
    )

    private let space: UploadSpace
    private let file: OwnedDescriptor
    private let size = Mutex(0)
    private let memory = ListMemory()

    init(in space: UploadSpace) throws {
        let path = try space.folder + "/godwit-web-" + base64URL(SecureRandom.bytes(16))
        guard let created = try? OwnedDescriptor(opening: path, O_RDWR | O_CREAT | O_EXCL, mode: 0o600) else {
            throw Self.storageError
        }
        _ = unsafe unlink(path)
        file = created
        self.space = space
    }

    deinit { space.release(size.withLock { $0 }) }

    func append(_ bytes: [UInt8]) throws {
        try space.reserve(bytes.count)
        size.withLock { $0 += bytes.count }
        do { try file.write(bytes) } catch { throw Self.storageError }
    }

    func read(_ count: Int, at offset: Int64) throws -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: count)
        guard unsafe pread(file.rawValue, &bytes, count, off_t(offset)) == count else { throw Self.damage }
        return bytes
    }

    /// Lists and hashes the entries, by the bytes of their paths; as in tar, a later one replaces an earlier one.
    func members() throws -> [[UInt8]: Member] {
        var members: [[UInt8]: Member] = [:]
        var overrides: [String: [UInt8]] = [:]
        var position: Int64 = 0
        let end = Int64(size.withLock { $0 })
        while case let header = try read(Int(Self.blockBytes), at: position), header.contains(where: { $0 != 0 }) {
            let checksum = header.indices.reduce(0) { $0 + Int64((148..<156).contains($1) ? 32 : header[$1]) }
            let type = Unicode.Scalar(header[156])
            let isExtension = "xgLK".unicodeScalars.contains(type)
            let paxSize = isExtension ? nil : overrides["size"].map { Int64(String(decoding: $0, as: UTF8.self)) ?? -1 }
            let start = position + Self.blockBytes
            guard Self.number(header[148..<156]) == checksum, let size = paxSize ?? Self.number(header[124..<136]),
                (0...end - start).contains(size), !isExtension || size <= Self.extensionLimit
            else { throw Self.damage }
            position = start + (size + Self.blockBytes - 1) / Self.blockBytes * Self.blockBytes
            switch type {
            case "x": try Self.readRecords(read(Int(size), at: start), into: &overrides)
            case "L": overrides["path"] = Self.text(try read(Int(size), at: start)[...])
            case "K": overrides["linkpath"] = Self.text(try read(Int(size), at: start)[...])
            case "g": break
            default:
                let member = try member(header, exchange(&overrides, with: [:]), start..<start + size, among: members)
                guard !member.entry.path.isEmpty else { break }
                try memory.reserve(bytes: 512 + 3 * (member.entry.path.utf8.count + member.entry.content.utf8.count))
                members[Array(member.entry.path.utf8)] = member
            }
        }
        return members
    }

    private func member(
        _ header: [UInt8],
        _ overrides: [String: [UInt8]],
        _ content: Range<Int64>,
        among earlier: [[UInt8]: Member]
    ) throws -> Member {
        // GNU tar keeps other fields where ustar has the prefix.
        let prefix = header[257..<263].elementsEqual("ustar\0".utf8) ? Self.text(header[345..<500]) : []
        let path = try Self.path(overrides["path"] ?? prefix + [UInt8(ascii: "/")] + Self.text(header[0..<100]))
        let link = overrides["linkpath"] ?? Self.text(header[157..<257])
        switch Unicode.Scalar(header[156]) {
        case "5": return Member(entry: .init(.folder, path: path))
        case "2":
            guard let target = String(validating: link, as: UTF8.self), (1...4095).contains(link.count) else { break }
            return Member(entry: .init(.link, path: path, content: target))
        case "1":
            guard var member = earlier[Array(try Self.path(link).utf8)] else { throw Self.damage }
            member.entry.path = path
            return member
        case "0", "\0", "7":
            guard overrides["sparse"] == nil else { break }
            let digest = try RunningDigest()
            for start in stride(from: content.lowerBound, to: content.upperBound, by: 1 << 20) {
                digest.update(try read(Int(min(content.upperBound - start, 1 << 20)), at: start))
            }
            let kind: Manifest.Entry.Kind = (Self.number(header[100..<108]) ?? 0) & 0o100 == 0 ? .file : .executable
            var entry = Manifest.Entry(kind, path: path, size: Int64(content.count), content: digest.text())
            // The upper bound keeps the nanoseconds within 64 bits.
            if let seconds = Self.number(header[136..<148]), (1..<9_000_000_000).contains(seconds) {
                entry.stamp = "\(seconds * 1_000_000_000)"
            }
            return Member(entry: entry, offset: content.lowerBound)
        default: break
        }
        throw APIError(
            .badRequest,
            "'\(path.prefix(200))' is a device, a pipe, a sparse file or an invalid link; pack the folder without it"
        )
    }

    /// Reads the records `LENGTH KEY=VALUE\n` of a pax header.
    private static func readRecords(_ bytes: [UInt8], into overrides: inout [String: [UInt8]]) throws {
        var rest = bytes[...]
        while !rest.isEmpty {
            let digits = rest.prefix { $0 != UInt8(ascii: " ") }
            guard let length = Int(String(decoding: digits, as: UTF8.self)), length > digits.count + 1,
                length <= rest.count
            else { throw damage }
            let record = rest.prefix(length - 1).dropFirst(digits.count + 1)
            let key = record.prefix { $0 != UInt8(ascii: "=") }
            let name = key.starts(with: "GNU.sparse".utf8) ? "sparse" : String(decoding: key, as: UTF8.self)
            if ["path", "linkpath", "size", "sparse"].contains(name) {
                overrides[name] = Array(record.dropFirst(key.count + 1))
            }
            rest = rest.dropFirst(length)
        }
    }

    private static func path(_ bytes: [UInt8]) throws -> String {
        guard let parts = String(validating: bytes, as: UTF8.self).flatMap(UploadedFiles.parts) else {
            let shown = String(decoding: bytes.prefix(200), as: UTF8.self)
            throw APIError(.badRequest, "the name '\(shown)' has '..' or is not UTF-8; rename it")
        }
        return parts.joined(separator: "/")
    }

    private static func text(_ field: ArraySlice<UInt8>) -> [UInt8] { Array(field.prefix { $0 != 0 }) }

    /// Reads an octal field, or the binary one that GNU tar writes for 8 GiB and more.
    private static func number(_ field: ArraySlice<UInt8>) -> Int64? {
        guard field.first == 0x80 else {
            return Int64(String(decoding: text(field).filter { $0 != UInt8(ascii: " ") }, as: UTF8.self), radix: 8)
        }
        return field.dropFirst().dropLast(7).allSatisfy { $0 == 0 }
            ? field.suffix(7).reduce(0) { $0 << 8 | Int64($1) } : nil
    }
}
