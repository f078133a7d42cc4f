import JobModel
import ClusterState

// The events that site monitoring and autoscaling add to a job's history.
extension JobEvent {
    static func siteCutOff(_ cutOff: PartitionedSite, for job: JobRecord) -> Self {
        Self(.warned, cutOff.message(for: job))
    }

    static func siteReconnected(_ site: SiteID, after absence: Duration) -> Self {
        Self(.warned, "Site \(site) is back after \(absence.text).")
    }

    /// A replacement machine meets the deadline; `failure` describes what happened to the machine that it replaces.
    static func stillOnTime(with machine: NodeID, end: Timestamp, after failure: String) -> Self {
        Self(.warned, "\(failure) With \(machine) the job is still on time: \(end.secondsText).")
    }

    static func machineTooLate(_ machine: NodeID, end: Timestamp) -> Self {
        Self(.deadlineAtRisk, "Machine \(machine) comes too late; the job ends at \(end.secondsText) at best.")
    }

    /// An array will be late; `cause` describes the failed or overdue machine, and `end` is nil if no node can run it.
    static func arrayLate(end: Timestamp?, deadline: Timestamp, after cause: String) -> Self {
        let estimate = end.map {
            "On the running and booting nodes it ends at \($0.secondsText), \(($0 - deadline).text) late."
        }
        return Self(.deadlineAtRisk, "\(cause) \(estimate ?? "No running or booting node can run its tasks.")")
    }
}
