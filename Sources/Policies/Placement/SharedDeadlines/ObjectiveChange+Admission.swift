package import ClusterState
package import JobModel

extension ObjectiveChange {
    /// The admission verdict on the changed deadline; nil if there is none to check now, as when it is checked later.
    ///
    /// Throws if the change does not apply to the job.
    package func admission(in state: ClusterState, suspects: Set<NodeID> = []) throws(Refusal) -> AdmissionSummary? {
        var after = state
        if let refusal = after.apply(.steer(.changeObjective(self))).refusal { throw refusal }
        try requireFreeVCPUs(in: state)
        guard let owner = after.job(job).map(after.deadlineOwner) else { return nil }
        if owner.sharedDeadline != nil {
            return SharedAdmission(state: after, suspects: suspects, now: time).verdict(on: owner)
        }
        guard let deadline = owner.plannedDeadline else { return nil }
        guard owner.isReadyForVerdict(at: time) else {
            if owner.flow != nil || owner.specification.hasBareDeadline { return nil }
            let reason = "Its deadline is not guaranteed, because it may not run now. Update it again when it may."
            return AdmissionSummary(verdict: .bestEffort, reason: reason, deadline: deadline)
        }
        var admitting = self
        admitting.verdict = AdmissionSummary(verdict: .feasible, reason: "", deadline: deadline)
        var check = EstimateAdmission()
        let command = Command.steer(.changeObjective(admitting))
        return check.verdict(on: job, admittedBy: command, in: state, suspects: suspects, now: time)
    }

    /// Refuses to set a run time on a placed job that shares vCPUs, unless its node can give it dedicated vCPUs.
    private func requireFreeVCPUs(in state: ClusterState) throws(Refusal) {
        guard runTime != nil, let record = state.job(job), !record.holdsCPU,
            let node = record.occupiedNodes.last.flatMap(state.node)
        else { return }
        let others = state.activeJobs(on: node.node).filter { $0.id != job && $0.occupiedNodes.contains(node.node) }
        let held = others.reduce(0.0) { sum, other in
            let fixed = other.fixedAllocation ?? state.guarantee(of: other) ?? .zero
            return sum + max(fixed.rawValue, other.holdsCPU ? other.demand.vcpus : 0)
        }
        let free = max(0, node.vcpus.rawValue - held)
        guard record.demand.vcpus > free + 1e-6 else { return }
        throw Refusal(
            .conflict,
            "With a run time, '\(record.specification.name)' needs \(VCPUCount(record.demand.vcpus)) vCPUs of its own, "
                + "but node \(node.node) has \(VCPUCount(free)) free. Use --cpu-time, or try again later."
        )
    }
}

extension JobRecord {
    /// Whether the job runs, or waits only for capacity.
    func isReadyForVerdict(at now: Timestamp) -> Bool {
        !isOnHold && !isGated && state != .suspended && attempts.notBefore ?? now <= now
    }
}
