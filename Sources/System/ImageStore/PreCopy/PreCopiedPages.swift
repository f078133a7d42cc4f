internal import Checkpointing
internal import Glibc
internal import LinuxSystem
internal import Synchronization

/// The destination's side of a pre-copy: keeps the pages of a ``PreCopySender`` until the dump refers to them.
package final class PreCopiedPages: Sendable {
    private let file: PositionedFile
    private let byteLimit: Int
    private let totals = Mutex((pages: 0, sentBytes: 0))

    /// Keeps at most `byteLimit` bytes in an unlinked file, whose space is freed when this object is released.
    package init(in folder: String, byteLimit: Int) throws {
        self.byteLimit = byteLimit
        file = try PositionedFile(folder + "/pre-copy", O_RDWR | O_CREAT | O_EXCL)
        try FileSystem.removeAll(file.path)
    }

    /// The number of pages that have arrived.
    package var count: Int { totals.withLock { $0.pages } }
    /// The compressed size of the pages that have arrived.
    package var sentBytes: Int { totals.withLock { $0.sentBytes } }

    /// Verifies and keeps the next pieces; after an error, the earlier pages remain usable.
    package func append(_ pieces: [DumpPiece]) async throws {
        try await WorkerThreads.run { [self] _ in
            let codec = try RegionCodec()
            for piece in pieces {
                let region = piece.region
                try unsafe piece.stored.withUnsafeBytes { stored in
                    guard region.rawOffset == UInt64(count * ImageIndex.pageBytes),
                        region.isValid(inFileOf: UInt64(byteLimit)), let pages = unsafe codec.decode(stored, of: region)
                    else { throw ImageStoreError(.damaged, "Pre-copied pages are corrupt, out of order or too many.") }
                    try unsafe region.scatter(pages, over: file)
                }
                totals.withLock {
                    $0.pages += Int(region.rawLength) / ImageIndex.pageBytes
                    $0.sentBytes += piece.stored.count
                }
            }
        }
    }

    /// Writes the pages that a piece refers to into its file; the piece's region must be valid.
    func copyReferences(of piece: DumpPiece, into target: PositionedFile) throws {
        let numbers = piece.references.numbers.map { Int($0) }
        let pageBytes = ImageIndex.pageBytes
        let count = count
        var region = piece.region
        region.pages = piece.references.pages
        guard region.pages.nonzeroBitCount == numbers.count, numbers.allSatisfy({ $0 < count }),
            region.pages >> (Int(region.rawLength) / pageBytes) == 0
        else { throw Self.missingPagesError }
        var pages = [UInt8](repeating: 0, count: numbers.count * pageBytes)
        try unsafe pages.withUnsafeMutableBytes { pages in
            var first = 0
            // Read each run of consecutive pages with a single call.
            for last in numbers.indices where last + 1 == numbers.count || numbers[last + 1] != numbers[last] + 1 {
                let run = unsafe UnsafeMutableRawBufferPointer(
                    rebasing: pages[first * pageBytes..<(last + 1) * pageBytes]
                )
                guard try unsafe file.read(run, at: UInt64(numbers[first] * pageBytes)) == run.count else {
                    throw Self.missingPagesError
                }
                first = last + 1
            }
            try unsafe region.scatter(UnsafeRawBufferPointer(pages), over: target)
        }
    }

    static var missingPagesError: ImageStoreError {
        ImageStoreError(.damaged, "The source refers to pages that were not pre-copied.")
    }
}
