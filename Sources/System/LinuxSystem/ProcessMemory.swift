internal import Glibc

/// Reduces this process's resident memory.
package enum ProcessMemory {
    /// Drops the resident code pages after startup; those still needed are faulted back in from the page cache.
    ///
    /// The kernel maps 64 KiB around each page fault (`fault_around_bytes`), so startup makes most of the program
    /// resident. Only private executable file mappings are dropped. They are never written, so `MADV_DONTNEED` loses
    /// nothing.
    ///
    /// - Returns: the bytes of mappings that were let go of; zero when /proc cannot be read.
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
            let words = line.split(separator: " ")
            guard words.count >= 6, words[1] == "r-xp", words[5].hasPrefix("/") else { return nil }
            let ends = words[0].split(separator: "-").compactMap { UInt($0, radix: 16) }
            guard ends.count == 2, ends[0] < ends[1] else { return nil }
            return ends[0]..<ends[1]
        }
    }
}
