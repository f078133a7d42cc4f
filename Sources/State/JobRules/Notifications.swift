package import JobModel
import StateCore

/// That one end of a job is told in one way.
package struct JobNotification: Sendable, Codable, Hashable {
    package var job: JobID
    package var channel: JobSpecification.Notify.Channel
    /// A job that is restored after its end has another one.
    package var end: Timestamp
    /// Set when it is about no end, but a warning that was given at that time; version 10.
    package var warning: String?

    // A field that is missing here is not stored.
    private enum CodingKeys: String, CodingKey {
        case job, end, warning
        case channel = "way"
    }
}

extension JobRecord {
    /// The notifications of its end that are neither sent nor given up; its record stays in the state for them.
    ///
    /// An array is told of as a whole, a schedule by its turns, and a function by its calls.
    package var pendingNotifications: [JobNotification] {
        if ended == nil, let owedWarning { return [owedWarning] }
        guard let notify = specification.notify, let ended, role.notifiesOfEnd,
            notify.on.holds(for: state, isSkipped: isSkipped)
        else { return [] }
        return notify.channels.map { JobNotification(job: id, channel: $0, end: ended) }.filter {
            settledNotifications?.contains($0) != true
        }
    }
}

extension JobChange {
    /// Has the warning about an idle GPU mailed.
    ///
    /// No webhook is called, since receivers take a call for the job's end.
    mutating func oweMail(about decision: Decision) {
        guard decision.reason?.code == .gpuIdle, record.specification.notify?.channels.contains(.mail) == true,
            !record.role.isSummarizedByParent
        else { return }
        let text = String(decoding: decision.sentence.utf8.prefix(500), as: UTF8.self)
        record.owedWarning = JobNotification(job: record.id, channel: .mail, end: time, warning: text)
    }

    /// Takes note that a notification was sent or given up; the sentence says which.
    mutating func settle(_ notification: JobNotification, isSent: Bool, _ sentence: String) throws(Refusal) {
        guard record.pendingNotifications.contains(notification) else {
            throw Refusal(.stale, "Job \(record.id) owes no such notification.")
        }
        record.owedWarning = nil
        if notification.warning == nil {
            record.settledNotifications =
                (record.settledNotifications ?? []).filter { $0.end == notification.end } + [notification]
        }
        let reason = isSent ? nil : Reason(.notificationFailed)
        decide(.reported(isSent ? .notified : .warned, sentence, reason: reason))
    }
}

extension Reason.Code {
    /// A job holds a GPU that it does not use.
    package static let gpuIdle = Self(rawValue: "gpuIdle")
}
