package import ClusterState
import JobModel
import QoS

// Admission control for a job that is in the state already, and may have done a part of its work.
extension Scheduler {
    /// The verdict on a deadline after `job update`; nil if the job cannot be judged until it is ready to run.
    package func verdict(after update: ObjectiveChange) throws(Refusal) -> AdmissionSummary? {
        var after = state
        if let refusal = after.apply(.steer(.changeObjective(update))).refusal { throw refusal }
        guard let job = after.job(update.job).map(after.deadlineOwner) else { return nil }
        if job.sharedDeadline != nil {
            return SharedAdmission(state: after, suspects: nodeCache.suspects, now: now).verdict(on: job)
        }
        guard job.deadline != nil, !job.isGated, !job.specification.awaitsEstimate else { return nil }
        return verdict(on: job) { verdict in
            var judged = update
            judged.verdict = verdict
            return .steer(.changeObjective(judged))
        }
    }

    /// The verdict on a single job or gang; `makeCommand` returns the command that would record a given verdict.
    func verdict(on job: JobRecord, makeCommand: (AdmissionSummary) -> Command) -> AdmissionSummary {
        guard !job.isOnHold, job.state != .suspended else {
            let reason = "Its deadline is not guaranteed, because it was held, paused or suspended when it was checked."
            return AdmissionSummary(verdict: .bestEffort, reason: reason, deadline: job.deadline)
        }
        guard let deadline = job.deadline, let work = PlacementCandidate(job, now: now).work else {
            return AdmissionSummary(verdict: .infeasible, reason: "Its deadline has passed.", deadline: job.deadline)
        }
        guard job.state != .queued || job.assignment != nil else { return verdict(onWaiting: job, work, by: deadline) }
        let result = verdict(of: job.occupiedNodes.last, on: job, work, by: deadline)
        guard result.verdict.isAdmitted, admittedJob(brokenBy: [makeCommand(result)]) != nil else { return result }
        let reason = "Another admitted deadline needs the capacity that it would take."
        return AdmissionSummary(verdict: .infeasible, reason: reason, deadline: deadline)
    }

    /// Judges a waiting job like a new submission.
    private func verdict(onWaiting job: JobRecord, _ work: FluidDemand, by deadline: Timestamp) -> AdmissionSummary {
        // The job is held in this copy, so that it does not compete with itself.
        var without = state
        _ = without.apply(.steer(.steer(JobControl(.hold, by: job.submitter, time: now), jobs: [job.id])))
        var copy = self
        copy.sync(to: without, suspects: nodeCache.suspects, now: now)
        let start = earliestStart(of: job) ?? now
        var rest = job.specification.standalone
        rest.name = "(candidate)"
        rest.resources.memory = job.memoryLimit
        rest.setDeadline(frame: max(.seconds(1), deadline - start))
        let dryRun = copy.dryRun(of: rest, by: job.submitter, limit: Self.submissionLimit)
        let delayed = FluidDemand(
            work: work.work,
            deadline: max(0.001, work.deadline - (start - now).inSeconds),
            limit: work.limit
        )
        let node = dryRun.start?.node ?? dryRun.laterNode
        var forecast = SubmissionForecast(
            verdict(of: node, on: job, delayed, by: deadline, beside: dryRun.competitors),
            dryRun
        )
        forecast.complete(for: rest, by: job.submitter, in: without, suspects: nodeCache.suspects, now: now)
        forecast.admission.deadline = deadline
        return forecast.admission
    }

    /// Whether a node can do a job's remaining work beside its other guarantees.
    private func verdict(
        of name: NodeID?,
        on job: JobRecord,
        _ work: FluidDemand,
        by deadline: Timestamp,
        beside competitors: [JobRecord] = []
    ) -> AdmissionSummary {
        let node = name.flatMap(state.node)
        let vcpus = min(work.limit, job.fixedAllocation?.rawValue ?? .infinity, node?.vcpus.rawValue ?? .infinity)
        let time = job.declaredRunTimeLeft(at: now) ?? .seconds(saturating: min(1e9, work.work / max(0.01, vcpus)))
        var result = AdmissionSummary(verdict: .infeasible, reason: "", deadline: deadline)
        guard time.inSeconds <= work.deadline else {
            result.reason = "The deadline cannot be kept: the remaining work takes at least \(time.text)."
            result.predictedEnd = now + time
            return result
        }
        let needs = "the job needs \(VCPUCount(work.work / work.deadline)) vCPUs on average"
        if let node, job.fixedAllocation == nil {
            var view = NodeView(node)
            let neighbours = state.jobs(in: .on(node.node)).filter { $0.occupiedNodes.contains(node.node) }
            for other in neighbours + competitors where other.id != job.id {
                view.add(PlacementCandidate(other, in: state, now: now))
            }
            guard view.admits(work) else {
                result.reason =
                    "The deadline cannot be kept: \(needs), and other guarantees on \(node.node) leave less."
                return result
            }
        }
        result.verdict = .feasible
        result.reason = "The deadline is admitted: \(needs)."
        return result
    }
}
