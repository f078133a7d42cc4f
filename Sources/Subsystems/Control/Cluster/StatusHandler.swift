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
        [Route(.status, status)]
    }

    func status(_ request: WireStatusRequest, _ call: RPCCall) async throws -> WireStatusReply {
        let age = await replica.staleness(on: node)
        let state = await replica.state
        let jobs =
            state.activeJobs.filter(\.role.countsAsJob)
            + state.jobs(in: .waitingDeadline).prefix(JobSummaries.unpagedLimit)
        var raftStatus = await replica.status
        // Both queries run concurrently, so that an unreachable node costs only one timeout.
        async let answers = self.survey(state, raftStatus, for: call)
        let statuses = await summaries.statuses(of: jobs, for: call)
        let survey = await answers
        // Read again: the other voters may have answered during that timeout.
        raftStatus = await replica.status
        var reply = WireStatusReply()
        reply.ageSeconds = age
        reply.cluster = node.cluster.rawValue
        reply.agentVersion = productVersion
        reply.leader = replica.name(of: raftStatus.leader, on: node, state) ?? ""
        reply.term = raftStatus.term.rawValue
        reply.nodeCount = UInt32(max(1, state.members.count { $0.state != .left }))
        let runningJobs = await liveness.confirmedRunning(jobs)
        reply.jobsRunning = UInt32(runningJobs.count)
        reply.jobsUnknown = UInt32(jobs.count(where: \.state.mayHaveContainer) - runningJobs.count)
        reply.jobsQueued = UInt32(clamping: state.queuedJobCount)
        reply.jobsSuspended = UInt32(jobs.count { $0.state == .suspended })
        reply.jobsEnded = UInt32(JobState.allCases.filter(\.isFinal).map(state.jobCount).reduce(0, +))
        reply.jobsAtRisk = UInt32(jobs.count { !$0.state.isFinal && statuses[$0.id]?.condition == "atrisk" })
        let liveNodes = state.members.filter(\.state.isLive)
        reply.capacityVcpus =
            liveNodes.isEmpty ? controller.settings.capacity.rawValue : liveNodes.reduce(0) { $0 + $1.vcpus.rawValue }
        reply.allocatedVcpus = runningJobs.allocatedVCPUs(statuses)
        if !raftStatus.isAlone { reply.health = await health(state, raftStatus, survey) }
        reply.voters = raftStatus.membership.voters.compactMap { replica.name(of: $0, on: node, state) }.sorted()
        var problems = await agentProblems.all()
        // Only users get these problems. A calling agent derives them from its own replica.
        if call.peer.node == nil {
            problems += [Self.tooFewVoters(state, reply, site: node.site)].compactMap(\.self) + drainProblems(state)
            problems += state.gpuProblems + state.crashProblems
        }
        reply.report(state.problems(Self.merge(problems, survey), for: state.visibility(for: .present)), now: now())
        reply.warnings = Self.warnings(state, voters: reply.voters)
        reply.warnings += Self.checkpointWarnings(state) + Self.upgradeWarnings(state)
        reply.warnings += Self.surveyWarnings(liveNodes: liveNodes.count)
        reply.warnings += Self.residencyWarnings(state, voters: reply.voters, for: state.visibility(for: .present))
        reply.warnings += state.serviceWarnings
        if reply.leader == node.node.rawValue { reply.warnings += ScheduleController.warnings(state, on: node.node) }
        if case .user(_, let user, _) = call.peer { reply.warnings += state.datasets.notices(for: user, at: now()) }
        reply.uptimeSeconds = node.startedAt.duration(to: .now).inSeconds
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
            let when =
                state.versionRefusal(toVersion: unenforcedSettings.map(\.requiredVersion).max() ?? 0) == nil
                ? "" : " once all nodes are upgraded"
            let command =
                unenforcedSettings == [.privacy] ? "`godwit access enforce privacy`" : "`godwit access enforce`"
            lines.append(
                risks.joined(separator: " ") + " To prevent this, run \(command)\(when)."
            )
        }
        if state.network.settings == nil, state.activeJobs.contains(where: \.specification.hasOnlyLoopback) {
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
