import JobModel
import ClusterState
import Containers
import Logging
import Replication

// Longest runs and pauses.
extension NodeController {
    /// Lets a container's alarm follow its record; `started` is a start that the record does not know yet.
    func setAlarm(_ record: JobRecord, started: Timestamp? = nil) {
        guard let status = containers[record.id], status.key.incarnation == record.incarnation,
            let began = started ?? record.incarnationStarted
        else { return }
        let end = started.flatMap { start in record.runTimeLeft(at: start).map { start + $0 } } ?? record.latestEnd
        guard let end, !(status.isPaused && record.isToBeFrozen) else { return setAlarm(nil, of: status.key) }
        var warning = record.specification.terms.warning
        // What was due before this container took over was told to the one before.
        let moved = record.migration?.handover?.frozen ?? record.lastMove.map { $0.at - $0.stoodStill } ?? began
        if let grace = warning?.grace, end - grace < max(began, moved) { warning = nil }
        setAlarm(ContainerAlarm(end: end, warning: warning, overtime: record.specification.overtime), of: status.key)
    }

    private func setAlarm(_ alarm: ContainerAlarm?, of key: ContainerKey) {
        guard let status = containers[key.job], status.exit == nil, status.alarm != alarm || status.isAlarmUnknown
        else { return }
        containers[key.job]?.alarm = alarm
        containers[key.job]?.isAlarmUnknown = false
        do { try host.setAlarm(alarm, of: key) } catch {
            // The shim of an older release has none to take back.
            guard alarm != nil else { return }
            logger.warning("container.alarm.failed", metadata: ["container": "\(key)", "error": "\(error)"])
        }
    }

    /// Kills what its shim has not: that may be gone, of an older release, or held up by a disk.
    func endOverdue() {
        for (job, status) in containers where status.exit == nil && operations[job] == nil {
            if let alarm = status.alarm, now() >= alarm.kill { end(status.key, grace: .zero) }
        }
    }

    /// Takes the next step of a pause or of its end; false when there is none.
    ///
    /// The record learns of a freeze after it and of a thaw before it, so a container never runs without its clock.
    func carryOutPause(_ record: JobRecord) -> Bool {
        guard let status = containers[record.id], status.exit == nil, status.key.incarnation == record.incarnation,
            record.state.mayHaveContainer
        else { return false }
        let (key, wanted) = (status.key, record.isToBeFrozen)
        let (isTold, isDone) = ((record.frozen != nil) == wanted, status.isPaused == wanted)
        guard !isTold || !isDone else { return false }
        operate(.pause, on: key.job) { [self] in
            guard !isTold, isDone || !wanted else { return await setPaused(wanted, of: key) }
            await report([.steer(.frozen(job: key.job, incarnation: key.incarnation, isFrozen: wanted, time: now()))])
        }
        return true
    }

    private func setPaused(_ isPaused: Bool, of key: ContainerKey) async {
        do {
            try await host.setPaused(isPaused, of: key)
            containers[key.job]?.isPaused = isPaused
        } catch {
            logger.warning("container.pause.failed", metadata: ["container": "\(key)", "error": "\(error)"])
            try? await Task.sleep(for: settings.stopRetry)
        }
    }
}
