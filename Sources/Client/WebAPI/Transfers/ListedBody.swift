import ControlMessages
import DatasetFiles
import FoundationEssentials
import HTTPServer
import NIOCore
import NIOHTTP1
import SwiftProtobuf

/// Reads the body of an incremental upload: one line of JSON, and then the contents of files back to back.
final class ListedBody {
    private let request: Request
    private var buffer = ByteBuffer()
    private var hasEnded = false
    /// The bytes of each file that have yet to be read, by the file's position in the manifest.
    private var pending: ArraySlice<(index: Int, range: Range<Int64>)> = []
    private var expectedBytes: Int64 = 0

    init(_ request: Request) { self.request = request }

    /// Parses the first line.
    static func request(_ line: [UInt8]) throws -> WireDatasetVersionRequest {
        do { return try WireDatasetVersionRequest(jsonUTF8Bytes: line) } catch {
            throw APIError(
                .badRequest,
                "the body must begin with a DatasetVersionRequest in one line of JSON: \(error)"
            )
        }
    }

    /// The positions in the manifest of the files that follow the line.
    static func contents(of request: WireDatasetVersionRequest, in manifest: Manifest) throws -> [Int] {
        var rest = manifest.entries.indices[...]
        let indices = try request.contents.map { path in
            while let index = rest.popFirst() {
                if manifest.entries[index].isFile, manifest.entries[index].path.utf8.elementsEqual(path.utf8) {
                    return index
                }
            }
            throw APIError(
                .badRequest,
                "'\(path.prefix(200))' in contents is no file of the entries, or is not in the order of the paths' bytes"
            )
        }
        guard (0...(indices.first.map { manifest.entries[$0].size } ?? 0)).contains(request.offsetBytes) else {
            throw APIError(.badRequest, "offsetBytes must lie within the first file of contents")
        }
        return indices
    }

    /// Reads up to the first newline, or to the end of the body.
    func firstLine(_ memory: ListMemory) async throws -> [UInt8] {
        var line: [UInt8] = []
        while try await fill() {
            let view = buffer.readableBytesView
            let newline = view.firstIndex(of: UInt8(ascii: "\n"))
            let part = view[..<(newline ?? view.endIndex)]
            guard line.count + part.count <= Manifest.byteLimit else {
                throw APIError(.payloadTooLarge, "the list of files may have at most \(Manifest.byteLimit >> 20) MiB")
            }
            // The list is held as JSON, as a message and as a manifest.
            try memory.reserve(bytes: part.count * 3)
            line += part
            buffer.moveReaderIndex(forwardBy: part.count + (newline == nil ? 0 : 1))
            if newline != nil { break }
        }
        return line
    }

    /// Sets the files that follow the line; the first begins at `offset`.
    func expect(_ indices: [Int], of manifest: Manifest, offset: Int64) {
        pending = indices.map { ($0, ($0 == indices.first ? offset : 0)..<manifest.entries[$0].size) }[...]
        expectedBytes = pending.reduce(0) { $0 + Int64($1.range.count) }
    }

    /// Passes on a file from an offset as far as the body has it, and skips what the node has already.
    func send(_ index: Int, from offset: Int64, to send: (Data) async throws -> Void) async throws {
        while let file = pending.first, file.index < index {
            try await read(Int64(file.range.count)) { _ in }
            pending.removeFirst()
        }
        guard let file = pending.first, file.index == index, file.range.contains(offset) else { return }
        pending.removeFirst()
        try await read(offset - file.range.lowerBound) { _ in }
        try await read(file.range.upperBound - offset) { try await send(Data($0.readableBytesView)) }
    }

    /// Discards the rest of the listed contents.
    func drain() async throws {
        try await read(expectedBytes) { _ in }
        _ = try await fill()
    }

    private func read(_ count: Int64, _ receive: (ByteBuffer) async throws -> Void) async throws {
        var remaining = count
        while remaining > 0, try await fill() {
            let length = Int(min(remaining, Int64(min(buffer.readableBytes, ContentReader.pieceBytes))))
            remaining -= Int64(length)
            expectedBytes -= Int64(length)
            try await receive(buffer.readSlice(length: length) ?? ByteBuffer())
        }
    }

    /// Whether the buffer has bytes, for which it waits unless the body has ended.
    private func fill() async throws -> Bool {
        while buffer.readableBytes == 0, !hasEnded {
            if let chunk = try await request.readBody() { buffer = chunk } else { hasEnded = true }
        }
        return buffer.readableBytes > 0
    }
}
