import ClusterState
import ControlMessages
import JobModel
import Jobs
import Methods
import Peers
import Placement
import Raft
import Replication

// Collects the problems and warnings of the whole cluster.
extension StatusHandler {
    /// Combines this agent's problems with those of the surveyed agents: each once, critical ones first.
    static func merge(_ localProblems: [Problem], _ survey: Survey) -> [Problem] {
        let expiredNodes = Set(survey.expiredNodes)
        // An expired certificate is reported once, with its node and the remedy, and its consequences are not.
        func followsFromExpiry(_ problem: Problem) -> Bool {
            !expiredNodes.isEmpty && problem.reason.names["cause"] == Reason.Code.certificateExpired.rawValue
        }
        let localProblems = localProblems.filter { !followsFromExpiry($0) }
        var list = ProblemList(own: localProblems)
        let answered = survey.answers.compactMapValues { $0.status?.reportedProblems }
        for (node, problems) in answered.merging(survey.reported, uniquingKeysWith: +).sorted(by: { $0.key < $1.key }) {
            let consequences: [Reason.Code] =
                expiredNodes.contains(node) ? [.ownCertificateExpiring, .peerRefused] : []
            for problem in problems where !followsFromExpiry(problem) && !consequences.contains(problem.reason.code) {
                list.add(problem, from: node)
            }
        }
        return list.problems
    }

    /// Reports a problem if the cluster is short of voters because nodes named as voters are unavailable.
    ///
    /// Learners that will soon be promoted count as voters.
    static func tooFewVoters(_ state: ClusterState, _ reply: WireStatusReply, site: SiteID) -> Problem? {
        let namedVoters = state.access.voters.sorted()
        let wantedCount = VoterPlan.desiredVoterCount(at: namedVoters.map { state.node($0)?.site ?? site })
        let unavailableVoters = namedVoters.filter {
            state.node($0)?.state != .active || reply.health.suspectNodes.contains($0.rawValue)
        }
        guard !reply.voters.isEmpty, reply.voters.count + reply.health.futureVoters.count < wantedCount,
            !unavailableVoters.isEmpty
        else { return nil }
        return Problem(
            Reason(
                .tooFewVoters,
                numbers: ["namedVoters": Double(namedVoters.count), "voters": Double(reply.voters.count)],
                names: ["nodes": unavailableVoters.map(\.rawValue).joined(separator: ",")]
            )
        )
    }

    /// The caller's visible jobs whose checkpoints keep failing.
    ///
    /// These are only warnings, because one user's program must not mark the cluster as degraded.
    static func checkpointWarnings(_ state: ClusterState) -> [String] {
        let viewer = state.visibility(for: .present)
        let lines = state.jobs(in: .withCheckpointProblems).compactMap { job -> String? in
            guard let warning = job.checkpointWarning, viewer.includes(job) else { return nil }
            return "Job '\(job.specification.name)': \(warning) `godwit job explain \(job.id)` says why."
        }
        guard lines.count > 5 else { return lines }
        return lines.prefix(4) + [
            "The checkpoints of \(lines.count - 4) more jobs keep failing; see `godwit job list`."
        ]
    }

    /// The caller's visible jobs that are frozen for a full volume.
    static func volumeWarnings(_ state: ClusterState) -> [String] {
        let full = Set(state.volumes.all.lazy.filter { !$0.isRemoved && $0.used > $0.quota }.map(\.id))
        guard !full.isEmpty else { return [] }
        let viewer = state.visibility(for: .present)
        let lines = state.jobs(mounting: full).compactMap { job -> String? in
            guard let message = job.blockers.fullVolume?.message, viewer.includes(job) else { return nil }
            return "Job '\(job.specification.name)': \(message)"
        }
        guard lines.count > 5 else { return lines }
        return lines.prefix(4) + ["\(lines.count - 4) more jobs are frozen for a full volume; see `godwit job list`."]
    }

    /// The jobs that keep draining nodes from becoming empty.
    func drainProblems(_ state: ClusterState) -> [Problem] {
        let drainingNodes = state.members.filter { $0.state.isLive && $0.isDraining }
        guard !drainingNodes.isEmpty else { return [] }
        let nodes = NodeView.all(of: state, suspects: [], now: now())
        return drainingNodes.flatMap { record in
            state.jobsLeft(on: record.node).compactMap { job -> Problem? in
                guard job.state == .running, job.migrations.current == nil, job.request?.isEviction != true else {
                    return nil
                }
                // A service replaces an instance that cannot migrate, and reports a failed replacement itself.
                guard !job.role.isReplacedByParent else { return nil }
                let choice = MigrationPlan().choose(job, among: nodes, now: now())
                let failure = job.migrations.failed.flatMap { $0.backoffEnd > now() ? $0.reason : nil }
                guard let detail = choice.destination == nil ? choice.reason : failure else { return nil }
                return Problem(
                    Reason(
                        choice.destination == nil ? .drainBlocked : .drainDelayed,
                        node: record.node,
                        job: job.id,
                        names: ["jobName": job.specification.name, "detail": detail]
                    )
                )
            }
        }
    }
}
