import JobModel
import ClusterState
import Containers
import Logging

/// Keeps the alarm of a container's shim at the job's time limit, so that the limit holds without an agent.
struct TimeLimitHook: JobHook {
    func running(_ key: ContainerKey, of record: JobRecord, since start: Timestamp?, in runner: JobRunner) async {
        guard let start, record.specification.scheduling.timeLimit != nil,
            let record = await runner.newestState.job(key.job)
        else { return }
        setAlarm(record, started: start, in: runner)
    }

    func update(_ record: JobRecord, in runner: JobRunner) { setAlarm(record, in: runner) }

    /// Lets a container's alarm follow its record; `started` is a start that the record does not know yet.
    private func setAlarm(_ record: JobRecord, started: Timestamp? = nil, in runner: JobRunner) {
        guard let status = runner.container, status.key.incarnation == record.lease?.incarnation ?? record.incarnation,
            let began = started ?? record.incarnationStarted
        else { return }
        let end = started.flatMap { start in record.runTimeLeft(at: start).map { start + $0 } } ?? record.latestEnd
        guard let end, !(status.isPaused && record.isToBeFrozen) else {
            return setAlarm(nil, of: status.key, in: runner)
        }
        var warning = record.specification.scheduling.warning
        // What was due before this container took over was told to the one before.
        let moved = record.migration?.handover?.frozen ?? record.lastMove.map { $0.at - $0.stoodStill } ?? began
        if let grace = warning?.grace, end - grace < max(began, moved) { warning = nil }
        setAlarm(
            ContainerAlarm(end: end, warning: warning, overtime: record.specification.overtime),
            of: status.key,
            in: runner
        )
    }

    private func setAlarm(_ alarm: ContainerAlarm?, of key: ContainerKey, in runner: JobRunner) {
        guard let status = runner.container, status.exit == nil, status.alarm != alarm || status.isAlarmUnknown
        else { return }
        runner.container?.alarm = alarm
        runner.container?.isAlarmUnknown = false
        do { try runner.host.setAlarm(alarm, of: key) } catch {
            // The shim of an older release has none to take back.
            guard alarm != nil else { return }
            runner.logger.warning("container.alarm.failed", metadata: ["container": "\(key)", "error": "\(error)"])
        }
    }
}

extension JobRunner {
    /// Kills a container past its time limit: its shim may be gone, of an older release, or held up by a disk.
    func endIfOverdue() {
        guard let container, container.exit == nil, operation == nil, let alarm = container.alarm else { return }
        if now() >= alarm.kill { end(container.key, grace: .zero) }
    }
}
