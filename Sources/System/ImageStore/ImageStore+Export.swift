internal import Checkpointing
package import ClusterModel
internal import Digests
internal import Synchronization

extension ImageStore {
    /// Opens a checkpoint for export as a self-contained tar; it cannot be removed until the result is released.
    ///
    /// `description` describes the checkpoint and `document` is the job's specification, both as JSON.
    ///
    /// - Throws: `ImageStoreError` when there is no such checkpoint, or its index is damaged.
    package func export(
        _ job: JobID,
        _ generation: CheckpointGeneration,
        description: [UInt8],
        document: [UInt8]
    ) async throws -> ExportedImage {
        let location = try location(job, generation)
        return try await WorkerThreads.run { _ in
            try self.beginReading(location)
            do {
                return try ExportedImage(self, location, description: description, document: document)
            } catch {
                self.endReading(location)
                throw error
            }
        }
    }
}

/// Streams a checkpoint as a tar, with every region verified and decrypted but still compressed.
package final class ExportedImage: Sendable {
    private struct State {
        var pending: [UInt8] = []
        var entryIndex = 0
        var pieces: ArraySlice<Piece>
        var index: ImageIndex
        /// Maps each stored extent to its location in the tar's data file; the checksum is set when it is read.
        var relocations: [StoredExtent: StoredExtent]
        var hasBegunData = false
        var digest: RunningDigest
        var sums = ""
        let buffers: ImageReader.ThreadBuffers
    }
    /// An extent to export, and one region that uses it.
    private struct Piece {
        var extent: StoredExtent
        var file: Int
        var region: Int
    }

    /// The total size of the tar.
    package let byteCount: UInt64
    private let description: [UInt8]
    private let document: [UInt8]
    private let store: ImageStore
    private let location: CheckpointLocation
    private let reader: ImageReader
    private let dataLength: UInt64
    private let indexLength: UInt64
    private let modified: UInt64
    private let state: Mutex<State>

    private static let pieceBytes = 256 << 10

    fileprivate init(
        _ store: ImageStore,
        _ location: CheckpointLocation,
        description: [UInt8],
        document: [UInt8]
    ) throws {
        let reader = try ImageReader(location, keychain: store.keychain)
        var pieces: [Piece] = []
        var relocations: [StoredExtent: StoredExtent] = [:]
        var index = reader.index
        var length = UInt64(DataFileHeader.length)
        let sealBytes = index.isEncrypted ? UInt32(ImageIndex.authTagBytes) : 0
        for file in index.files.indices {
            for region in index.files[file].regions.indices {
                for extent in index.files[file].regions[region].extents where relocations[extent] == nil {
                    var new = extent
                    new.source = 0
                    new.offset = length
                    new.length = extent.length - sealBytes
                    relocations[extent] = new
                    pieces.append(Piece(extent: extent, file: file, region: region))
                    length += UInt64(new.length)
                }
            }
        }
        index.isEncrypted = false
        index.dataLength = length
        dataLength = length
        indexLength = UInt64(Self.selfContained(index, relocations).encoded().count)
        modified = UInt64(max(0, reader.index.takenAt.seconds))
        self.store = store
        self.location = location
        self.reader = reader
        self.description = description
        self.document = document
        state = Mutex(
            State(
                pieces: pieces[...],
                index: index,
                relocations: relocations,
                digest: try RunningDigest(),
                buffers: try reader.makeBuffers()
            )
        )
        var total = UInt64(TarHeader.end.count)
        let sumsLength = ArchiveEntry.allCases.dropLast().reduce(0) { $0 + 64 + 2 + $1.rawValue.utf8.count + 1 }
        for size in [UInt64(description.count), UInt64(document.count), length, indexLength, UInt64(sumsLength)] {
            total += UInt64(TarHeader.blockBytes) + size + UInt64(TarHeader.padding(after: size))
        }
        byteCount = total
    }

    deinit { store.endReading(location) }

    /// Returns the next 256 KiB or less of the tar; empty at the end.
    ///
    /// - Throws: `ImageStoreError` with code `damaged` if a region is corrupt.
    package func next() async throws -> [UInt8] {
        try await WorkerThreads.run { [self] cancellation in
            try state.withLock { state in
                while state.pending.count < Self.pieceBytes, state.entryIndex <= ArchiveEntry.allCases.count {
                    try cancellation.check()
                    try advance(&state)
                }
                let piece = Array(state.pending.prefix(Self.pieceBytes))
                state.pending.removeFirst(piece.count)
                return piece
            }
        }
    }

    private func advance(_ state: inout State) throws {
        guard state.entryIndex < ArchiveEntry.allCases.count else {
            state.pending += TarHeader.end
            state.entryIndex += 1
            return
        }
        let entry = ArchiveEntry.allCases[state.entryIndex]
        switch entry {
        case .description: try add(entry, description, &state)
        case .job: try add(entry, document, &state)
        case .data: try addData(&state)
        case .index: try add(entry, Self.selfContained(state.index, state.relocations).encoded(), &state)
        case .sums: try add(entry, Array(state.sums.utf8), &state)
        }
    }

    private func add(_ entry: ArchiveEntry, _ bytes: [UInt8], _ state: inout State) throws {
        state.pending += header(entry, UInt64(bytes.count))
        state.digest.update(bytes)
        state.pending += bytes
        try end(entry, size: UInt64(bytes.count), &state)
    }

    private func addData(_ state: inout State) throws {
        if !state.hasBegunData {
            state.hasBegunData = true
            state.pending += header(.data, dataLength)
            let dataHeader = DataFileHeader(of: state.index).encoded()
            state.digest.update(dataHeader)
            state.pending += dataHeader
        }
        guard let next = state.pieces.popFirst() else { return try end(.data, size: dataLength, &state) }
        let region = (next.region, reader.index.files[next.file])
        let packed = unsafe Array(try reader.packed(next.extent, of: region, with: state.buffers))
        state.digest.update(packed)
        state.pending += packed
        state.relocations[next.extent]?.checksum = XXHash64.hash(packed.span)
    }

    /// Rewrites an index so that it refers only to the tar's own data file.
    private static func selfContained(_ index: ImageIndex, _ relocations: [StoredExtent: StoredExtent]) -> ImageIndex {
        var index = index
        for file in index.files.indices {
            index.files[file].regions = index.files[file].regions.map { $0.relocated { relocations[$0] } ?? $0 }
        }
        index.sources = []
        return index
    }

    private func header(_ entry: ArchiveEntry, _ size: UInt64) -> [UInt8] {
        TarHeader(name: entry.rawValue, size: size, modified: modified).encoded()
    }

    private func end(_ entry: ArchiveEntry, size: UInt64, _ state: inout State) throws {
        state.pending += [UInt8](repeating: 0, count: TarHeader.padding(after: size))
        state.sums += "\(state.digest.text())  \(entry.rawValue)\n"
        state.digest = try RunningDigest()
        state.entryIndex += 1
    }
}
