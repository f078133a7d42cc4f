package import Checkpointing
package import ClusterModel
internal import Glibc
internal import LinuxSystem

/// A file of a dump that is streamed directly to another node, bypassing the store.
package struct DumpFile: Sendable, Equatable {
    /// The path relative to the images folder; the layer's archive has a reserved name.
    package var name: String
    package var kind: ImageFile.Kind
    /// Permission bits.
    package var mode: UInt16
    /// The size in bytes.
    package var size: UInt64

    package init(name: String, kind: ImageFile.Kind, mode: UInt16, size: UInt64) {
        self.name = name
        self.kind = kind
        self.mode = mode
        self.size = size
    }
}

/// One encoded region of a streamed dump: at most 256 KiB of one file, and not all zeros.
package struct DumpPiece: Sendable, Equatable {
    /// The index of the region's file.
    package var file: Int
    package var region: ImageRegion
    /// The nonzero pages, in the encoding that `region` names.
    package var stored: [UInt8]
    /// The pages that the destination already has from a pre-copy, which are left out of `region` and `stored`.
    package var references = PageReferences()

    package init(file: Int, region: ImageRegion, stored: [UInt8]) {
        self.file = file
        self.region = region
        self.stored = stored
    }

    /// Wraps a region that was encoded into `output`; returns nil if the region is all zeros.
    init?(
        file: Int,
        _ encoded: RegionCodec.Encoded,
        at offset: UInt64,
        rawLength: Int,
        in output: UnsafeMutableRawBufferPointer
    ) {
        guard encoded.encoding != .zero else { return nil }
        self.file = file
        region = ImageRegion(
            rawOffset: offset,
            rawLength: UInt64(rawLength),
            storedLength: UInt32(encoded.storedLength),
            encoding: encoded.encoding,
            pages: encoded.storedPages,
            checksum: encoded.checksum
        )
        stored = unsafe Array(output[..<encoded.storedLength])
    }
}

/// Reads a dump as a sequence of compressed pieces.
///
/// The files must not change. The order is fixed, so an interrupted transfer can resume at a given piece.
package final class DumpReader: Sendable {
    /// The dump's files, which pieces refer to by index.
    package let files: [DumpFile]
    /// The total size of the files.
    package let bytes: ByteCount
    private let sources: [SourceFile]
    private let regions: [(file: Int, number: UInt64)]

    /// Scans the dump's files; throws an `ImageStoreError`.
    package init(imagesFolder: String, layerArchive: String?) throws {
        // The scan uses only the paths, so the other fields are placeholders.
        let source = ImageSource(
            job: JobID(rawValue: "dump"),
            incarnation: Incarnation(rawValue: 1),
            generation: CheckpointGeneration(rawValue: 1),
            takenAt: .epoch,
            cpuTime: .zero,
            frozenTime: .zero,
            elapsed: .zero,
            imagesFolder: imagesFolder,
            layerArchive: layerArchive
        )
        let found = try SourceFile.scan(source)
        sources = found
        files = found.map { DumpFile(name: $0.name, kind: $0.kind, mode: $0.mode, size: $0.size) }
        bytes = ByteCount(rawValue: Int64(clamping: found.reduce(0) { $0 + $1.size }))
        regions = found.indices.flatMap { file in
            found[file].regions.flatMap { run in run.map { (file, $0) } }
        }
    }

    /// The number of regions to read.
    ///
    /// All-zero regions produce no piece.
    package var regionCount: Int { regions.count }

    /// Reads and encodes up to `count` regions, starting at index `first`.
    package func pieces(
        from first: Int,
        count: Int,
        omitting preCopy: PreCopySender.DeliveredPages? = nil
    ) async throws -> [DumpPiece] {
        let batch = Array(regions[min(first, regions.count)..<min(first + count, regions.count)])
        let sources = sources
        return try await WorkerThreads.run { _ in
            let codec = try RegionCodec()
            var input = [UInt8](repeating: 0, count: ImageIndex.regionBytes)
            var output = input
            return try unsafe input.withUnsafeMutableBytes { input in
                try unsafe output.withUnsafeMutableBytes { output in
                    try batch.compactMap { try unsafe Self.piece($0, of: sources, preCopy, codec, input, output) }
                }
            }
        }
    }

    private static func piece(
        _ region: (file: Int, number: UInt64),
        of sources: [SourceFile],
        _ preCopy: PreCopySender.DeliveredPages?,
        _ codec: RegionCodec,
        _ input: UnsafeMutableRawBufferPointer,
        _ output: UnsafeMutableRawBufferPointer
    ) throws -> DumpPiece? {
        let file = sources[region.file]
        let offset = region.number * SourceFile.regionBytes
        let length = Int(min(SourceFile.regionBytes, file.size - offset))
        let raw = unsafe UnsafeMutableRawBufferPointer(rebasing: input[..<length])
        let openFile = try PositionedFile(file.path, O_RDONLY)
        guard try unsafe openFile.read(raw, at: offset) == length else {
            throw ImageStoreError(.unsuitable, "\(file.path) became shorter while it was being read.")
        }
        let references = try unsafe preCopy?.references(in: UnsafeRawBufferPointer(raw)) ?? PageReferences()
        let encoded = unsafe codec.encode(
            UnsafeRawBufferPointer(raw),
            into: output,
            knownPages: { _ in references.pages }
        )
        var piece = unsafe DumpPiece(file: region.file, encoded, at: offset, rawLength: length, in: output)
        piece?.references = references
        return piece
    }
}

/// Writes a streamed dump into folders from which it can be restored.
package final class DumpWriter: Sendable {
    package let files: [DumpFile]
    private let paths: [String]

    /// Creates the files at their final size; throws an `ImageStoreError` for an invalid name or a lack of space.
    package init(_ files: [DumpFile], imagesFolder: String, layerArchive: String) throws {
        self.files = files
        guard files.count <= 100_000, Set(files.map(\.name)).count == files.count else {
            throw ImageStoreError(.damaged, "The source lists a file twice, or too many files.")
        }
        paths = try files.map { file in
            if file.kind == .layer { return layerArchive }
            guard ImageFile.isValidName(file.name) else {
                throw ImageStoreError(.damaged, "The source sent a file name that is invalid in a checkpoint.")
            }
            return "\(imagesFolder)/\(file.name)"
        }
        let sum = files.reduce(UInt64(0)) { $0 + min($1.size, 1 << 46) }
        let needed = Int64(clamping: sum)
        try FileSystem.createFolder(imagesFolder, mode: 0o700)
        let space = try FileSystem.space(at: imagesFolder).available
        guard ByteCount(rawValue: needed) + .mebibytes(8) <= space else {
            throw ImageStoreError(
                .noSpace,
                "The job's memory and files are \(ByteCount(rawValue: needed)), and \(imagesFolder) has space "
                    + "for \(space). Free memory, or give checkpoints.tmpfs more space."
            )
        }
        for (file, path) in zip(files, paths) {
            if file.kind == .folder {
                try FileSystem.createFolder(path, mode: UInt32(file.mode))
            } else {
                let openFile = try PositionedFile(path, O_WRONLY | O_CREAT | O_TRUNC, mode: UInt32(file.mode))
                try openFile.setLength(file.size)
                try openFile.setMode(UInt32(file.mode))
            }
        }
    }

    /// Verifies pieces and writes them at their offsets; throws an `ImageStoreError`.
    package func write(_ pieces: [DumpPiece], preCopy: PreCopiedPages? = nil) async throws {
        let files = files
        let paths = paths
        try await WorkerThreads.run { _ in
            let codec = try RegionCodec()
            for piece in pieces {
                let region = piece.region
                guard files.indices.contains(piece.file), files[piece.file].kind != .folder,
                    region.isValid(inFileOf: files[piece.file].size)
                else { throw ImageStoreError(.damaged, "The source sent a chunk that belongs to none of its files.") }
                let openFile = try PositionedFile(paths[piece.file], O_WRONLY)
                if piece.references.pages != 0 {
                    guard let preCopy else { throw PreCopiedPages.missingPagesError }
                    try preCopy.copyReferences(of: piece, into: openFile)
                    if region.pages == 0 { continue }
                }
                try unsafe piece.stored.withUnsafeBytes { stored in
                    guard let presentData = unsafe codec.decode(stored, of: region) else {
                        throw ImageStoreError(
                            .damaged,
                            "A piece of \(files[piece.file].name) is corrupt: its checksum differs."
                        )
                    }
                    try unsafe region.scatter(presentData, over: openFile)
                }
            }
        }
    }
}
