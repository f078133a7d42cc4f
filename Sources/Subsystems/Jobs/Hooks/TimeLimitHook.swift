import JobModel
import ClusterState
import Containers
import Logging

/// Sets an alarm for the job's time limit in the container's shim (its supervising process).
///
/// The limit is therefore enforced even while the agent is down. See ``LimitCheckpoint`` for its last seconds.
struct TimeLimitHook: JobHook {
    let host: any ContainerHost

    func running(_ key: ContainerKey, of record: JobRecord, since start: Timestamp?, in context: RunContext) async {
        guard let start, record.specification.scheduling.timeLimit != nil,
            let record = await context.newestState.job(key.job)
        else { return }
        setAlarm(record, started: start, in: context)
    }

    func update(_ record: JobRecord, in context: RunContext) { setAlarm(record, in: context) }

    /// Sets the alarm from the job's record; `started` is a start time that the record does not have yet.
    private func setAlarm(_ record: JobRecord, started: Timestamp? = nil, in context: RunContext) {
        guard let status = context.container, status.key.incarnation == record.lease?.incarnation ?? record.incarnation,
            let began = started ?? record.incarnationStarted
        else { return }
        let end = started.flatMap { start in record.runTimeLeft(at: start).map { start + $0 } } ?? record.latestEnd
        defer { sendAlarm(in: context) }
        guard let end, !(status.isPaused && record.shouldBeFrozen) else {
            context.container?.limitCheckpoint.setLimit(nil, warningGrace: nil)
            return
        }
        var warning = record.specification.scheduling.warning
        // A warning signal that was due earlier was sent to the job's previous container.
        let migrationTime =
            record.migrations.current?.handover?.frozen ?? record.migrations.lastMeasured.map { $0.at - $0.downtime }
            ?? began
        if let grace = warning?.grace, end - grace < max(began, migrationTime) { warning = nil }
        context.container?.limitCheckpoint.setLimit(
            ContainerAlarm(end: end, warning: warning, overtime: record.specification.timeLimitGrace),
            warningGrace: record.specification.scheduling.warning?.grace
        )
    }

    /// Passes the container's alarm to its shim if it has changed.
    func sendAlarm(in context: RunContext) {
        guard let status = context.container, status.exit == nil, case let alarm = status.limitCheckpoint.alarm,
            status.alarm != alarm || status.isAlarmUnknown
        else { return }
        let key = status.key
        context.container?.alarm = alarm
        context.container?.isAlarmUnknown = false
        do { try host.setAlarm(alarm, of: key) } catch {
            // The shim of an older release has no alarms, so there is nothing to clear.
            guard alarm != nil else { return }
            context.logger.warning("container.alarm.failed", metadata: ["container": "\(key)", "error": "\(error)"])
        }
    }
}
