package import ClusterModel

/// The table of contents of a checkpoint, which maps its files to extents of the data file.
///
/// A decoded index is consistent, and extraction relies on that: names stay inside the folder, regions cover each file
/// without gaps or overlaps, and extents cover the data file likewise.
package struct ImageIndex: Sendable, Equatable {
    /// The newest format that this release reads.
    ///
    /// It writes the oldest format that suffices: 3 with composed regions or shared extents, 2 with data from earlier
    /// generations, and otherwise 1.
    package static let formatVersion: UInt16 = 3
    /// The most earlier generations whose data one index may refer to.
    package static let sourceLimit = 16
    /// The size and alignment of regions, which are compressed separately to allow random access.
    package static let regionBytes = 256 << 10
    /// The granularity at which all-zero data is omitted; a region has 64 pages, so its bitmap fits in a `UInt64`.
    ///
    /// This is a constant of the format, independent of the kernel's page size.
    package static let pageBytes = 4096
    /// The largest accepted size of a data file, or of all files of an image, which keeps arithmetic from overflowing.
    package static let byteLimit: UInt64 = 1 << 56
    /// The longest accepted duration, about 73 years; timestamps may be twice as far from the epoch.
    static let durationLimit = Duration.nanoseconds(1 << 61)
    /// The size of the authentication tag that encryption adds to a region.
    package static let authTagBytes = 16

    package var job: JobID
    package var incarnation: Incarnation
    package var generation: CheckpointGeneration
    /// When the container was frozen.
    package var takenAt: Timestamp
    /// The CPU time that the job had consumed over all incarnations; never negative.
    package var cpuTime: Duration
    /// How long the container was frozen.
    package var frozenDuration: Duration
    /// The time from the request until the data was durable.
    package var totalDuration: Duration
    /// The exact length of the data file, its header included.
    package var dataLength: UInt64
    /// The job's earlier generations whose data files this index refers to, oldest first; at most `sourceLimit`.
    package var sources: [DataSource] = []
    /// Sorted by the bytes of their names.
    package var files: [ImageFile]
    /// Whether the regions are encrypted, which adds `authTagBytes` to each.
    package var isEncrypted: Bool

    package init(
        job: JobID,
        incarnation: Incarnation,
        generation: CheckpointGeneration,
        takenAt: Timestamp,
        cpuTime: Duration,
        frozenDuration: Duration,
        totalDuration: Duration,
        dataLength: UInt64,
        files: [ImageFile],
        isEncrypted: Bool = false
    ) {
        self.job = job
        self.incarnation = incarnation
        self.generation = generation
        self.takenAt = takenAt
        self.cpuTime = cpuTime
        self.frozenDuration = frozenDuration
        self.totalDuration = totalDuration
        self.dataLength = dataLength
        self.files = files
        self.isEncrypted = isEncrypted
    }

    /// The total size of the earlier generations' data files that this checkpoint keeps alive.
    package var sharedBytes: ByteCount {
        .bytes(Int64(clamping: sources.reduce(UInt64(0)) { $0.clampedSum($1.dataLength) }))
    }

    /// The sizes of all files together.
    package var rawBytes: ByteCount { .bytes(Int64(clamping: files.reduce(UInt64(0)) { $0.clampedSum($1.size) })) }
}

/// Identifies an earlier generation's data file that an image refers to, and its encryption parameters.
package struct DataSource: Sendable, Equatable {
    /// The length of a salt.
    package static let saltByteCount = 32

    package var generation: CheckpointGeneration
    package var incarnation: Incarnation
    /// When the container was frozen.
    package var takenAt: Timestamp
    /// The exact length of its data file.
    package var dataLength: UInt64
    /// The ID of the cluster key that encrypts the file, or 0 if it is unencrypted.
    package var keyID: UInt64
    /// The salt for deriving the image's key, or zeros if it is unencrypted.
    package var salt: [UInt8]

    package init(
        generation: CheckpointGeneration,
        incarnation: Incarnation,
        takenAt: Timestamp,
        dataLength: UInt64,
        keyID: UInt64,
        salt: [UInt8]
    ) {
        self.generation = generation
        self.incarnation = incarnation
        self.takenAt = takenAt
        self.dataLength = dataLength
        self.keyID = keyID
        self.salt = salt
    }
}

/// One file or folder of a checkpoint.
package struct ImageFile: Sendable, Equatable {
    /// The kind of entry.
    package enum Kind: UInt8, Sendable, CaseIterable {
        /// A file that CRIU or the runtime wrote.
        case image = 1
        /// A subfolder of the image folder.
        case folder = 2
        /// The archive of the container's writable layer; at most one.
        case layer = 3
    }

    /// The path below the images folder, parts separated by `/`.
    package var name: String
    package var kind: Kind
    /// Permission bits.
    package var mode: UInt16
    /// Bytes; 0 for a folder.
    package var size: UInt64
    /// The regions that cover the file, in order.
    package var regions: [ImageRegion]

    package init(name: String, kind: Kind, mode: UInt16, size: UInt64, regions: [ImageRegion]) {
        self.name = name
        self.kind = kind
        self.mode = mode
        self.size = size
        self.regions = regions
    }

    /// Whether `name` is a relative path that cannot escape its folder.
    ///
    /// It must have 1 to 1024 bytes and no NUL. Each component must have 1 to 255 bytes, and must not be `.` or `..`.
    package static func isValidName(_ name: String) -> Bool {
        let bytes = Array(name.utf8)
        guard (1...1024).contains(bytes.count), !bytes.contains(0) else { return false }
        return bytes.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false).allSatisfy {
            (1...255).contains($0.count) && !$0.elementsEqual(".".utf8) && !$0.elementsEqual("..".utf8)
        }
    }
}

/// One piece of a file and its location in the data file.
package struct ImageRegion: Sendable, Equatable {
    /// How the region's data is encoded in the data file.
    package enum Encoding: UInt8, Sendable, CaseIterable {
        /// Only zeros; nothing is stored. A run of such regions is one entry of any length.
        case zero = 0
        /// The pages that are present, one after the other.
        case raw = 1
        /// The pages that are present, compressed as one LZ4 block.
        case lz4 = 2
        /// The pages that are present lie in several stored extents, as `parts` says.
        case composed = 3
    }

    /// The region's offset in the original file; a multiple of `ImageIndex.regionBytes`.
    package var rawOffset: UInt64
    /// The uncompressed length, which only a run of zeros may extend beyond `ImageIndex.regionBytes`.
    package var rawLength: UInt64
    /// The data file that holds the region: 0 for the image's own, and otherwise `sources[source - 1]` of the index.
    package var source: UInt16 = 0
    /// Where its stored bytes begin in that data file.
    package var storedOffset: UInt64
    /// The stored length: 0 for zeros and composed regions, and otherwise 1 to `ImageIndex.regionBytes`.
    package var storedLength: UInt32
    package var encoding: Encoding
    /// A bitmap of the pages that are present.
    ///
    /// The other pages contain only zeros.
    package var pages: UInt64
    /// XXH64 of the stored bytes.
    package var checksum: UInt64
    /// SHA-256 over `pages`, `rawLength` and the present pages, for finding equal regions; nil where it was not
    /// computed.
    package var contentHash: ContentHash?
    /// The locations of a composed region's pages, in at most `RegionPart.limit` parts.
    ///
    /// Empty for other encodings.
    package var parts: [RegionPart] = []

    package init(
        rawOffset: UInt64,
        rawLength: UInt64,
        storedOffset: UInt64 = 0,
        storedLength: UInt32 = 0,
        encoding: Encoding = .zero,
        pages: UInt64 = 0,
        checksum: UInt64 = 0,
        contentHash: ContentHash? = nil
    ) {
        self.rawOffset = rawOffset
        self.rawLength = rawLength
        self.storedOffset = storedOffset
        self.storedLength = storedLength
        self.encoding = encoding
        self.pages = pages
        self.checksum = checksum
        self.contentHash = contentHash
    }

    /// The bytes of the pages that are present in a region of `rawLength`; only its last page may be short.
    package static func presentBytes(pages: UInt64, rawLength: UInt64) -> UInt64 {
        guard rawLength > 0, rawLength <= UInt64(ImageIndex.regionBytes) else { return 0 }
        let page = UInt64(ImageIndex.pageBytes)
        let last = (rawLength - 1) / page
        let full = UInt64(pages.nonzeroBitCount) * page
        guard pages & (1 << last) != 0 else { return full }
        return full - page + (rawLength - last * page)
    }
}

/// A range of a data file that is read, decrypted and decompressed as a unit.
package struct StoredExtent: Sendable, Hashable {
    /// The data file that holds the extent, numbered as in `ImageRegion.source`.
    package var source: UInt16
    /// The offset in that data file.
    package var offset: UInt64
    /// The stored length: 1 to `ImageIndex.regionBytes`, plus `ImageIndex.authTagBytes` if encrypted.
    package var length: UInt32
    /// `raw` or `lz4`.
    package var encoding: ImageRegion.Encoding
    /// The decoded length.
    package var contentLength: UInt32
    /// XXH64 of the stored bytes.
    package var checksum: UInt64

    package init(
        source: UInt16,
        offset: UInt64,
        length: UInt32,
        encoding: ImageRegion.Encoding,
        contentLength: UInt32,
        checksum: UInt64
    ) {
        self.source = source
        self.offset = offset
        self.length = length
        self.encoding = encoding
        self.contentLength = contentLength
        self.checksum = checksum
    }

    /// A bitmap with a bit set for each page of the extent.
    package var allPages: UInt64 {
        let count = (UInt64(contentLength) + UInt64(ImageIndex.pageBytes) - 1) / UInt64(ImageIndex.pageBytes)
        return count >= 64 ? .max : (1 << count) - 1
    }
}

/// The pages that a composed region takes from one extent.
///
/// The nth set bit of `extentPages` maps to the nth set bit of `pages`.
package struct RegionPart: Sendable, Equatable {
    /// The most parts per region, which bounds the reads needed for one page.
    package static let limit = 8

    package var extent: StoredExtent
    /// A bitmap of the extent's pages that are used.
    package var extentPages: UInt64
    /// A bitmap of the region's pages that are filled from the extent.
    package var pages: UInt64

    package init(extent: StoredExtent, extentPages: UInt64, pages: UInt64) {
        self.extent = extent
        self.extentPages = extentPages
        self.pages = pages
    }
}

extension ImageRegion {
    /// The single extent that holds the region; nil for zeros and composed regions.
    package var extent: StoredExtent? {
        guard encoding == .raw || encoding == .lz4 else { return nil }
        return StoredExtent(
            source: source,
            offset: storedOffset,
            length: storedLength,
            encoding: encoding,
            contentLength: UInt32(clamping: Self.presentBytes(pages: pages, rawLength: rawLength)),
            checksum: checksum
        )
    }

    /// All extents needed to read the region.
    package var extents: [StoredExtent] { extent.map { [$0] } ?? parts.map(\.extent) }

    /// The stored bytes needed to read the region.
    package var readBytes: Int { parts.reduce(Int(storedLength)) { $0 + Int($1.extent.length) } }

    /// The region with each extent replaced by the result of `place`, or nil if `place` returns nil for any extent.
    package func relocated<Failure: Error>(
        _ place: (StoredExtent) throws(Failure) -> StoredExtent?
    ) throws(Failure) -> ImageRegion? {
        var region = self
        if let extent {
            guard let new = try place(extent) else { return nil }
            region.source = new.source
            region.storedOffset = new.offset
            region.storedLength = new.length
            region.checksum = new.checksum
        }
        for index in parts.indices {
            guard let new = try place(parts[index].extent) else { return nil }
            region.parts[index].extent = new
        }
        return region
    }
}

/// A SHA-256 value.
package struct ContentHash: Sendable, Hashable {
    /// Its 32 bytes as four words, first byte lowest.
    package var words: [4 of UInt64]

    package init(words: [4 of UInt64]) { self.words = words }

    package static func == (left: Self, right: Self) -> Bool {
        left.words[0] == right.words[0] && left.words[1] == right.words[1] && left.words[2] == right.words[2]
            && left.words[3] == right.words[3]
    }

    package func hash(into hasher: inout Hasher) { hasher.combine(words[0]) }
}

extension UInt64 {
    fileprivate func clampedSum(_ other: UInt64) -> UInt64 {
        let (sum, overflow) = addingReportingOverflow(other)
        return overflow ? .max : sum
    }
}
