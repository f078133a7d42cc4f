internal import Checkpointing
internal import ClusterModel
internal import Glibc

/// Deduplicates the pages of a region against an earlier generation; each thread has its own instance.
///
/// Pages are compared byte by byte. Process memory is compared with the earlier page at the same virtual address, and
/// other data with the same offset in the file of the same name.
@safe final class PageDeduplicator {
    private let base: SharedBase
    private let buffers: ImageReader.ThreadBuffers
    /// The region of the earlier generation that was read last; `bytes` holds its pages at their original offsets.
    private var last: (file: Int, region: Int)?
    private let bytes: UnsafeMutableRawBufferPointer

    /// The pages of a new region that correspond to pages in a single region of the earlier generation.
    private struct Overlap {
        var file: Int
        var region: Int
        /// Maps each page index of the earlier region to its index in the new one; 64 means none.
        var pages = [UInt8](repeating: 64, count: 64)
    }

    init(_ base: SharedBase) throws {
        self.base = base
        buffers = try base.reader.makeBuffers()
        unsafe bytes = .allocate(byteCount: ImageIndex.regionBytes, alignment: 4096)
    }

    deinit { unsafe bytes.deallocate() }

    /// Returns references to the region's pages that are already stored; empty if too few pages match.
    ///
    /// `nonzeroPages` is the bitmap of nonzero pages, and `offset` is the region's offset in its file. The result has
    /// fewer than `RegionPart.limit` parts, so that the caller can add a part for the new pages. Unreadable earlier
    /// data is stored again.
    func parts(
        of raw: UnsafeRawBufferPointer,
        _ nonzeroPages: UInt64,
        _ name: String,
        _ offset: UInt64
    ) -> [RegionPart] {
        guard raw.count % ImageIndex.pageBytes == 0 else { return [] }
        var parts: [RegionPart] = []
        for overlap in overlaps(of: name, offset..<offset + UInt64(raw.count)) {
            let earlier = base.reader.index.files[overlap.file].regions[overlap.region]
            guard read(overlap.region, of: overlap.file) else { continue }
            // `matchingPages` is a bitmap of the earlier region. A part requires its pages to be in the same order in
            // both regions.
            var matchingPages: UInt64 = 0
            var previous: UInt8?
            for page in 0..<Int(earlier.rawLength) / ImageIndex.pageBytes where overlap.pages[page] < 64 {
                let newPage = overlap.pages[page]
                guard earlier.pages >> UInt64(page) & 1 == 1, nonzeroPages >> UInt64(newPage) & 1 == 1,
                    previous.map({ $0 < newPage }) ?? true, let new = raw.baseAddress,
                    let old = unsafe bytes.baseAddress
                else { continue }
                let byteOffset = Int(newPage) * ImageIndex.pageBytes
                let earlierByteOffset = page * ImageIndex.pageBytes
                guard unsafe memcmp(new + byteOffset, old + earlierByteOffset, ImageIndex.pageBytes) == 0 else {
                    continue
                }
                matchingPages |= 1 << UInt64(page)
                previous = newPage
            }
            parts += earlier.parts(for: matchingPages).compactMap { relocate($0, overlap) }
        }
        return Self.partsToReuse(parts, of: nonzeroPages)
    }

    private func relocate(_ part: RegionPart, _ overlap: Overlap) -> RegionPart? {
        guard let extent = base.renumber(part.extent) else { return nil }
        var pages: UInt64 = 0
        var rest: UInt64 = part.pages
        while rest != 0 {
            pages |= 1 << UInt64(overlap.pages[rest.trailingZeroBitCount])
            rest &= rest - 1
        }
        return RegionPart(extent: extent, extentPages: part.extentPages, pages: pages)
    }

    /// Keeps the largest parts within the part limit; returns none if they cover less than half of the nonzero pages.
    static func partsToReuse(_ parts: [RegionPart], of nonzeroPages: UInt64) -> [RegionPart] {
        var parts = parts
        if parts.count >= RegionPart.limit {
            // Drop to half of the limit, so that the next generations need not drop parts again.
            parts.sort { $0.pages.nonzeroBitCount > $1.pages.nonzeroBitCount }
            parts.removeLast(parts.count - RegionPart.limit / 2)
        }
        let count = parts.reduce(0) { $0 + $1.pages.nonzeroBitCount }
        return count * 2 >= nonzeroPages.nonzeroBitCount ? parts : []
    }

    /// The earlier generation's regions that may contain pages of this byte range, in the range's order.
    private func overlaps(of name: String, _ range: Range<UInt64>) -> [Overlap] {
        let runs =
            base.alignment?.runs(of: name, in: range)
            ?? [
                PageAlignment.Run(
                    offset: range.lowerBound,
                    earlierFile: name,
                    earlierOffset: range.lowerBound,
                    byteCount: UInt64(range.count)
                )
            ]
        var overlaps: [Overlap] = []
        for run in runs {
            guard let file = base.file(named: run.earlierFile) else { continue }
            var done: UInt64 = 0
            while done < run.byteCount {
                let byteOffset = run.earlierOffset + done
                let begin = byteOffset / UInt64(ImageIndex.regionBytes) * UInt64(ImageIndex.regionBytes)
                let count = min(run.byteCount - done, begin + UInt64(ImageIndex.regionBytes) - byteOffset)
                if let region = region(of: file, at: begin) {
                    if overlaps.last.map({ $0.file != file || $0.region != region }) ?? true {
                        overlaps.append(Overlap(file: file, region: region))
                    }
                    let page = UInt64(ImageIndex.pageBytes)
                    let first = (byteOffset - begin) / page
                    let new = (run.offset + done - range.lowerBound) / page
                    for number in 0..<count / page {
                        overlaps[overlaps.count - 1].pages[Int(first + number)] = UInt8(new + number)
                    }
                }
                done += count
            }
        }
        return overlaps
    }

    /// The index of the nonzero region at `offset`, if it consists of whole pages.
    private func region(of file: Int, at offset: UInt64) -> Int? {
        let regions = base.reader.index.files[file].regions
        let position = regions.firstSortedIndex { $0.rawOffset >= offset }
        guard position < regions.count, regions[position].rawOffset == offset, regions[position].encoding != .zero,
            regions[position].rawLength % UInt64(ImageIndex.pageBytes) == 0
        else { return nil }
        return position
    }

    /// Decodes an earlier region into `bytes`, in which only its nonzero pages are then valid.
    private func read(_ region: Int, of file: Int) -> Bool {
        if let last, last == (file, region) { return true }
        last = nil
        let image = base.reader.index.files[file]
        guard let presentData = unsafe try? base.reader.content(of: region, in: image, with: buffers) else {
            return false
        }
        unsafe image.regions[region].scatter(presentData, over: bytes)
        last = (file, region)
        return true
    }
}

extension ImageRegion {
    /// Returns references to the stored locations of the pages in the bitmap `wanted`.
    func parts(for wanted: UInt64) -> [RegionPart] {
        let whole = extent.map { [RegionPart(extent: $0, extentPages: $0.allPages, pages: pages)] } ?? parts
        return whole.compactMap { part in
            var sourcePages = part.extentPages
            var targetPages = part.pages
            var result = RegionPart(extent: part.extent, extentPages: 0, pages: part.pages & wanted)
            while targetPages != 0 {
                if targetPages & (~targetPages + 1) & wanted != 0 {
                    result.extentPages |= sourcePages & (~sourcePages + 1)
                }
                targetPages &= targetPages - 1
                sourcePages &= sourcePages - 1
            }
            return result.pages == 0 ? nil : result
        }
    }
}
