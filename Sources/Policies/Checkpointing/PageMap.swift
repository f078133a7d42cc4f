internal import ClusterModel

/// Maps the dumped memory of one process or shared segment to offsets in its pages file.
///
/// A page map that was decoded is consistent: runs are in the order of their addresses and do not overlap, and no sum
/// overflows.
package struct PageMap: Sendable, Equatable {
    /// Pages that are contiguous both in memory and in the file.
    package struct Run: Sendable, Equatable {
        /// The virtual address, aligned to a page.
        package var address: UInt64
        /// The number of pages, at least 1.
        package var pageCount: UInt64
        package var flags: PageFlags
        /// The offset in the pages file, or the offset that absent pages would have.
        package var offset: UInt64
        /// The page size of the kernel that the process ran on.
        package var pageBytes: UInt64

        package init(address: UInt64, pageCount: UInt64, flags: PageFlags, offset: UInt64, pageBytes: UInt64 = 4096) {
            self.address = address
            self.pageCount = pageCount
            self.flags = flags
            self.offset = offset
            self.pageBytes = pageBytes
        }

        /// The length of the run.
        package var byteCount: UInt64 { pageCount * pageBytes }
        /// Whether a lazy restore skips these pages and fetches them from a page server.
        package var isDeferrable: Bool { flags.isSuperset(of: [.lazy, .present]) }
    }

    /// The file that holds the pages.
    package var pagesFile: String
    package var runs: [Run]

    package init(pagesFile: String, runs: [Run]) {
        self.pagesFile = pagesFile
        self.runs = runs
    }

    /// The length that the file of pages must have.
    package var fileLength: UInt64 {
        runs.last.map { $0.flags.contains(.present) ? $0.offset + $0.byteCount : $0.offset } ?? 0
    }

    /// The number of bytes that a lazy (post-copy) restore may fetch after the process has resumed.
    package var deferrableBytes: UInt64 { runs.reduce(0) { $0 + ($1.isDeferrable ? $1.byteCount : 0) } }

    /// Locates the page at a virtual address in the pages file, or returns nil if the page is absent.
    ///
    /// The result has the file offset, and the number of requested pages that are stored contiguously from there.
    package func location(of address: UInt64, pageCount: UInt64) -> (offset: UInt64, pageCount: UInt64)? {
        let after = runs.firstSortedIndex { $0.address > address }
        guard after > 0 else { return nil }
        let run = runs[after - 1]
        let offsetInRun = address - run.address
        guard run.flags.contains(.present), offsetInRun < run.byteCount, offsetInRun % run.pageBytes == 0 else {
            return nil
        }
        let remainingPages = (run.byteCount - offsetInRun) / run.pageBytes
        return (run.offset + offsetInRun, min(remainingPages, pageCount))
    }

    /// The ranges of the file that may arrive after the restore, with adjacent ones merged.
    package var deferrableRanges: [Range<UInt64>] {
        var ranges: [Range<UInt64>] = []
        for run in runs where run.isDeferrable {
            let range = run.offset..<run.offset + run.byteCount
            if let last = ranges.last, last.upperBound == range.lowerBound {
                ranges[ranges.count - 1] = last.lowerBound..<range.upperBound
            } else {
                ranges.append(range)
            }
        }
        return ranges
    }

    /// The field numbers of `pagemap_entry` in CRIU's `pagemap.proto`.
    private enum Field {
        static let address: UInt64 = 1
        static let legacyPageCount: UInt64 = 2
        static let inParent: UInt64 = 3
        static let flags: UInt64 = 4
        static let pageCount: UInt64 = 5
    }

    /// The most pages in one map: 64 TiB of 4 KiB pages, half of a process's address space on x86 and ARM.
    private static let pageLimit: UInt64 = 1 << 34

    /// Decodes a `pagemap-*.img` file, given the page size, which CRIU does not record.
    ///
    /// Throws if the file is malformed or refers to a parent dump.
    package static func decode(
        name: String,
        _ bytes: [UInt8],
        pageBytes page: UInt64
    ) throws(CRIUImageError) -> PageMap {
        var image = try CRIUImage(name: name, bytes, magic: CRIUImage.pageMapMagic)
        guard let head = try image.next(), let pages = head[1], pages <= UInt64(UInt32.max) else {
            throw image.error("the pages file ID is missing")
        }
        var map = PageMap(pagesFile: "pages-\(pages).img", runs: [])
        var offset: UInt64 = 0
        var end: UInt64 = 0
        var total: UInt64 = 0
        while let entry = try image.next() {
            // Older formats are read as in CRIU's init_compat_pagemap_entry.
            var flags = PageFlags(
                rawValue: UInt32(truncatingIfNeeded: entry[Field.flags] ?? UInt64(PageFlags.present.rawValue))
            )
            if entry[Field.inParent] == 1 { flags.insert(.parent) }
            guard let address = entry[Field.address], let count = entry[Field.pageCount] ?? entry[Field.legacyPageCount]
            else {
                throw image.error("the address or page count is missing")
            }
            guard !flags.contains(.parent) else { throw image.error("pages in an earlier dump are not supported") }
            guard count > 0, count <= pageLimit - total else { throw image.error("invalid page count \(count)") }
            guard address % page == 0, address >= end, address <= UInt64.max - count * page else {
                throw image.error("address \(address) is unaligned, out of range or overlaps an earlier entry")
            }
            map.runs.append(Run(address: address, pageCount: count, flags: flags, offset: offset, pageBytes: page))
            total += count
            end = address + count * page
            if flags.contains(.present) { offset += count * page }
        }
        return map
    }
}

/// The page maps of all processes in a dump.
package struct DumpedMemory: Sendable, Equatable {
    /// The page maps by PID in the container's PID namespace.
    package var processes: [UInt64: PageMap]

    package init(processes: [UInt64: PageMap]) { self.processes = processes }

    /// The supported versions of CRIU's image format.
    private static let knownVersions: ClosedRange<UInt64> = 1...2

    /// The size of the largest page map that is read.
    package static let mapByteLimit: UInt64 = 1 << 28

    /// Decodes the inventory and the page maps of a dump, and throws if they are missing, malformed or inconsistent.
    ///
    /// `files` holds the files that ``needsFile(_:)`` selects, and `sizes` has the sizes of all files. `pageBytes`
    /// is the dumping kernel's page size, which every node that can restore the dump shares.
    package init(files: [String: [UInt8]], sizes: [String: UInt64], pageBytes: Int) throws(CRIUImageError) {
        processes = [:]
        guard let inventory = files["inventory.img"] else {
            throw CRIUImageError(location: "inventory.img", problem: "it is missing")
        }
        var image = try CRIUImage(name: "inventory.img", inventory, magic: CRIUImage.inventoryMagic)
        guard let version = try image.next()?[1], Self.knownVersions.contains(version) else {
            throw image.error("unsupported CRIU image version")
        }
        var mapsByPagesFile: [String: String] = [:]
        for name in files.keys.sorted() where name != "inventory.img" {
            guard let bytes = files[name] else { continue }
            let map = try PageMap.decode(name: name, bytes, pageBytes: UInt64(pageBytes))
            if let other = mapsByPagesFile.updateValue(name, forKey: map.pagesFile) {
                throw CRIUImageError(location: name, problem: "\(map.pagesFile) is also used by \(other)")
            }
            guard sizes[map.pagesFile] == map.fileLength else {
                let found = sizes[map.pagesFile].map { "\($0) bytes" } ?? "not there"
                throw CRIUImageError(
                    location: name,
                    problem: "\(map.pagesFile) is \(found), and should have \(map.fileLength) bytes"
                )
            }
            if let process = Self.process(of: name) { processes[process] = map }
        }
    }

    /// Whether `init` needs the content of the file with this name.
    package static func needsFile(_ name: String) -> Bool {
        name == "inventory.img" || name.hasPrefix("pagemap-") && name.hasSuffix(".img")
    }

    /// The PID in a page map's file name; nil for shared memory, which CRIU never restores lazily.
    private static func process(of name: String) -> UInt64? {
        guard name.hasPrefix("pagemap-"), name.hasSuffix(".img") else { return nil }
        let number = name.dropFirst("pagemap-".count).dropLast(".img".count)
        guard let value = UInt64(number), String(value) == number else { return nil }
        return value
    }

    /// The page size, which all processes share.
    package var pageBytes: UInt64 { processes.values.lazy.compactMap(\.runs.first?.pageBytes).first ?? 4096 }

    /// The number of bytes that a lazy (post-copy) dump did not write, and left in the memory of the frozen processes.
    package var remainingBytes: UInt64 {
        processes.values.reduce(0) { total, map in
            map.runs.reduce(total) { $0 + ($1.flags.contains(.present) ? 0 : $1.byteCount) }
        }
    }

    /// Bytes that may arrive after the restore.
    package var deferrableBytes: UInt64 { processes.values.reduce(0) { $0 + $1.deferrableBytes } }

    /// The ranges of each pages file that may arrive after the restore.
    package var deferrableRanges: [String: [Range<UInt64>]] {
        var ranges: [String: [Range<UInt64>]] = [:]
        for map in processes.values.sorted(by: { $0.pagesFile < $1.pagesFile }) {
            ranges[map.pagesFile] = map.deferrableRanges
        }
        return ranges
    }
}
