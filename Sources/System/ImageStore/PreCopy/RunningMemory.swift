internal import Glibc
internal import LinuxSystem

/// Reads the resident anonymous memory of running processes, part by part.
///
/// The result is not a consistent snapshot, and omits memory that is unmapped, or whose process exits, during the read.
struct RunningMemory: Sendable {
    private struct OpenProcess {
        let memory: PositionedFile
        let pageMap: PositionedFile
        /// The ranges of page numbers that are still to be read, as a stack: the last range is read next.
        var ranges: [Range<Int>]
    }

    private let members: @Sendable () -> [Int32]
    private var unreadProcesses: [Int32]
    private var current: OpenProcess?

    /// The most entries of `/proc/PID/pagemap` that one call examines.
    private static let scanLimit = 1 << 20
    private static let entriesPerRead = 512

    /// Creates a reader; `members` returns the current PIDs of a container.
    init(of members: @escaping @Sendable () -> [Int32]) {
        self.members = members
        unreadProcesses = members()
    }

    /// Returns the next whole pages, or nil at the end; the result can be empty within a sparse mapping.
    mutating func next(upTo byteLimit: Int) -> [UInt8]? {
        while current?.ranges.isEmpty ?? true {
            guard let process = unreadProcesses.popLast() else { return nil }
            current = try? open(process)
        }
        var bytes: [UInt8] = []
        for _ in 0..<Self.scanLimit / Self.entriesPerRead {
            let pageLimit = (byteLimit - bytes.count) / Machine.pageBytes
            guard pageLimit > 0, let range = current?.ranges.popLast() else { break }
            let run = firstResidentRun(in: range.prefix(Self.entriesPerRead)).prefix(pageLimit)
            if run.upperBound < range.upperBound { current?.ranges.append(run.upperBound..<range.upperBound) }
            bytes += read(run)
        }
        return bytes
    }

    private func open(_ process: Int32) throws -> OpenProcess? {
        guard members().contains(process) else { return nil }
        let opened = OpenProcess(
            memory: try PositionedFile("/proc/\(process)/mem", O_RDONLY),
            pageMap: try PositionedFile("/proc/\(process)/pagemap", O_RDONLY),
            ranges: Self.anonymousPages(in: try FileSystem.readText("/proc/\(process)/maps", limit: 64 << 20))
                .reversed()
        )
        // Check again, because another user's process may have reused the PID before the files were opened. Later reuse
        // is harmless, because the open files stay bound to the original address space.
        return members().contains(process) ? opened : nil
    }

    /// The page numbers of the private, writable mappings without a file.
    static func anonymousPages(in maps: String) -> [Range<Int>] {
        maps.split(separator: "\n").compactMap { line -> Range<Int>? in
            let fields = line.split(separator: " ")
            guard fields.count >= 5, ["rw-p", "rwxp"].contains(fields[1]), fields[4] == "0" else { return nil }
            let ends = fields[0].split(separator: "-").compactMap { Int($0, radix: 16) }
            guard ends.count == 2, ends[0] < ends[1] else { return nil }
            return ends[0] / Machine.pageBytes..<ends[1] / Machine.pageBytes
        }
    }

    /// Returns the first run of resident pages, or an empty range at the end of `pages` if no page is resident.
    private func firstResidentRun(in pages: Range<Int>) -> Range<Int> {
        var entries = [UInt64](repeating: 0, count: pages.count)
        let offset = UInt64(pages.lowerBound * MemoryLayout<UInt64>.size)
        _ = unsafe entries.withUnsafeMutableBytes { try? unsafe current?.pageMap.read($0, at: offset) }
        let residentBit: UInt64 = 1 << 63
        let run = entries.drop { $0 & residentBit == 0 }.prefix { $0 & residentBit != 0 }
        return pages.lowerBound + run.startIndex..<pages.lowerBound + run.endIndex
    }

    private func read(_ pages: Range<Int>) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: pages.count * Machine.pageBytes)
        let address = UInt64(pages.lowerBound * Machine.pageBytes)
        let count = unsafe bytes.withUnsafeMutableBytes { try? unsafe current?.memory.read($0, at: address) }
        return count == bytes.count ? bytes : []
    }
}
