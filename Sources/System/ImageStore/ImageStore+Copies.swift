package import Checkpointing
package import ClusterModel
internal import Glibc
internal import LinuxSystem
internal import Synchronization

// A checkpoint is copied between nodes as the raw bytes of its encrypted files. The receiver verifies them with the
// unencrypted outline of the index (a copy without content hashes), and can read them only with the job's key.
extension ImageStore {
    /// Opens a checkpoint for sending to another node; it cannot be removed until the result is released.
    ///
    /// Data that it shares with earlier generations is sent too, unless the receiver holds it already.
    ///
    /// - Throws: `ImageStoreError` with code `unsuitable` if the checkpoint is not encrypted.
    package func openOutgoing(
        _ job: JobID,
        _ generation: CheckpointGeneration,
        held: [CheckpointGeneration] = []
    ) async throws -> OutgoingImage {
        let location = try location(job, generation)
        return try await WorkerThreads.run { _ in
            try self.beginReading(location)
            do { return try OutgoingImage(self, location, held: Set(held)) } catch {
                self.endReading(location)
                throw error
            }
        }
    }

    /// Starts receiving a copy of a checkpoint that another node has stored, or is still writing.
    ///
    /// With `sharing`, local data of earlier generations is reused. Data that arrives before its index is accepted only
    /// while all incoming copies together fit in `spaceLimit`. With a nil limit, only the free disk space restricts
    /// them.
    package func openIncoming(
        _ job: JobID,
        _ generation: CheckpointGeneration,
        sharing: Bool = true,
        spaceLimit: ByteCount? = nil
    ) async throws -> IncomingImage {
        let location = try location(job, generation)
        return try await WorkerThreads.run { _ in
            try self.beginWriting(location)
            do { return try IncomingImage(self, location, sharing: sharing, spaceLimit: spaceLimit) } catch {
                self.endWriting(location)
                throw error
            }
        }
    }
}

/// A checkpoint that is being sent to another node in its stored form.
package final class OutgoingImage: Sendable {
    /// The key number and the digest of the index.
    package let seal: ImageEncryptionInfo
    /// The index file.
    package let index: [UInt8]
    /// The total length of the data files, which are sent concatenated.
    package let dataLength: UInt64
    private let store: ImageStore
    private let location: CheckpointLocation
    private let data: [(file: PositionedFile, range: Range<UInt64>)]

    fileprivate init(_ store: ImageStore, _ location: CheckpointLocation, held: Set<CheckpointGeneration>) throws {
        let reader = try ImageReader(location, keychain: store.keychain, orOutline: true)
        guard let seal = reader.seal else {
            throw ImageStoreError(
                .unsuitable,
                "Checkpoint \(location.generation) of job \(location.job) is not encrypted, so it stays on its node; "
                    + "the next one will be."
            )
        }
        guard !FileSystem.exists(location.damagePath) else {
            throw ImageStoreError(
                .damaged,
                (try? FileSystem.readText(location.damagePath)) ?? "It was marked as damaged."
            )
        }
        index = try FileSystem.read(location.indexPath, limit: 1 << 31)
        var files: [(file: PositionedFile, range: Range<UInt64>)] = []
        var end: UInt64 = 0
        for source in reader.index.sources where !held.contains(source.generation) {
            let file = try PositionedFile(location.dataPath(of: source.generation), O_RDONLY)
            files.append((file, end..<end + source.dataLength))
            end += source.dataLength
        }
        files.append((try PositionedFile(location.dataPath, O_RDONLY), end..<end + reader.index.dataLength))
        data = files
        dataLength = end + reader.index.dataLength
        self.store = store
        self.location = location
        self.seal = seal
    }

    deinit { store.endReading(location) }

    /// Reads up to `limit` bytes of the concatenated data files at `offset`; empty at the end.
    package func read(from offset: UInt64, limit: Int) async throws -> [UInt8] {
        try await WorkerThreads.run { [self] _ in
            guard let part = data.first(where: { $0.range.contains(offset) }) else { return [] }
            let count = Int(min(UInt64(limit), part.range.upperBound - offset))
            return try unsafe [UInt8](unsafeUninitializedCapacity: count) { buffer, filled in
                filled = try unsafe part.file.read(
                    UnsafeMutableRawBufferPointer(buffer),
                    at: offset - part.range.lowerBound
                )
            }
        }
    }
}

/// A copy that is being received; it becomes a checkpoint only after `finish` has verified every byte.
///
/// The checkpoint's own data may arrive before the index, provided that it arrives in order. This allows copying a
/// checkpoint that is still being written.
package final class IncomingImage: Sendable {
    private struct State {
        var index: [UInt8]?
        /// The data files to receive, with their ranges in the concatenated stream.
        var parts: [(file: PositionedFile, range: Range<UInt64>)] = []
        var dataLength: UInt64 { parts.last?.range.upperBound ?? 0 }
        var reusedBytes: UInt64 = 0
        /// The bytes of the checkpoint's own data that arrived before the index.
        var bytesBeforeIndex: UInt64 = 0
        var keptBytes: UInt64 = 0
        /// This copy's share of `ImageStore.incomingBytes`.
        var reservedBytes: UInt64 = 0
        var isFinished = false
    }
    private let store: ImageStore
    private let location: CheckpointLocation
    private let spaceLimit: ByteCount?
    private let data: PositionedFile
    private let state = Mutex(State())
    /// The bytes of shared data that were already on this node; valid after `begin`.
    package var reusedBytes: UInt64 { state.withLock { $0.reusedBytes } }
    /// The bytes that arrived before the index and need not be sent again; valid after `begin`.
    package var keptBytes: UInt64 { state.withLock { $0.keptBytes } }
    /// The generations whose data is already on this node.
    package let localGenerations: [CheckpointGeneration]

    fileprivate init(_ store: ImageStore, _ location: CheckpointLocation, sharing: Bool, spaceLimit: ByteCount?) throws
    {
        self.store = store
        self.location = location
        self.spaceLimit = spaceLimit
        guard !FileSystem.exists(location.path) else {
            throw ImageStoreError(
                .alreadyExists,
                "Job \(location.job) already has a checkpoint \(location.generation); generations are never written twice."
            )
        }
        do {
            try FileSystem.removeAll(location.partialPath)
            try store.makeFolders(for: location)
            data = try PositionedFile("\(location.partialPath)/data", O_RDWR | O_CREAT | O_EXCL)
            try data.setMode(0o600)
            localGenerations = sharing ? try store.linkKnownData(to: location) : []
        } catch {
            store.discardPartial(location)
            guard let error = error as? SystemError else { throw error }
            throw ImageStoreError.system(error, doing: Self.failureContext(location))
        }
    }

    deinit { end() }

    private static func failureContext(_ location: CheckpointLocation) -> String {
        "The copy of checkpoint \(location.generation) of job \(location.job) was not stored"
    }

    /// Verifies the index against the catalog's digest, checks the free space, and returns the length of the data.
    ///
    /// - Throws: `ImageStoreError`: `damaged` if the index does not match, `noSpace` if the disk is too full.
    package func begin(index bytes: [UInt8], seal: ImageEncryptionInfo) async throws -> UInt64 {
        try await WorkerThreads.run { [self] _ in
            guard try CheckpointEncryption.digest(of: bytes) == seal.digest else {
                throw ImageStoreError.damaged(location, "its index does not match the digest in the catalog")
            }
            let opened = try CheckpointEncryption.decrypt(
                index: bytes,
                of: location,
                keychain: store.keychain,
                orOutline: true
            )
            let index: ImageIndex
            do throws(ImageIndexError) { index = try ImageIndex.decode(opened.index.span) } catch {
                throw ImageStoreError.undecodable(location, error)
            }
            guard index.job == location.job, index.generation == location.generation else {
                throw ImageStoreError.damaged(
                    location,
                    "its index belongs to checkpoint \(index.generation) of job \(index.job)"
                )
            }
            guard state.withLock({ $0.bytesBeforeIndex }) <= index.dataLength else {
                throw ImageStoreError.damaged(
                    location,
                    "the data received before its index is longer than the index states"
                )
            }
            let needed = Set(index.sources.map(\.generation))
            for generation in localGenerations where !needed.contains(generation) {
                try FileSystem.removeAll(location.partial.dataPath(of: generation))
            }
            var parts: [(file: PositionedFile, range: Range<UInt64>)] = []
            var end: UInt64 = 0
            let missing = index.sources.filter { !localGenerations.contains($0.generation) }
            try checkSpace(for: missing.reduce(index.dataLength) { $0 + $1.dataLength })
            for source in missing {
                // A partly received file is not truncated, because every node sends identical bytes.
                let file = try PositionedFile(location.partial.dataPath(of: source.generation), O_RDWR | O_CREAT)
                try file.setMode(0o600)
                parts.append((file, end..<end + source.dataLength))
                end += source.dataLength
            }
            parts.append((data, end..<end + index.dataLength))
            let reusedBytes = index.sources.reduce(UInt64(0)) {
                localGenerations.contains($1.generation) ? $0 + $1.dataLength : $0
            }
            state.withLock { state in
                state.index = bytes
                state.parts = parts
                state.reusedBytes = reusedBytes
                // The stream begins with any missing data of earlier generations. The bytes received before the index
                // are therefore a prefix of the stream only if no such data is missing.
                state.keptBytes = missing.isEmpty ? state.bytesBeforeIndex : 0
                store.incomingBytes.withLock { $0 = $0 - state.reservedBytes + end + index.dataLength }
                state.reservedBytes = end + index.dataLength
            }
            return end + index.dataLength
        }
    }

    private func checkSpace(for length: UInt64) throws {
        let available = try FileSystem.space(at: store.folder).available
        let needed = ByteCount.bytes(Int64(clamping: length)) + .kibibytes(64)
        guard available < needed + store.configuration.reserve else { return }
        throw ImageStoreError(
            .noSpace,
            "A copy of checkpoint \(location.generation) of job \(location.job) needs \(needed) in \(store.folder), "
                + "but \(available) are free and \(store.configuration.reserve) of them are reserved."
        )
    }

    /// Writes received data, and rejects bytes beyond the length in the index.
    ///
    /// Before the index has arrived, the bytes must be the checkpoint's own data, in order.
    package func write(_ bytes: [UInt8], at offset: UInt64) async throws {
        try await WorkerThreads.run { [self] _ in
            let (hasBegun, parts, length) = state.withLock { ($0.index != nil, $0.parts, $0.dataLength) }
            guard hasBegun else { return try writeBeforeIndex(bytes, at: offset) }
            guard offset <= length, UInt64(bytes.count) <= length - offset else {
                throw ImageStoreError.damaged(location, "the received data is longer than its index states")
            }
            do {
                for (file, range) in parts {
                    let overlap = range.clamped(to: offset..<offset + UInt64(bytes.count))
                    guard !overlap.isEmpty else { continue }
                    let piece = Int(overlap.lowerBound - offset)..<Int(overlap.upperBound - offset)
                    try unsafe bytes.withUnsafeBytes {
                        try unsafe file.write(
                            UnsafeRawBufferPointer(rebasing: $0[piece]),
                            at: overlap.lowerBound - range.lowerBound
                        )
                    }
                }
            } catch let error as SystemError {
                throw ImageStoreError.system(error, doing: Self.failureContext(location))
            }
        }
    }

    /// Charges bytes that arrive before the index against the space limit.
    private func reserveSpace(_ byteCount: Int) throws {
        let fits = store.incomingBytes.withLock { incomingBytes in
            if let spaceLimit, incomingBytes + UInt64(byteCount) > UInt64(clamping: spaceLimit.rawValue) {
                return false
            }
            incomingBytes += UInt64(byteCount)
            return true
        }
        guard fits else {
            throw ImageStoreError(
                .noSpace,
                "The streamed copy of checkpoint \(location.generation) of job \(location.job) exceeds the "
                    + "\(spaceLimit ?? .zero) that is left for copies."
            )
        }
        state.withLock { $0.reservedBytes += UInt64(byteCount) }
    }

    private func writeBeforeIndex(_ bytes: [UInt8], at offset: UInt64) throws {
        guard state.withLock({ $0.bytesBeforeIndex }) == offset else {
            throw ImageStoreError.damaged(location, "data came out of order before its index")
        }
        // The total length is unknown, so check the space for each write.
        try checkSpace(for: UInt64(bytes.count))
        try reserveSpace(bytes.count)
        do { try unsafe bytes.withUnsafeBytes { try unsafe data.write($0, at: offset) } } catch let error as SystemError
        {
            throw ImageStoreError.system(error, doing: Self.failureContext(location))
        }
        state.withLock { $0.bytesBeforeIndex += UInt64(bytes.count) }
    }

    /// Verifies every region, flushes the copy, and publishes it.
    ///
    /// - Throws: `ImageStoreError` with code `damaged` if the received data is corrupt.
    package func finish() async throws -> CheckpointRecord {
        try await WorkerThreads.run { [self] cancellation in
            guard let index = state.withLock({ $0.index }) else {
                throw ImageStoreError(.unsuitable, "The copy's index has not arrived.")
            }
            do {
                let file = try PositionedFile("\(location.partialPath)/index", O_WRONLY | O_CREAT | O_TRUNC)
                try file.setMode(0o600)
                try unsafe index.withUnsafeBytes { try unsafe file.write($0, at: 0) }
                let reader = try ImageReader(location.partial, keychain: store.keychain, orOutline: true)
                try reader.decodeAll(into: nil, configuration: store.configuration, cancellation: cancellation)
                for (part, _) in state.withLock({ $0.parts }) { try part.synchronize() }
                try file.synchronize()
                try FileSystem.synchronizeFolder(of: file.path)
                try store.publish(location)
                end()
                var record = CheckpointRecord(reader.index)
                record.storedBytes = record.storedBytes + .bytes(Int64(index.count))
                record.seal = reader.seal
                return record
            } catch let error as SystemError {
                throw ImageStoreError.system(error, doing: Self.failureContext(location))
            }
        }
    }

    /// Unlocks the generation, and deletes the copy unless it was published.
    private func end() {
        let wasOpen = state.withLock { state in
            defer {
                state.isFinished = true
                state.reservedBytes = 0
            }
            store.incomingBytes.withLock { $0 -= state.reservedBytes }
            return !state.isFinished
        }
        guard wasOpen else { return }
        store.discardPartial(location)
        store.endWriting(location)
    }
}
