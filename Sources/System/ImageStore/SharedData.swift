internal import Checkpointing
internal import ClusterModel
internal import Glibc
internal import LinuxSystem

/// The earlier generation against which a new checkpoint is deduplicated.
final class SharedBase: Sendable {
    /// The data files that may be referenced, oldest first; each is hard-linked into the new generation's folder.
    let sources: [DataSource]
    /// The stored regions by content hash; an extent's `source` is a 1-based index into `sources`.
    let regions: [ContentHash: ImageRegion]
    /// The reader of the earlier generation, whose open files stay readable if it is removed.
    let reader: ImageReader
    /// Maps new pages to the earlier ones at the same address; nil if either page map has an unknown format.
    let alignment: PageAlignment?
    /// Maps the earlier generation's source numbers to the new generation's; 0 means that the data file is dropped.
    private let sourceNumbers: [UInt16]
    /// The earlier generation's files by name.
    private let files: [String: Int]

    fileprivate init(
        _ reader: ImageReader,
        sources: [DataSource],
        sourceNumbers: [UInt16],
        alignment: PageAlignment?
    ) {
        self.reader = reader
        self.sources = sources
        self.sourceNumbers = sourceNumbers
        self.alignment = alignment
        files = Dictionary(
            reader.index.files.enumerated().map { ($1.name, $0) },
            uniquingKeysWith: { first, _ in first }
        )
        var regions: [ContentHash: ImageRegion] = [:]
        for region in reader.index.files.lazy.flatMap(\.regions) where region.encoding != .zero {
            guard let hash = region.contentHash, let placed = region.relocated({ Self.renumber($0, sourceNumbers) })
            else {
                continue
            }
            regions[hash] = placed
        }
        self.regions = regions
    }

    /// Renumbers an extent's source for the new generation; nil if that data file is dropped.
    func renumber(_ extent: StoredExtent) -> StoredExtent? { Self.renumber(extent, sourceNumbers) }

    private static func renumber(_ extent: StoredExtent, _ sourceNumbers: [UInt16]) -> StoredExtent? {
        var extent = extent
        extent.source = sourceNumbers[Int(extent.source)]
        return extent.source == 0 ? nil : extent
    }

    /// The earlier generation's file of this name.
    func file(named name: String) -> Int? { files[name] }
}

// Generations share data files through hard links. The file system does the reference counting, so generations can be
// removed in any order, and a crash cannot leave a wrong count.
extension ImageStore {
    /// Opens the job's newest good generation, and hard-links its data files into the new generation's folder.
    func sharedBase(
        of source: ImageSource,
        _ files: [SourceFile],
        for location: CheckpointLocation
    ) throws -> SharedBase? {
        let newest = try readRecords(of: source.job).last { record in
            record.state == .complete && record.generation < location.generation
                && record.seal?.key == keychain.newest(for: source.job)?.number
        }
        guard let newest else { return nil }
        let origin = try self.location(source.job, newest.generation)
        return try withReadLock(origin) {
            guard let reader = try? ImageReader(origin, keychain: keychain) else { return nil }
            let earlier = try? reader.memory(with: reader.makeBuffers())
            let alignment = earlier.flatMap { earlier in
                SourceFile.memory(of: files).map { PageAlignment($0, earlier: earlier) }
            }
            return try link(reader, to: location, alignment)
        }
    }

    private func link(
        _ reader: ImageReader,
        to location: CheckpointLocation,
        _ alignment: PageAlignment?
    ) throws -> SharedBase? {
        let index = reader.index
        let ownData = DataSource(
            generation: index.generation,
            incarnation: index.incarnation,
            takenAt: index.takenAt,
            dataLength: index.dataLength,
            keyID: reader.encryption?.keyNumber ?? 0,
            salt: reader.encryption?.salt ?? [UInt8](repeating: 0, count: DataSource.saltByteCount)
        )
        // Source 0 is the generation's own data file.
        let all = [ownData] + index.sources
        let live = Self.liveBytes(of: index)
        let keptIndices = Self.filesToReuse(all.indices.map { (live: live[$0], length: all[$0].dataLength) })
            .sorted { all[$0].generation < all[$1].generation }
        guard !keptIndices.isEmpty else { return nil }
        var sourceNumbers = [UInt16](repeating: 0, count: all.count)
        for (number, source) in keptIndices.enumerated() {
            sourceNumbers[source] = UInt16(number + 1)
            let path = source == 0 ? reader.location.dataPath : reader.location.dataPath(of: all[source].generation)
            let name = location.partial.dataPath(of: all[source].generation)
            // If a hard link fails, share nothing.
            guard unsafe Glibc.link(path, name) == 0 else {
                for source in all { try FileSystem.removeAll(location.partial.dataPath(of: source.generation)) }
                return nil
            }
        }
        return SharedBase(
            reader,
            sources: keptIndices.map { all[$0] },
            sourceNumbers: sourceNumbers,
            alignment: alignment
        )
    }

    /// The number of referenced bytes in each data file, by source number.
    ///
    /// A partly used extent counts in proportion to its used pages.
    static func liveBytes(of index: ImageIndex) -> [UInt64] {
        var taken: [StoredExtent: UInt64] = [:]
        for region in index.files.lazy.flatMap(\.regions) {
            if let extent = region.extent { taken[extent] = extent.allPages }
            for part in region.parts { taken[part.extent, default: 0] |= part.extentPages }
        }
        var live = [UInt64](repeating: 0, count: index.sources.count + 1)
        for (extent, pages) in taken {
            live[Int(extent.source)] +=
                UInt64(extent.length) * UInt64(pages.nonzeroBitCount) / UInt64(extent.allPages.nonzeroBitCount)
        }
        return live
    }

    /// Hard-links the job's earlier data files into an incoming copy, and returns their generations.
    func linkKnownData(to location: CheckpointLocation) throws -> [CheckpointGeneration] {
        let parent = try jobFolder(location.job)
        var known: Set<CheckpointGeneration> = []
        for name in try FileSystem.list(parent) {
            guard let generation = Self.generation(named: name) else { continue }
            let generationLocation = try self.location(location.job, generation)
            for file in (try? FileSystem.list(generationLocation.path)) ?? [] {
                let source = file == "data" ? generation : Self.source(named: file)
                guard let source, source < location.generation, !known.contains(source) else { continue }
                // The link fails if the generation is being removed.
                let isLinked =
                    unsafe Glibc.link("\(generationLocation.path)/\(file)", location.partial.dataPath(of: source)) == 0
                if isLinked { known.insert(source) }
            }
        }
        return known.sorted()
    }

    private static func source(named file: String) -> CheckpointGeneration? {
        file.hasPrefix("data.") ? generation(named: String(file.dropFirst(5))) : nil
    }

    /// Chooses the data files that the new generation may reference; live data in the others is stored again.
    ///
    /// It keeps two bounds. The number of files stays below the index's source limit, by dropping those with the least
    /// live data. Unreferenced bytes stay at most half of the total, by dropping the files with the highest proportion
    /// of unreferenced bytes.
    static func filesToReuse(_ files: [(live: UInt64, length: UInt64)]) -> [Int] {
        var keptIndices = files.indices.filter { files[$0].live > 0 }
        keptIndices.sort { files[$0].live > files[$1].live }
        // Drop to half of the limit, so that the next generations need not drop files again.
        if keptIndices.count > ImageIndex.sourceLimit - 1 {
            keptIndices.removeLast(keptIndices.count - ImageIndex.sourceLimit / 2)
        }
        func totals() -> (live: UInt64, dead: UInt64) {
            keptIndices.reduce((0, 0)) { ($0.live + files[$1].live, $0.dead + files[$1].length - files[$1].live) }
        }
        while keptIndices.count > 0, totals().dead > totals().live {
            guard
                let worst = keptIndices.indices.max(by: {
                    Double(files[keptIndices[$0]].length) / Double(files[keptIndices[$0]].live)
                        < Double(files[keptIndices[$1]].length) / Double(files[keptIndices[$1]].live)
                })
            else { break }
            keptIndices.remove(at: worst)
        }
        return keptIndices.sorted()
    }
}
