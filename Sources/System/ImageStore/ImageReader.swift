internal import Checkpointing
internal import ClusterModel
internal import Glibc
internal import LinuxSystem
internal import Synchronization

/// A stored checkpoint that is open for reading, with its index, headers and lengths verified.
final class ImageReader: Sendable {
    /// Regions of one file that a thread decodes as one work item.
    private struct Chunk: Sendable {
        var file: Int
        var regions: Range<Int>
    }

    /// One thread's codec, ciphers and buffers for reading regions.
    @safe final class ThreadBuffers {
        fileprivate let codec: RegionCodec
        /// The cipher of the checkpoint's own data, followed by those of the generations that it shares data with.
        fileprivate let ciphers: [ImageCipher?]
        fileprivate let stored: UnsafeMutableRawBufferPointer
        fileprivate let composed: UnsafeMutableRawBufferPointer

        fileprivate init(_ encryptions: [CheckpointEncryption?]) throws {
            codec = try RegionCodec()
            ciphers = try encryptions.map { try $0?.cipher() }
            unsafe stored = .allocate(byteCount: ImageIndex.regionBytes + ImageIndex.authTagBytes, alignment: 4096)
            unsafe composed = .allocate(byteCount: ImageIndex.regionBytes, alignment: 4096)
        }

        /// Verifies and decrypts stored bytes in place; nil if they are corrupt.
        fileprivate func packed(
            _ stored: UnsafeMutableRawBufferPointer,
            of extent: StoredExtent
        ) -> UnsafeRawBufferPointer? {
            guard unsafe XXHash64.hash(UnsafeRawBufferPointer(stored)) == extent.checksum else { return nil }
            guard let cipher = ciphers[Int(extent.source)] else { return UnsafeRawBufferPointer(stored) }
            guard unsafe cipher.decrypt(stored, nonce: CheckpointEncryption.nonce(at: extent.offset)) else {
                return nil
            }
            return unsafe UnsafeRawBufferPointer(rebasing: stored[..<(stored.count - ImageIndex.authTagBytes)])
        }

        deinit {
            unsafe stored.deallocate()
            unsafe composed.deallocate()
        }
    }

    let index: ImageIndex
    /// The key number and index digest; nil for an unencrypted checkpoint.
    let seal: ImageEncryptionInfo?
    /// The encryption of the checkpoint's own data; nil if it is unencrypted, or this node lacks the key.
    let encryption: CheckpointEncryption?
    let location: CheckpointLocation
    /// The checkpoint's own data file, followed by the files that it shares with earlier generations.
    private let data: [PositionedFile]
    private let encryptions: [CheckpointEncryption?]

    /// The largest accepted index; 2 GiB would describe terabytes of images.
    private static let indexByteLimit = 1 << 31

    /// Opens a checkpoint.
    ///
    /// With `orOutline`, a checkpoint whose key is missing is opened through the outline of its index (an unencrypted
    /// copy without content hashes), which allows only verification.
    init(_ location: CheckpointLocation, keychain: CheckpointKeychain, orOutline: Bool = false) throws {
        self.location = location
        var bytes: [UInt8]
        do throws(SystemError) {
            bytes = try FileSystem.read(location.indexPath, limit: Self.indexByteLimit)
        } catch {
            throw Self.readError(location, error)
        }
        if CheckpointEncryption.isEncrypted(bytes) {
            let digest = try CheckpointEncryption.digest(of: bytes)
            let opened = try CheckpointEncryption.decrypt(
                index: bytes,
                of: location,
                keychain: keychain,
                orOutline: orOutline
            )
            encryption = opened.encryption
            bytes = opened.index
            seal = ImageEncryptionInfo(key: opened.key, digest: digest)
        } else {
            encryption = nil
            seal = nil
        }
        do throws(ImageIndexError) { index = try ImageIndex.decode(bytes.span) } catch {
            throw ImageStoreError.undecodable(location, error)
        }
        guard index.isEncrypted == (seal != nil) else {
            throw ImageStoreError.damaged(location, "only one of its index and its data is encrypted")
        }
        guard index.job == location.job, index.generation == location.generation else {
            throw ImageStoreError.damaged(
                location,
                "its index belongs to checkpoint \(index.generation) of job \(index.job)"
            )
        }
        var files: [PositionedFile] = []
        var sourceEncryptions: [CheckpointEncryption?] = [encryption]
        do throws(SystemError) {
            files.append(try PositionedFile(location.dataPath, O_RDONLY))
            for source in index.sources {
                files.append(try PositionedFile(location.dataPath(of: source.generation), O_RDONLY))
            }
        } catch {
            throw Self.readError(location, error)
        }
        for source in index.sources {
            // Reuse the index's key if possible, because a temporary per-job key may have left the keychain by now.
            let usesSameKey = encryption == nil || source.keyID == encryption?.keyNumber
            sourceEncryptions.append(
                try usesSameKey ? encryption?.encryption(of: source) : Self.encryption(of: source, location, keychain)
            )
        }
        data = files
        encryptions = sourceEncryptions
        try checkData(data[0], DataFileHeader(of: index), length: index.dataLength)
        for (file, source) in zip(data.dropFirst(), index.sources) {
            try checkData(file, DataFileHeader(of: source, job: index.job), length: source.dataLength)
        }
    }

    private static func readError(_ location: CheckpointLocation, _ error: SystemError) -> ImageStoreError {
        guard error.isAbsent || error.code == EIO else {
            return ImageStoreError.system(
                error,
                doing: "Checkpoint \(location.generation) of job \(location.job) was not read"
            )
        }
        return ImageStoreError.damaged(location, "\(error)")
    }

    /// The encryption of an earlier generation's data; nil if it is unencrypted.
    private static func encryption(
        of source: DataSource,
        _ location: CheckpointLocation,
        _ keychain: CheckpointKeychain
    ) throws -> CheckpointEncryption? {
        guard source.keyID != 0 else { return nil }
        guard let key = keychain.bytes(source.keyID, for: location.job) else {
            throw ImageStoreError.damaged(
                location,
                "data that it shares with generation \(source.generation) is encrypted with checkpoint key "
                    + "\(source.keyID), which this cluster does not have"
            )
        }
        return try CheckpointEncryption(keyNumber: source.keyID, salt: source.salt, key)
    }

    private func checkData(_ data: PositionedFile, _ expected: DataFileHeader, length expectedLength: UInt64) throws {
        var header = [UInt8](repeating: 0, count: DataFileHeader.length)
        let count = try unsafe header.withUnsafeMutableBytes { buffer in
            try reportingIOErrors("the header") { () throws(SystemError) in try unsafe data.read(buffer, at: 0) }
        }
        let owner: DataFileHeader
        do throws(ImageIndexError) { owner = try DataFileHeader.decode(header.span.extracting(first: count)) } catch {
            throw ImageStoreError.undecodable(location, error)
        }
        guard owner == expected else {
            throw ImageStoreError.damaged(
                location,
                "its data file belongs to checkpoint \(owner.generation) of job \(owner.job), taken \(owner.takenAt)"
            )
        }
        let length = try data.length()
        guard length == expectedLength else {
            throw ImageStoreError.damaged(
                location,
                "its data file has \(length) bytes instead of \(expectedLength)"
            )
        }
    }

    /// Decodes all regions except those in `deferred`, using worker threads.
    ///
    /// Without a target, the regions are only verified.
    func decodeAll(
        into target: ExtractionTarget?,
        configuration: ImageStoreConfiguration,
        cancellation: CancellationFlag,
        bytesPerSecond: Int64 = 0,
        deferring deferred: DeferredRegions = DeferredRegions()
    ) throws {
        try forEachChunk(
            configuration: configuration,
            cancellation: cancellation,
            bytesPerSecond: bytesPerSecond,
            deferring: deferred
        ) { buffers, chunk in try self.decode(chunk, with: buffers, into: target) }
    }

    /// Reads all regions and lists the corrupt ones.
    func examine(
        configuration: ImageStoreConfiguration,
        cancellation: CancellationFlag,
        bytesPerSecond: Int64,
        progress: @escaping @Sendable (VerificationProgress) -> Void
    ) throws -> ImageVerification {
        let found = Mutex<[DamagedRegion]>([])
        let checked = Mutex(UInt64(0))
        let total = index.files.reduce(UInt64(0)) { $0 + $1.regions.reduce(0) { $0 + UInt64($1.readBytes) } }
        try forEachChunk(
            configuration: configuration,
            cancellation: cancellation,
            bytesPerSecond: bytesPerSecond
        ) { buffers, chunk in
            let file = self.index.files[chunk.file]
            for number in chunk.regions where file.regions[number].encoding != .zero {
                let region = file.regions[number]
                do { try self.check(number, in: file, with: buffers) } catch let error as ImageStoreError
                    where error.code == .damaged
                {
                    let damaged = DamagedRegion(
                        file: file.name,
                        region: number,
                        offset: region.rawOffset,
                        length: region.rawLength
                    )
                    found.withLock { $0.append(damaged) }
                }
                let checkedBytes = checked.withLock { checked in
                    checked += UInt64(region.readBytes)
                    return checked
                }
                progress(VerificationProgress(checkedBytes: checkedBytes, totalBytes: total))
            }
        }
        let damaged = found.withLock { $0 }.sorted { ($0.file, $0.region) < ($1.file, $1.region) }
        guard let first = damaged.first else { return ImageVerification() }
        let rest = damaged.count > 1 ? " and \(damaged.count - 1) more" : ""
        return ImageVerification(
            damagedRegions: Array(damaged.prefix(ImageVerification.listedRegionLimit)),
            damagedCount: damaged.count,
            problem: ImageStoreError.damaged(
                location,
                "region \(first.region) of \(first.file)\(rest) \(damaged.count > 1 ? "are" : "is") corrupt"
            ).description
        )
    }

    private func forEachChunk(
        configuration: ImageStoreConfiguration,
        cancellation: CancellationFlag,
        bytesPerSecond: Int64,
        deferring deferred: DeferredRegions = DeferredRegions(),
        _ body: @escaping @Sendable (ThreadBuffers, Chunk) throws -> Void
    ) throws {
        let rate = Mutex(ByteRateLimiter(bytesPerSecond: bytesPerSecond))
        let chunks = index.files.indices.flatMap { file in
            deferred.immediateRegions(of: index.files[file]).flatMap { run in
                stride(from: run.lowerBound, to: run.upperBound, by: 8).map { first in
                    Chunk(file: file, regions: first..<min(first + 8, run.upperBound))
                }
            }
        }
        try SharedWork(chunks, cancellation: cancellation).forEach(
            threads: configuration.workerThreads,
            niceness: configuration.niceness,
            make: { try self.makeBuffers() },
            { buffers, chunk in
                try body(buffers, chunk)
                guard bytesPerSecond > 0 else { return }
                let count = chunk.regions.reduce(0) { $0 + self.index.files[chunk.file].regions[$1].readBytes }
                let pause = rate.withLock { $0.delay(after: count, now: .now) }
                if pause > .zero { usleep(UInt32(clamping: Int64(pause / .microseconds(1)))) }
            }
        )
    }

    /// Verifies a region by decoding it or, without the key, by its checksums.
    private func check(_ number: Int, in file: ImageFile, with buffers: ThreadBuffers) throws {
        if seal != nil, encryption == nil {
            for extent in file.regions[number].extents {
                _ = try unsafe packed(extent, of: (number, file), with: buffers)
            }
        } else {
            _ = try unsafe content(of: number, in: file, with: buffers)
        }
    }

    func makeBuffers() throws -> ThreadBuffers { try ThreadBuffers(encryptions) }

    /// Reads and verifies a nonzero region, and returns its nonzero pages back to back.
    ///
    /// The result is valid until the next use of `buffers`.
    ///
    /// - Throws: `ImageStoreError` with code `damaged` if the pages are corrupt.
    func content(of number: Int, in file: ImageFile, with buffers: ThreadBuffers) throws -> UnsafeRawBufferPointer {
        let region = file.regions[number]
        if let extent = region.extent { return try unsafe content(of: extent, in: (number, file), with: buffers) }
        for part in region.parts {
            let pages = try unsafe content(of: part.extent, in: (number, file), with: buffers)
            var sourcePages = part.extentPages
            var targetPages = part.pages
            while targetPages != 0 {
                let from = sourcePages.trailingZeroBitCount * ImageIndex.pageBytes
                let before = region.pages & ((1 << UInt64(targetPages.trailingZeroBitCount)) - 1)
                let target = before.nonzeroBitCount * ImageIndex.pageBytes
                unsafe UnsafeMutableRawBufferPointer(rebasing: buffers.composed[target..<target + ImageIndex.pageBytes])
                    .copyMemory(from: UnsafeRawBufferPointer(rebasing: pages[from..<from + ImageIndex.pageBytes]))
                sourcePages &= sourcePages - 1
                targetPages &= targetPages - 1
            }
        }
        let length = region.pages.nonzeroBitCount * ImageIndex.pageBytes
        return unsafe UnsafeRawBufferPointer(rebasing: buffers.composed[..<length])
    }

    /// Reads, verifies and decompresses one extent; the result is valid until the next use of `buffers`.
    ///
    /// `region` is used only in error messages.
    func content(
        of extent: StoredExtent,
        in region: (number: Int, file: ImageFile),
        with buffers: ThreadBuffers
    ) throws -> UnsafeRawBufferPointer {
        let packed = try unsafe packed(extent, of: region, with: buffers)
        guard let presentData = unsafe buffers.codec.unpack(packed, of: extent) else {
            throw corruptionError(extent, of: region)
        }
        return unsafe presentData
    }

    /// Reads, verifies and decrypts one extent, without decompressing it.
    func packed(
        _ extent: StoredExtent,
        of region: (number: Int, file: ImageFile),
        with buffers: ThreadBuffers
    ) throws -> UnsafeRawBufferPointer {
        let stored = unsafe UnsafeMutableRawBufferPointer(rebasing: buffers.stored[..<Int(extent.length)])
        let count = try reportingIOErrors("region \(region.number) of \(region.file.name)") { () throws(SystemError) in
            try unsafe data[Int(extent.source)].read(stored, at: extent.offset)
        }
        guard count == stored.count, let packed = unsafe buffers.packed(stored, of: extent) else {
            throw corruptionError(extent, of: region)
        }
        return unsafe packed
    }

    private func corruptionError(_ extent: StoredExtent, of region: (number: Int, file: ImageFile)) -> ImageStoreError {
        let owner = extent.source == 0 ? "" : " of generation \(index.sources[Int(extent.source) - 1].generation)"
        return ImageStoreError.damaged(
            location,
            "region \(region.number) of \(region.file.name), \(extent.length) bytes at offset \(extent.offset) "
                + "of the data file\(owner), is corrupt"
        )
    }

    private func decode(_ chunk: Chunk, with buffers: ThreadBuffers, into target: ExtractionTarget?) throws {
        let file = index.files[chunk.file]
        let output = try target?.open(chunk.file)
        for number in chunk.regions {
            let region = file.regions[number]
            // The file was created sparse at its full length, so zeros need not be written.
            if region.encoding == .zero { continue }
            guard let output else {
                try check(number, in: file, with: buffers)
                continue
            }
            let presentData = try unsafe content(of: number, in: file, with: buffers)
            try unsafe region.scatter(presentData, over: output)
        }
    }

    /// Runs a read, and reports EIO as damage to the checkpoint; other errors pass through.
    private func reportingIOErrors(_ what: String, _ body: () throws(SystemError) -> Int) throws -> Int {
        do throws(SystemError) { return try body() } catch {
            guard error.code == EIO else { throw error }
            throw ImageStoreError.damaged(location, "\(what) cannot be read: \(error)")
        }
    }
}
