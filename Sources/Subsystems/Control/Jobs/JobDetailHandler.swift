import Checkpointing
import JobFile
import ClusterState
import ControlMessages
import JobModel
import Jobs
import Methods
import NIO
import Peers
import Replication
import Storage
import SubsystemCore
import SwiftProtobuf
import TLS
import Transport

/// Answers `job show` and `job explain`.
struct JobDetailHandler: Sendable {
    let node: LocalNodeInfo
    let replica: Replica
    let controller: NodeController
    let store: any StateStoring
    let summaries: JobSummaries
    let liveness: Liveness
    let secrets: JobSecrets
    let otherNodes: PeerQueries?
    let now: @Sendable () -> Timestamp

    var routes: [Route] {
        [Route(.jobShow, show), Route(.jobExplain, explain)]
    }

    func show(_ request: WireJobShowRequest, _ call: RPCCall) async throws -> WireJobShowReply {
        let age = await replica.staleness(on: node)
        let record = try await replica.resolve(request.job.nameOrID)
        let status = await summaries.status(of: record)
        var reply = WireJobShowReply()
        reply.ageSeconds = age
        reply.job = await summaries.summary(record, status: status)
        reply.specificationJson = await secrets.specification(of: record, for: call.request.peer).document.jsonText
        reply.checkpoints = await replica.state.listedCheckpoints(of: record).map(\.wire)
        reply.recentDecisions = try await replica.decisions(of: record.id, after: 0, limit: 20).map {
            $0.wire(jobName: record.specification.name)
        }
        reply.failedTasks = record.wireFailedTasks
        reply.steps = record.progress.stepRuns.map { run in
            var step = WireJobStepRun()
            step.firstIncarnation = run.incarnation.rawValue
            step.beganUnixSeconds = (run.began - Timestamp.epoch).inSeconds
            if let code = run.exitCode { step.exitCode = code }
            return step
        }
        reply.exit = record.lastExit?.message ?? ""
        if let exit = record.lastExit { reply.exitReason = exit.reason(on: nil).wire }
        if let speed = status?.speed {
            reply.speed.fixedSeconds = speed.fixedSeconds
            reply.speed.divisibleCpuSeconds = speed.divisibleSeconds
            reply.speed.iterationsSeen = UInt32(speed.iterations)
        }
        reply.throttledSeconds = (status?.throttledTime ?? .zero).inSeconds
        reply.cpuPressure = status?.cpuPressure ?? -1
        if let admission = await replica.state.deadlineOwner(of: record).displayAdmission {
            reply.admission = admission.wire
            if record.state.isFinal, admission.verdict == .bestEffort, admission.deadline != nil {
                reply.admission.reason = "It ended without a guarantee for its deadline."
            }
        }
        if let migration = record.migrations.current { reply.migration = migration.wire }
        reply.memoryLimitBytes = UInt64(max(0, record.memoryLimit?.rawValue ?? 0))
        reply.memoryPeakBytes = UInt64(max(0, status?.memoryPeak.rawValue ?? 0))
        if let used = record.wireEfficiency {
            reply.used = used
            reply.memoryPeakBytes = used.peakMemoryBytes
        }
        if record.role.isGang { try await addMembers(of: record, to: &reply, call) }
        return reply
    }

    private func addMembers(of gang: JobRecord, to reply: inout WireJobShowReply, _ call: RPCCall) async throws {
        let all = [gang] + (try await replica.members(of: gang))
        let rows = await summaries.summaries(all, summaries.statuses(of: [gang], for: call))
        if gang.state.mayHaveContainer { reply.job = rows[0] }
        reply.members = rows.dropFirst().map { row in
            // Shorten each row, so that all members of the largest multi-node job (gang) fit into one RPC frame.
            var member = row
            member.message = String(row.message.prefix(200))
            member.waitsFor = ""
            member.outputWarning = ""
            member.warnings = []
            return member
        }
        if reply.hasUsed {
            let peaks = all.dropFirst().compactMap { $0.resources.peakUsage?.memory }
            reply.memoryPeakBytes = UInt64(clamping: peaks.reduce(ByteCount.zero, +).rawValue)
        }
        reply.memoryLimitBytes = min(reply.memoryLimitBytes, 1 << 52) * UInt64(gang.specification.memberCount)
    }

    func explain(_ request: WireJobExplainRequest, _ call: RPCCall) async throws -> WireJobExplainReply {
        // A full replica wants only the samples, and the view may no longer have the job.
        if FullReplicas.current != nil, let caller = call.peer.node, await replica.isFullReplica(caller) {
            let samples = try await localSamples(of: JobID(rawValue: request.job.nameOrID))
            return .with { $0.samples = Self.downsampled(samples) }
        }
        let age = await replica.staleness(on: node)
        let record = try await replica.resolve(request.job.nameOrID)
        let limit = request.limit == 0 ? 1000 : Int(min(request.limit, 10_000))
        var reply = WireJobExplainReply()
        reply.ageSeconds = age
        let status = await summaries.status(of: record)
        reply.job = await summaries.summary(record, status: status)
        var decisions = try await replica.decisions(of: record.id, after: 0, limit: limit)
        decisions += try await replica.instanceHistory(of: record)
        reply.decisions = decisions.sorted { $0.sequence < $1.sequence }.suffix(limit).map {
            $0.wire(jobName: record.specification.name)
        }
        if record.role.isGang, record.state.mayHaveContainer {
            reply.job = await summaries.summaries([record], summaries.statuses(of: [record], for: call))[0]
        }
        reply.checkpointRule = await checkpointRule(record, memory: status?.memory)
        reply.cutOff = await liveness.partitionMessage(record)
        let (samples, unreachableNodes) = try await samples(of: record, for: call)
        reply.samples = Self.downsampled(samples)
        reply.silentNodes = unreachableNodes.map(\.rawValue)
        return reply
    }

    /// Explains the job's checkpoint interval.
    private func checkpointRule(_ record: JobRecord, memory: ByteCount?) async -> String {
        guard !record.state.isFinal, record.role.isRunnable else { return "" }
        if let interval = record.specification.checkpoint.interval {
            return "Checkpoints are taken every \(interval.text), as the job says."
        }
        if let node = record.node,
            await replica.state.node(node)?.missingFeatures.contains(record.specification.checkpointFeature) == true
        {
            return "No checkpoints are taken on node \(node). \(record.specification.checkpointFeature.impactIfMissing)"
        }
        guard controller.settings.intervalByCost else { return "" }
        return record.costInterval(memory: memory, now: now())?.reason ?? ""
    }

    /// Reduces samples to the few thousand points that a chart can show.
    private static func downsampled(_ samples: [WireSample]) -> [WireSample] {
        let stride = max(1, samples.count / 4000)
        return samples.enumerated().filter { $0.offset % stride == 0 || $0.offset == samples.count - 1 }.map(\.element)
    }

    private func localSamples(of job: JobID) async throws -> [WireSample] {
        let bufferedSamples = await controller.unwrittenSamples.filter { $0.job == job }
        // Reading the history flushes the replica's buffered writes.
        _ = try await replica.decisions(of: job, limit: 1)
        // The limit is ample: a chart shows a few thousand points, and a long job's history is downsampled.
        return (try await store.samples(of: job, from: .epoch, limit: 20_000) + bufferedSamples).map(\.wire)
    }

    /// Collects a job's usage samples from all nodes that ran it, oldest first.
    ///
    /// `unreachableNodes` lists the nodes that are known to have samples and did not answer.
    func samples(of record: JobRecord, for call: RPCCall) async throws -> ([WireSample], unreachableNodes: [NodeID]) {
        var samples = try await localSamples(of: record.id)
        let nodeHistory = try await replica.nodeHistory(of: record, forOutput: false)
        var unreachableNodes: [NodeID] = []
        if let others = otherNodes?.fanOut(for: call) {
            let queriedNodes = nodeHistory.nodes.filter { $0 != node.node }
            let nodeRequest = WireJobExplainRequest.with {
                $0.job.nameOrID = record.id.rawValue
                $0.limit = 1
            }
            let reported = await others.gather(queriedNodes) { node in
                try await others.query(.jobExplain, nodeRequest, of: node).samples
            }
            samples += reported.values.joined()
            unreachableNodes = queriedNodes.filter { reported[$0] == nil && nodeHistory.nodesWithData.contains($0) }
                .sorted()
        }
        samples.sort { $0.timeUnixSeconds < $1.timeUnixSeconds }
        var last = -Double.infinity
        samples.removeAll { sample in
            defer { last = sample.timeUnixSeconds }
            return sample.timeUnixSeconds == last
        }
        return (samples, unreachableNodes)
    }
}
