package import ClusterModel
internal import Glibc
import LinuxSystem
import Synchronization

/// Stores the proxy's requests on disk, in one folder for each service.
///
/// A service's log is a sequence of segments, each named after the position of its first byte. A position therefore
/// stays valid when old segments are deleted. Every call blocks.
package final class AccessLog: Sendable {
    /// How much is kept.
    package struct Limits: Sendable {
        /// The size from which lines go to a new segment.
        package var segmentBytes = 2 << 20
        /// The size of one service's log.
        package var serviceBytes = 64 << 20
        /// The size of all logs; the largest one is shortened first.
        package var totalBytes = 1 << 30
        /// How long a segment is kept after its last line.
        package var age = Duration.seconds(30 * 86400)

        package init() {}
    }

    /// A part of one service's log.
    package struct Page: Sendable {
        package var entries: [AccessLogEntry] = []
        /// The position after the last entry.
        package var next = 0
        /// Whether the log continues at ``next``.
        package var hasMore = false
    }

    private struct Segment {
        var start: Int
        var size = 0
        var modified = Timestamp.epoch

        var end: Int { start + size }
    }

    private static let pageBytes = 256 << 10

    private let folder: String
    private let limits: Limits
    /// The segment that each service's next lines go to; this also orders the writer and ``prune(at:)``.
    private let openSegments = Mutex<[String: Segment]>([:])

    package init(folder: String, limits: Limits = Limits()) {
        self.folder = folder
        self.limits = limits
    }

    /// Stores those lines of the proxy's log that describe a request to a pool.
    func append(proxyOutput output: [UInt8]) {
        var textByService: [String: [UInt8]] = [:]
        for line in output.split(separator: UInt8(ascii: "\n")) {
            guard let bar = line.firstIndex(of: UInt8(ascii: "|")) else { continue }
            let parts = line[(bar + 1)...].split(separator: UInt8(ascii: " "), maxSplits: 1)
            guard parts.count == 2, let pool = BackendName(String(decoding: parts[0], as: UTF8.self)[...]),
                isDNSLabel(pool.serviceID)
            else { continue }
            // Clients choose the path, and people read it on a terminal.
            let text = parts[1].map { (0x20...0x7E).contains($0) ? $0 : UInt8(ascii: "?") }
            textByService[pool.serviceID, default: []] += text + [UInt8(ascii: "\n")]
        }
        for (service, text) in textByService {
            bestEffort("write the access log", of: service) { try write(text, for: service) }
        }
    }

    private func write(_ text: [UInt8], for service: String) throws {
        try openSegments.withLock { open in
            // After a restart or a failed write, a new segment keeps the next line apart from an incomplete one.
            var segment = open.removeValue(forKey: service) ?? Segment(start: segments(of: service).last?.end ?? 0)
            if segment.size >= limits.segmentBytes { segment = Segment(start: segment.end) }
            if segment.size == 0 {
                for path in [folder, "\(folder)/\(service)"] { try FileSystem.createFolder(path, mode: 0o700) }
                for old in segments(of: service) where segment.start - old.start >= limits.serviceBytes {
                    try FileSystem.removeAll(path(of: old, service))
                }
            }
            let name = path(of: segment, service)
            let file = try OwnedDescriptor(opening: name, O_WRONLY | O_CREAT | O_APPEND, mode: 0o600)
            try file.write(text, path: name)
            segment.size += text.count
            open[service] = segment
        }
    }

    /// Deletes the segments that are too old, or that exceed the size of all logs.
    package func prune(at now: Timestamp) throws {
        guard FileSystem.exists(folder) else { return }
        try openSegments.withLock { open in
            var logs: [String: [Segment]] = [:]
            for service in try FileSystem.list(folder) { logs[service] = segments(of: service) }
            var sizes = logs.mapValues { $0.reduce(0) { $0 + $1.size } }
            func removeOldest(of service: String) throws {
                guard let oldest = logs[service]?.removeFirst() else { return }
                sizes[service]? -= oldest.size
                try FileSystem.removeAll(path(of: oldest, service))
            }
            for service in sizes.keys {
                while let oldest = logs[service]?.first, now - oldest.modified > limits.age {
                    try removeOldest(of: service)
                }
            }
            while sizes.values.reduce(0, +) > limits.totalBytes, let largest = sizes.max(by: { $0.value < $1.value }) {
                try removeOldest(of: largest.key)
            }
            for (service, segments) in logs where segments.isEmpty {
                open[service] = nil
                try FileSystem.removeAll("\(folder)/\(service)")
            }
        }
    }

    /// The position of the entry that is `count` entries from the end of a service's log.
    package func position(ofLast count: Int, of service: String) -> Int {
        var missing = count
        for segment in segments(of: service).reversed() {
            let bytes = content(of: segment, service)
            for index in bytes.indices.reversed() where bytes[index] == UInt8(ascii: "\n") {
                guard missing > 0 else { return segment.start + index + 1 }
                missing -= 1
            }
        }
        return 0
    }

    /// Reads entries from a position, or from the oldest one that is still stored.
    package func page(of service: String, from position: Int) -> Page {
        let segments = segments(of: service)
        let end = segments.last?.end ?? 0
        // A position beyond the end belongs to a log that has been deleted since.
        let start = position > end ? 0 : position
        guard let segment = segments.first(where: { $0.end > start }) else { return Page(next: end) }
        let offset = max(0, start - segment.start)
        let bytes = content(of: segment, service).dropFirst(offset).prefix(Self.pageBytes)
        guard let last = bytes.lastIndex(of: UInt8(ascii: "\n")) else {
            // The line is being written or, in an earlier segment, was never finished.
            return segment.end == end ? Page(next: segment.start + offset) : Page(next: segment.end, hasMore: true)
        }
        let lines = String(decoding: bytes[..<last], as: UTF8.self).split(separator: "\n")
        let next = segment.start + last + 1
        return Page(entries: lines.compactMap(AccessLogEntry.init), next: next, hasMore: next < end)
    }

    private func path(of segment: Segment, _ service: String) -> String { "\(folder)/\(service)/\(segment.start)" }

    /// Empty if the segment has been deleted meanwhile.
    private func content(of segment: Segment, _ service: String) -> [UInt8] {
        (try? FileSystem.read(path(of: segment, service), limit: limits.segmentBytes + 1 << 20)) ?? []
    }

    /// A service's segments, oldest first.
    private func segments(of service: String) -> [Segment] {
        let names = (try? FileSystem.list("\(folder)/\(service)")) ?? []
        return names.compactMap { Int($0) }.sorted().compactMap { start in
            FileSystem.status(path(of: Segment(start: start), service)).map {
                Segment(start: start, size: Int($0.size.rawValue), modified: $0.modified)
            }
        }
    }
}
