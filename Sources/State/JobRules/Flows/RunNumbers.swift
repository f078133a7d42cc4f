import JobModel

/// The highest run number that schedules have used for each output destination.
///
/// A run stores its output in a folder named after its number. The numbers are kept after a schedule is deleted, so
/// that no later schedule overwrites that output, whatever its name or owner.
package struct RunNumbers: Sendable, Codable, Equatable {
    private struct Entry: Sendable, Codable, Equatable {
        var number: Int
        var used: Timestamp
    }

    /// Keyed by a hash of the destination, which bounds the size; a collision only skips some numbers.
    private var entries: [String: Entry] = [:]

    /// The maximum number of entries, beyond which the least recently used are evicted.
    private static let limit = 10_000

    package init() {}

    /// Allocates a run number above `last` and above every number used for the jobs' output destinations.
    mutating func next(after last: Int, for jobs: [JobRecord], at time: Timestamp) -> Int {
        let keys = jobs.compactMap(\.specification.files.output).map { Self.key("\($0.destination)") }
        let number = max(last, keys.compactMap { entries[$0]?.number }.max() ?? 0) + 1
        for key in keys { entries[key] = Entry(number: number, used: time) }
        if entries.count > Self.limit {
            // A tenth is evicted at once, so that few runs pay for the sorting.
            let oldest = entries.sorted { ($0.value.used, $0.key) < ($1.value.used, $1.key) }
            for entry in oldest.prefix(Self.limit / 10) { entries[entry.key] = nil }
        }
        return number
    }

    /// Hashes a destination with FNV-1a, which unlike `Hasher` gives the same value in every process.
    private static func key(_ destination: String) -> String {
        let bytes = destination.split(separator: "/").joined(separator: "/").utf8
        return String(bytes.reduce(0xCBF2_9CE4_8422_2325 as UInt64) { ($0 ^ UInt64($1)) &* 0x100_0000_01B3 }, radix: 36)
    }
}
