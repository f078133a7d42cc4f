package import Checkpointing
package import ClusterModel
internal import LinuxSystem
internal import Synchronization

/// Regions of files that an extraction leaves out, because a lazy restore reads them on demand.
struct DeferredRegions: Sendable {
    /// The byte ranges that may be omitted, by file name.
    private let ranges: [String: [Range<UInt64>]]

    init(_ ranges: [String: [Range<UInt64>]] = [:]) { self.ranges = ranges }

    /// The ranges of a file's regions that must be extracted now.
    func immediateRegions(of file: ImageFile) -> [Range<Int>] {
        guard let ranges = ranges[file.name], file.kind == .image else {
            return file.regions.isEmpty ? [] : [file.regions.indices]
        }
        var rest: [Range<Int>] = []
        var position = ranges.startIndex
        for (number, region) in file.regions.enumerated() {
            let end = region.rawOffset + region.rawLength
            while position < ranges.endIndex, ranges[position].upperBound < end { position += 1 }
            if position < ranges.endIndex, ranges[position].lowerBound <= region.rawOffset { continue }
            if let last = rest.last, last.upperBound == number {
                rest[rest.count - 1] = last.lowerBound..<number + 1
            } else {
                rest.append(number..<number + 1)
            }
        }
        return rest
    }
}

extension ImageStore {
    /// Like ``extract(_:_:to:layerArchive:)``, but omits the memory that CRIU can fetch lazily.
    ///
    /// It does so only if that memory amounts to at least `minimum`.
    ///
    /// Omitted pages are holes in the files. If too little memory qualifies, or the format of the page maps is unknown,
    /// everything is extracted and verified, and `pages` is nil.
    package func extractWithoutMemory(
        _ job: JobID,
        _ generation: CheckpointGeneration,
        to imagesFolder: String,
        layerArchive: String?,
        minimum: ByteCount
    ) async throws -> (index: ImageIndex, pages: StoredPages?) {
        let location = try location(job, generation)
        return try await WorkerThreads.run { cancellation in
            try self.beginReading(location)
            var keepsReadLock = false
            defer { if !keepsReadLock { self.endReading(location) } }
            let reader = try ImageReader(location, keychain: self.keychain)
            var pages = try StoredPages(reader) { self.endReading(location) }
            if let found = pages, found.byteCount < minimum { pages = nil }
            let deferred = DeferredRegions(pages?.memory.deferrableRanges ?? [:])
            let target = try ExtractionTarget(
                reader.index,
                imagesFolder: imagesFolder,
                layerArchive: layerArchive,
                deferring: deferred
            )
            try target.fill(
                from: reader,
                configuration: self.configuration,
                cancellation: cancellation,
                deferring: deferred
            )
            pages?.open()
            keepsReadLock = pages != nil
            return (reader.index, pages)
        }
    }
}

/// The memory of a stored checkpoint, read page by page: each region is decoded and checked when it is first asked for.
///
/// The checkpoint cannot be removed until this object is closed.
package final class StoredPages: Sendable {
    /// The checkpoint's page maps.
    package let memory: DumpedMemory
    /// The memory that was left out of the extraction.
    package let byteCount: ByteCount
    private let reader: ImageReader
    /// The position of each image file in the index, by name.
    private let files: [String: Int]
    private let onClose: @Sendable () -> Void
    private let state: Mutex<State>

    @safe private struct State {
        var buffers: ImageReader.ThreadBuffers?
        /// Decoded regions, least recently used first.
        var cache: [CachedRegion] = []
        var isOpen = false
    }

    private struct CachedRegion {
        var file: Int
        var region: Int
        var bytes: [UInt8]
    }

    /// The number of cached regions (8 MiB), so that scattered page faults do not decode a region repeatedly.
    private static let cacheLimit = 32

    /// Reads the page maps; nil if no memory can be deferred, and throws if a map is damaged.
    fileprivate init?(_ reader: ImageReader, onClose: @escaping @Sendable () -> Void) throws {
        guard let memory = try reader.memory(with: reader.makeBuffers()), memory.deferrableBytes > 0 else { return nil }
        self.memory = memory
        self.reader = reader
        self.onClose = onClose
        files = Dictionary(
            reader.index.files.enumerated().filter { $1.kind == .image }.map { ($1.name, $0) },
            uniquingKeysWith: { first, _ in first }
        )
        byteCount = .bytes(Int64(clamping: memory.deferrableBytes))
        state = Mutex(State())
    }

    fileprivate func open() { state.withLock { $0.isOpen = true } }

    deinit { close() }

    /// Releases the checkpoint; later reads throw.
    package func close() {
        let wasOpen = state.withLock { state in
            defer { state = State() }
            return state.isOpen
        }
        if wasOpen { onClose() }
    }

    /// Appends 1 to `pageCount` pages of a process, starting at `address`, and returns their number.
    ///
    /// It blocks on disk I/O and on concurrent reads. It throws `ImageStoreError` with code `damaged` if the stored
    /// bytes are corrupt, and `unsuitable` if the page is not one of the deferred pages.
    package func read(
        process: UInt64,
        address: UInt64,
        pageCount: UInt64,
        into output: inout [UInt8]
    ) throws -> Int {
        guard let map = memory.processes[process], let number = files[map.pagesFile],
            let found = map.location(of: address, pageCount: pageCount)
        else {
            throw ImageStoreError(
                .unsuitable,
                "Checkpoint \(reader.location.generation) of job \(reader.location.job) has no page of process \(process) at address \(address)."
            )
        }
        let file = reader.index.files[number]
        let end = found.offset + found.pageCount * memory.pageBytes
        var position = found.offset
        while position < end {
            let region = Self.region(of: file, at: position)
            let bounds = file.regions[region]
            let stop = min(end, bounds.rawOffset + bounds.rawLength)
            if bounds.encoding == .zero {
                output.append(contentsOf: repeatElement(0, count: Int(stop - position)))
            } else {
                try state.withLock { state in
                    let bytes = try decoded(region, of: number, &state)
                    output.append(contentsOf: bytes[Int(position - bounds.rawOffset)..<Int(stop - bounds.rawOffset)])
                }
            }
            position = stop
        }
        return Int(found.pageCount)
    }

    /// Decodes a page's region into the cache; the next read reports any error.
    package func prefetch(process: UInt64, address: UInt64) {
        guard let map = memory.processes[process], let number = files[map.pagesFile],
            let found = map.location(of: address, pageCount: 1)
        else { return }
        let file = reader.index.files[number]
        let region = Self.region(of: file, at: found.offset)
        guard file.regions[region].encoding != .zero else { return }
        state.withLock { state in _ = try? decoded(region, of: number, &state) }
    }

    private static func region(of file: ImageFile, at offset: UInt64) -> Int {
        file.regions.firstSortedIndex { $0.rawOffset > offset } - 1
    }

    private func decoded(_ region: Int, of file: Int, _ state: inout State) throws -> [UInt8] {
        guard state.isOpen else {
            throw ImageStoreError(.cancelled, "The memory of checkpoint \(reader.location.generation) was closed.")
        }
        if let known = state.cache.lastIndex(where: { $0.file == file && $0.region == region }) {
            if known < state.cache.count - 1 { state.cache.append(state.cache.remove(at: known)) }
            return state.cache[state.cache.count - 1].bytes
        }
        let buffers = try state.buffers ?? reader.makeBuffers()
        state.buffers = buffers
        let bytes = try reader.read(region, of: reader.index.files[file], with: buffers)
        if state.cache.count >= Self.cacheLimit { state.cache.removeFirst() }
        state.cache.append(CachedRegion(file: file, region: region, bytes: bytes))
        return bytes
    }
}

extension ImageReader {
    /// Parses the checkpoint's page maps; nil for an unknown format, which is left for CRIU to handle.
    func memory(with buffers: ThreadBuffers) throws -> DumpedMemory? {
        var contents: [String: [UInt8]] = [:]
        var sizes: [String: UInt64] = [:]
        for file in index.files where file.kind == .image {
            sizes[file.name] = file.size
            guard DumpedMemory.needsFile(file.name), file.size < DumpedMemory.mapByteLimit else { continue }
            contents[file.name] = try read(file, with: buffers)
        }
        return try? DumpedMemory(files: contents, sizes: sizes, pageBytes: Machine.pageBytes)
    }

    /// Reads and verifies a region, including its zero pages.
    func read(_ number: Int, of file: ImageFile, with buffers: ThreadBuffers) throws -> [UInt8] {
        let region = file.regions[number]
        var bytes = [UInt8](repeating: 0, count: Int(region.rawLength))
        if region.encoding == .zero { return bytes }
        let presentData = try unsafe content(of: number, in: file, with: buffers)
        unsafe bytes.withUnsafeMutableBytes { unsafe region.scatter(presentData, over: $0) }
        return bytes
    }

    /// Reads and verifies a whole small file.
    func read(_ file: ImageFile, with buffers: ThreadBuffers) throws -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(Int(file.size))
        for number in file.regions.indices { bytes += try read(number, of: file, with: buffers) }
        return bytes
    }
}
