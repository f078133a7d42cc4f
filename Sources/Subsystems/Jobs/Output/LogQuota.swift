import JobModel
import LinuxSystem
import Storage
import Synchronization

/// Limits the archived logs of each user's isolated containers on this node, by removing the oldest.
final class LogQuota: Sendable {
    private struct Entry {
        var key: ContainerKey
        var size: ByteCount
    }

    /// One user's logs, with totals so that adding one does not visit the others.
    private struct UserLogs {
        /// Oldest first.
        private(set) var entries: [Entry] = []
        private(set) var keys: Set<ContainerKey> = []
        private(set) var size = ByteCount.zero

        init(_ entries: [Entry] = []) { for entry in entries { append(entry) } }

        mutating func append(_ entry: Entry) {
            entries.append(entry)
            keys.insert(entry.key)
            size = size + entry.size
        }
    }

    private let files: LogFiles
    private let limit: ByteCount
    /// Each user's logs; nil until the archive was read.
    private let users = Mutex<[UserID: UserLogs]?>(nil)

    init(_ archive: LogArchive, limit: ByteCount) {
        files = archive.files
        self.limit = limit
    }

    /// Charges a container's newly archived logs to a user; only older logs are removed to meet the limit.
    func charge(_ key: ContainerKey, to owner: UserID) throws {
        guard let size = try files.entry(of: key)?.size else { return }
        let entry = Entry(key: key, size: size)
        try files.setOwner(owner, of: key)
        try users.withLock { users in
            if users == nil { users = try read().mapValues { UserLogs($0) } }
            var logs = users?.removeValue(forKey: owner) ?? UserLogs()
            defer {
                logs.append(entry)
                users?[owner] = logs
            }
            if logs.keys.contains(key) { logs = UserLogs(logs.entries.filter { $0.key != key }) }
            if logs.size + entry.size > limit || logs.entries.count >= countLimit {
                logs = UserLogs(try shrink(logs.entries, toFit: entry.size))
            }
        }
    }

    /// Shrinks a user's logs to 90 % of the limits, so that the next container does not trigger another cleanup.
    private func shrink(_ entries: [Entry], toFit added: ByteCount) throws -> [Entry] {
        // The archive deletes the logs of old jobs without telling the quota.
        var kept = try entries.filter { try files.entry(of: $0.key) != nil }
        let surplus = max(0, kept.count - countLimit / 10 * 9)
        for old in kept.prefix(surplus) { try files.remove(old.key) }
        kept.removeFirst(surplus)
        let total = kept.reduce(added) { $0 + $1.size }
        var excess = total.rawValue - limit.rawValue / 10 * 9
        for index in kept.indices where excess > 0 && kept[index].size > .zero {
            excess -= kept[index].size.rawValue
            try files.replace(kept[index].key, withNotice: notice)
            kept[index].size = .zero
        }
        return kept
    }

    /// The maximum number of logs per user, because even small logs and removal notices use disk space.
    private var countLimit: Int { max(100, Int(limit.rawValue / DiskUse.bytesPerFile)) }

    private var notice: String {
        "godwit: this log was removed, since its owner's logs took more than \(limit) (containerLogs.userLimit)"
    }

    private func read() throws -> [UserID: [Entry]] {
        var found: [UserID: [Entry]] = [:]
        for log in try files.jobs().flatMap(files.entries).sorted(by: { $0.archivedAt < $1.archivedAt }) {
            if let owner = log.owner { found[owner, default: []].append(Entry(key: log.key, size: log.size)) }
        }
        return found
    }
}
