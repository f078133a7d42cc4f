package import JobModel
package import ClusterState

extension ServiceView {
    /// How long an instance may take to become ready before `godwit status` reports it.
    static let startGracePeriod = Duration.seconds(30)

    /// Describes the problem if the service lacks ready instances or its update is paused, and otherwise returns nil.
    package func problem(now: Timestamp) -> Problem? {
        guard !isRemoving, record.blockers.lock == nil else { return nil }
        let name = record.specification.name
        let active = instances.filter { $0.instance?.retirement == nil && !$0.isAsleep }
        let ready = active.count(where: \.isServing)
        let wanted = bounds == .everyNode ? active.count : status.desired
        let stuck = active.first { job in
            !job.isServing
                && (job.instance?.restarts ?? 0 >= Rollout.restartLimit
                    || now - job.stateSince >= Self.startGracePeriod)
        }
        let hint = "See `godwit service explain \(name)`."
        if ready < wanted, let stuck {
            let cause = stuck.notReadyReason.hasSuffix(".") ? stuck.notReadyReason : stuck.notReadyReason + "."
            return Problem(
                Reason(.serviceNotReady, job: record.id, numbers: ["ready": Double(ready), "desired": Double(wanted)]),
                message:
                    "Service '\(name)' has \(ready) of \(wanted) instances ready. \(stuck.specification.name): \(cause) \(hint)"
            )
        }
        guard status.update?.phase == .paused else { return nil }
        return Problem(
            Reason(.serviceUpdatePaused, job: record.id, numbers: ["version": Double(status.target)]),
            message: "The update of service '\(name)' to version \(status.target) has failed and is paused. \(hint)"
        )
    }
}

extension ServiceView {
    /// Describes why the next instance cannot get its own volumes; nil if it can, or if no instance is missing.
    package func volumeProblem(in state: ClusterState, now: Timestamp) -> Problem? {
        guard hasOrdinals, mayAddInstances, case let ordinal = lowestFreeOrdinal, ordinal < status.desired,
            let refusal = state.volumeRefusal(for: record, version: status.target, ordinal: ordinal, at: now)
        else { return nil }
        let numbers = ["ready": Double(instances.count(where: \.isServing)), "desired": Double(status.desired)]
        return Problem(
            Reason(.serviceNotReady, job: record.id, numbers: numbers),
            message: "Service '\(record.specification.name)' lacks an instance. \(refusal.message)"
        )
    }
}

extension Reason.Code {
    /// A service has fewer ready instances than it should, and one of them is stuck.
    package static let serviceNotReady = Self(rawValue: "serviceNotReady")
    /// The update of a service has failed and was not rolled back.
    package static let serviceUpdatePaused = Self(rawValue: "serviceUpdatePaused")
}
