package import Checkpointing
internal import ClusterModel
internal import Glibc
internal import LinuxSystem
internal import Synchronization

extension ImageStore {
    /// Compresses a dump's images and layer archive, and stores them durably as a new checkpoint generation.
    ///
    /// The source files are left in place. On an error the new generation is removed, and earlier ones are unchanged.
    ///
    /// With `sharing`, regions that the job's newest good generation also has are not stored again. The new generation
    /// hard-links the older data files, so either generation can be removed independently.
    ///
    /// `onGrowing` is called on a worker thread once ``growing(_:_:)`` can serve the data, and only for an encrypted
    /// checkpoint.
    package func store(
        _ source: ImageSource,
        sharing: Bool = false,
        onGrowing: @escaping @Sendable () -> Void = {}
    ) async throws -> CheckpointRecord {
        let location = try location(source.job, source.generation)
        let began = ContinuousClock.now
        return try await WorkerThreads.run { cancellation in
            try self.withWriteLock(location) {
                try self.storeBlocking(
                    source,
                    sharing: sharing,
                    at: location,
                    began: began,
                    cancellation: cancellation,
                    onGrowing: onGrowing
                )
            }
        }
    }

    private func storeBlocking(
        _ source: ImageSource,
        sharing: Bool,
        at location: CheckpointLocation,
        began: ContinuousClock.Instant,
        cancellation: CancellationFlag,
        onGrowing: () -> Void
    ) throws -> CheckpointRecord {
        guard !FileSystem.exists(location.path) else {
            throw ImageStoreError(
                .alreadyExists,
                "Job \(location.job) already has a checkpoint \(location.generation); generations are never written twice."
            )
        }
        let files = try SourceFile.scan(source)
        try checkSpace(for: files, job: source.job)
        try FileSystem.removeAll(location.partialPath)
        do {
            try makeFolders(for: location)
            try observer?(.partialCreated)
            let base = sharing ? try sharedBase(of: source, files, for: location) : nil
            let writer = try ImageWriter(store: self, source: source, location: location, files: files, base: base)
            if let image = writer.growing {
                growingImages.withLock { $0[location] = image }
                onGrowing()
            }
            let record = try writer.write(began: began, cancellation: cancellation)
            try publish(location)
            endGrowing(location, isComplete: true)
            return record
        } catch {
            endGrowing(location, isComplete: false)
            // A cleanup error must not hide the original one.
            bestEffort("remove a failed checkpoint", of: location.job) { try FileSystem.removeAll(location.path) }
            discardPartial(location)
            guard let error = error as? SystemError else { throw error }
            throw ImageStoreError.system(
                error,
                doing: "Checkpoint \(location.generation) of job \(location.job) was not stored"
            )
        }
    }

    func publish(_ location: CheckpointLocation) throws {
        guard unsafe rename(location.partialPath, location.path) == 0 else {
            throw SystemError.last("rename to \(location.path)", location.partialPath)
        }
        try observer?(.renamed)
        try FileSystem.synchronizeFolder(of: location.path)
        try observer?(.published)
    }

    /// Throws if the checkpoint is unlikely to fit.
    ///
    /// The estimate assumes the job's last compression ratio, or 50 % for its first checkpoint.
    private func checkSpace(for files: [SourceFile], job: JobID) throws {
        let data = Double(files.reduce(0) { $0 + $1.dataBytes })
        let last = try readRecords(of: job).last { $0.state == .complete && $0.rawBytes > .zero }
        let ratio = last.map { min(1, 1.1 * Double($0.storedBytes.rawValue) / Double($0.rawBytes.rawValue)) } ?? 0.5
        let needed = ByteCount.bytes(Int64(data * ratio)) + .kibibytes(64)
        let available = try FileSystem.space(at: folder).available
        guard available < needed + configuration.reserve else { return }
        let usedBytes = try listJobs().flatMap { try readRecords(of: $0) }.reduce(ByteCount.zero) {
            $0 + $1.storedBytes
        }
        throw ImageStoreError(
            .noSpace,
            "A checkpoint of job \(job) needs about \(needed) in \(folder), but \(available) are free and "
                + "\(configuration.reserve) of them are reserved. Free space on that disk, or keep fewer generations: "
                + "checkpoints there take \(usedBytes)."
        )
    }
}

/// Writes data and index of one generation into its partial folder.
private final class ImageWriter: Sendable {
    /// Consecutive regions of one file: few enough to balance the threads, but enough to save system calls.
    private struct Chunk: Sendable {
        var file: Int
        var first: UInt64
        var count: Int
    }

    /// One thread's codec, cipher, and input and output buffers.
    @safe private final class ThreadBuffers {
        let codec: RegionCodec
        let cipher: ImageCipher?
        let deduplicator: PageDeduplicator?
        let input: UnsafeMutableRawBufferPointer
        let output: UnsafeMutableRawBufferPointer

        init(_ configuration: ImageStoreConfiguration, encryption: CheckpointEncryption?, base: SharedBase?) throws {
            cipher = try encryption?.cipher()
            deduplicator = try base.map(PageDeduplicator.init)
            codec = try RegionCodec(
                acceleration: configuration.acceleration,
                contentHashes: configuration.contentHashes
            )
            unsafe input = .allocate(byteCount: ImageIndex.regionBytes, alignment: 4096)
            unsafe output = .allocate(
                byteCount: chunkRegions * (ImageIndex.regionBytes + ImageIndex.authTagBytes),
                alignment: 4096
            )
        }

        deinit {
            unsafe input.deallocate()
            unsafe output.deallocate()
        }
    }

    private static let chunkRegions = 8
    private let store: ImageStore
    private let source: ImageSource
    private let location: CheckpointLocation
    private let files: [SourceFile]
    private let data: PositionedFile
    /// The checkpoint's encryption; nil if the cluster has no checkpoint key.
    private let encryption: CheckpointEncryption?
    /// The view for concurrent readers; nil for an unencrypted checkpoint.
    let growing: GrowingImage?
    /// The earlier generation to deduplicate against.
    private let base: SharedBase?
    private let dataEnd = Atomic(UInt64(DataFileHeader.length))
    private let regions: Mutex<[[ImageRegion]]>

    init(
        store: ImageStore,
        source: ImageSource,
        location: CheckpointLocation,
        files: [SourceFile],
        base: SharedBase?
    ) throws {
        self.base = base
        self.store = store
        self.source = source
        self.location = location
        self.files = files
        encryption = try store.keychain.newest(for: location.job).map { try CheckpointEncryption($0) }
        regions = Mutex(Array(repeating: [], count: files.count))
        data = try PositionedFile("\(location.partialPath)/data", O_RDWR | O_CREAT | O_EXCL)
        try data.setMode(0o600)
        growing = encryption == nil ? nil : GrowingImage(data)
        try store.observer?(.dataCreated)
    }

    func write(began: ContinuousClock.Instant, cancellation: CancellationFlag) throws -> CheckpointRecord {
        let header = DataFileHeader(
            job: source.job,
            incarnation: source.incarnation,
            generation: source.generation,
            takenAt: source.takenAt
        ).encoded()
        try unsafe header.withUnsafeBytes { try unsafe data.write($0, at: 0) }
        growing?.didWrite(0..<UInt64(DataFileHeader.length))
        let configuration = store.configuration
        try SharedWork(chunks(), cancellation: cancellation).forEach(
            threads: configuration.workerThreads,
            niceness: configuration.niceness,
            make: { [encryption, base] in try ThreadBuffers(configuration, encryption: encryption, base: base) },
            { buffers, chunk in try self.store(chunk, with: buffers) }
        )
        try data.synchronize()
        try store.observer?(.dataSynchronized)
        let index = try makeIndex(total: source.elapsed + began.duration(to: .now))
        let bytes = try encryption?.encrypted(index: index) ?? index.encoded()
        try writeIndex(bytes)
        var record = CheckpointRecord(index)
        record.seal = try encryption.map {
            ImageEncryptionInfo(key: $0.keyNumber, digest: try CheckpointEncryption.digest(of: bytes))
        }
        record.storedBytes = record.storedBytes + .bytes(Int64(bytes.count))
        return record
    }

    private func chunks() -> [Chunk] {
        files.indices.flatMap { file in
            files[file].regions.flatMap { run in
                stride(from: run.lowerBound, to: run.upperBound, by: Self.chunkRegions).map { first in
                    Chunk(file: file, first: first, count: Int(min(UInt64(Self.chunkRegions), run.upperBound - first)))
                }
            }
        }
    }

    private func store(_ chunk: Chunk, with buffers: ThreadBuffers) throws {
        let file = files[chunk.file]
        let openFile = try PositionedFile(file.path, O_RDONLY)
        let sealBytes = buffers.cipher == nil ? 0 : ImageIndex.authTagBytes
        var newRegions: [ImageRegion] = []
        var reusedRegions: [ImageRegion] = []
        var length = 0
        for number in chunk.first..<chunk.first + UInt64(chunk.count) {
            let offset = number * SourceFile.regionBytes
            let rawLength = Int(min(SourceFile.regionBytes, file.size - offset))
            let raw = unsafe UnsafeMutableRawBufferPointer(rebasing: buffers.input[..<rawLength])
            guard try unsafe openFile.read(raw, at: offset) == rawLength else {
                throw ImageStoreError(.unsuitable, "\(file.path) became shorter while it was being stored.")
            }
            var parts: [RegionPart] = []
            let encoded = unsafe buffers.codec.encode(
                UnsafeRawBufferPointer(raw),
                into: UnsafeMutableRawBufferPointer(rebasing: buffers.output[length...]),
                isKnown: { base?.regions[$0] != nil },
                knownPages: { nonzeroPages in
                    parts =
                        unsafe buffers.deduplicator?.parts(
                            of: UnsafeRawBufferPointer(raw),
                            nonzeroPages,
                            file.name,
                            offset
                        )
                        ?? []
                    return parts.reduce(0) { $0 | $1.pages }
                }
            )
            if encoded.encoding == .zero { continue }
            if encoded.isDuplicate, var known = encoded.contentHash.flatMap({ base?.regions[$0] }) {
                known.rawOffset = offset
                known.rawLength = UInt64(rawLength)
                reusedRegions.append(known)
                continue
            }
            var region = ImageRegion(rawOffset: offset, rawLength: UInt64(rawLength))
            region.pages = encoded.pages
            region.contentHash = encoded.contentHash
            guard encoded.storedPages != 0 else {
                region.encoding = .composed
                region.parts = parts
                reusedRegions.append(region)
                continue
            }
            let extent = StoredExtent(
                source: 0,
                offset: UInt64(length),
                length: UInt32(encoded.storedLength + sealBytes),
                encoding: encoded.encoding,
                contentLength: UInt32(
                    ImageRegion.presentBytes(pages: encoded.storedPages, rawLength: UInt64(rawLength))
                ),
                checksum: encoded.checksum
            )
            if parts.isEmpty {
                region.encoding = extent.encoding
                region.storedOffset = extent.offset
                region.storedLength = extent.length
                region.checksum = extent.checksum
            } else {
                parts.append(RegionPart(extent: extent, extentPages: extent.allPages, pages: encoded.storedPages))
                region.encoding = .composed
                region.parts = parts
            }
            newRegions.append(region)
            length += Int(extent.length)
        }
        if !reusedRegions.isEmpty { regions.withLock { $0[chunk.file] += reusedRegions } }
        guard length > 0 else { return }
        let start = dataEnd.wrappingAdd(UInt64(length), ordering: .relaxed).oldValue
        for index in newRegions.indices {
            let placed = try newRegions[index].relocated { extent throws -> StoredExtent? in
                guard extent.source == 0 else { return extent }
                var extent = extent
                // An extent's offset is its nonce, so the extent can be encrypted only now that its offset in the data
                // file is known.
                if let cipher = buffers.cipher {
                    let first = Int(extent.offset)
                    let count = Int(extent.length)
                    let stored = unsafe UnsafeMutableRawBufferPointer(rebasing: buffers.output[first..<first + count])
                    try unsafe cipher.encrypt(stored, nonce: CheckpointEncryption.nonce(at: start + extent.offset))
                    extent.checksum = unsafe XXHash64.hash(UnsafeRawBufferPointer(stored))
                }
                extent.offset += start
                return extent
            }
            if let placed { newRegions[index] = placed }
        }
        try unsafe data.write(UnsafeRawBufferPointer(rebasing: buffers.output[..<length]), at: start)
        growing?.didWrite(start..<start + UInt64(length))
        regions.withLock { $0[chunk.file] += newRegions }
        try store.observer?(.dataWritten(end: start + UInt64(length)))
    }

    /// Builds the index, and removes the links to earlier data files that it does not refer to.
    private func makeIndex(total: Duration) throws -> ImageIndex {
        var stored = regions.withLock { $0 }
        var sources: [DataSource] = []
        if let base {
            let used = Set(stored.joined().lazy.flatMap(\.extents).map(\.source))
            var numbers: [UInt16: UInt16] = [0: 0]
            for (index, source) in base.sources.enumerated() {
                guard used.contains(UInt16(index + 1)) else {
                    try FileSystem.removeAll(location.partial.dataPath(of: source.generation))
                    continue
                }
                sources.append(source)
                numbers[UInt16(index + 1)] = UInt16(sources.count)
            }
            for file in stored.indices {
                stored[file] = stored[file].compactMap { region in
                    region.relocated { extent in
                        var extent = extent
                        extent.source = numbers[extent.source] ?? 0
                        return extent
                    }
                }
            }
        }
        var index = ImageIndex(
            job: source.job,
            incarnation: source.incarnation,
            generation: source.generation,
            takenAt: source.takenAt,
            cpuTime: source.cpuTime,
            frozenDuration: source.frozenTime,
            totalDuration: total,
            dataLength: dataEnd.load(ordering: .relaxed),
            files: files.indices.map { index in
                let file = files[index]
                return ImageFile(
                    name: file.name,
                    kind: file.kind,
                    mode: file.mode,
                    size: file.size,
                    regions: Self.fillingGaps(stored[index].sorted { $0.rawOffset < $1.rawOffset }, size: file.size)
                )
            },
            isEncrypted: encryption != nil
        )
        index.sources = sources
        return index
    }

    /// The stored regions with zeros in between, so that they cover the file.
    private static func fillingGaps(_ stored: [ImageRegion], size: UInt64) -> [ImageRegion] {
        var all: [ImageRegion] = []
        var at: UInt64 = 0
        for region in stored {
            if region.rawOffset > at { all.append(ImageRegion(rawOffset: at, rawLength: region.rawOffset - at)) }
            all.append(region)
            at = region.rawOffset + region.rawLength
        }
        if at < size { all.append(ImageRegion(rawOffset: at, rawLength: size - at)) }
        return all
    }

    private func writeIndex(_ bytes: [UInt8]) throws {
        let file = try PositionedFile("\(location.partialPath)/index", O_WRONLY | O_CREAT | O_EXCL)
        try file.setMode(0o600)
        try unsafe bytes.withUnsafeBytes { try unsafe file.write($0, at: 0) }
        try store.observer?(.indexWritten)
        try file.synchronize()
        try store.observer?(.indexSynchronized)
        try FileSystem.synchronizeFolder(of: file.path)
        try store.observer?(.partialSynchronized)
    }
}
