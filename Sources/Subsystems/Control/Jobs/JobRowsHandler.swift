import ClusterState
import ControlMessages
import JobModel
import Methods
import Replication
import Storage
import SwiftProtobuf
import Transport

/// Answers `squeue` and `sacct`: jobs and tasks from the state and the archive.
struct JobRowsHandler: Sendable {
    let replica: Replica
    let summaries: JobSummaries
    let now: @Sendable () -> Timestamp

    var routes: [Route] { [Route(streaming: .jobRows, list)] }

    private static let batchSize = 200
    private static let messageByteLimit = 256 << 10

    /// The context of one request.
    ///
    /// It holds one snapshot of the state, so that a job archived during the request is listed only once.
    private struct Listing {
        let request: WireJobRowsRequest
        let state: ClusterState
        let viewer: Visibility
        let replies: Replies<WireJobRowsReply>

        var since: Timestamp? {
            request.hasEndedSinceUnixSeconds ? Timestamp(seconds: min(9e9, max(0, request.endedSinceUnixSeconds))) : nil
        }

        func includes(_ job: JobRecord) -> Bool {
            (request.users.isEmpty || request.users.contains(job.submitter.rawValue))
                && job.specification.name.hasPrefix(request.namePrefix) && viewer.includes(job) && job.role.countsAsJob
                && (job.role.isRunnable || job.role.hasQueueEntry)
                && (!job.specification.type.isDeclarative || !request.jobs.isEmpty)
                && job.ended.map { end in since.map { $0 <= end } ?? false } ?? true
        }
    }

    func list(_ request: WireJobRowsRequest, _ replies: Replies<WireJobRowsReply>) async throws {
        var namedJobs: [JobID: JobRecord] = [:]
        for reference in Set(request.jobs) {
            do {
                let job = try await replica.resolve(reference)
                namedJobs[job.id] = job
            } catch let refusal as Refusal where refusal.code == .notFound {}
        }
        let listing = await Listing(
            request: request,
            state: replica.state,
            viewer: replica.visibility,
            replies: replies
        )
        guard request.jobs.isEmpty else {
            let jobs = namedJobs.values.filter { job in job.arrayID.flatMap { namedJobs[$0] } == nil }
            return try await send(jobs.map { listing.state.job($0.id) ?? $0 }, listing)
        }
        try await send(
            listing.state.jobs(in: listing.since == nil ? .live : .all).lazy.filter { !$0.role.isSummarizedByParent },
            listing
        )
        if let since = listing.since, listing.state.lastArchived > 0 { try await sendArchived(since: since, listing) }
    }

    private func sendArchived(since: Timestamp, _ listing: Listing) async throws {
        var search = ArchiveSearch(order: JobOrder(.ended))
        search.after = JobOrder.Key(sortKey: JobSortKey(time: since, id: JobID(rawValue: "")))
        search.name = listing.request.namePrefix
        if (1...100).contains(listing.request.users.count) {
            search.fragments = [try listing.request.users.map { try ArchiveSearch.fragment(\.user, $0) }]
        }
        try search.narrow(to: listing.viewer)
        while search.after != nil {
            let keys = try await replica.archive().summaries(search, limit: 2000).map(\.key)
            var jobs: [JobRecord] = []
            for id in keys.map(\.sortKey.id) where listing.state.job(id) == nil {
                if let job = try await replica.job(id) { jobs.append(job) }
            }
            try await send(jobs, listing)
            search.after = keys.count < 2000 ? nil : keys.last
        }
    }

    private func send(_ jobs: some Sequence<JobRecord>, of array: JobRecord? = nil, _ listing: Listing) async throws {
        var batch: [JobRecord] = []
        for job in jobs where listing.includes(job) {
            if job.tasks == nil { batch.append(job) } else { try await sendTasks(of: job, listing) }
            guard batch.count == Self.batchSize else { continue }
            try await send(rows: rows(batch, of: array), listing)
            batch = []
        }
        try await send(rows: rows(batch, of: array), listing)
    }

    private func sendTasks(of array: JobRecord, _ listing: Listing) async throws {
        guard let tasks = array.tasks, let indices = array.specification.array?.indices else { return }
        let children = Array(listing.state.jobs(in: .children(of: array.id)))
        let separateTasks = children.filter {
            !$0.awaitsFirstPlacement || $0.blockers.hold != array.blockers.hold
                || $0.specification.scheduling != array.specification.scheduling
        }
        try await send(separateTasks, listing)
        let listedPositions = Set(separateTasks.compactMap { $0.index.flatMap(indices.position(of:)) })
        var waitingPositions = RangeSet<Int>()
        var ended = [JobRecord]()
        for position in 0..<tasks.count where !listedPositions.contains(position) {
            if tasks[position].end == nil {
                waitingPositions.insert(contentsOf: position..<position + 1)
            } else if listing.since != nil, let task = array.task(at: position) {
                ended.append(try await replica.job(task.id) ?? task)
            }
            if ended.count == Self.batchSize { try await send(exchange(&ended, with: []), of: array, listing) }
        }
        try await send(ended, of: array, listing)
        guard !waitingPositions.isEmpty else { return }
        var row = await rows([array], of: array)[0]
        row.isGroup = true
        row.job.state = JobState.queued.rawValue
        row.job.startedUnixSeconds = 0
        if !row.job.hasWaitReason {
            row.job.waitReason = await summaries.waitReason(ofNextTaskOf: array.id, in: listing.state).wire
        }
        // An index list may hold only a limited number of ranges, so split it across rows.
        let ranges = waitingPositions.ranges.flatMap { indices[$0].description.split(separator: ",") }
        for start in stride(from: 0, to: ranges.count, by: 500) {
            row.indices = ranges[start...].prefix(500).joined(separator: ",")
            try await send(rows: [row], listing)
        }
    }

    private func rows(_ jobs: [JobRecord], of array: JobRecord?) async -> [WireJobRow] {
        let moment = now()
        var rows = jobs.map { JobRow($0, status: nil, now: moment) }
        await summaries.addEstimates(to: &rows)
        return zip(jobs, rows).map { job, jobRow in
            var row = job.wireRow(summary: jobRow.summary)
            // A summary has the run time only if the job has a time limit.
            if row.job.runSeconds == 0 { row.job.runSeconds = job.runTime(at: moment).inSeconds }
            // A restarted array has a new number, and keeps the tasks that had completed.
            if let number = array?.number { row.arrayNumber = UInt64(number) }
            return row
        }
    }

    private func send(rows: [WireJobRow], _ listing: Listing) async throws {
        try Task.checkCancellation()
        var reply = WireJobRowsReply()
        var byteCount = 0
        for row in rows {
            reply.rows.append(row)
            byteCount += (try row.serializedBytes() as [UInt8]).count
            guard byteCount > Self.messageByteLimit else { continue }
            try await listing.replies.send(reply)
            reply.rows = []
            byteCount = 0
        }
        if !reply.rows.isEmpty { try await listing.replies.send(reply) }
    }
}

extension JobRecord {
    fileprivate func wireRow(summary: WireJobSummary) -> WireJobRow {
        var row = WireJobRow()
        row.job = summary
        if role.isTask, let index {
            row.arrayNumber = UInt64(arrayNumber ?? 0)
            row.indices = "\(index)"
        }
        row.atOnce = UInt32(specification.array?.atOnce ?? 0)
        for label in specification.labels { row.labels[label.key] = label.value }
        row.vcpus = specification.resources.cpus.rawValue
        row.gpus = UInt32(specification.resources.gpus)
        row.memoryLimitBytes = UInt64(clamping: memoryLimit?.rawValue ?? 0)
        row.nodeCount = UInt32(specification.gang?.count ?? 1)
        row.nodes = (flow?.memberNodes ?? node.map { [$0] } ?? []).map(\.rawValue)
        row.workingDirectory = specification.workingDirectory ?? ""
        if let lastExit { row.exit = lastExit.reason(on: nil).wire }
        row.dependencies = zip(flow?.awaited ?? [], specification.after).filter { !$0.0.isMet }.map {
            awaited,
            dependency in
            .with {
                $0.job = JobNumber(dependency.job)?.description ?? awaited.reference
                $0.on = awaited.on.rawValue
                $0.isBroken = awaited.isUnsatisfiable
            }
        }
        row.notBeforeUnixSeconds = specification.notBefore?.seconds ?? 0
        row.notAfterUnixSeconds = specification.notAfter?.seconds ?? 0
        if let used = wireEfficiency { row.used = used }
        row.isResuming = checkpoints.resumption != nil
        row.isHeldByAdministrator = blockers.hold?.isAdministrator == true
        if case .checkpoint = request { row.isResuming = true }
        row.restartsWhenLost = specification.checkpoint.recovery != .fail
        return row
    }
}
