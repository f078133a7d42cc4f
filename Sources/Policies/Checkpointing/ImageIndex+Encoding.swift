package import ClusterModel

/// Why an index or a data file header cannot be decoded.
package enum ImageIndexError: Error, Sendable, Equatable, CustomStringConvertible {
    /// The magic number is wrong.
    case wrongMagicNumber(what: String)
    /// The input is shorter than its length fields say.
    case truncated(what: String)
    /// The input is corrupt.
    case checksumMismatch(what: String)
    /// The format is from a later release.
    case futureVersion(found: UInt16)
    /// The checksum is right, but the content is inconsistent.
    case invalid(place: String, problem: String)

    package var description: String {
        switch self {
        case .wrongMagicNumber(let what): "the \(what) has the wrong magic number"
        case .truncated(let what): "the \(what) is truncated"
        case .checksumMismatch(let what): "the \(what) does not match its checksum"
        case .futureVersion(let found):
            "format version \(found) is newer than \(ImageIndex.formatVersion), the newest that this release reads; "
                + "upgrade this node's agent"
        case .invalid(let place, let problem): "\(place): \(problem)"
        }
    }
}

/// The layout, all integers little-endian:
///
/// ```
/// header:  magic "GODWITIX" 8 | version u16 | flags u16 (bit 0: content hashes, bit 1: encrypted, bit 2: sources)
///          region bytes u32 | page bytes u32 | incarnation u32 | generation u32
///          taken i64 ns | CPU time i64 ns | frozen i64 ns | total i64 ns | data length u64 | job: length u16, UTF-8
///          if flagged (version 2): source count u16, sources | file count u32, files
/// source:  generation u32 | incarnation u32 | taken i64 ns | data length u64 | key u64 | salt 32
/// file:    kind u8 | mode u16 | size u64 | name: length u16, UTF-8 | region count u32, regions
/// region:  encoding u8 | raw offset u64 | raw length u64 | stored offset u64 | stored length u32 | pages u64
///          checksum u64 | content hash 32, if flagged | source u16, if sources are flagged
///          if composed (version 3): part count u8, parts
/// part:    encoding u8 | source u16 | stored offset u64 | stored length u32 | page count u8 | checksum u64
///          taken u64 | pages u64
/// trailer: XXH64 of all preceding bytes u64
/// ```
///
/// The checksum is at the end of the file in every version, so that a reader can tell a newer format from a corrupt
/// version field.
extension ImageIndex {
    private static let magic = Array("GODWITIX".utf8)
    private static let hashesFlag: UInt16 = 1
    private static let encryptedFlag: UInt16 = 2
    private static let sourcesFlag: UInt16 = 4
    private static let minimumFileEntryBytes = 18
    private static let regionBytesEncoded = 45
    private static let contentHashBytes = 32
    private static let partBytesEncoded = 40

    /// An upper bound on the size of the index for files of `raw` bytes in total.
    ///
    /// A receiver must be able to buffer an index of this size. The bound allows for encryption, a run of zeros after
    /// every region, and tens of thousands of small files.
    package static func encodedByteLimit(raw: ByteCount) -> UInt64 {
        let regions = UInt64(max(0, raw.rawValue)) / UInt64(regionBytes) + 1
        let parts = UInt64(1 + RegionPart.limit * partBytesEncoded)
        return regions * (2 * UInt64(regionBytesEncoded + contentHashBytes + 2) + parts) + 16 << 20
    }

    /// Encodes the index, which must pass `problem()`.
    package func encoded() -> [UInt8] {
        let hasHashes = files.contains { $0.regions.contains { $0.contentHash != nil } }
        var writer = ByteWriter()
        writer.reserve(128 + files.reduce(0) { $0 + 64 + $1.regions.count * (hasHashes ? 79 : 47) })
        writer.append(Self.magic)
        let hasSources = !sources.isEmpty
        writer.append(UInt16(needsVersion3 ? 3 : hasSources ? 2 : 1))
        writer.append(
            (hasHashes ? Self.hashesFlag : 0) | (isEncrypted ? Self.encryptedFlag : 0)
                | (hasSources ? Self.sourcesFlag : 0)
        )
        writer.append(UInt32(Self.regionBytes))
        writer.append(UInt32(Self.pageBytes))
        writer.append(incarnation.rawValue)
        writer.append(generation.rawValue)
        writer.append(UInt64(bitPattern: takenAt.rawValue))
        writer.append(UInt64(bitPattern: cpuTime.nanoseconds))
        writer.append(UInt64(bitPattern: frozenDuration.nanoseconds))
        writer.append(UInt64(bitPattern: totalDuration.nanoseconds))
        writer.append(dataLength)
        writer.append(text: job.rawValue)
        if hasSources {
            writer.append(UInt16(sources.count))
            for source in sources {
                writer.append(source.generation.rawValue)
                writer.append(source.incarnation.rawValue)
                writer.append(UInt64(bitPattern: source.takenAt.rawValue))
                writer.append(source.dataLength)
                writer.append(source.keyID)
                writer.append(source.salt)
            }
        }
        writer.append(UInt32(files.count))
        for file in files {
            writer.append(file.kind.rawValue)
            writer.append(file.mode)
            writer.append(file.size)
            writer.append(text: file.name)
            writer.append(UInt32(file.regions.count))
            for region in file.regions {
                writer.append(region, hasHash: hasHashes)
                if hasSources { writer.append(region.source) }
                if region.encoding == .composed {
                    writer.append(UInt8(region.parts.count))
                    for part in region.parts { writer.append(part) }
                }
            }
        }
        writer.append(XXHash64.hash(writer.bytes.span))
        return writer.bytes
    }

    /// Whether the index needs format version 3, because a region has parts or several regions share an extent.
    private var needsVersion3: Bool {
        var ownOffsets: Set<UInt64> = []
        for region in files.lazy.flatMap(\.regions) where region.encoding != .zero {
            if region.encoding == .composed || region.source == 0 && !ownOffsets.insert(region.storedOffset).inserted {
                return true
            }
        }
        return false
    }

    /// Decodes and validates an index; errors name the location of the defect.
    package static func decode(_ bytes: Span<UInt8>) throws(ImageIndexError) -> ImageIndex {
        guard bytes.count >= 8 else { throw .truncated(what: "index") }
        var reader = ByteReader(bytes.extracting(first: bytes.count - 8), what: "index")
        guard try reader.bytes(8) == magic else { throw .wrongMagicNumber(what: "index") }
        var trailer = ByteReader(bytes.extracting(last: 8), what: "index")
        guard try trailer.integer() == XXHash64.hash(bytes.extracting(first: bytes.count - 8)) else {
            throw .checksumMismatch(what: "index")
        }
        let version: UInt16 = try reader.integer()
        guard version <= formatVersion else { throw .futureVersion(found: version) }
        guard version >= 1 else { throw .invalid(place: "index", problem: "format version 0") }
        let index = try decodeBody(&reader, version: version)
        guard reader.remaining == 0 else {
            throw .invalid(place: "index", problem: "\(reader.remaining) bytes follow the last file")
        }
        if let problem = index.problem() { throw problem }
        guard version >= 3 || !index.needsVersion3 else {
            throw .invalid(
                place: "index",
                problem: "format version \(version) does not support shared extents or composed regions"
            )
        }
        return index
    }

    private static func decodeBody(_ reader: inout ByteReader, version: UInt16) throws(ImageIndexError) -> ImageIndex {
        let flags: UInt16 = try reader.integer()
        let hasSources = flags & sourcesFlag != 0
        guard flags & ~(hashesFlag | encryptedFlag | sourcesFlag) == 0, hasSources == (version == 2) || version > 2
        else {
            throw .invalid(place: "index", problem: "unknown flags \(flags)")
        }
        let hasHashes = flags & hashesFlag != 0
        let region: UInt32 = try reader.integer()
        let page: UInt32 = try reader.integer()
        guard region == UInt32(regionBytes), page == UInt32(pageBytes) else {
            throw .invalid(place: "index", problem: "unsupported region size \(region) or page size \(page)")
        }
        let incarnation: UInt32 = try reader.integer()
        let generation: UInt32 = try reader.integer()
        let taken: UInt64 = try reader.integer()
        let ledger: UInt64 = try reader.integer()
        let frozen: UInt64 = try reader.integer()
        let total: UInt64 = try reader.integer()
        let dataLength: UInt64 = try reader.integer()
        let job = try reader.text()
        let sources = hasSources ? try decodeSources(&reader) : []
        let fileCount: UInt32 = try reader.integer()
        var index = ImageIndex(
            job: JobID(rawValue: job),
            incarnation: Incarnation(rawValue: incarnation),
            generation: CheckpointGeneration(rawValue: generation),
            takenAt: Timestamp(rawValue: Int64(bitPattern: taken)),
            cpuTime: .nanoseconds(Int64(bitPattern: ledger)),
            frozenDuration: .nanoseconds(Int64(bitPattern: frozen)),
            totalDuration: .nanoseconds(Int64(bitPattern: total)),
            dataLength: dataLength,
            files: [],
            isEncrypted: flags & encryptedFlag != 0
        )
        index.sources = sources
        // Check the count against the remaining input, so that a forged count cannot cause a huge allocation.
        guard Int(fileCount) <= reader.remaining / minimumFileEntryBytes + 1 else { throw .truncated(what: "index") }
        index.files.reserveCapacity(Int(fileCount))
        for _ in 0..<fileCount {
            index.files.append(try decodeFile(&reader, hasHashes: hasHashes, hasSources: hasSources))
        }
        return index
    }

    private static func decodeSources(_ reader: inout ByteReader) throws(ImageIndexError) -> [DataSource] {
        let count: UInt16 = try reader.integer()
        guard (1...sourceLimit).contains(Int(count)) else {
            throw .invalid(place: "index", problem: "invalid source count \(count)")
        }
        var sources: [DataSource] = []
        for _ in 0..<count {
            let generation: UInt32 = try reader.integer()
            let incarnation: UInt32 = try reader.integer()
            let taken: UInt64 = try reader.integer()
            sources.append(
                DataSource(
                    generation: CheckpointGeneration(rawValue: generation),
                    incarnation: Incarnation(rawValue: incarnation),
                    takenAt: Timestamp(rawValue: Int64(bitPattern: taken)),
                    dataLength: try reader.integer(),
                    keyID: try reader.integer(),
                    salt: try reader.bytes(DataSource.saltByteCount)
                )
            )
        }
        return sources
    }

    private static func decodeFile(
        _ reader: inout ByteReader,
        hasHashes: Bool,
        hasSources: Bool
    ) throws(ImageIndexError) -> ImageFile {
        let kindByte: UInt8 = try reader.integer()
        let mode: UInt16 = try reader.integer()
        let size: UInt64 = try reader.integer()
        let name = try reader.text()
        guard let kind = ImageFile.Kind(rawValue: kindByte) else {
            throw .invalid(place: name, problem: "unknown kind of file \(kindByte)")
        }
        let regionCount: UInt32 = try reader.integer()
        guard Int(regionCount) <= reader.remaining / regionBytesEncoded else { throw .truncated(what: "index") }
        var file = ImageFile(name: name, kind: kind, mode: mode, size: size, regions: [])
        file.regions.reserveCapacity(Int(regionCount))
        for number in 0..<regionCount {
            let encodingByte: UInt8 = try reader.integer()
            guard let encoding = ImageRegion.Encoding(rawValue: encodingByte) else {
                throw .invalid(place: "\(name), region \(number)", problem: "unknown encoding \(encodingByte)")
            }
            var region = ImageRegion(rawOffset: try reader.integer(), rawLength: try reader.integer())
            region.encoding = encoding
            region.storedOffset = try reader.integer()
            region.storedLength = try reader.integer()
            region.pages = try reader.integer()
            region.checksum = try reader.integer()
            if hasHashes {
                let words: [4 of UInt64] = [
                    try reader.integer(), try reader.integer(), try reader.integer(), try reader.integer(),
                ]
                if encoding != .zero { region.contentHash = ContentHash(words: words) }
            }
            if hasSources { region.source = try reader.integer() }
            if encoding == .composed { region.parts = try decodeParts(&reader, "\(name), region \(number)") }
            file.regions.append(region)
        }
        return file
    }

    private static func decodeParts(
        _ reader: inout ByteReader,
        _ place: @autoclosure () -> String
    ) throws(ImageIndexError) -> [RegionPart] {
        let count: UInt8 = try reader.integer()
        guard (1...RegionPart.limit).contains(Int(count)) else {
            throw .invalid(place: place(), problem: "invalid part count \(count)")
        }
        var parts: [RegionPart] = []
        parts.reserveCapacity(Int(count))
        for _ in 0..<count {
            let encodingByte: UInt8 = try reader.integer()
            guard let encoding = ImageRegion.Encoding(rawValue: encodingByte) else {
                throw .invalid(place: place(), problem: "unknown encoding \(encodingByte)")
            }
            let source: UInt16 = try reader.integer()
            let offset: UInt64 = try reader.integer()
            let length: UInt32 = try reader.integer()
            let pageCount: UInt8 = try reader.integer()
            let extent = StoredExtent(
                source: source,
                offset: offset,
                length: length,
                encoding: encoding,
                contentLength: UInt32(pageCount) * UInt32(pageBytes),
                checksum: try reader.integer()
            )
            parts.append(RegionPart(extent: extent, extentPages: try reader.integer(), pages: try reader.integer()))
        }
        return parts
    }
}

extension ImageIndex {
    /// The first inconsistency, or nil if the index is valid.
    package func problem() -> ImageIndexError? {
        guard (1...DataFileHeader.jobByteLimit).contains(job.rawValue.utf8.count) else {
            return .invalid(place: "index", problem: "invalid job ID length \(job.rawValue.utf8.count)")
        }
        guard [cpuTime, frozenDuration, totalDuration].allSatisfy({ $0 >= .zero && $0 <= Self.durationLimit }) else {
            return .invalid(place: "index", problem: "a duration is out of range")
        }
        guard takenAt.rawValue.magnitude <= 1 << 62 else {
            return .invalid(place: "index", problem: "the timestamp is out of range")
        }
        var folders: Set<String> = []
        var previous: String?
        var bytes: UInt64 = 0
        for file in files {
            bytes += min(file.size, Self.byteLimit)
            guard bytes <= Self.byteLimit else {
                return .invalid(place: file.name, problem: "the total size exceeds the limit")
            }
            if let problem = file.problem(after: previous, folders: folders, isEncrypted: isEncrypted) {
                return problem
            }
            if file.kind == .folder { folders.insert(file.name) }
            previous = file.name
        }
        guard files.count(where: { $0.kind == .layer }) <= 1 else {
            return .invalid(place: "index", problem: "more than one archive of the writable layer")
        }
        return sourceProblem() ?? extentProblem()
    }

    /// Validates the sources, which are the earlier checkpoints whose data files this index refers to.
    ///
    /// Each source must be older than this checkpoint, be encrypted exactly if this checkpoint is, and be long enough
    /// for the extents that point into it.
    private func sourceProblem() -> ImageIndexError? {
        func invalid(_ problem: String) -> ImageIndexError { .invalid(place: "index", problem: problem) }
        guard sources.count <= Self.sourceLimit else { return invalid("invalid source count \(sources.count)") }
        var previous: CheckpointGeneration?
        for source in sources {
            guard source.generation < generation, previous.map({ $0 < source.generation }) ?? true else {
                return invalid(
                    "source generation \(source.generation) is out of order, or not older than this checkpoint"
                )
            }
            guard source.salt.count == DataSource.saltByteCount, (source.keyID != 0) == isEncrypted,
                (UInt64(DataFileHeader.length)...Self.byteLimit).contains(source.dataLength)
            else { return invalid("the data of generation \(source.generation) has an invalid length, key or salt") }
            previous = source.generation
        }
        for extent in files.lazy.flatMap(\.regions).flatMap(\.extents) where extent.source != 0 {
            guard Int(extent.source) <= sources.count else {
                return invalid("a region refers to an unknown source")
            }
            let (end, overflow) = extent.offset.addingReportingOverflow(UInt64(extent.length))
            guard !overflow, extent.offset >= UInt64(DataFileHeader.length),
                end <= sources[Int(extent.source) - 1].dataLength
            else { return invalid("a region refers to bytes beyond the data of its generation") }
        }
        return nil
    }

    /// Checks that the extents cover the data file after its header exactly, so that every byte is under a checksum.
    ///
    /// Several regions may share an extent, provided that they all describe it identically.
    private func extentProblem() -> ImageIndexError? {
        var extents = Array(files.lazy.flatMap(\.regions).flatMap(\.extents).filter { $0.source == 0 })
        extents.sort { $0.offset < $1.offset }
        var expectedOffset = UInt64(DataFileHeader.length)
        var last: StoredExtent?
        for extent in extents where extent != last {
            guard extent.offset == expectedOffset else {
                return .invalid(place: "index", problem: "extents overlap or leave a gap at byte \(expectedOffset)")
            }
            let (end, overflow) = expectedOffset.addingReportingOverflow(UInt64(extent.length))
            guard !overflow else { return .invalid(place: "index", problem: "a stored offset overflows") }
            expectedOffset = end
            last = extent
        }
        guard expectedOffset == dataLength else {
            return .invalid(
                place: "index",
                problem: "a data file of \(dataLength) bytes, but its regions end at \(expectedOffset)"
            )
        }
        return nil
    }
}

extension ImageFile {
    fileprivate func problem(after previous: String?, folders: Set<String>, isEncrypted: Bool) -> ImageIndexError? {
        guard Self.isValidName(name) else {
            return .invalid(place: "index", problem: "a file name escapes its folder or has an invalid length")
        }
        if let previous, !previous.utf8.lexicographicallyPrecedes(name.utf8) {
            return .invalid(place: name, problem: "file names are unsorted or duplicated")
        }
        if let slash = name.lastIndex(of: "/"), !folders.contains(String(name[..<slash])) {
            return .invalid(place: name, problem: "its folder is not in the index")
        }
        guard mode <= 0o7777 else { return .invalid(place: name, problem: "invalid mode \(mode)") }
        guard size <= ImageIndex.byteLimit else { return .invalid(place: name, problem: "invalid size \(size)") }
        if kind == .folder {
            let isEmpty = size == 0 && regions.isEmpty
            return isEmpty ? nil : .invalid(place: name, problem: "a folder with content")
        }
        var expectedOffset: UInt64 = 0
        for (number, region) in regions.enumerated() {
            guard region.rawOffset == expectedOffset, region.rawLength > 0, region.rawLength <= size - expectedOffset
            else {
                return .invalid(place: "\(name), region \(number)", problem: "regions leave a gap or overlap")
            }
            if let problem = region.problem(isEncrypted: isEncrypted) {
                return .invalid(place: "\(name), region \(number)", problem: problem)
            }
            expectedOffset += region.rawLength
        }
        return expectedOffset == size
            ? nil : .invalid(place: name, problem: "regions end at \(expectedOffset) of \(size) bytes")
    }
}

extension ImageRegion {
    fileprivate func problem(isEncrypted: Bool) -> String? {
        guard rawOffset % UInt64(ImageIndex.regionBytes) == 0 else { return "its offset is not aligned" }
        guard parts.isEmpty || encoding == .composed else { return "it has parts but is not composed" }
        let storesNothing = storedLength == 0 && storedOffset == 0 && checksum == 0 && source == 0
        if encoding == .zero {
            return storesNothing && pages == 0 && contentHash == nil ? nil : "a zero region has stored bytes"
        }
        guard rawLength <= UInt64(ImageIndex.regionBytes) else { return "invalid region length \(rawLength)" }
        let pageCount = (rawLength + UInt64(ImageIndex.pageBytes) - 1) / UInt64(ImageIndex.pageBytes)
        guard pages != 0, pageCount == 64 || pages >> pageCount == 0 else { return "invalid page bitmap" }
        guard encoding == .composed else { return extent?.problem(isEncrypted: isEncrypted) }
        guard storesNothing, rawLength % UInt64(ImageIndex.pageBytes) == 0, (1...RegionPart.limit).contains(parts.count)
        else {
            return "a composed region has its own data, a partial page or an invalid part count (\(parts.count))"
        }
        var covered: UInt64 = 0
        for part in parts {
            if let problem = part.extent.problem(isEncrypted: isEncrypted) { return problem }
            guard part.pages != 0, part.pages & covered == 0, part.extentPages & ~part.extent.allPages == 0,
                part.extentPages.nonzeroBitCount == part.pages.nonzeroBitCount
            else { return "its parts overlap or have invalid page bitmaps" }
            covered |= part.pages
        }
        return covered == pages ? nil : "its parts do not match its page bitmap"
    }
}

extension StoredExtent {
    fileprivate func problem(isEncrypted: Bool) -> String? {
        let content = Int64(length) - Int64(isEncrypted ? ImageIndex.authTagBytes : 0)
        guard contentLength > 0, Int(contentLength) <= ImageIndex.regionBytes else {
            return "invalid extent length \(contentLength)"
        }
        switch encoding {
        case .raw where content == Int64(contentLength): return nil
        case .lz4 where content > 0 && content < Int64(contentLength): return nil
        default: return "stored length \(length) does not fit content length \(contentLength)"
        }
    }
}
