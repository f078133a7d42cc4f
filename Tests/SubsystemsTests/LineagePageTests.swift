import ClusterState
import ControlMessages
import JobModel
import Storage
import Testing

@testable import Datasets

struct LineagePageTests {
    private let id = DatasetVersionID(DatasetID(rawValue: "scans"), 1)
    private let other = DatasetVersionID(DatasetID(rawValue: "labels"), 1)
    private let users = [UserID(rawValue: "ada"), UserID(rawValue: "bo")]

    /// A hundred readers of one or both versions and of two users, with more bytes than a frame takes.
    private func store() async throws -> RecordStore {
        var page = RecordPage()
        for number in 1...100 {
            let (job, account) = (JobID(rawValue: "\(number)"), AccountID(rawValue: "lab"))
            var record = ProvenanceRecord(
                job: job,
                name: "a",
                user: users[number % 2],
                account: account,
                started: .epoch
            )
            let inputs: [[DatasetVersionID]] = [[id], [other], [id, other]]
            record.inputs = inputs[number % 3]
            record.command = [String(repeating: "a", count: ProvenanceRecord.commandLimit)]
            page.add(provenance: [record], at: UInt64(number))
        }
        let store = InMemoryStateStore().records
        // A restart applies the same entries again.
        for _ in 0..<2 { try await store.write(page) }
        try await store.expire(before: Timestamp(day: 30_000))
        return store
    }

    @Test(arguments: [(UInt32(1), false), (7, true), (1000, true)])
    func `The pages have each reader once, and only an owner sees all`(size: UInt32, isOwner: Bool) async throws {
        var state = ClusterState()
        let content = DatasetContent(manifest: String(repeating: "a", count: 64), size: .zero, fileCount: 0)
        let first = NewDatasetVersion(content, holder: NodeID(rawValue: "n"))
        for name in [id.name, other.name] {
            let dataset = Dataset(name: name, owner: users[0], created: .epoch)
            _ = state.apply(.dataset(.createDataset(dataset, first: first)))
        }
        let below = state.datasets.descendants(of: [id, other])
        let view = CatalogView(state: state, viewer: Viewer(user: users[0], seesAll: false), time: .epoch)
        let store = try await store()
        var (request, jobs) = (WireLineageRequest(), [String]())
        request.pageSize = size
        repeat {
            var page = try LineagePage(request, view: view, store: store)
            try await page.fill(ancestors: [], descendants: below, auditable: isOwner ? [id, other] : [])
            #expect(page.reply.jobs.count <= min(50, Int(size)))
            jobs += page.reply.jobs.map(\.id)
            request.pageToken = page.reply.nextPageToken
        } while !request.pageToken.isEmpty && jobs.count <= 100
        let expected: [String] = stride(from: 100, to: 0, by: isOwner ? -1 : -2).map { "\($0)" }
        #expect(jobs == expected)
    }
}
