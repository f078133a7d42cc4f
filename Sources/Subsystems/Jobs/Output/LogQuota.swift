import JobModel
import LinuxSystem
import Synchronization

/// Limits the archived logs of each user's isolated containers on this node, by removing the oldest.
final class LogQuota: Sendable {
    private struct Entry {
        var folder: String
        var size: ByteCount
    }

    /// One user's logs, with totals so that adding one does not visit the others.
    private struct UserLogs {
        /// Oldest first.
        private(set) var entries: [Entry] = []
        private(set) var folders: Set<String> = []
        private(set) var size = ByteCount.zero

        init(_ entries: [Entry] = []) { for entry in entries { append(entry) } }

        mutating func append(_ entry: Entry) {
            entries.append(entry)
            folders.insert(entry.folder)
            size = size + entry.size
        }
    }

    private let archive: LogArchive
    private let limit: ByteCount
    /// Each user's logs; nil until the archive was read.
    private let users = Mutex<[UserID: UserLogs]?>(nil)

    init(_ archive: LogArchive, limit: ByteCount) {
        self.archive = archive
        self.limit = limit
    }

    /// Charges a container's newly archived logs to a user; only older logs are removed to meet the limit.
    func charge(_ key: ContainerKey, to owner: UserID) throws {
        let folder = "\(archive.folder)/\(key.job)/\(key.incarnation)"
        guard FileSystem.exists(folder) else { return }
        let entry = Self.entry(folder)
        try users.withLock { users in
            if users == nil { users = try read().mapValues { UserLogs($0) } }
            try FileSystem.replace(ownerFile(of: key.job), with: owner.rawValue)
            var logs = users?.removeValue(forKey: owner) ?? UserLogs()
            defer {
                logs.append(entry)
                users?[owner] = logs
            }
            if logs.folders.contains(folder) { logs = UserLogs(logs.entries.filter { $0.folder != folder }) }
            if logs.size + entry.size > limit || logs.entries.count >= countLimit {
                logs = UserLogs(try shrink(logs.entries, toFit: entry.size))
            }
        }
    }

    /// Shrinks a user's logs to 90 % of the limits, so that the next container does not trigger another cleanup.
    private func shrink(_ entries: [Entry], toFit added: ByteCount) throws -> [Entry] {
        // The archive deletes the logs of old jobs without telling the quota.
        var kept = entries.filter { FileSystem.exists($0.folder) }
        let surplus = max(0, kept.count - countLimit / 10 * 9)
        for old in kept.prefix(surplus) { try remove(old.folder) }
        kept.removeFirst(surplus)
        let total = kept.reduce(added) { $0 + $1.size }
        var excess = total.rawValue - limit.rawValue / 10 * 9
        for index in kept.indices where excess > 0 && kept[index].size > .zero {
            excess -= kept[index].size.rawValue
            try replaceWithNotice(kept[index].folder)
            kept[index].size = .zero
        }
        return kept
    }

    /// The maximum number of logs per user, because even small logs and removal notices use inodes.
    private var countLimit: Int { max(100, Int(limit.rawValue / DiskUse.bytesPerFile)) }

    private func remove(_ folder: String) throws {
        try FileSystem.removeAll(folder)
        let job = FileSystem.parent(of: folder)
        if try FileSystem.list(job) == ["owner"] { try FileSystem.removeAll(job) }
    }

    private func ownerFile(of job: JobID) -> String { "\(archive.folder)/\(job)/owner" }

    private static func entry(_ folder: String) -> Entry {
        let sizes = ((try? FileSystem.list(folder)) ?? []).compactMap { FileSystem.status("\(folder)/\($0)")?.size }
        return Entry(folder: folder, size: sizes.reduce(.zero, +))
    }

    private func read() throws -> [UserID: [Entry]] {
        var found: [(owner: UserID, entry: Entry, time: Timestamp)] = []
        for job in try archive.jobs() {
            guard let owner = try? FileSystem.readLine(ownerFile(of: job)) else { continue }
            for incarnation in archive.incarnations(of: job) {
                let folder = "\(archive.folder)/\(job)/\(incarnation)"
                guard let time = FileSystem.status(folder)?.modified else { continue }
                found.append((UserID(rawValue: owner), Self.entry(folder), time))
            }
        }
        return Dictionary(grouping: found.sorted { $0.time < $1.time }, by: \.owner).mapValues { $0.map(\.entry) }
    }

    /// Replaces a log with a notice in file number 2, so that the absence of file 1 tells readers of missing lines.
    private func replaceWithNotice(_ folder: String) throws {
        for name in (try? FileSystem.list(folder)) ?? [] { try FileSystem.removeAll("\(folder)/\(name)") }
        let text =
            "godwit: this log was removed, since its owner's logs took more than \(limit) (containerLogs.userLimit)"
        bestEffort("note the removal of a log") {
            try FileSystem.replace(folder + "/0000000002.log", with: "\(WallClock.now().rawValue) stderr F \(text)\n")
        }
    }
}
