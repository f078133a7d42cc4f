import Raft
import Certificates
import ClusterState
import ControlMessages
import JobModel
import Jobs
import Methods
import Peers
import Placement
import Replication
import SubsystemCore
import TLS
import Transport

/// Answers `godwit status`.
struct StatusHandler: Sendable {
    let node: OwnNode
    let replica: Replica
    let controller: NodeController
    let liveness: Liveness
    let summaries: JobSummaries
    let agentProblems: AgentProblems
    let trust: TrustView?
    let others: OtherNodes?
    let now: @Sendable () -> Timestamp

    var routes: [Route] {
        [Route(.status, status)]
    }

    func status(_ request: WireStatusRequest, _ call: RPCCall) async throws -> WireStatusReply {
        let age = await replica.age(on: node)
        let state = await replica.state
        let jobs = state.activeJobs + state.jobs(in: .waitingDeadline).prefix(JobSummaries.unpagedLimit)
        var group = await replica.status
        // Both at once: a node that is silent is waited for once.
        async let answers = self.survey(state, group, for: call)
        let statuses = await summaries.statuses(of: jobs, for: call)
        let survey = await answers
        // Anew: while a silent node was waited for, the others have been heard from.
        group = await replica.status
        var reply = WireStatusReply()
        reply.ageSeconds = age
        reply.cluster = node.cluster.rawValue
        reply.agentVersion = productVersion
        reply.leader = replica.name(of: group.leader, on: node, state) ?? ""
        reply.term = group.term.rawValue
        reply.nodeCount = UInt32(max(1, state.nodes.count { $0.state != .left }))
        let held = await liveness.held(jobs)
        reply.jobsRunning = UInt32(held.count)
        reply.jobsUnknown = UInt32(jobs.count(where: \.state.mayHaveContainer) - held.count)
        let running = state.jobs(in: .begunParents).count { $0.shownState == .running }
        reply.jobsQueued = UInt32(state.jobCount(in: .queued) - running)
        reply.jobsSuspended = UInt32(jobs.count { $0.state == .suspended })
        reply.jobsEnded = UInt32(state.count(of: .ended))
        reply.jobsAtRisk = UInt32(jobs.count { !$0.state.isFinal && statuses[$0.id]?.condition == "atrisk" })
        let live = state.nodes.filter(\.state.isLive)
        reply.capacityVcpus =
            live.isEmpty ? controller.settings.capacity.rawValue : live.reduce(0) { $0 + $1.vcpus.rawValue }
        reply.allocatedVcpus = held.allocatedVCPUs(statuses)
        if !group.isAlone { reply.health = await health(state, group, survey) }
        reply.problems = await problems(state, survey)
        reply.voters = group.membership.voters.compactMap { replica.name(of: $0, on: node, state) }.sorted()
        reply.warnings = Self.warnings(state, voters: reply.voters)
        reply.uptimeSeconds = node.startedAt.duration(to: .now).inSeconds
        return reply
    }

    /// What `godwit status` says of open gates, and of voters that are none by the administrators' list.
    static func warnings(_ state: ClusterState, voters: [String]) -> [String] {
        var lines: [String] = []
        let open = AccessGate.allCases.filter { !state.access.isClosed($0) }.map { gate in
            switch gate {
            case .unsignedActs: "Any agent can act in a user's name."
            case .paths: "Whoever may submit jobs can be root on the nodes."
            }
        }
        if !open.isEmpty {
            let when = state.objection(toVersion: 8) == nil ? "" : " once all nodes are upgraded"
            lines.append(
                open.joined(separator: " ") + " An administrator ends that with `godwit access enforce`\(when)."
            )
        }
        for voter in voters where !state.access.mayVote(NodeID(rawValue: voter)) {
            lines.append(
                "Node \(voter) may not vote, and does until allowed nodes have taken over. If that lasts, start "
                    + "their agents or name others with `godwit access voters`."
            )
        }
        return lines
    }

    /// What is wrong here, with drains, and on the nodes that were asked; at most `problemLimit` lines.
    func problems(_ state: ClusterState, _ survey: Survey) async -> [String] {
        let expired = Set(survey.expired)
        // What shuts a node out is told with its name and the remedy; what follows from it is not told again.
        func code(_ line: String) -> Reason.Code? { LegacyMessages.reason(ofProblem: line)?.code }
        func isKnown(_ line: String) -> Bool { !expired.isEmpty && code(line) == .certificateExpired }
        var lines = await agentProblems.lines().filter { !isKnown($0) }
        // The others tell of them as well.
        let draining = state.nodes.filter { $0.state.isLive && $0.isDraining }
        let drains = draining.flatMap { obstacles(toDraining: $0, state) }
        var told: [String: [String]] = [:]
        var order: [String] = []
        for (node, word) in survey.words.sorted(by: { $0.key < $1.key }) {
            let news = (word.status?.problems ?? []).filter {
                !lines.contains($0) && !drains.contains($0) && !isKnown($0)
            }
            for line in news {
                if expired.contains(node), [.ownCertificateExpiring, .peerRefused].contains(code(line)) { continue }
                if told[line] == nil { order.append(line) }
                told[line, default: []].append(node.rawValue)
            }
        }
        for line in order {
            // A job is the same from everywhere.
            let nodes = code(line) == .jobProblem ? "" : (told[line] ?? []).joined(separator: ", ") + ": "
            lines.append(nodes + line)
        }
        lines += drains
        guard lines.count > Self.problemLimit else { return lines }
        return lines.prefix(Self.problemLimit) + ["There are \(lines.count - Self.problemLimit) more."]
    }

    private static let problemLimit = 50

    /// Says which jobs keep a node from becoming empty, and why.
    func obstacles(toDraining record: NodeRecord, _ state: ClusterState) -> [String] {
        let plan = MigrationPlan()
        let nodes = NodeView.all(of: state, suspects: [], now: now())
        return state.jobsLeft(on: record.node).compactMap { job in
            guard job.state == .running, job.migration == nil, job.request?.isMovingAway != true else { return nil }
            let choice = plan.choose(job, among: nodes, now: now())
            let failure = job.failedMigrations.flatMap { $0.pauseEnd > now() ? $0.reason : nil }
            let name = job.specification.name
            if choice.to != nil {
                guard let failure else { return nil }
                let reason = failure.hasSuffix(".") ? String(failure.dropLast()) : failure
                return "Node \(record.node) is being drained, and '\(name)' is still there: the last move failed "
                    + "and is tried again by itself. The reason was: \(reason)."
            }
            let why = choice.reason
            return "Node \(record.node) is being drained, but '\(name)' cannot leave it. \(why) "
                + "End it with `godwit job cancel \(name)`, or let it stay with `godwit node undrain \(record.node)`."
        }
    }
}
