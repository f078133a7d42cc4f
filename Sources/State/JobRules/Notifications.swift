package import JobModel
import StateCore

/// One notification about a job, on one channel.
package struct JobNotification: Sendable, Codable, Hashable {
    package var job: JobID
    package var channel: JobSpecification.Notify.Channel
    /// When the job ended; a job that is restored after its end gets new notifications.
    package var end: Timestamp
    /// The text, if the notification is a warning.
    ///
    /// `end` is then the time of the warning.
    package var warning: String?

    // A field that is missing here is not stored.
    private enum CodingKeys: String, CodingKey {
        case job, end, warning
        case channel = "way"
    }
}

extension JobRecord {
    /// The notifications that are neither sent nor given up; the job is not archived while it has any.
    ///
    /// An array notifies once, a schedule for each run, and a function for each call.
    package var pendingNotifications: [JobNotification] {
        if ended == nil, let owedWarning = notifications.owedWarning { return [owedWarning] }
        guard let notify = specification.notify, let ended, role.notifiesOfEnd,
            notify.on.holds(for: state, isSkipped: isSkipped)
        else { return [] }
        return notify.channels.map { JobNotification(job: id, channel: $0, end: ended) }.filter {
            !notifications.settled.contains($0)
        }
    }
}

extension JobChange {
    /// Queues a mail if the decision warns about an idle GPU.
    ///
    /// No webhook is called, since its receiver would mistake the warning for the end of the job.
    mutating func queueWarningMail(about decision: Decision) {
        guard decision.reason?.code == .gpuIdle, record.specification.notify?.channels.contains(.mail) == true,
            !record.role.isSummarizedByParent
        else { return }
        let text = String(decoding: decision.sentence.utf8.prefix(500), as: UTF8.self)
        record.notifications.owedWarning = JobNotification(job: record.id, channel: .mail, end: time, warning: text)
    }

    /// Records that a notification was sent or given up.
    mutating func finishNotification(_ notification: JobNotification, isSent: Bool, _ sentence: String) throws(Refusal)
    {
        guard record.pendingNotifications.contains(notification) else {
            throw Refusal(.stale, "Job \(record.id) has no such pending notification.")
        }
        record.notifications.owedWarning = nil
        if notification.warning == nil {
            record.notifications.settled =
                record.notifications.settled.filter { $0.end == notification.end } + [notification]
        }
        let reason = isSent ? nil : Reason(.notificationFailed)
        emit(.reported(isSent ? .notified : .warned, sentence, reason: reason))
    }
}

extension Reason.Code {
    /// A job holds a GPU that it does not use.
    package static let gpuIdle = Self(rawValue: "gpuIdle")
}
