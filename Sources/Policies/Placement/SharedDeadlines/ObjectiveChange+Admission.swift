package import ClusterState
package import JobModel

extension ObjectiveChange {
    /// The admission verdict on the changed deadline; nil if there is none to check now, as when it is checked later.
    ///
    /// Throws if the change does not apply to the job.
    package func admission(in state: ClusterState, suspects: Set<NodeID> = []) throws(Refusal) -> AdmissionSummary? {
        var after = state
        if let refusal = after.apply(.steer(.changeObjective(self))).refusal { throw refusal }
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
}

extension JobRecord {
    /// Whether the job runs, or waits only for capacity.
    func isReadyForVerdict(at now: Timestamp) -> Bool {
        !isOnHold && !isGated && state != .suspended && notBefore ?? now <= now
    }
}
