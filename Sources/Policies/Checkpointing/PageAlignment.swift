internal import ClusterModel

/// Matches the pages of a dump to those of an earlier dump by virtual address, for incremental checkpoints.
///
/// File offsets cannot be compared directly: CRIU writes a process's pages consecutively, so one new page shifts all
/// that follow.
package struct PageAlignment: Sendable, Equatable {
    /// Pages that are contiguous in both files.
    package struct Run: Sendable, Equatable {
        /// The offset in the new file.
        package var offset: UInt64
        /// The name of the earlier pages file.
        package var earlierFile: String
        /// The offset in the earlier file.
        package var earlierOffset: UInt64
        /// The length, at least one page.
        package var byteCount: UInt64

        package init(offset: UInt64, earlierFile: String, earlierOffset: UInt64, byteCount: UInt64) {
            self.offset = offset
            self.byteCount = byteCount
            self.earlierFile = earlierFile
            self.earlierOffset = earlierOffset
        }
    }

    /// The runs of each new pages file whose process is in both dumps, sorted by offset.
    private var runs: [String: [Run]] = [:]

    /// Aligns the processes that are in both dumps.
    package init(_ memory: DumpedMemory, earlier: DumpedMemory) {
        for (process, map) in memory.processes {
            guard let earlierMap = earlier.processes[process] else { continue }
            runs[map.pagesFile] = Self.runs(map, earlierMap)
        }
    }

    private static func runs(_ map: PageMap, _ earlierMap: PageMap) -> [Run] {
        var found: [Run] = []
        var firstOverlap = earlierMap.runs.startIndex
        for run in map.runs where run.flags.contains(.present) {
            let end = run.address + run.byteCount
            while firstOverlap < earlierMap.runs.endIndex,
                earlierMap.runs[firstOverlap].address + earlierMap.runs[firstOverlap].byteCount <= run.address
            {
                firstOverlap += 1
            }
            var next = firstOverlap
            while next < earlierMap.runs.endIndex, earlierMap.runs[next].address < end {
                let earlierRun = earlierMap.runs[next]
                next += 1
                guard earlierRun.flags.contains(.present) else { continue }
                let first = max(run.address, earlierRun.address)
                let new = Run(
                    offset: run.offset + (first - run.address),
                    earlierFile: earlierMap.pagesFile,
                    earlierOffset: earlierRun.offset + (first - earlierRun.address),
                    byteCount: min(end, earlierRun.address + earlierRun.byteCount) - first
                )
                if let last = found.last, last.offset + last.byteCount == new.offset,
                    last.earlierOffset + last.byteCount == new.earlierOffset
                {
                    found[found.count - 1].byteCount += new.byteCount
                } else {
                    found.append(new)
                }
            }
        }
        return found
    }

    /// The runs within a range of a pages file, clipped to the range; nil if the file has no earlier counterpart.
    package func runs(of file: String, in range: Range<UInt64>) -> [Run]? {
        guard let all = runs[file] else { return nil }
        let first = all.firstSortedIndex { $0.offset + $0.byteCount > range.lowerBound }
        var clipped: [Run] = []
        for var run in all[first...].prefix(while: { $0.offset < range.upperBound }) {
            let begin = max(run.offset, range.lowerBound)
            run.byteCount = min(run.offset + run.byteCount, range.upperBound) - begin
            run.earlierOffset += begin - run.offset
            run.offset = begin
            clipped.append(run)
        }
        return clipped
    }
}
