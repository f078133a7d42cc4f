internal import Glibc

/// Reduces this process's resident memory.
package enum ProcessMemory {
    /// Drops the resident code pages after startup; those still needed are faulted back in from the page cache.
    ///
    /// The kernel maps 64 KiB around each page fault (`fault_around_bytes`), so startup makes most of the program
    /// resident. Only private executable file mappings are dropped. They are never written, so `MADV_DONTNEED` loses
    /// nothing.
    ///
    /// - Returns: the size of the released mappings in bytes; zero when /proc cannot be read.
    @discardableResult
    package static func releaseStartupPages() -> Int {
        guard let maps = try? FileSystem.readText("/proc/self/maps") else { return 0 }
        var released = 0
        for range in executableFileRanges(maps) {
            guard let start = unsafe UnsafeMutableRawPointer(bitPattern: range.lowerBound) else { continue }
            if unsafe madvise(start, range.count, MADV_DONTNEED) == 0 { released += range.count }
        }
        return released
    }

    /// Extracts the file-backed code mappings (`r-xp`) from the text of `/proc/PID/maps`.
    static func executableFileRanges(_ maps: String) -> [Range<UInt>] {
        maps.split(separator: "\n").compactMap { line in
            let fields = line.split(separator: " ")
            guard fields.count >= 6, fields[1] == "r-xp", fields[5].hasPrefix("/") else { return nil }
            let bounds = fields[0].split(separator: "-").compactMap { UInt($0, radix: 16) }
            guard bounds.count == 2, bounds[0] < bounds[1] else { return nil }
            return bounds[0]..<bounds[1]
        }
    }
}
