package import Checkpointing
package import ClusterModel
internal import Digests
internal import Glibc
internal import LinuxSystem
internal import Synchronization

extension ImageStore {
    /// The spool folder for archives that are being imported; cleared when the store opens.
    var importSpool: String { "\(folder)/.arrivals" }

    /// Starts receiving a tar that `export` wrote, in this or another cluster.
    package func receiveArchive() async throws -> ArchivedImage {
        try await WorkerThreads.run { _ in try ArchivedImage(self) }
    }
}

/// An exported checkpoint that is being received; it is untrusted until `finish` has verified its checksums.
package final class ArchivedImage: Sendable {
    private struct State {
        /// The partial header block, or the partial content of a small file.
        var buffer: [UInt8] = []
        var entry: ArchiveEntry?
        /// The remaining bytes of the current file.
        var remainingBytes: UInt64 = 0
        var padding = 0
        var size: UInt64 = 0
        var expected = ArchiveEntry.allCases[...]
        var files: [ArchiveEntry: [UInt8]] = [:]
        var digest: RunningDigest
        var sums: [ArchiveEntry: String] = [:]
        var written: UInt64 = 0
        var zeroBlocks = 0
        var index: ImageIndex?
    }

    private let store: ImageStore
    private let spool: String
    private let data: PositionedFile
    private let state: Mutex<State>

    fileprivate init(_ store: ImageStore) throws {
        self.store = store
        var generator = SystemRandomNumberGenerator()
        spool = "\(store.importSpool)/\(String(generator.next() as UInt64, radix: 16))"
        do {
            if !FileSystem.exists(store.importSpool) { try FileSystem.createFolder(store.importSpool, mode: 0o700) }
            try FileSystem.createFolder(spool, mode: 0o700)
            data = try PositionedFile("\(spool)/data", O_RDWR | O_CREAT | O_EXCL)
        } catch {
            throw ImageStoreError.system(error, doing: "The checkpoint was not imported")
        }
        state = Mutex(State(digest: try RunningDigest()))
    }

    deinit { bestEffort("remove a spooled archive") { try FileSystem.removeAll(spool) } }

    private static func invalidArchive(_ what: String) -> ImageStoreError {
        ImageStoreError(.damaged, "This is not a checkpoint that can be imported: \(what).")
    }

    // MARK: Receiving

    /// Parses the next bytes of the archive.
    ///
    /// - Throws: `ImageStoreError`: `damaged` for an invalid archive, `noSpace` if the disk is too full.
    package func write(_ bytes: [UInt8]) async throws {
        try await WorkerThreads.run { [self] _ in
            try state.withLock { state in
                var rest = bytes[...]
                while !rest.isEmpty { try parse(&rest, &state) }
            }
        }
    }

    private func parse(_ bytes: inout ArraySlice<UInt8>, _ state: inout State) throws {
        if state.remainingBytes > 0 {
            let piece = Array(bytes.prefix(Int(min(state.remainingBytes, UInt64(bytes.count)))))
            bytes = bytes.dropFirst(piece.count)
            state.remainingBytes -= UInt64(piece.count)
            try appendContent(piece, &state)
            if state.remainingBytes == 0 { try endFile(&state) }
        } else if state.padding > 0 {
            let count = min(state.padding, bytes.count)
            bytes = bytes.dropFirst(count)
            state.padding -= count
        } else {
            let piece = bytes.prefix(TarHeader.blockBytes - state.buffer.count)
            bytes = bytes.dropFirst(piece.count)
            state.buffer += piece
            guard state.buffer.count == TarHeader.blockBytes else { return }
            let block = state.buffer
            state.buffer = []
            try beginFile(block, &state)
        }
    }

    private func beginFile(_ block: [UInt8], _ state: inout State) throws {
        let header: TarHeader?
        do throws(TarError) { header = try TarHeader.decode(block) } catch {
            throw Self.invalidArchive(error.description)
        }
        guard let header else {
            state.zeroBlocks += 1
            return
        }
        guard state.zeroBlocks == 0, let next = state.expected.first else {
            throw Self.invalidArchive("'\(header.name)' follows the end of the archive")
        }
        guard header.name == next.rawValue else {
            throw Self.invalidArchive(
                next == .description
                    ? "it begins with '\(header.name)' and not with '\(next.rawValue)', so 'godwit checkpoint export' did not write it"
                    : "it has '\(header.name)' where '\(next.rawValue)' was expected"
            )
        }
        if let limit = next.byteLimit, header.size > limit {
            throw Self.invalidArchive("its '\(header.name)' has \(header.size) bytes, and at most \(limit) are allowed")
        }
        if next == .data { try checkSpace(for: header.size) }
        state.expected.removeFirst()
        state.entry = next
        state.remainingBytes = header.size
        state.size = header.size
        if header.size == 0 { try endFile(&state) }
    }

    private func checkSpace(for size: UInt64) throws {
        let available = try FileSystem.space(at: store.folder).available
        let needed = ByteCount.bytes(Int64(clamping: min(size, ImageIndex.byteLimit) * 2)) + .kibibytes(64)
        guard available < needed + store.configuration.reserve else { return }
        throw ImageStoreError(
            .noSpace,
            "Importing this checkpoint needs \(needed) in \(store.folder) for a while, but \(available) are "
                + "free and \(store.configuration.reserve) of them are reserved."
        )
    }

    private func appendContent(_ piece: [UInt8], _ state: inout State) throws {
        state.digest.update(piece)
        guard state.entry == .data else {
            state.buffer += piece
            return
        }
        do { try unsafe piece.withUnsafeBytes { try unsafe data.write($0, at: state.written) } } catch let error
            as SystemError
        { throw ImageStoreError.system(error, doing: "The checkpoint was not imported") }
        state.written += UInt64(piece.count)
    }

    private func endFile(_ state: inout State) throws {
        guard let entry = state.entry else { return }
        state.sums[entry] = state.digest.text()
        state.digest = try RunningDigest()
        state.files[entry] = state.buffer
        state.buffer = []
        state.entry = nil
        state.padding = TarHeader.padding(after: state.size)
    }

    // MARK: Verifying and storing

    /// The metadata of a complete archive.
    package struct Content: Sendable, Equatable {
        /// The checkpoint's description, as JSON.
        package var description: [UInt8]
        /// The job's specification, as JSON.
        package var document: [UInt8]
        /// The catalog record of the original checkpoint.
        package var record: CheckpointRecord

        package init(description: [UInt8], document: [UInt8], record: CheckpointRecord) {
            self.description = description
            self.document = document
            self.record = record
        }
    }

    /// Checks that the archive is complete and consistent; `adopt` verifies the individual regions.
    ///
    /// - Throws: `ImageStoreError` with code `damaged`, which says what is wrong.
    package func finish() async throws -> Content {
        try await WorkerThreads.run { [self] _ in
            try state.withLock { state in
                guard state.expected.isEmpty, state.entry == nil, let sums = state.files[.sums],
                    let description = state.files[.description], let document = state.files[.job],
                    let encoded = state.files[.index]
                else {
                    let missing = state.entry ?? state.expected.first ?? .sums
                    throw Self.invalidArchive("it ends before its '\(missing.rawValue)' does, so it was cut off")
                }
                try verifyChecksums(String(decoding: sums, as: UTF8.self), state)
                let index: ImageIndex
                do throws(ImageIndexError) { index = try ImageIndex.decode(encoded.span) } catch {
                    throw Self.invalidArchive("\(error)")
                }
                guard !index.isEncrypted, index.sources.isEmpty, index.dataLength == state.written else {
                    throw Self.invalidArchive("its index and its data do not belong together")
                }
                let file = try PositionedFile("\(spool)/index", O_WRONLY | O_CREAT | O_TRUNC)
                try unsafe encoded.withUnsafeBytes { try unsafe file.write($0, at: 0) }
                state.index = index
                return Content(description: description, document: document, record: CheckpointRecord(index))
            }
        }
    }

    private func verifyChecksums(_ text: String, _ state: State) throws {
        let lines = text.split(separator: "\n").map { $0.split(separator: " ", maxSplits: 1) }
        for entry in ArchiveEntry.allCases.dropLast() {
            let line = lines.first { $0.count == 2 && $0[1].drop { $0 == " " || $0 == "*" } == entry.rawValue }
            guard let line else { throw Self.invalidArchive("it has no checksum for '\(entry.rawValue)'") }
            guard state.sums[entry] == String(line[0]) else {
                throw Self.invalidArchive("its '\(entry.rawValue)' does not match its checksum")
            }
        }
    }

    /// Stores the archive durably as a local job's checkpoint, verified and encrypted with this cluster's key.
    package func adopt(
        as job: JobID,
        _ generation: CheckpointGeneration,
        incarnation: Incarnation
    ) async throws -> CheckpointRecord {
        let location = try store.location(job, generation)
        return try await WorkerThreads.run { [self] cancellation in
            guard let index = state.withLock({ $0.index }) else {
                throw ImageStoreError(.unsuitable, "The archive is incomplete.")
            }
            return try store.withWriteLock(location) {
                guard !FileSystem.exists(location.path) else {
                    throw ImageStoreError(
                        .alreadyExists,
                        "Job \(job) already has a checkpoint \(generation); generations are never written twice."
                    )
                }
                do {
                    try FileSystem.removeAll(location.partialPath)
                    try store.makeFolders(for: location)
                    let record = try rewrite(index, to: location, incarnation: incarnation, cancellation)
                    try store.publish(location)
                    return record
                } catch {
                    bestEffort("remove a failed import", of: job) { try FileSystem.removeAll(location.path) }
                    store.discardPartial(location)
                    guard let error = error as? SystemError else { throw error }
                    throw ImageStoreError.system(error, doing: "The checkpoint was not imported")
                }
            }
        }
    }

    private func rewrite(
        _ old: ImageIndex,
        to location: CheckpointLocation,
        incarnation: Incarnation,
        _ cancellation: CancellationFlag
    ) throws -> CheckpointRecord {
        let origin = CheckpointLocation(job: old.job, generation: old.generation, path: spool)
        let reader: ImageReader
        do { reader = try ImageReader(origin, keychain: store.keychain) } catch let error as ImageStoreError
            where error.code == .damaged
        {
            throw Self.invalidArchive("its data and its index belong to different checkpoints")
        }
        let encryption = try store.keychain.newest(for: location.job).map { try CheckpointEncryption($0) }
        let cipher = try encryption?.cipher()
        let buffers = try reader.makeBuffers()
        var index = old
        index.job = location.job
        index.generation = location.generation
        index.incarnation = incarnation
        index.isEncrypted = encryption != nil
        let file = try PositionedFile("\(location.partialPath)/data", O_RDWR | O_CREAT | O_EXCL)
        try file.setMode(0o600)
        let header = DataFileHeader(of: index).encoded()
        try unsafe header.withUnsafeBytes { try unsafe file.write($0, at: 0) }
        var offset = UInt64(header.count)
        var relocations: [StoredExtent: StoredExtent] = [:]
        for number in old.files.indices {
            for region in old.files[number].regions.indices {
                for extent in old.files[number].regions[region].extents where relocations[extent] == nil {
                    try cancellation.check()
                    var bytes: [UInt8]
                    do {
                        // Decompress too, so that corruption is found now instead of during a restore.
                        _ = unsafe try reader.content(of: extent, in: (region, old.files[number]), with: buffers)
                        bytes = unsafe Array(try reader.packed(extent, of: (region, old.files[number]), with: buffers))
                    } catch let error as ImageStoreError where error.code == .damaged {
                        throw Self.invalidArchive("region \(region) of \(old.files[number].name) in it is damaged")
                    }
                    if let cipher {
                        bytes += [UInt8](repeating: 0, count: ImageIndex.authTagBytes)
                        try unsafe bytes.withUnsafeMutableBytes {
                            try unsafe cipher.encrypt($0, nonce: CheckpointEncryption.nonce(at: offset))
                        }
                    }
                    try unsafe bytes.withUnsafeBytes { try unsafe file.write($0, at: offset) }
                    var new = extent
                    new.offset = offset
                    new.length = UInt32(bytes.count)
                    new.checksum = XXHash64.hash(bytes.span)
                    relocations[extent] = new
                    offset += UInt64(bytes.count)
                }
                index.files[number].regions[region] =
                    old.files[number].regions[region].relocated { relocations[$0] } ?? old.files[number].regions[region]
            }
        }
        index.dataLength = offset
        try file.synchronize()
        let encoded = try encryption?.encrypted(index: index) ?? index.encoded()
        let indexFile = try PositionedFile("\(location.partialPath)/index", O_WRONLY | O_CREAT | O_EXCL)
        try indexFile.setMode(0o600)
        try unsafe encoded.withUnsafeBytes { try unsafe indexFile.write($0, at: 0) }
        try indexFile.synchronize()
        try FileSystem.synchronizeFolder(of: indexFile.path)
        var record = CheckpointRecord(index)
        record.seal = try encryption.map {
            ImageEncryptionInfo(key: $0.keyNumber, digest: try CheckpointEncryption.digest(of: encoded))
        }
        record.storedBytes = record.storedBytes + .bytes(Int64(encoded.count))
        return record
    }
}
