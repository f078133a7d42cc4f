import Raft
import Certificates
import ClusterState
import ControlMessages
import JobModel
import Jobs
import Methods
import Peers
import Replication
import SubsystemCore
import TLS
import Transport

/// Answers `godwit status`.
struct StatusHandler: Sendable {
    let node: LocalNodeInfo
    let replica: Replica
    let controller: NodeController
    let liveness: Liveness
    let summaries: JobSummaries
    let agentProblems: AgentProblems
    let trust: TrustView?
    let otherNodes: PeerQueries?
    let now: @Sendable () -> Timestamp

    var routes: [Route] {
        var route = Route(.status, status)
        route.redactReply = { try await completeOnWorker($0, for: $1) }
        return [route]
    }

    func status(_ request: WireStatusRequest, _ call: RPCCall) async throws -> WireStatusReply {
        let age = await replica.staleness(on: node)
        let state = await replica.state
        var raftStatus = await replica.status
        let usesReports = controller.scale.usesNodeReports && raftStatus.leader != nil && !state.isView
        // Both queries run concurrently, so that an unreachable node costs only one timeout.
        async let answers = self.survey(state, raftStatus, usesReports: usesReports, for: call)
        var reply = usesReports ? await recordedJobCounts(state) : await measuredJobCounts(state, for: call)
        let survey = await answers
        // Read again: the other voters may have answered during that timeout.
        raftStatus = await replica.status
        if usesReports { reply.jobsAtRisk = survey.jobsAtRisk }
        reply.ageSeconds = age
        reply.cluster = node.cluster.rawValue
        reply.agentVersion = productVersion
        reply.leader = replica.name(of: raftStatus.leader, on: node, state) ?? ""
        reply.term = raftStatus.term.rawValue
        reply.nodeCount = UInt32(max(1, state.members.count { $0.state != .left }))
        reply.jobsQueued = UInt32(clamping: state.queuedJobCount)
        reply.jobsEnded = UInt32(JobState.allCases.filter(\.isFinal).map(state.jobCount).reduce(0, +))
        let liveNodes = state.members.filter(\.state.isLive)
        reply.capacityVcpus =
            liveNodes.isEmpty ? controller.settings.capacity.rawValue : liveNodes.reduce(0) { $0 + $1.vcpus.rawValue }
        if !raftStatus.isAlone { reply.health = await health(state, raftStatus, survey) }
        reply.voters = raftStatus.membership.voters.compactMap { replica.name(of: $0, on: node, state) }.sorted()
        var problems = await agentProblems.all()
        // Only users get these problems. A calling agent derives them from its own replica.
        if call.peer.node == nil, !isOnWorker {
            problems += [Self.tooFewVoters(state, reply, site: node.site)].compactMap(\.self) + drainProblems(state)
            problems += state.gpuProblems + state.crashProblems + Self.lossProblems(state)
        }
        reply.report(state.problems(Self.merge(problems, survey), for: state.visibility(for: .present)), now: now())
        reply.warnings = Self.warnings(state, voters: reply.voters)
        reply.warnings += Self.checkpointWarnings(state) + Self.volumeWarnings(state)
        reply.warnings += survey.warnings + Self.lossWarnings(state, for: call.peer) + Self.issuerWarnings(state)
        reply.warnings += Self.residencyWarnings(state, voters: reply.voters, for: state.visibility(for: .present))
        reply.warnings += state.serviceWarnings
        if reply.leader == node.node.rawValue { reply.warnings += ScheduleController.warnings(state, on: node.node) }
        if case .user(_, let user, _) = call.peer { reply.warnings += state.datasets.notices(for: user, at: now()) }
        reply.uptimeSeconds = node.startedAt.duration(to: .now).inSeconds
        return reply
    }

    /// Counts the active jobs, with the allocations and conditions that their nodes report now.
    private func measuredJobCounts(_ state: ClusterState, for call: RPCCall) async -> WireStatusReply {
        var jobs =
            state.jobs(in: .active).filter(\.role.countsAsJob)
            + state.jobs(in: .waitingDeadline).prefix(JobSummaries.unpagedLimit)
        // A view also holds some jobs that have moved to other nodes.
        if isOnWorker { jobs.removeAll { $0.node != node.node } }
        let statuses = await summaries.statuses(of: jobs, for: call)
        let runningJobs = await liveness.confirmedRunning(jobs)
        var reply = WireStatusReply()
        reply.jobsRunning = UInt32(runningJobs.count)
        reply.jobsUnknown = UInt32(jobs.count(where: \.state.mayHaveContainer) - runningJobs.count)
        reply.jobsSuspended = UInt32(jobs.count { $0.state == .suspended })
        reply.jobsAtRisk = UInt32(jobs.count { !$0.state.isFinal && statuses[$0.id]?.condition == "atrisk" })
        reply.allocatedVcpus = runningJobs.allocatedVCPUs(statuses)
        return reply
    }

    /// Counts the active jobs from the state, without calling their nodes.
    private func recordedJobCounts(_ state: ClusterState) async -> WireStatusReply {
        let overdue = await liveness.leader?.overdueNodes(in: state) ?? []
        let doubtfulJobs = overdue.union([node.node]).flatMap { state.activeJobs(on: $0) }
        let unknown = await liveness.unknownStateMessages(of: doubtfulJobs)
        var confirmed = state.activeTotals
        for job in unknown.keys.compactMap(state.job) { confirmed.add(job, times: -1) }
        var reply = WireStatusReply()
        reply.jobsSuspended = UInt32(clamping: state.jobCount(in: .suspended))
        reply.jobsUnknown = UInt32(clamping: state.activeTotals.runningCount - confirmed.runningCount)
        reply.jobsRunning = UInt32(clamping: confirmed.runningCount)
        reply.allocatedVcpus = confirmed.allocation.rawValue
        return reply
    }

    /// Warns of unenforced security settings, jobs without a network, and voters that no administrator has named.
    static func warnings(_ state: ClusterState, voters: [String]) -> [String] {
        var lines: [String] = []
        let unenforcedSettings = SecuritySetting.allCases.filter { !state.access.isEnforced($0) }
        let risks = unenforcedSettings.map { setting in
            switch setting {
            case .unsignedActs: "Any agent can act in a user's name."
            case .paths: "Any user who may submit jobs can become root on the nodes."
            case .privacy: "Every user can see the jobs and output of all others."
            }
        }
        if !risks.isEmpty {
            let command =
                unenforcedSettings == [.privacy] ? "`godwit access enforce privacy`" : "`godwit access enforce`"
            lines.append(
                risks.joined(separator: " ") + " To prevent this, run \(command)."
            )
        }
        if state.network.settings == nil, state.activeTotals.loopbackCount > 0 {
            lines.append("Users' jobs have \(JobEvent.onlyLoopbackText).")
        }
        for voter in voters where !state.access.mayVote(NodeID(rawValue: voter)) {
            lines.append(
                "Node \(voter) is not named as a voter, but votes until the named nodes have taken over. If this "
                    + "lasts, start their agents or name other nodes with `godwit access voters`."
            )
        }
        return lines
    }
}
