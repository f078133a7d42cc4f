import Queueing
import ClusterState
import ControlMessages
package import JobModel
package import Jobs
import Methods
package import Peers
import Placement
package import Replication
package import SubsystemCore
import SwiftProtobuf
import Transport

/// Builds the summaries of jobs that lists, watches and `job show` return.
package struct JobSummaries: Sendable {
    let node: LocalNodeInfo
    let replica: Replica
    let controller: NodeController
    let liveness: Liveness
    let otherNodes: PeerQueries?
    let now: @Sendable () -> Timestamp

    package init(
        node: LocalNodeInfo,
        replica: Replica,
        controller: NodeController,
        liveness: Liveness,
        otherNodes: PeerQueries?,
        now: @escaping @Sendable () -> Timestamp
    ) {
        self.node = node
        self.replica = replica
        self.controller = controller
        self.liveness = liveness
        self.otherNodes = otherNodes
        self.now = now
    }

    /// The most waiting jobs in an unpaged reply.
    ///
    /// It equals the job limit of the releases that had no paging.
    static let unpagedLimit = 1000
    /// The most arrays in one reply that get a wait reason, since each reason requires checking every node.
    private static let explainedArrayLimit = 64

    func summary(_ record: JobRecord) async -> WireJobSummary {
        await summary(record, status: status(of: record))
    }

    func summary(_ record: JobRecord, status: JobRuntimeStatus?) async -> WireJobSummary {
        var summary = await summaries([record], status.map { [record.id: $0] } ?? [:])[0]
        // Only jobs near the head of the queue have a wait reason in their records, so compute the reason here.
        if summary.hasEstimate, record.awaitsFirstPlacement, record.role.isRunnable,
            await replica.state.waitingJobCount > 1 || record.role.isSummarizedByParent,
            let wait = await controller.estimator.reasons(for: [record.id])[0]
        {
            summary.waitReason = wait.reason.wire
            if !wait.isReported(in: record) { summary.waitsFor = wait.message }
        }
        return summary
    }

    /// Why an array's next task waits; the scheduler is asked because it stores no reasons for tasks.
    func waitReason(ofNextTaskOf array: JobID, in state: ClusterState) async -> Reason {
        let next = state.jobs(in: .queuedChildren(of: array)).first { _ in true }
        let stored = next?.waitReason ?? Reason(.throttled)
        guard stored.code == .queued else { return stored }
        return await controller.estimator.reasons(for: [array])[0]?.reason ?? stored
    }

    /// A job's runtime status, from this node or from the worker or owned node that runs it.
    func status(of record: JobRecord) async -> JobRuntimeStatus? {
        if !record.role.isGang, let own = await controller.runtimeStatus(of: record.id) { return own }
        guard record.state.mayHaveContainer, let holder = record.node, holder != node.node, await !replica.isView,
            await !replica.isFullReplica(holder)
        else { return nil }
        guard await replica.state.node(holder)?.owner != nil else { return await status(of: record.id, on: holder) }
        let report = await otherNodes?.reports(of: [holder])[holder]
        return report?.jobs.first { $0.id == record.id.rawValue }.map(JobRuntimeStatus.init)
    }

    /// Asks a worker for all that `job show` measures.
    private func status(of job: JobID, on worker: NodeID) async -> JobRuntimeStatus? {
        guard await !liveness.isUnreachable(worker),
            let reply = try? await otherNodes?.query(.jobShow, .with { $0.job.nameOrID = job.rawValue }, of: worker)
        else { return nil }
        var status = JobRuntimeStatus(reply.job)
        status.memoryPeak = ByteCount(rawValue: Int64(clamping: reply.memoryPeakBytes))
        if (0...1e12).contains(reply.throttledSeconds) { status.throttledTime = .seconds(reply.throttledSeconds) }
        if reply.cpuPressure >= 0 { status.cpuPressure = reply.cpuPressure }
        if reply.hasSpeed {
            status.speed = (reply.speed.fixedSeconds, reply.speed.divisibleCpuSeconds, Int(reply.speed.iterationsSeen))
        }
        return status
    }

    /// The summaries of the jobs, in the order of `records`.
    func summaries(
        _ records: [JobRecord],
        _ statuses: [JobID: JobRuntimeStatus],
        explainsRunningArrays: Bool = false
    ) async -> [WireJobSummary] {
        let moment = now()
        var placedJobs = records.withContainers
        let state = await replica.state
        let members = placedJobs.filter(\.role.isGang).flatMap { state.members(of: $0.id).withContainers }
        placedJobs += members
        var unknownMessages = await liveness.unknownStateMessages(of: placedJobs)
        var blockedMessages = await liveness.blockedMessages(placedJobs)
        for member in members {
            guard let gang = member.parent else { continue }
            unknownMessages[gang] =
                unknownMessages[gang] ?? unknownMessages[member.id].map { "\(member.specification.name): \($0)" }
            blockedMessages[gang] =
                blockedMessages[gang] ?? blockedMessages[member.id].map { "\(member.specification.name): \($0)" }
        }
        let suspects = await liveness.suspects(holding: placedJobs)
        var rows = records.map { JobRow($0, status: statuses[$0.id], now: moment) }
        await addEstimates(to: &rows, explainsRunningArrays: explainsRunningArrays)
        return rows.map { row in
            var summary = row.summary
            if let reason = blockedMessages[row.sortKey.id] { summary.waitsFor = reason }
            guard let reason = unknownMessages[row.sortKey.id] else {
                let isPlaced = JobState(rawValue: summary.state)?.mayHaveContainer == true
                summary.nodeSuspect = isPlaced && suspects.contains(NodeID(rawValue: summary.node))
                return summary
            }
            summary.state = "unknown"
            summary.message = reason
            summary.allocationVcpus = 0
            summary.usageVcpus = 0
            summary.memoryBytes = 0
            summary.predictedEndUnixSeconds = 0
            summary.slackSeconds = 0
            summary.condition = ""
            return summary
        }
    }

    /// The runtime statuses of jobs, gathered from the nodes that run them.
    func statuses(of records: [JobRecord], for call: RPCCall) async -> [JobID: JobRuntimeStatus] {
        let state = await replica.state
        let gangs = records.withContainers.filter(\.role.isGang).map { (id: $0.id, members: state.members(of: $0.id)) }
        var found = await containerStatuses(of: records + gangs.flatMap(\.members), for: call)
        for (id, members) in gangs { found[id] = JobRuntimeStatus(of: members, found) }
        return found
    }

    private func containerStatuses(of records: [JobRecord], for call: RPCCall) async -> [JobID: JobRuntimeStatus] {
        let own = await controller.allRuntimeStatuses
        let remoteJobs = records.withContainers.filter { $0.node != nil && $0.node != node.node }
        guard let others = otherNodes?.fanOut(for: call), !remoteJobs.isEmpty else { return own }
        let reports = await others.reports(of: Set(remoteJobs.compactMap(\.node)).sorted())
        let state = await replica.state
        let trustedSummaries = reports.flatMap { name, report in
            report.jobs.filter { state.node(name)?.owner == nil || state.job(JobID(rawValue: $0.id))?.node == name }
        }
        let summariesByID = Dictionary(trustedSummaries.map { ($0.id, $0) }) { first, _ in first }
        return remoteJobs.reduce(into: own) { $0[$1.id] = summariesByID[$1.id.rawValue].map(JobRuntimeStatus.init) }
    }

    /// Adds start estimates to queued jobs, and wait reasons to the first arrays that have no running task.
    ///
    /// A list of the queue sets `explainsRunningArrays`, because an array is in it for its waiting tasks.
    func addEstimates(to rows: inout [JobRow], explainsRunningArrays: Bool = false) async {
        let queuedIndices = rows.indices.filter { rows[$0].isInQueue }
        guard !queuedIndices.isEmpty else { return }
        // Without a leader nothing starts, whatever capacity is free.
        if let cause = await liveness.noLeaderMessage() {
            for index in queuedIndices where !rows[index].summary.waitsFor.isEmpty {
                rows[index].summary.waitsFor = "Waits for a leader. \(cause)"
                rows[index].summary.waitReason = Reason(.awaitingLeader).wire
                if !rows[index].summary.hasCounts { rows[index].summary.message = rows[index].summary.waitsFor }
            }
            return
        }
        let found = await controller.estimator.estimates(of: queuedIndices.map { rows[$0].sortKey.id })
        let state = await replica.state
        let viewer = await replica.visibility
        for case (let index, let estimate?) in zip(queuedIndices, found) {
            var wire = estimate.wire
            let visible = estimate.overtakingJobs.filter { state.isVisible($0, to: viewer) }
            let hiddenCount = estimate.overtakingJobs.count - visible.count
            wire.overtakenBy = visible.map { state.job($0)?.specification.name ?? $0.rawValue }
            if hiddenCount > 0 {
                wire.overtakenBy.append(hiddenCount == 1 ? "another job" : "\(hiddenCount) other jobs")
            }
            rows[index].summary.estimate = wire
        }
        let arrays = queuedIndices.filter { index in
            rows[index].isArray && (explainsRunningArrays || !Self.hasRunningTask(rows[index].sortKey.id, in: state))
        }.prefix(Self.explainedArrayLimit)
        guard !arrays.isEmpty else { return }
        let waits = await controller.estimator.reasons(for: arrays.map { rows[$0].sortKey.id })
        for (index, wait) in zip(arrays, waits) {
            if let wait {
                rows[index].summary.waitsFor = wait.message
                rows[index].summary.waitReason = wait.reason.wire
            } else if !rows[index].summary.hasWaitReason,
                let stored = Self.storedWait(ofTasksOf: rows[index].sortKey.id, in: state)
            {
                rows[index].summary.waitsFor = stored.message
                rows[index].summary.waitReason = stored.reason.wire
            }
        }
    }

    private static func hasRunningTask(_ array: JobID, in state: ClusterState) -> Bool {
        state.jobs(in: .children(of: array)).contains(where: \.state.mayHaveContainer)
    }

    /// Why an array's tasks wait if none waits for the scheduler, as before a retry.
    private static func storedWait(ofTasksOf array: JobID, in state: ClusterState) -> (reason: Reason, message: String)?
    {
        for task in state.jobs(in: .children(of: array)) {
            guard let reason = task.waitReason, reason.code != .queued, reason.code != .throttled else { continue }
            return (reason, "\(task.specification.name): \(task.holdOrPauseMessage ?? task.message)")
        }
        guard let limit = state.job(array)?.specification.array?.atOnce, hasRunningTask(array, in: state),
            state.count(of: .children(of: array)) >= limit
        else { return nil }
        return (Reason(.throttled, job: array), "Waits for one of its tasks to end: `array.atOnce` is \(limit).")
    }
}

/// One row of a job list.
///
/// It does not hold the `JobRecord`, because copying a record costs as much as building its summary.
struct JobRow {
    let sortKey: JobSortKey
    var summary: WireJobSummary
    var isInQueue = false
    var isArray = false
}

extension JobRow {
    /// Fills in everything that needs neither the job's node nor the scheduler.
    init(_ record: JobRecord, status: JobRuntimeStatus?, now: Timestamp) {
        self.init(sortKey: record.sortKey, summary: record.wireSummary(status: status, now: now))
        guard record.state == .queued else { return }
        if record.displayState == .queued { summary.waitsFor = record.holdOrPauseMessage ?? record.message }
        if let reason = record.waitReason { summary.waitReason = reason.wire }
        isArray = record.tasks != nil
        isInQueue = record.assignment == nil && !record.isOnHold
    }
}

extension [JobRecord] {
    /// The jobs that may have containers; it filters indices, because `filter` would copy each large record.
    var withContainers: Self { indices.filter { self[$0].state.mayHaveContainer }.map { self[$0] } }
}

extension [JobRecord] {
    /// The vCPUs that these jobs hold together.
    func allocatedVCPUs(_ statuses: [JobID: JobRuntimeStatus]) -> Double {
        reduce(0) { $0 + (statuses[$1.id]?.allocation ?? $1.resources.allocation).rawValue }
    }
}
