import ClusterState
import ControlMessages
import JobModel
import Storage
import Transport

/// Builds one page of a lineage reply.
///
/// It lists the versions with the jobs that produced them, then the jobs that read them (readers): first the live
/// readers, then the ended readers.
struct LineagePage {
    /// Where the previous page ended; it is sent as the page token.
    private struct Position {
        var versions = 0
        /// The ID of the last live reader listed.
        ///
        /// An offset would not work, since jobs start and end between pages.
        var lastLiveReader = ""
        /// The next page lists ended readers whose record numbers are below this.
        var recordNumberLimit = UInt64.max

        var token: String { "\(versions).\(lastLiveReader).\(recordNumberLimit)" }

        init(token: String) throws {
            guard !token.isEmpty else { return }
            let parts = token.split(separator: ".", omittingEmptySubsequences: false)
            guard parts.count == 3, let versions = UInt32(parts[0]), let before = UInt64(parts[2])
            else { throw RPCFailure(.invalid, "the page token is not from an earlier reply; ask again without it") }
            self.versions = Int(versions)
            lastLiveReader = String(parts[1])
            self.recordNumberLimit = before
        }
    }

    let view: CatalogView
    let store: RecordStore
    var reply = WireLineageReply()

    private var position: Position
    private var remainingCount: Int
    private var budget = ReplyBudget(byteCount: 700 << 10)
    private var listedJobs: Set<JobID> = []

    init(_ request: WireLineageRequest, view: CatalogView, store: RecordStore) throws {
        self.view = view
        self.store = store
        position = try Position(token: request.pageToken)
        remainingCount = request.pageSize == 0 ? 200 : Int(min(request.pageSize, 1000))
    }

    func record(of id: JobID) async throws -> ProvenanceRecord? {
        if let job = view.state.job(id), job.datasets?.firstUse != nil { return ProvenanceRecord(job) }
        return try await store.provenance(of: id)
    }

    mutating func add(_ record: ProvenanceRecord) {
        guard listedJobs.insert(record.job).inserted else { return }
        let wire = view.wire(record)
        reply.jobs.append(wire)
        budget.take(wire)
        remainingCount -= 1
    }

    /// Fills the page with ancestors, descendants and the jobs that read the descendants.
    ///
    /// For a version that is not in `auditable`, only the caller's own jobs are listed.
    mutating func fill(
        ancestors: [DatasetVersion],
        descendants: [DatasetVersion],
        auditable: Set<DatasetVersionID>
    ) async throws {
        let descendantIDs = Set(descendants.map(\.id))
        let caller = view.viewer.user
        func user(for id: DatasetVersionID) -> UserID? { auditable.contains(id) ? nil : caller }
        let liveReadersByVersion = liveReaders { id, job in
            descendantIDs.contains(id) && (auditable.contains(id) || job.submitter == caller)
        }
        var seen: Set<DatasetVersionID> = []
        for version in (ancestors + descendants).filter({ seen.insert($0.id).inserted }).dropFirst(position.versions) {
            guard hasSpace() else { return }
            try await add(version)
            guard descendantIDs.contains(version.id) else { continue }
            let count = try await store.readerCount(of: version.id, user: user(for: version.id))
            reply.readerCounts[version.id.description] = UInt64(
                count + liveReadersByVersion[version.id, default: []].count
            )
        }
        for id in Set(liveReadersByVersion.values.joined()).sorted() where id.rawValue > position.lastLiveReader {
            guard hasSpace() else { return }
            if let record = try await record(of: id) { add(record) }
            position.lastLiveReader = id.rawValue
        }
        try await addEndedReaders(of: descendants.map { (id: $0.id, user: user(for: $0.id)) })
    }

    private mutating func add(_ version: DatasetVersion) async throws {
        let wire = view.wire(version)
        reply.versions.append(wire)
        budget.take(wire)
        remainingCount -= 1
        position.versions += 1
        if let job = version.job, let record = try await record(of: job) { add(record) }
    }

    private mutating func addEndedReaders(of versions: [(id: DatasetVersionID, user: UserID?)]) async throws {
        while true {
            let found = try await store.readers(
                of: versions,
                before: position.recordNumberLimit,
                limit: max(0, remainingCount) + 1
            )
            guard !found.isEmpty else { return }
            for numbered in found {
                guard hasSpace() else { return }
                add(numbered.record)
                position.recordNumberLimit = numbered.number
            }
        }
    }

    private func liveReaders(where isWanted: (DatasetVersionID, JobRecord) -> Bool) -> [DatasetVersionID: [JobID]] {
        var found: [DatasetVersionID: [JobID]] = [:]
        view.state.visit(.usingDatasets) { job in
            guard let pinned = job.datasets, pinned.firstUse != nil else { return true }
            for id in Set(pinned.inputs) where isWanted(id, job) { found[id, default: []].append(job.id) }
            return true
        }
        return found
    }

    /// Whether more rows fit into this page.
    ///
    /// If not, it sets the token of the next page.
    private mutating func hasSpace() -> Bool {
        if remainingCount > 0, budget.byteCount > 0 { return true }
        reply.nextPageToken = position.token
        return false
    }
}
