package import StateCore

/// The kinds of cluster records that an agent stores.
///
/// A record has the same number on every agent.
package enum RecordSeries: String, Sendable, Codable, CaseIterable {
    /// Audit entries, numbered by ``AuditEntry/sequence``.
    case audit
    /// Usage records, numbered by the log entry that produced them; see ``RecordPage/usageNumber(at:)``.
    case usage
    /// Provenance records, numbered like usage records.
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
    /// The record numbers that the page covers, by series.
    ///
    /// A covered number without a record is unused or has expired.
    private var ranges: [String: [Range<UInt64>]] = [:]

    package init() {}

    /// The first usage record number of a Raft log entry.
    ///
    /// Each entry gets 2^20 numbers, which is more than the number of jobs that one entry can change.
    package static func usageNumber(at index: UInt64) -> UInt64 { index << 20 }

    /// The record numbers of a series up to the log entry `index`.
    ///
    /// `audit` is the newest audit sequence number as of that entry.
    package static func numbers(of series: RecordSeries, throughIndex index: UInt64, audit: UInt64) -> Range<UInt64> {
        series == .audit ? 1..<audit + 1 : usageNumber(at: 1)..<usageNumber(at: index + 1)
    }

    /// The number of records in the page.
    package var count: Int { audit.count + usage.count + (provenance?.count ?? 0) }

    /// The record numbers of a series that the page covers.
    package func numbers(of series: RecordSeries) -> RangeSet<UInt64> { RangeSet(ranges[series.rawValue] ?? []) }

    /// Marks a range of record numbers as covered by the page.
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
