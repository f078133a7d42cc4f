import Storage
package import ClusterState
import ControlMessages
import FoundationEssentials
import JobModel
import Jobs
import Methods
import Replication
import SubsystemCore
import SwiftProtobuf
import Transport

/// Answers `job list` and `job watch`.
struct JobListHandler: Sendable {
    let node: LocalNodeInfo
    let replica: Replica
    let controller: NodeController
    let summaries: JobSummaries
    let now: @Sendable () -> Timestamp

    var routes: [Route] {
        [Route(.jobList, list), Route(streaming: .jobWatch, watch)]
    }

    /// Chosen so that a page fits into one RPC frame.
    private static let pageLimits = (jobs: 2000, bytes: 900 << 10)

    /// The most active jobs in one message of `job watch`.
    private static let watchedJobLimit = 10_000

    /// As many active and waiting jobs as fit into one reply.
    static func overview(of state: ClusterState, for viewer: Visibility) -> [JobRecord] {
        let waiting = state.jobs(in: viewer.waitingGroup).lazy.filter(viewer.includes).prefix(JobSummaries.unpagedLimit)
        var jobs: [JobRecord] = []
        state.visit(.active) { job in
            if viewer.includes(job), job.role.countsAsJob { jobs.append(job) }
            return jobs.count < watchedJobLimit
        }
        return (jobs + waiting).sorted { $0.sortKey < $1.sortKey }
    }

    /// One page of jobs, in the order of submission.
    ///
    /// It merges the archive with several groups of the state. Each source is read for at most one page, and the page
    /// never reaches beyond the last archived job that was read, so no job is skipped.
    func list(_ request: WireJobListRequest, _ call: RPCCall) async throws -> WireJobListReply {
        let states = try request.wantedStates()
        let sortKey = try JobOrder.Key(token: request.pageToken)?.sortKey
        let isPaged = request.pageSize > 0
        // One extra job shows whether another page follows.
        let limit = isPaged ? min(Int(request.pageSize), Self.pageLimits.jobs) + 1 : Int.max
        let array = request.tasksOf.isEmpty ? nil : try await replica.resolve(request.tasksOf).id
        var reply = WireJobListReply()
        reply.ageSeconds = await replica.staleness(on: node)
        let (state, viewer) = await (replica.state, replica.visibility)
        let localStatuses = await controller.allRuntimeStatuses
        let moment = now()
        // Other nodes are asked only about jobs with containers, which are collected in `placedJobs`.
        var rows = [JobRow]()
        var placedJobs = [JobRecord]()
        // Jobs after this key belong to the next page.
        var pageEnd: JobSortKey?
        let wantsEnded = states.contains(where: \.isFinal)
        if isPaged, wantsEnded, state.lastArchived > 0 {
            let found = try await archived(after: sortKey, in: states, of: array, limit: limit)
            // A job that was archived after the state was read would be listed twice.
            rows = found.filter { state.job($0.sortKey.id) == nil }
            if found.count == limit { pageEnd = found.last?.sortKey }
            reply.nextPageToken = pageEnd.map { JobOrder.Key(sortKey: $0).token } ?? ""
        }
        func isWanted(_ job: JobRecord) -> Bool {
            // Array tasks without a container, and members of a multi-node job, appear only in their parent's row.
            states.contains(job.displayState) && job.role.isListed && (array != nil || job.role.countsAsJob)
                && (array.map { job.parent == $0 }
                    ?? (!job.role.isSummarizedByParent || job.state.mayHaveContainer || job.isOnHold))
        }
        func add(_ group: JobGroup, limit: Int) {
            var remainingCount = limit
            state.visit(group, beyond: sortKey) { job in
                if let pageEnd, job.sortKey > pageEnd { return false }
                guard viewer.includes(job), isWanted(job) else { return true }
                if job.state.mayHaveContainer {
                    placedJobs.append(job)
                } else {
                    rows.append(JobRow(job, status: localStatuses[job.id], now: moment))
                }
                remainingCount -= 1
                // This group alone fills the page, so no later job of another group is on it.
                if remainingCount == 0, isPaged { pageEnd = job.sortKey }
                return remainingCount > 0
            }
        }
        add(array.map(JobGroup.children) ?? .active, limit: limit)
        if array == nil, states.contains(.queued) {
            add(viewer.waitingGroup, limit: isPaged ? limit : JobSummaries.unpagedLimit)
        }
        if array == nil, !states.contains(.queued) { add(.startedParents, limit: limit) }
        if wantsEnded { add(.ended, limit: limit) }
        await summaries.addEstimates(to: &rows)
        let summaries = await summaries.summaries(placedJobs, summaries.statuses(of: placedJobs, for: call))
        rows += placedJobs.indices.map { JobRow(sortKey: placedJobs[$0].sortKey, summary: summaries[$0]) }
        rows.sort { $0.sortKey < $1.sortKey }
        var bytesLeft = isPaged ? Self.pageLimits.bytes : Int.max
        for (rank, row) in rows.enumerated() {
            // A summary's other fields take about 400 bytes.
            bytesLeft -= 400 + row.summary.message.utf8.count + row.summary.waitsFor.utf8.count
            bytesLeft -= row.summary.warnings.joined().utf8.count
            guard rank == 0 || bytesLeft >= 0 && rank < limit - 1 else {
                reply.nextPageToken = JobOrder.Key(sortKey: rows[rank - 1].sortKey).token
                break
            }
            reply.jobs.append(row.summary)
        }
        let omittedCount = state.waitingJobCount - JobSummaries.unpagedLimit
        if !isPaged, omittedCount > 0, !viewer.isRestricted || reply.jobs.count >= JobSummaries.unpagedLimit,
            let last = reply.jobs.lastIndex(where: { $0.state == "queued" })
        {
            reply.jobs[last].message = "\(omittedCount) more wait; `godwit job list` shows all from version 0.4 on."
        }
        return reply
    }

    private func archived(
        after sortKey: JobSortKey?,
        in states: Set<JobState>,
        of array: JobID?,
        limit: Int
    ) async throws -> [JobRow] {
        let viewer = await replica.visibility
        var rows = [JobRow]()
        var search = ArchiveSearch(order: JobOrder(.submitted))
        search.after = sortKey.map { JobOrder.Key(sortKey: $0) }
        search.states = states
        search.array = array
        try search.narrow(to: viewer)
        // A page token reveals the page's last job, so keep reading rather than end the page at a hidden job.
        while rows.count < limit {
            try Task.checkCancellation()
            let found = try await replica.archive().summaries(search, limit: limit)
            for (sortKey, bytes) in found.map({ ($0.key.sortKey, $0.summary) }) {
                let summary = try await replica.summary(ofArchived: sortKey.id, stored: bytes, now: now())
                if viewer.includes(summary) { rows.append(JobRow(sortKey: sortKey, summary: summary)) }
            }
            guard found.count == limit else { break }
            search.after = found.last?.key
        }
        return Array(rows.prefix(limit))
    }

    func watch(_ request: WireJobWatchRequest, _ replies: Replies<WireJobWatchReply>) async throws {
        let id = request.job.nameOrID.isEmpty ? nil : try await replica.resolve(request.job.nameOrID).id
        let interval = Duration.milliseconds(
            request.intervalMilliseconds == 0 ? 1000 : Int(max(100, min(request.intervalMilliseconds, 3_600_000)))
        )
        var lastDecision: UInt64?
        while true {
            try Task.checkCancellation()
            let (state, viewer) = await (replica.state, replica.visibility)
            let records =
                if let id { [try await replica.job(id)].compactMap(\.self).filter(viewer.includes) } else {
                    Self.overview(of: state, for: viewer)
                }
            var message = WireJobWatchReply()
            let statuses = await summaries.statuses(of: records, for: replies.call)
            message.jobs = await summaries.summaries(records, statuses)
            // The first message includes the last few history entries, as context.
            let decisions = try await replica.decisions(
                of: id,
                after: lastDecision ?? 0,
                limit: lastDecision == nil ? 5 : 200
            )
            lastDecision = decisions.last?.sequence ?? lastDecision ?? state.lastDecision
            let watched = Set(records.map(\.id))
            let shown = decisions.filter {
                watched.contains($0.decision.job) || state.isVisible($0.decision.job, to: viewer)
            }
            message.decisions = shown.map { decision in
                decision.wire(jobName: state.job(decision.decision.job)?.specification.name ?? "")
            }
            message.timeUnixSeconds = now().seconds
            try await replies.send(message)
            // The stream ends with the watched job.
            if id != nil, records.allSatisfy(\.state.isFinal) { return }
            try await Task.sleep(for: interval)
        }
    }
}

extension Visibility {
    /// The smallest group with all waiting jobs that the viewer may see.
    fileprivate var waitingGroup: JobGroup {
        guard isRestricted, sharedAccounts.isEmpty, let user else { return .waiting }
        return .waitingOwned(by: user)
    }
}

extension WireJobListRequest {
    fileprivate func wantedStates() throws -> Set<JobState> {
        states.isEmpty ? Set(JobState.allCases.filter { includeEnded || !$0.isFinal }) : try JobState.named(states)
    }
}

extension Replica {
    /// Decodes the summary of an archived job.
    ///
    /// `godwitd recover` stores no summaries, so a missing one is built from the job's record.
    nonisolated func summary(ofArchived id: JobID, stored bytes: Data, now: Timestamp) async throws -> WireJobSummary {
        let record = bytes.isEmpty ? try await job(id) : nil
        return try record?.wireSummary(status: nil, now: now) ?? .init(serializedBytes: bytes)
    }
}

extension JobRecord {
    /// The encoded summary that the archive keeps for lists.
    package var archivedSummary: [UInt8] { (try? wireSummary(status: nil, now: stateSince).serializedBytes()) ?? [] }
}
