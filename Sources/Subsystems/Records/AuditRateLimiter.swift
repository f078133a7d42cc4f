import ClusterModel
import ClusterState

/// Rate-limits an agent's audit entries for refused requests and data reads, so that nobody can flood the log.
///
/// Each user has one limit for refusals and another for reads. Neither another user's requests nor a burst of refusals
/// can therefore keep a read out of the log.
struct AuditRateLimiter {
    /// The window for the rate limits, within which a repeated request is recorded only once.
    static let period = Duration.seconds(600)
    static let refusalLimit = 20
    static let readLimit = 200
    /// The maximum number of notes that are queued for the leader.
    static let queueLimit = 10_000

    private struct Key: Hashable {
        let user: UserID
        let kind: AuditedRequest.Kind
    }

    private struct Window {
        let startedAt: Timestamp
        var seen: Set<String> = []
        var omittedCount = 0
    }

    private var windows: [Key: Window] = [:]
    /// The notes to be stored, oldest first.
    ///
    /// The caller removes them once they are stored.
    var pending: [AuditedRequest] = []

    /// Whether there are no queued notes and no omitted requests left to report.
    var isIdle: Bool { pending.isEmpty && windows.values.allSatisfy { $0.omittedCount == 0 } }

    mutating func add(_ original: AuditedRequest) {
        var note = original
        note.what = escapingControls(String(decoding: note.what.utf8.prefix(1000), as: UTF8.self))
        if note.what.utf8.count > AuditedRequest.messageByteLimit {
            note.what =
                String(decoding: note.what.utf8.prefix(AuditedRequest.messageByteLimit - 6), as: UTF8.self) + "..."
        }
        let key = Key(user: note.user, kind: note.kind)
        closeIfOver(key, at: note.time)
        var window = windows.removeValue(forKey: key) ?? Window(startedAt: note.time)
        defer { windows[key] = window }
        let request = "\(note.address) \(note.what)"
        guard !window.seen.contains(request) else { return }
        let limit = note.kind == .dataRead ? Self.readLimit : Self.refusalLimit
        guard window.seen.count < limit, pending.count < Self.queueLimit else { return window.omittedCount += 1 }
        window.seen.insert(request)
        pending.append(note)
    }

    /// Closes the expired windows, and adds a note with the count of any requests that each one omitted.
    mutating func closePeriods(at time: Timestamp) {
        for key in windows.keys { closeIfOver(key, at: time) }
    }

    private mutating func closeIfOver(_ key: Key, at time: Timestamp) {
        guard let window = windows[key], time - window.startedAt >= Self.period, pending.count < Self.queueLimit else {
            return
        }
        windows[key] = nil
        guard window.omittedCount > 0 else { return }
        let noun = key.kind == .dataRead ? "reads of other users' data" : "refused requests"
        let what =
            "Further \(noun) since \(window.startedAt.secondsText), which are not listed: \(window.omittedCount)."
        pending.append(AuditedRequest(key.kind, user: key.user, address: "", what: what, time: time))
    }
}
