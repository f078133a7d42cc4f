internal import Digests
package import FoundationEssentials
internal import Glibc
internal import LinuxSystem
internal import Synchronization

/// Writes the stream of a ``ContentReader`` into a ``TargetFolder``, and checks each file against the manifest.
///
/// Every piece must be both written and verified, each in order; writing and verifying may run on different threads.
package final class ContentWriter: Sendable {
    /// The part of a piece that belongs to one file.
    private struct Extent {
        let entry: Manifest.Entry
        /// The offset in the file.
        let offset: Int64
        /// The byte range in the piece.
        let range: Range<Int>

        var isLast: Bool { offset + Int64(range.count) == entry.size }
    }

    private struct Position: ~Copyable {
        /// The index of the current file in the selection.
        var index = 0
        var offset: Int64
        var file: OwnedDescriptor?
        var digest: RunningDigest?
    }

    private let target: TargetFolder
    private let indices: [Int]
    private let writePosition: Mutex<Position>
    private let verifyPosition: Mutex<Position>
    private let count = Atomic<Int64>(0)

    package init(_ selection: Selection, into target: TargetFolder) {
        self.target = target
        indices = selection.indices
        writePosition = Mutex(Position(offset: selection.offset))
        verifyPosition = Mutex(Position(offset: selection.offset))
    }

    /// The bytes written so far.
    package var receivedBytes: Int64 { count.load(ordering: .relaxed) }

    /// Writes and verifies the next piece.
    package func append(_ piece: Data) throws {
        try write(piece)
        try verify(piece)
    }

    /// Writes the next piece without verifying it.
    package func write(_ piece: Data) throws {
        try writePosition.withLock { position in
            try advance(&position, over: piece) { extent, position in
                if position.file == nil { position.file = try target.open(extent.entry, isNew: extent.offset == 0) }
                try Self.write(extent, of: piece, to: position.file?.rawValue ?? -1)
            }
        }
        count.add(Int64(piece.count), ordering: .relaxed)
    }

    /// Verifies the next piece; a file with a wrong digest is deleted, at the latest by the next transfer.
    package func verify(_ piece: Data) throws {
        try verifyPosition.withLock { position in
            try advance(&position, over: piece) { extent, position in
                let digest = try position.digest ?? digest(before: extent)
                position.digest = digest
                unsafe piece.withUnsafeBytes { (buffer: UnsafeRawBufferPointer) in
                    unsafe digest.update(UnsafeRawBufferPointer(rebasing: buffer[extent.range]))
                }
                guard extent.isLast, digest.text() != extent.entry.content else { return }
                target.remove(extent.entry)
                throw ContentError.mismatch(
                    "a file has changed or is damaged: its SHA-256 differs",
                    path: extent.entry.path
                )
            }
        }
    }

    /// Throws unless all selected files have arrived.
    package func finish() throws {
        guard writePosition.withLock({ $0.index }) == indices.count,
            verifyPosition.withLock({ $0.index }) == indices.count
        else {
            throw ContentError.mismatch("the files ended too early")
        }
    }

    private func advance(
        _ position: inout Position,
        over piece: Data,
        _ body: (Extent, inout Position) throws -> Void
    ) throws {
        var start = 0
        while start < piece.count {
            guard position.index < indices.count else {
                throw ContentError.mismatch("a file is longer than the manifest states")
            }
            let entry = target.manifest.entries[indices[position.index]]
            let length = Int(min(entry.size - position.offset, Int64(piece.count - start)))
            let extent = Extent(entry: entry, offset: position.offset, range: start..<start + length)
            try ContentError.redactingPath(entry.path) { try body(extent, &position) }
            position.offset += Int64(length)
            if extent.isLast { position = Position(index: position.index + 1, offset: 0) }
            start += length
        }
    }

    /// Starts a file's digest, including the bytes that an earlier transfer has written.
    private func digest(before extent: Extent) throws -> RunningDigest {
        guard extent.offset > 0 else { return try RunningDigest() }
        return try target.open(extent.entry, isNew: false).digest(of: extent.offset)
    }

    private static func write(_ extent: Extent, of piece: Data, to file: Int32) throws {
        var writtenBytes = 0
        while writtenBytes < extent.range.count {
            let count: Int = unsafe piece.withUnsafeBytes { (buffer: UnsafeRawBufferPointer) in
                let base = unsafe buffer.baseAddress?.advanced(by: extent.range.lowerBound + writtenBytes)
                return unsafe pwrite(file, base, extent.range.count - writtenBytes, off_t(extent.offset) + writtenBytes)
            }
            guard count > 0 || count < 0 && errno == EINTR else { throw SystemError.last("write", "") }
            writtenBytes += max(0, count)
        }
    }
}
