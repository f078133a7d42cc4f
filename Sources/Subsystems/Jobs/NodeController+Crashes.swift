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
    ///
    /// A node that is cut off leaves these jobs alone until a leader has recorded the quarantine.
    func quarantineCrashingJobs(among found: [FoundContainer]) async throws -> [FoundContainer] {
        guard let crashes = settings.crashes, !crashes.isEmpty else { return found }
        crashSearchEnd = monotonicNow() + Self.crashSearchTime
        var others = found
        var commands: [Command] = []
        for job in crashes.repeatedJobs {
            logger.error("agent.crashed", metadata: ["job": "\(job)"])
            let state = await newestState
            let command = Command.job(.quarantine(job: job, node: node, time: now()))
            guard state.job(job)?.mayBeQuarantined(by: node) == true else {
                continue
            }
            // Kill the containers first, because the quarantine releases the job's volumes and address.
            for container in found where container.key.job == job { await removeOrphan(container, state.job(job)) }
            others.removeAll { $0.key.job == job }
            pendingQuarantines.formUnion([job, state.job(job)?.parent].compactMap(\.self))
            commands.append(command)
        }
        guard !crashes.repeatedJobs.isEmpty else { return others }
        let report = Task(name: "node.quarantine") { [commands] in
            // Without outcomes the agent is stopping, and the next one needs the crash log.
            if !commands.isEmpty, await writer.report(commands).isEmpty { return }
            // Keeps a pass from seeing an older state, in which the jobs are not held.
            _ = await newestState
            pendingQuarantines = []
            _ = bestEffort("clear the crash log") { try crashes.clear() }
        }
        _ = await waitUnlessCutOff(for: report)
        try Task.checkCancellation()
        return others
    }

    /// Whether this node must skip a job, because it or its parent job is held for crashing an agent, or will be.
    func isQuarantined(_ record: JobRecord, in state: ClusterState) -> Bool {
        if pendingQuarantines.contains(record.id) { return true }
        guard record.state == .queued else { return false }
        if let parent = record.parent, pendingQuarantines.contains(parent) { return true }
        return record.blockers.hold != nil
            && (record.isQuarantined || record.parent.flatMap(state.job)?.isQuarantined == true)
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
    /// Names the jobs that are held because an agent crashed on them.
    package var crashProblems: [Problem] {
        jobs(in: .quarantined).prefix(20).map { job in
            let node = job.blockers.hold?.crashedNode
            return Problem(
                Reason(.agentCrashed, node: node, job: job.id),
                message: "Job '\(job.specification.name)' of \(job.submitter) is held, because the agent of node "
                    + "\(node?.rawValue ?? "") crashed on it repeatedly. This is a bug in Godwit; please report it. Cancel "
                    + "the job, or have an administrator run `godwit job release \(job.id)`."
            )
        }
    }
}
