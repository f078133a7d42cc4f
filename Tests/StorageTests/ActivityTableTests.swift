import JobModel
import StateCore
import Storage
import Testing

struct ActivityTableTests {
    private let store = InMemoryStateStore().records
    private static let ada = UserID(rawValue: "ada")

    /// Writes one entry for each day, from day 1.
    init() async throws {
        let activities: [(user: String, activity: Activity)] = [
            ("ada", Activity(.jobSubmit, "hello", account: "cloud")),
            ("ada", Activity(.jobSubmit, "hello-2", account: "cloud")),
            ("ada", Activity(.jobSubmit, "hell", account: "cloud")),
            ("ada", Activity(.jobSubmit, "hello", account: "thesis")),
            ("ada", Activity(.secretSet, "key")),
            ("bo", Activity(.jobSubmit, "hello", account: "cloud")),
        ]
        var log = AuditLog()
        for (day, (user, activity)) in zip(Int64(1)..., activities) {
            log.add(
                "Done.",
                reason: Reason(.request),
                by: UserID(rawValue: user),
                at: Timestamp(day: day),
                in: .node(name: NodeID(rawValue: "n1")),
                as: activity
            )
        }
        var page = RecordPage()
        page.add(log.entries(after: 0))
        try await store.write(page)
    }

    private func query(_ user: UserID? = nil, days: Range<Int64> = 0..<9) -> ActivityQuery {
        let period = Timestamp(day: days.lowerBound)..<Timestamp(day: days.upperBound)
        return ActivityQuery(account: AccountID(rawValue: "cloud"), user: user, period: period)
    }

    private func tallies(_ query: ActivityQuery) async throws -> [String] {
        try await store.tallies(of: query, naming: ["hello"]).flatMap { user, tallies in
            tallies.map { "\(user) \($0.action.rawValue) \($0.object) \($0.count)" }
        }.sorted()
    }

    @Test func `Activities are counted by user, action and wanted name, without those of other accounts`() async throws
    {
        let own = ["ada job.submit  2", "ada job.submit hello 1", "ada secret.set  1"]
        #expect(try await tallies(query()) == own + ["bo job.submit hello 1"])
        #expect(try await tallies(query(Self.ada)) == own)
        #expect(try await tallies(query(days: 2..<3)) == ["ada job.submit  1"])
    }

    @Test func `Activities expire with their entries`() async throws {
        try await store.expire(before: Timestamp(day: 6))
        #expect(try await tallies(query()) == ["bo job.submit hello 1"])
    }

    @Test func `Entries are found by their action and account`() async throws {
        #expect(try await store.entries(with: .jobSubmit, of: query(), limit: 2).map(\.sequence) == [6, 3])
        var search = AuditQuery()
        search.kinds = ["secret.set", "jobCancelled"]
        #expect(try await store.search(search).entries.map(\.sequence) == [5])
        search.kinds = []
        search.searchText = "thesis"
        #expect(try await store.search(search).entries.map(\.sequence) == [4])
        #expect(try await store.auditKinds() == ["job.submit", "request", "secret.set"])
    }
}
