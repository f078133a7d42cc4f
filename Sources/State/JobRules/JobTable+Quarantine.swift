package import JobModel
import ShareRules
import StateCore

extension JobTable {
    /// Holds a job on which an agent has crashed until an administrator releases it, so that it crashes no other agent.
    ///
    /// If the job belongs to an array or a gang (multi-node job), all its siblings are held too, since they have the
    /// same specification.
    mutating func quarantine(
        _ id: JobID,
        by node: NodeID,
        at time: Timestamp,
        in cluster: JobContext
    ) throws(Refusal) -> Acceptance {
        guard let job = records[id], job.mayBeQuarantined(by: node) else {
            throw Refusal(.stale, "Job \(id) has ended, or does not run on node \(node).")
        }
        let hold = HoldRecord(by: UserID(rawValue: node.rawValue), isAdministrator: true, crashedNode: node)
        let cause = "The agent of node \(node) crashed repeatedly while it worked on this job."
        let held = job.lookupParentID ?? id
        var acceptance = try change(held, at: time, in: cluster) { (change) throws(Refusal) in
            change.record.blockers.hold = hold
            if change.record.state == .queued { change.record.assignment = nil }
            change.emit(.reported(.warned, "\(cause) The job is held.", reason: Reason(.agentCrashed, node: node)))
        }
        if let record = records[id], record.state.mayHaveContainer || !record.role.hasOwnLifecycle {
            var change = JobChange(record, at: time, in: cluster)
            if record.state.mayHaveContainer {
                change.handleContainerEnd(.lost, cause: cause)
            } else {
                change.stopMember(grace: .zero)
            }
            store(change, into: &acceptance)
        }
        let control = JobControl(.hold, by: hold.by, isAdministrator: true, time: time)
        applyToChildren(of: held, control, shares: ShareTable(), in: cluster, into: &acceptance)
        acceptance.changed = Set(acceptance.changed).sorted()
        return acceptance
    }
}

extension JobRecord {
    /// Whether it is held because an agent crashed on it.
    package var isQuarantined: Bool { blockers.hold?.crashedNode != nil }

    /// Whether the job is live, and has no container that another node would have to stop.
    package func mayBeQuarantined(by node: NodeID) -> Bool {
        !state.isFinal && (!state.mayHaveContainer || self.node == node && role.runsOnNode)
    }
}

extension Reason.Code {
    /// A job is held because an agent crashed on it.
    package static let agentCrashed = Self(rawValue: "agentCrashed")
}
