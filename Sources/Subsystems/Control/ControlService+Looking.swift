import JobFile
import SubsystemCore
import Checkpointing
import JobModel
import ClusterState
import ControlMessages
import Jobs
import Methods
import Peers
import Raft
import Replication
import Transport

// Everything that changes nothing.
extension ControlService {
    func status(_ request: WireStatusRequest, _ call: RPCCall) async throws -> WireStatusReply {
        let age = await age()
        let state = await replica.state
        let jobs = state.activeJobs + state.jobs(in: .waitingDeadline).prefix(Self.unpagedLimit)
        var group = await replica.status
        // Both at once: a node that is silent is waited for once.
        async let answers = self.survey(state, group, for: call)
        let standings = await standings(of: jobs, for: call)
        let survey = await answers
        // Anew: while a silent node was waited for, the others have been heard from.
        group = await replica.status
        var reply = WireStatusReply()
        reply.ageSeconds = age
        reply.cluster = node.cluster.rawValue
        reply.agentVersion = productVersion
        reply.leader = name(of: group.leader, state) ?? ""
        reply.term = group.term.rawValue
        reply.nodeCount = UInt32(max(1, state.nodes.count { $0.state != .left }))
        let held = await held(jobs)
        reply.jobsRunning = UInt32(held.count)
        reply.jobsUnknown = UInt32(jobs.count(where: \.state.mayHaveContainer) - held.count)
        let running = state.jobs(in: .begunParents).count { $0.shownState == .running }
        reply.jobsQueued = UInt32(state.jobCount(in: .queued) - running)
        reply.jobsSuspended = UInt32(jobs.count { $0.state == .suspended })
        reply.jobsEnded = UInt32(state.count(of: .ended))
        reply.jobsAtRisk = UInt32(jobs.count { !$0.state.isFinal && standings[$0.id]?.condition == "atrisk" })
        let live = state.nodes.filter(\.state.isLive)
        reply.capacityVcpus =
            live.isEmpty ? controller.settings.capacity.rawValue : live.reduce(0) { $0 + $1.vcpus.rawValue }
        reply.allocatedVcpus = allocated(held, standings)
        if !group.isAlone { reply.health = await health(state, group, survey) }
        reply.problems = await problems(state, survey)
        reply.voters = group.membership.voters.compactMap { name(of: $0, state) }.sorted()
        reply.warnings = Self.warnings(state, voters: reply.voters)
        reply.uptimeSeconds = node.startedAt.duration(to: .now).inSeconds
        return reply
    }

    /// Those of these jobs that have a container, as far as this node knows.
    private func held(_ jobs: [JobRecord]) async -> [JobRecord] {
        let unsure = await unsure(of: jobs)
        return jobs.filter { $0.state.mayHaveContainer && unsure[$0.id] == nil }
    }

    private func allocated(_ jobs: [JobRecord], _ standings: [JobID: JobRuntimeStatus]) -> Double {
        jobs.reduce(0) {
            $0 + (standings[$1.id]?.allocation ?? $1.allocation).rawValue
        }
    }

    func nodeList(_ request: WireNodeListRequest, _ call: RPCCall) async throws -> WireNodeListReply {
        var reply = WireNodeListReply()
        reply.ageSeconds = await age()
        let own = await wireNode()
        let state = await replica.state
        let told = await toldFacts()
        let records = state.nodes.filter { $0.state != .left }
        let asked = records.filter { $0.state == .active && $0.node != node.node }.map(\.node).prefix(OtherNodes.limit)
        let reports = await others(for: call)?.reports(of: Array(asked))
        reply.nodes =
            records.isEmpty
            ? [own]
            : records.map { record in
                if record.node == node.node { return own }
                var wire = wire(record, state, told[record.node])
                guard let reports, asked.contains(record.node) else { return wire }
                guard let report = reports[record.node]?.node else {
                    wire.fallSilent()
                    return wire
                }
                (wire.usedVcpus, wire.allocatedVcpus) = (report.usedVcpus, report.allocatedVcpus)
                (wire.memoryBytes, wire.memoryUsedBytes) = (report.memoryBytes, report.memoryUsedBytes)
                (wire.gpus, wire.uptimeSeconds, wire.kernel) = (report.gpus, report.uptimeSeconds, report.kernel)
                return wire
            }
        return reply
    }

    func nodeShow(_ request: WireNodeShowRequest, _ call: RPCCall) async throws -> WireNodeShowReply {
        guard request.node.isEmpty || request.node == node.node.rawValue else {
            // Its agent could not be asked: what the cluster knows has to do.
            let state = await replica.state
            if let record = state.node(NodeID(rawValue: request.node)) {
                var reply = WireNodeShowReply()
                reply.ageSeconds = await age()
                reply.node = wire(record, state, await toldFacts()[record.node])
                if record.state == .active { reply.node.fallSilent() }
                if let platform = record.platform { reply.node.processor = platform.wire }
                for job in state.activeJobs(on: record.node) where job.node == record.node {
                    reply.jobs.append(await summary(job))
                }
                reply.departures = departures(from: record, state)
                return reply
            }
            throw RPCFailure.noNode(request.node, state)
        }
        var reply = WireNodeShowReply()
        reply.ageSeconds = await age()
        reply.node = await wireNode()
        for record in await replica.state.activeJobs(on: node.node) where record.node == node.node {
            reply.jobs.append(await summary(record))
        }
        let state = await replica.state
        if let record = state.node(node.node) {
            if let platform = record.platform { reply.node.processor = platform.wire }
            reply.departures = departures(from: record, state)
        }
        return reply
    }

    private func wireNode() async -> WireNode {
        let jobs = await held(replica.state.activeJobs(on: node.node).filter { $0.node == node.node })
        let standings = await controller.allRuntimeStatuses
        let use = await controller.use
        let reading = await resources.reading
        var wire = WireNode()
        wire.name = node.node.rawValue
        wire.site = node.site.rawValue
        wire.role = node.role.rawValue
        let record = await replica.state.node(node.node)
        wire.state = record.map(Self.word) ?? "alive"
        wire.address = record?.address ?? ""
        wire.version = productVersion
        wire.capacityVcpus = controller.settings.capacity.rawValue
        wire.allocatedVcpus = allocated(jobs, standings)
        wire.usedVcpus = use.vcpus.rawValue
        wire.memoryBytes = UInt64(max(0, reading.memoryTotal.rawValue))
        wire.memoryUsedBytes = UInt64(max(0, reading.memoryUsed.rawValue))
        wire.gpus = reading.devices.map(\.wire)
        wire.capabilities = node.capabilities.map(\.wire)
        wire.runningJobs = UInt32(jobs.count)
        wire.uptimeSeconds = node.startedAt.duration(to: .now).inSeconds
        wire.kernel = node.kernel
        wire.labels = await replica.state.shares.labels(of: node.node).wire
        return wire
    }

    func show(_ request: WireJobShowRequest, _ call: RPCCall) async throws -> WireJobShowReply {
        let age = await age()
        let record = try await job(request.job)
        let standing = await controller.standing(of: record.id)
        var reply = WireJobShowReply()
        reply.ageSeconds = age
        reply.job = await summary(record)
        reply.specificationJson = await specification(of: record, for: call.request.peer).document.jsonText
        reply.checkpoints = record.catalog.filter { $0.state != .retiring }.map(\.wire)
        reply.recentDecisions = try await replica.decisions(of: record.id, after: 0, limit: 20).map {
            $0.wire(jobName: record.specification.name)
        }
        reply.failedTasks = record.wireFailedTasks
        reply.exit = record.lastExit?.sentence ?? ""
        if let speed = standing?.speed {
            reply.speed.fixedSeconds = speed.fixedSeconds
            reply.speed.divisibleCpuSeconds = speed.divisibleSeconds
            reply.speed.iterationsSeen = UInt32(speed.iterations)
        }
        reply.throttledSeconds = (standing?.throttled ?? .zero).inSeconds
        reply.cpuPressure = standing?.cpuPressure ?? -1
        if let admission = record.admission { reply.admission = admission.wire }
        if let migration = record.migration { reply.migration = migration.wire }
        reply.memoryLimitBytes = UInt64(max(0, record.memoryLimit?.rawValue ?? 0))
        reply.memoryPeakBytes = UInt64(max(0, standing?.memoryPeak.rawValue ?? 0))
        return reply
    }

    func explain(_ request: WireJobExplainRequest, _ call: RPCCall) async throws -> WireJobExplainReply {
        let age = await age()
        let record = try await job(request.job)
        let limit = request.limit == 0 ? 1000 : Int(min(request.limit, 10_000))
        var reply = WireJobExplainReply()
        reply.ageSeconds = age
        reply.job = await summary(record)
        reply.decisions = try await replica.decisions(of: record.id, after: 0, limit: limit).map {
            $0.wire(jobName: record.specification.name)
        }
        reply.checkpointRule = await checkpointRule(record)
        reply.cutOff = await cutOff(record)
        let (samples, silent) = try await samples(of: record, for: call)
        let stride = max(1, samples.count / 4000)
        reply.samples = samples.enumerated().filter { $0.offset % stride == 0 || $0.offset == samples.count - 1 }
            .map(\.element)
        reply.silentNodes = silent.map(\.rawValue)
        return reply
    }

    /// Which interval between checkpoints holds, and why.
    private func checkpointRule(_ record: JobRecord) async -> String {
        guard !record.state.isFinal, !record.isParent else { return "" }
        if let interval = record.specification.checkpoint.interval {
            return "Checkpoints are taken every \(interval.text), as the job says."
        }
        guard controller.settings.intervalByCost else { return "" }
        let memory = await controller.standing(of: record.id)?.memory
        return record.costInterval(memory: memory, now: now())?.reason ?? ""
    }

    func watch(_ request: WireJobWatchRequest, _ replies: Replies<WireJobWatchReply>) async throws {
        let id = request.job.nameOrID.isEmpty ? nil : try await job(request.job).id
        let interval = Duration.milliseconds(
            request.intervalMilliseconds == 0 ? 1000 : Int(max(100, min(request.intervalMilliseconds, 3_600_000)))
        )
        var lastDecision: UInt64?
        while true {
            try Task.checkCancellation()
            let state = await replica.state
            let records = if let id { [try await replica.job(id)].compactMap(\.self) } else { Self.overview(of: state) }
            var message = WireJobWatchReply()
            let standings = await standings(of: records, for: replies.call)
            message.jobs = await summaries(records, standings)
            // The first message brings the last few decisions, so that a watcher knows what has led here.
            let decisions = try await replica.decisions(
                of: id,
                after: lastDecision ?? 0,
                limit: lastDecision == nil ? 5 : 200
            )
            lastDecision = decisions.last?.sequence ?? lastDecision ?? state.lastDecision
            message.decisions = decisions.map { decision in
                decision.wire(jobName: state.job(decision.decision.job)?.specification.name ?? "")
            }
            message.timeUnixSeconds = now().seconds
            try await replies.send(message)
            // A watched job that has ended has nothing more to tell.
            if id != nil, records.allSatisfy(\.state.isFinal) { return }
            try await Task.sleep(for: interval)
        }
    }

    func logs(_ request: WireJobLogsRequest, _ replies: Replies<WireJobLogsReply>) async throws {
        let record = try await job(request.job)
        try record.requireNoParent()
        guard request.tailLines <= LogQuery.tailLimit else {
            throw RPCFailure(
                .invalid,
                "\(request.tailLines) lines are more than the \(LogQuery.tailLimit) that --tail can ask for; leave it out to get everything "
                    + "from the beginning"
            )
        }
        try await sendOutput(of: record, request, replies.call)
    }
}
