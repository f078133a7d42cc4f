package import ClusterState
package import JobModel
import LinuxSystem
import Logging
import QoS

// Quarantines a job that crashes this agent, so that it cannot crash this or another node's agent again.
extension NodeController {
    /// How long after a crash the CPU policy is also run for each job separately, to find the job that caused it.
    static let crashSearchTime = Duration.seconds(600)

    /// Kills and holds the jobs on which earlier agents crashed repeatedly; returns the other containers.
    func quarantineCrashingJobs(among found: [FoundContainer]) async throws -> [FoundContainer] {
        guard let crashes = settings.crashes, !crashes.isEmpty else { return found }
        crashSearchEnd = monotonicNow() + Self.crashSearchTime
        var others = found
        for job in crashes.repeatedJobs {
            logger.error("agent.crashed", metadata: ["job": "\(job)"])
            let state = await newestState
            let command = Command.job(.quarantine(job: job, node: node, time: now()))
            guard state.job(job)?.mayBeQuarantined(by: node) == true, state.versionRefusal(to: command) == nil else {
                continue
            }
            // Kill the containers first, because the quarantine releases the job's volumes and address.
            for container in found where container.key.job == job { await removeOrphan(container, state.job(job)) }
            others.removeAll { $0.key.job == job }
            await writer.report([command])
        }
        try Task.checkCancellation()
        if !crashes.repeatedJobs.isEmpty { try crashes.clear() }
        return others
    }

    /// After a crash, runs the CPU policy for each job separately, so that the next crash can be attributed to one job.
    func runPolicyPerJob(on views: [JobView], at moment: Timestamp) {
        guard let end = crashSearchEnd, monotonicNow() < end else { return }
        for view in views {
            var policy = qos
            _ = CurrentJob.$id.withValue(view.id) {
                policy.decide(jobs: [view], capacity: settings.capacity, outside: externalLoad, now: moment)
            }
        }
    }
}

extension ClusterState {
    /// Whether nodes must skip a queued job, because it or its parent job is held for crashing an agent.
    func isQuarantined(_ record: JobRecord) -> Bool {
        record.hold != nil && record.state == .queued
            && (record.isQuarantined || record.parent.flatMap(job)?.isQuarantined == true)
    }

    /// Names the jobs that are held because an agent crashed on them.
    package var crashProblems: [Problem] {
        jobs(in: .quarantined).prefix(20).map { job in
            let node = job.hold?.crashedNode
            return Problem(
                Reason(.agentCrashed, node: node, job: job.id),
                message: "Job '\(job.specification.name)' of \(job.submitter) is held, because the agent of node "
                    + "\(node?.rawValue ?? "") crashed on it repeatedly. This is a bug in Godwit; please report it. Cancel "
                    + "the job, or have an administrator run `godwit job release \(job.id)`."
            )
        }
    }
}
