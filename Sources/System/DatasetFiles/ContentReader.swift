package import FoundationEssentials
internal import Glibc
internal import LinuxSystem
internal import Synchronization

/// Reads the selected files of a folder as one stream.
package final class ContentReader: Sendable {
    private struct Position: ~Copyable {
        /// The index of the current file in the selection.
        var index = 0
        var offset: Int64
        var file: OwnedDescriptor?
    }

    /// The size of one piece of the stream, chosen to fit into a protocol frame.
    package static let pieceBytes = 512 << 10

    private let folder: SourceFolder
    private let entries: [Manifest.Entry]
    private let position: Mutex<Position>

    package init(_ selection: Selection, of manifest: Manifest, in folder: SourceFolder) {
        self.folder = folder
        entries = selection.indices.map { manifest.entries[$0] }
        position = Mutex(Position(offset: selection.offset))
    }

    /// The next piece; nil at the end.
    package func next() throws -> Data? {
        try position.withLock { position in
            var piece = Data(count: Self.pieceBytes)
            var count = 0
            while count < Self.pieceBytes, position.index < entries.count {
                let entry = entries[position.index]
                count += try ContentError.redactingPath(entry.path) {
                    try read(entry, &position, into: &piece, at: count)
                }
                if position.offset == entry.size { position = Position(index: position.index + 1, offset: 0) }
            }
            piece.count = count
            return count == 0 ? nil : piece
        }
    }

    private func read(
        _ entry: Manifest.Entry,
        _ position: inout Position,
        into piece: inout Data,
        at start: Int
    ) throws -> Int {
        if position.file == nil { position.file = try folder.open(entry) }
        let file = position.file?.rawValue ?? -1
        let offset = position.offset
        let wanted = Int(min(entry.size - offset, Int64(piece.count - start)))
        let count: Int = unsafe piece.withUnsafeMutableBytes { (buffer: UnsafeMutableRawBufferPointer) in
            unsafe pread(file, buffer.baseAddress?.advanced(by: start), wanted, off_t(offset))
        }
        if count < 0, errno == EINTR { return 0 }
        guard count > 0 else { throw SystemError("read", "", code: count == 0 ? ENODATA : errno) }
        position.offset += Int64(count)
        return count
    }
}

extension Manifest {
    /// The encoded manifest, split into pieces that each fit into a protocol frame.
    package var pieces: some Sequence<Data> {
        stride(from: 0, to: bytes.count, by: ContentReader.pieceBytes).lazy.map {
            Data(bytes[$0...].prefix(ContentReader.pieceBytes))
        }
    }
}
