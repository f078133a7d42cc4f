import Foundation
import JobModel
import StateCore
import Storage
import Testing

struct RecordStoreTests {
    private static let monday = Timestamp(day: 20_815)
    private static let everything = Timestamp.epoch..<Timestamp(day: 30_000)

    private static func hour(_ count: Double) -> Timestamp { monday + .seconds(count * 3600) }

    /// One vCPU, and a job that ends with the record.
    private static func record(_ user: String = "ada", from start: Double, to end: Double) -> UsageRecord {
        var record = UsageRecord(user: UserID(rawValue: user), account: "lab", start: hour(start), end: hour(end))
        (record.amounts.cpuHours, record.amounts.jobs) = (end - start, 1)
        return record
    }

    private static func page(_ records: [UsageRecord]) -> RecordPage {
        var page = RecordPage()
        for (index, record) in zip(UInt64(1)..., records) { page.add([record], at: index) }
        return page
    }

    private static func audit(_ sentences: [String]) -> RecordPage {
        var (log, page) = (AuditLog(), RecordPage())
        for (number, what) in sentences.enumerated() {
            let reason = Reason(number == 0 ? .request : .clusterChanged)
            log.add(what, reason: reason, by: number == 1 ? "bo" : "ada", at: hour(Double(number) * 24))
        }
        page.add(log.entries(after: 0))
        return page
    }

    private func total(
        _ store: RecordStore,
        in period: Range<Timestamp> = everything,
        through index: UInt64 = 1 << 30
    ) async throws -> UsageAmounts {
        let report = try await store.adding(to: UsageReport(period: period, by: []) { _ in true }, throughIndex: index)
        return report.rows.values.reduce(into: UsageAmounts(), +=)
    }

    @Test func `A report for any period equals the sum of its records`() async throws {
        var generator = SeededGenerator(seed: 1)
        func halfDays(_ range: ClosedRange<Int>) -> Double { Double(Int.random(in: range, using: &generator)) * 12 }
        let spans = (0..<60).map { _ in (halfDays(0...20), halfDays(0...6)) }.map { ($0, $0 + $1) }
        let store = InMemoryStateStore().records
        try await store.write(Self.page(spans.map { Self.record(from: $0, to: $1) }))
        for _ in 0..<200 {
            let (since, count) = (halfDays(0...40) / 2, Int.random(in: 0...60, using: &generator))
            let until = since + halfDays(1...30) / 2
            let found = try await total(store, in: Self.hour(since)..<Self.hour(until), through: UInt64(count))
            let hours = spans.prefix(count).map { max(0, min($1, until) - max($0, since)) }.reduce(0, +)
            #expect(abs(found.cpuHours - hours) < 1e-6)
            #expect(found.jobs == Double(spans.prefix(count).count { (since..<until).contains($0.1) }))
        }
    }

    @Test func `A job across the end of a week is cut there, and ends in the second`() async throws {
        let store = InMemoryStateStore().records
        try await store.write(Self.page([Self.record(from: -2, to: 3), Self.record("bo", from: 0, to: 1)]))
        let report = UsageReport(period: Self.everything, by: [.week]) { $0.user == "ada" }
        let rows = try await store.adding(to: report, throughIndex: 2).rows.sorted { $0.key.day < $1.key.day }
        #expect(rows.map(\.key.day) == [Self.monday.day - 7, Self.monday.day])
        #expect(rows.map { $0.value.cpuHours.rounded() } == [2, 3] && rows.map(\.value.jobs) == [0, 1])
    }

    @Test func `Pages copy a store, and what arrives twice counts once`() async throws {
        let (source, copy) = (InMemoryStateStore().records, InMemoryStateStore().records)
        try await source.write(Self.page((0..<1100).map { Self.record(from: Double($0), to: Double($0) + 1) }))
        try await copy.write(Self.page([Self.record(from: 0, to: 1)]))
        var rest = RecordPage.numbers(of: .usage, throughIndex: 2000, audit: 0)
        while let page = try await source.page(of: .usage, in: rest) {
            try await copy.write(RecordPage(packed: page.packed()))
            rest = try #require(page.numbers(of: .usage).ranges.last).upperBound..<rest.upperBound
        }
        #expect(try await total(copy).jobs == 1100)
        #expect(try await copy.numbers(of: .usage) == source.numbers(of: .usage))
    }

    @Test func `A search matches whole words, and goes on at its cursor`() async throws {
        let store = InMemoryStateStore().records
        try await store.write(
            Self.audit(["Submitted job 'web'.", "Cancelled job 'web-2'.", "Node Web may use /data."])
        )
        func numbers(_ change: (inout AuditQuery) -> Void) async throws -> [UInt64] {
            var query = AuditQuery()
            change(&query)
            return try await store.search(query).entries.map(\.sequence)
        }
        #expect(try await numbers { $0.searchText = "web" } == [3, 1])
        #expect(try await numbers { $0.searchText = "/data node" } == [3])
        #expect(try await numbers { $0.searchText = "%" }.isEmpty)
        #expect(try await numbers { $0.by = "bo" } == [2])
        #expect(try await numbers { $0.kinds = ["request", "Changed"] } == [1])
        #expect(try await numbers { $0.period = Self.hour(24)..<Self.hour(48) } == [2])
        var query = AuditQuery()
        (query.limit, query.isOldestFirst) = (2, true)
        query.cursor = try await store.search(query).next
        let last = try await store.search(query)
        #expect(last.entries.map(\.sequence) == [3] && last.next == nil)
    }

    @Test func `Expired records are deleted, and never taken again`() async throws {
        let store = InMemoryStateStore().records
        var page = Self.audit(["Old.", "New."])
        page.add(Self.page([Self.record(from: 0, to: 1), Self.record(from: 23, to: 26)]))
        try await store.write(page)
        try await store.expire(before: Self.hour(30))
        try await store.write(page)
        #expect(try await store.search(AuditQuery()).entries.map(\.what) == ["New."])
        #expect(try await abs(total(store).cpuHours - 2) < 1e-6)
    }

    @Test func `A damaged file stops only the records, and says what to do`() async throws {
        let scratch = Scratch()
        let first = try await StateStore.open(folder: scratch.path).store
        try await first.commit(StateBatch(entries: [entry(1)]))
        try await first.close()
        try Data(repeating: 7, count: 8192).write(to: URL(filePath: scratch.path + "/records.sqlite"))
        let store = try await StateStore.open(folder: scratch.path).store
        try await store.commit(StateBatch(entries: [entry(2)]))
        #expect(await code { try await store.records.write(Self.audit(["One."])) } == .damaged)
        try await store.close()
    }
}
