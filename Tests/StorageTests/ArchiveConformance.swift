import Foundation
import JobModel
import Storage
import Testing

@Suite struct ArchiveConformance {
    let scratch = Scratch()

    @Test(arguments: StoreKind.allCases)
    func `Archived jobs are found, paged and forgotten, and gaps are known`(kind: StoreKind) async throws {
        let store = try await kind.open(scratch)
        func id(_ number: UInt64) -> JobID { JobID(rawValue: "id\(number)") }
        var batch = StateBatch()
        batch.syncedRanges = [8..<10]
        batch.archived = [1, 2, 3, 6, 7].map { (number: UInt64) in
            var job = ArchivedJob(number: number, id: id(number))
            (job.name, job.submission) = ("n\(number % 2)", "key\(number)")
            (job.submitted, job.ended) = (Timestamp(rawValue: -Int64(number)), Timestamp(rawValue: Int64(number)))
            // A label or a variable can hold any text.
            job.record = Data(#"{"labels":{"submitter":"user3"},"submitter":"user\#(number)"}"#.utf8)
            if number == 2 { job.state = .failed }
            if number == 6 { job.array = id(1) } else { job.jobNumber = 100 - Int(number) }
            return job
        }
        // Twice, as after a crash.
        for _ in 0..<2 { try await store.commit(batch) }
        let archive = store.archive
        let queries: [(ArchiveQuery, [UInt64])] = [
            (.id(id(6)), [6]), (.id(id(4)), []), (.name("n1"), [1, 3]),
            (.name("n1", owner: UserID(rawValue: "user3")), [3]), (.name("n1", owner: UserID(rawValue: "user")), []),
            (.idPrefix("i"), [1, 2]),
            (.idPrefix("h"), []),
            (.submission("key7"), [7]), (.numbers(3..<7), [3, 6]),
            (.jobNumber(upTo: 97), [3, 7]), (.jobNumber(upTo: 96), [7]), (.jobNumber(upTo: 92), []),
        ]
        for (query, numbers) in queries {
            #expect(try await archive.jobs(query, limit: 2) == batch.archived.filter { numbers.contains($0.number) })
        }
        var list = ArchiveSearch(order: JobOrder(.submitted))
        list.states = [.completed]
        let first = try await archive.summaries(list, limit: 2)
        list.after = first.last?.key
        let next = try await archive.summaries(list, limit: 2)
        (list.after, list.states, list.array) = (nil, [.completed, .failed], id(1))
        let tasks = try await archive.summaries(list, limit: 2)
        #expect((first + next + tasks).map(\.key.sortKey.id) == [7, 3, 1, 6].map(id))
        let orders: [(JobOrder, [UInt64])] = [
            (JobOrder(.submitted, isDescending: true), [1, 2, 3, 7]), (JobOrder(.name), [2, 7, 3, 1]),
            (JobOrder(.ended, isDescending: true), [7, 3, 2, 1]),
        ]
        for (order, numbers) in orders {
            var search = ArchiveSearch(order: order)
            let page = try await archive.summaries(search, limit: 3)
            search.after = page.last?.key
            #expect(try await (page + archive.summaries(search, limit: 3)).map(\.key.sortKey.id) == numbers.map(id))
        }
        let old = try await archive.expired(endedBy: Timestamp(rawValue: 2), orBelow: 2, limit: 9)
        let many = try await archive.expired(endedBy: .epoch, orBelow: 4, limit: 9)
        #expect(old + many == [1, 2, 1, 2, 3].map(id))
        try await store.commit(StateBatch(purgedJobs: old))
        #expect(try await archive.unknown(among: many) == old)
        #expect(try await Array(archive.syncedNumbers().ranges) == [1..<4, 6..<10])
        try await store.close()
    }

    @Test func `Packed parts that are cut short are refused`() throws {
        var packed = PackedParts()
        try packed.append(["godwit", "godwit", "godwit"])
        for count in 2...packed.bytes.count {
            var parts = PackedParts(reading: Array(packed.bytes[..<count]))
            #expect((try? parts?.next([String].self))?.count == (count == packed.bytes.count ? 3 : nil))
        }
    }
}
