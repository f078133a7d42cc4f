import ClusterState
import ControlMessages
import FoundationEssentials
import JobModel
import Jobs
import Methods
import Queueing
import Replication
import Storage
import SubsystemCore
import SwiftProtobuf
import Transport

/// Answers searches of jobs, from the state and the archive together.
struct JobSearchHandler: Sendable {
    let node: LocalNodeInfo
    let replica: Replica
    let summaries: JobSummaries
    let now: @Sendable () -> Timestamp

    var routes: [Route] { [Route(.jobSearch, search)] }

    /// Chosen so that a page fits into one RPC frame.
    private static let pageLimits = (standard: 50, jobs: 500, bytes: 900 << 10)

    private typealias Row = (key: JobOrder.Key, summary: WireJobSummary)

    func search(_ request: WireJobSearchRequest, _ call: RPCCall) async throws -> WireJobSearchReply {
        let parent = request.parent.isEmpty ? nil : try await replica.resolve(request.parent)
        let query = try JobQuery(request, parent: parent, visibility: await replica.visibility)
        let size = request.pageSize == 0 ? Self.pageLimits.standard : min(Int(request.pageSize), Self.pageLimits.jobs)
        var reply = WireJobSearchReply()
        reply.ageSeconds = await replica.staleness(on: node)
        let state = await replica.state
        // One extra job shows whether another page follows.
        let keys =
            query.usesQueueOrder
            ? await queueHead(of: query, in: state, limit: size + 1) : query.firstKeys(in: state, limit: size + 1)
        let records = keys.compactMap { state.job($0.sortKey.id) }
        let statuses = await summaries.statuses(of: records, for: call)
        let listed = await summaries.summaries(records, statuses, explainsRunningArrays: query.usesQueueOrder)
        var rows: [Row] = Array(zip(keys, listed))
        if !query.usesQueueOrder, state.lastArchived > 0, query.states.contains(where: \.isFinal) {
            rows += try await archived(query, limit: size + 1, excluding: state)
        }
        if !query.usesQueueOrder { rows.sort { query.order.precedes($0.key, $1.key) } }
        var bytesLeft = Self.pageLimits.bytes
        for (rank, row) in rows.enumerated() {
            // Estimate generously: 600 bytes for the short fields, and twice the length of each text.
            bytesLeft -= 600 + 2 * (row.summary.message.utf8.count + row.summary.waitsFor.utf8.count)
            bytesLeft -= 2 * row.summary.warnings.joined().utf8.count
            guard rank == 0 || bytesLeft >= 0 && rank < size else {
                reply.nextPageToken = rows[rank - 1].key.token
                break
            }
            reply.jobs.append(row.summary)
        }
        return reply
    }

    /// The first jobs of the queue; those without an estimate, such as held ones, come last.
    private func queueHead(of query: JobQuery, in state: ClusterState, limit: Int) async -> [JobOrder.Key] {
        let jobs = query.waitingJobs(in: state)
        let positions = await summaries.controller.estimator.estimates(of: jobs).map { $0?.position ?? .max }
        var topIndices = TopK<Int>(limit) { (positions[$0], $0) < (positions[$1], $1) }
        for index in jobs.indices { topIndices.add(index) }
        return topIndices.elements.compactMap { state.job(jobs[$0]) }
            // An array whose tasks have all started has left the queue.
            .filter {
                $0.displayState == .queued || $0.tasks?.implicitCount ?? 0 > 0
                    || state.count(of: .queuedChildren(of: $0.id)) > 0
            }
            .map { JobOrder.Key(sortKey: $0.sortKey) }
    }

    private func archived(_ query: JobQuery, limit: Int, excluding state: ClusterState) async throws -> [Row] {
        var search = try query.archiveSearch()
        var rows = [Row]()
        while rows.count < limit {
            try Task.checkCancellation()
            // Read larger batches if the first one had too few matches.
            let batch = search.after == query.after ? limit : max(limit, 1000)
            let found = try await replica.archive().summaries(search, limit: batch)
            // Skip jobs that were archived after the state was read, or they would be listed twice.
            for (key, bytes) in found where state.job(key.sortKey.id) == nil {
                let summary = try await replica.summary(ofArchived: key.sortKey.id, stored: bytes, now: now())
                if query.matches(summary) { rows.append((key, summary)) }
            }
            guard found.count == batch else { break }
            search.after = found.last?.key
        }
        return rows
    }
}
