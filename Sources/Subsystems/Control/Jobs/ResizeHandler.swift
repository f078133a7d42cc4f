import AgentMessages
import ClusterState
import ControlMessages
import JobModel
import Jobs
import Methods
import Peers
import Placement
import Replication
import SubsystemCore
import SwiftProtobuf
import Transport

/// Answers `job resize`.
struct ResizeHandler: Sendable {
    let node: LocalNodeInfo
    let replica: Replica
    let controller: NodeController
    let lookup: JobLookup
    let deadlines: DeadlineGuard
    let now: @Sendable () -> Timestamp
    var link: (any PeerLink)?

    var routes: [Route] {
        [Route(.jobResize, resize), Route(.resizeApply, handleApply)]
    }

    func resize(_ request: WireJobResizeRequest, _ call: RPCCall) async throws -> WireJobResizeReply {
        let record = try await lookup.authorizedJob(request.job, call)
        try record.requireRunnable()
        try record.requireResizable()
        try record.requireNotMirrored("resized")
        var resize = Resize(job: record.id, by: call.user, time: now())
        if request.hasVcpus { resize.allocation = request.vcpus > 0 ? .pin(VCPUCount(request.vcpus)) : .release }
        if request.cpuLimitVcpus != 0 {
            resize.cpuLimit =
                request.cpuLimitVcpus < 0 ? LimitOverride.CPU.none : .limit(VCPUCount(request.cpuLimitVcpus))
        }
        if request.memoryBytes != 0 { resize.memory = ByteCount(rawValue: max(0, request.memoryBytes)) }
        // Zero removes the override, so that the limit of the job file applies again.
        let memory = resize.memory == .zero ? record.specification.resources.memory : resize.memory
        try await requireCapacity(for: resize, of: record)
        try await requireQuota(for: resize, of: record)
        let refusal = "'\(record.specification.name)' was not resized"
        let command = Command.job(.requestResize(resize))
        let acceptance = try await deadlines.propose(keepingGuarantees: [command], else: refusal, "Ask for less")[0]
        let result = await apply(to: record, memory: memory)
        let updatedRecord = await replica.state.job(record.id) ?? record
        if result.hasProblem {
            let isReverted = resize.memory != nil && updatedRecord.memoryLimit != memory
            let isPartlyApplied = isReverted && (resize.allocation != nil || resize.cpuLimit != nil)
            let limit = updatedRecord.memoryLimit.map { "its memory limit of \($0)" } ?? "no memory limit"
            throw RPCFailure(
                .conflict,
                "'\(record.specification.name)' was not resized\(isPartlyApplied ? " in full" : ""): \(result.problem). "
                    + (isReverted
                        ? "It keeps \(limit)"
                        : "The new size is kept and tried again whenever the job changes; to undo that, resize it to its previous size")
            )
        }
        var reply = WireJobResizeReply()
        reply.allocationVcpus =
            result.hasAllocationVcpus ? result.allocationVcpus : updatedRecord.resources.allocation.rawValue
        reply.seconds = result.seconds
        reply.message = acceptance.decisions.map(\.decision.sentence).joined(separator: " ")
        reply.change = acceptance.decisions.compactMap { $0.decision.reason?.names["change"] }.joined(separator: " ")
        return reply
    }

    /// Applies a committed resize here, or on the worker that runs the job.
    private func apply(to record: JobRecord, memory: ByteCount?) async -> WireResizeApplyReply {
        guard let link, record.state.mayHaveContainer, let holder = record.node, holder != node.node,
            await replica.state.node(holder)?.owner == nil
        else { return await applyHere(to: record.id, memory: memory) }
        var request = WireResizeApplyRequest()
        request.job = record.id.rawValue
        request.index = await replica.indexedState.index
        if let memory { request.memoryBytes = memory.rawValue }
        do { return try await link.call(.resizeApply, request, on: holder) } catch {
            return .with { $0.problem = "its node \(holder) does not answer" }
        }
    }

    private func handleApply(_ request: WireResizeApplyRequest, _ call: RPCCall) async throws -> WireResizeApplyReply {
        try await replica.requireVoter(call)
        await replica.catchUpView(through: request.index)
        guard await replica.waitUntilReady(for: .seconds(3), through: request.index) else {
            return .with { $0.problem = "its node \(node.node) has not learned of the new size yet" }
        }
        let memory = request.hasMemoryBytes ? ByteCount(rawValue: request.memoryBytes) : nil
        return await applyHere(to: JobID(rawValue: request.job), memory: memory)
    }

    private func applyHere(to job: JobID, memory: ByteCount?) async -> WireResizeApplyReply {
        let (duration, problem) = await controller.applyNow(job, memory: memory)
        var reply = WireResizeApplyReply()
        reply.seconds = duration.inSeconds
        if let problem { reply.problem = problem }
        if let status = await controller.runtimeStatus(of: job) { reply.allocationVcpus = status.allocation.rawValue }
        return reply
    }

    /// Refuses a memory limit below the size of the checkpoint that the job will resume from.
    ///
    /// The restored job would be killed for lack of memory (OOM).
    private func requireMemoryForCheckpoint(for resize: Resize, of record: JobRecord) throws {
        let declaredLimit = record.specification.resources.memory
        guard let wanted = resize.memory == .zero ? declaredLimit : resize.memory else { return }
        if let limit = record.memoryLimit, wanted >= limit { return }
        let name = record.specification.name
        guard record.migrations.current == nil else {
            throw RPCFailure(
                .conflict,
                "'\(name)' is migrating to another node; lower its memory limit when it is there"
            )
        }
        let willResume = record.state == .suspended || record.checkpoints.resumption != nil
        let entry =
            record.checkpoints.resumption.map { record.checkpoint($0.generation) } ?? record.checkpoints.newestGood
        guard willResume, let entry, wanted < entry.raw else { return }
        throw RPCFailure(
            .conflict,
            "'\(name)' may need more than \(wanted) to resume: checkpoint \(entry.generation) holds \(entry.raw) of memory and files; "
                + "restore it first, then lower its memory limit"
        )
    }

    /// Refuses a size beyond the capacity of the job's node or, for an unplaced job, of every eligible node.
    private func requireCapacity(for resize: Resize, of record: JobRecord) async throws {
        let state = await replica.state
        let settings = controller.settings
        try requireMemoryForCheckpoint(for: resize, of: record)
        var memory = (limit: settings.memory, subject: "the node has")
        var vcpus = (limit: settings.capacity, subject: "the node has")
        let holder = record.state.mayHaveContainer ? record.node : nil
        if holder != node.node {
            let eligibleNodes = state.nodes.filter {
                $0.state.isLive && (holder == nil || $0.node == holder)
                    && UnschedulableReason.violatedConstraint(of: record.specification, on: $0) == nil
                    && (holder != nil || !UnschedulableReason.isRefused(record.specification, by: $0))
            }
            // Without an eligible node there is no capacity to compare with.
            guard let largestByMemory = eligibleNodes.max(by: { $0.memory < $1.memory }),
                let largestByCPUs = eligibleNodes.max(by: { $0.vcpus < $1.vcpus })
            else { return }
            func subject(_ record: NodeRecord) -> String {
                if state.isSingleNode { return "the node has" }
                return eligibleNodes.count == 1
                    ? "node \(record.node) has" : "the largest node that may run it, \(record.node), has"
            }
            memory = (largestByMemory.memory, subject(largestByMemory))
            vcpus = (largestByCPUs.vcpus, subject(largestByCPUs))
        }
        let name = record.specification.name
        let otherJobs = state.activeJobs.filter { $0.id != record.id && $0.state.mayHaveContainer && $0.node == holder }
        let pinned = record.resources.pinnedAllocation ?? .zero
        if holder != nil, case .pin(let wanted) = resize.allocation, wanted > pinned, wanted <= vcpus.limit {
            let fixedAllocations = otherJobs.compactMap {
                $0.specification.type.requiresAllCPUs ? $0.fixedAllocation : $0.resources.pinnedAllocation
            }
            let reservedVCPUs = fixedAllocations.reduce(VCPUCount.zero, +)
            let viewer = state.visibility(for: .present)
            let holder = otherJobs.first { $0.resources.pinnedAllocation != nil && viewer.includes($0) }?.specification
                .name
            guard reservedVCPUs == .zero || wanted + reservedVCPUs <= vcpus.limit else {
                throw RPCFailure(
                    .conflict,
                    "'\(name)' cannot be held at \(wanted) vCPUs: \(vcpus.subject) \(vcpus.limit) for jobs, and \(reservedVCPUs) are held for others; "
                        + "ask for less"
                        + (holder.map { ", or give those back with `godwit job resize \($0) --auto`" } ?? "")
                )
            }
        }
        if let wanted = resize.memory, wanted > memory.limit {
            let reason =
                "'\(name)' cannot have \(wanted) of memory: \(memory.subject) \(memory.limit) for jobs; ask for less"
            throw RPCFailure(.invalid, reason)
        }
        if case .pin(let wanted) = resize.allocation, wanted > vcpus.limit {
            let reason =
                "'\(name)' cannot be held at \(wanted) vCPUs: \(vcpus.subject) \(vcpus.limit) for jobs; ask for less"
            throw RPCFailure(.invalid, reason)
        }
    }

    /// Refuses to let a job grow beyond the quota of its account.
    func requireQuota(for resize: Resize, of record: JobRecord) async throws {
        let state = await replica.state
        var quota = Quota()
        var wanted = record.demand
        let accountQuota = state.shares.effectiveSettings(of: record.shareAccount).quota
        if case .pin(let vcpus) = resize.allocation, vcpus.rawValue > wanted.vcpus {
            quota.vcpus = accountQuota.vcpus
            try requireSiteLimits(adding: vcpus.rawValue - wanted.vcpus, to: record, in: state)
            wanted.vcpus = vcpus.rawValue
        }
        let memory = resize.memory == .zero ? record.specification.resources.memory : resize.memory
        if let bytes = memory.map({ Double($0.rawValue) }), bytes > wanted.memory {
            quota.memory = accountQuota.memory
            wanted.memory = bytes
        }
        if record.state.mayHaveContainer { wanted += state.usage.held(by: record.shareAccount) - record.demand }
        guard let limit = quota.limitExceeded(by: wanted) else { return }
        throw RPCFailure(.conflict, "account '\(record.shareAccount)' may have \(limit) at once; ask for less")
    }

    private func requireSiteLimits(adding vcpus: Double, to record: JobRecord, in state: ClusterState) throws {
        let account = state.shares.effectiveSettings(of: record.shareAccount)
        for node in record.occupiedNodes {
            guard let agreement = state.node(node).flatMap({ account.agreement(at: $0.site) }),
                let held = SiteUsage(in: state)?.held(by: account.name, at: agreement.site),
                agreement.limitExceeded(by: Amounts(vcpus: vcpus), beside: held) != nil
            else { continue }
            throw RPCFailure(.conflict, "account '\(account.name)' may have \(agreement.limitText); ask for less")
        }
    }
}

extension Method<WireResizeApplyRequest, WireResizeApplyReply> {
    /// Has a worker apply a resize, which only a full replica can check against quotas and deadlines.
    static let resizeApply = Self(
        .resizeApply,
        routing: .local,
        permission: .node,
        on: .votersOnly,
        timeout: { _ in .seconds(15) }
    )
}
