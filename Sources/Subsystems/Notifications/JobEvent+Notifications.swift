import ClusterState
import JobModel

// The events in a job's history that record whether a notification was delivered.
extension JobEvent {
    static func notified(_ notification: JobNotification) -> Self {
        Self(.notified, "\(notification.subject) was sent.")
    }

    static func notificationFailed(_ notification: JobNotification, _ problem: String, retries: Int) -> Self {
        let what = retries > 0 ? "has failed and is tried \(retries) more times" : "was given up"
        return Self(.warned, reason: Reason(.notificationFailed), "\(notification.subject) \(what): \(problem).")
    }
}

extension JobNotification {
    fileprivate var subject: String {
        channel == .url
            ? "The webhook for its end" : warning == nil ? "The mail about its end" : "The mail with the warning"
    }
}
