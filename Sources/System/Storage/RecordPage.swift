package import StateCore

/// The kinds of records that an agent keeps for the cluster; each has the same numbers on every agent.
package enum RecordSeries: String, Sendable, Codable, CaseIterable {
    /// Numbered by ``AuditEntry/sequence``.
    case audit
    /// Numbered by the log entry that produced them; see ``RecordPage/usageNumber(at:)``.
    case usage
    /// Numbered as `usage` is.
    case provenance
}

/// A batch of records for a ``RecordStore``, another agent or a backup.
package struct RecordPage: Sendable, Codable, Equatable {
    /// A usage record with its number.
    package struct Usage: Sendable, Codable, Equatable {
        /// The record's number, which is the same on all agents.
        package var number: UInt64
        package var record: UsageRecord
    }

    /// A provenance record with its number.
    package struct Provenance: Sendable, Codable, Equatable {
        /// The record's number, which is the same on all agents.
        package var number: UInt64
        package var record: ProvenanceRecord
    }

    package private(set) var audit: [AuditEntry] = []
    package internal(set) var usage: [Usage] = []
    var provenance: [Provenance]?
    /// The numbers that the page accounts for: those without a record here are unused or have expired.
    private var ranges: [String: [Range<UInt64>]] = [:]

    package init() {}

    /// The first number of the usage records of a log entry, which changes fewer than 2^20 jobs.
    package static func usageNumber(at index: UInt64) -> UInt64 { index << 20 }

    /// All numbers of a series up to a log entry, after which the newest audit entry had the number `audit`.
    package static func numbers(of series: RecordSeries, throughIndex index: UInt64, audit: UInt64) -> Range<UInt64> {
        series == .audit ? 1..<audit + 1 : usageNumber(at: 1)..<usageNumber(at: index + 1)
    }

    /// How many records it has.
    package var count: Int { audit.count + usage.count + (provenance?.count ?? 0) }

    /// The numbers that it accounts for.
    package func numbers(of series: RecordSeries) -> RangeSet<UInt64> { RangeSet(ranges[series.rawValue] ?? []) }

    /// Accounts for further numbers.
    package mutating func cover(_ range: Range<UInt64>, of series: RecordSeries) {
        guard !range.isEmpty else { return }
        if let last = ranges[series.rawValue]?.last, last.upperBound == range.lowerBound {
            ranges[series.rawValue]?.removeLast()
            ranges[series.rawValue]?.append(last.lowerBound..<range.upperBound)
        } else {
            ranges[series.rawValue, default: []].append(range)
        }
    }

    /// Adds audit entries.
    package mutating func add(_ entries: [AuditEntry]) {
        audit += entries
        for entry in entries { cover(entry.sequence..<entry.sequence + 1, of: .audit) }
    }

    /// Adds all usage records of a log entry, which may be none.
    package mutating func add(_ records: [UsageRecord], at index: UInt64) {
        let first = Self.usageNumber(at: index)
        usage += zip(first..., records).map { Usage(number: $0, record: $1) }
        cover(first..<Self.usageNumber(at: index + 1), of: .usage)
    }

    /// Adds all provenance records of a log entry, which may be none.
    package mutating func add(provenance records: [ProvenanceRecord], at index: UInt64) {
        let first = Self.usageNumber(at: index)
        append(zip(first..., records).map { Provenance(number: $0, record: $1) })
        cover(first..<Self.usageNumber(at: index + 1), of: .provenance)
    }

    private mutating func append(_ records: [Provenance]) {
        guard !records.isEmpty else { return }
        if provenance == nil { provenance = [] }
        provenance? += records
    }

    /// Adds another page.
    package mutating func add(_ other: RecordPage) {
        audit += other.audit
        usage += other.usage
        append(other.provenance ?? [])
        for series in RecordSeries.allCases {
            for range in other.ranges[series.rawValue] ?? [] { cover(range, of: series) }
        }
    }

    /// The page as compressed JSON.
    package func packed() throws -> [UInt8] {
        var parts = PackedParts()
        try parts.append(self)
        return parts.bytes
    }

    /// Reads what ``packed()`` wrote.
    package init(packed bytes: [UInt8]) throws {
        var parts = PackedParts(reading: bytes)
        guard let page = try parts?.next(Self.self) else {
            throw StorageError(.damaged, "A page of audit entries or usage records cannot be read.")
        }
        self = page
    }
}
