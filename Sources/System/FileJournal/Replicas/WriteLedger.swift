internal import ClusterModel
internal import Glibc
internal import LinuxSystem

/// Says which files the jobs of a store have written, also after their replicas are deleted.
///
/// A deleted replica leaves a ``WriteSummary``, which stays as long as an older replica does. Each machine appends to a
/// file of its own for each day, because appends over NFS are not atomic.
struct WriteLedger {
    /// The name of its folder, which has no dot, unlike a replica's.
    static let name = "ended"
    private static let day: Int64 = 24 * 3600 * 1_000_000_000
    /// The most bytes of records and summaries that one rollback reads.
    private static let readLimit: Int64 = 1 << 30

    let store: ReplicaStore

    /// Keeps the summary of a replica whose segments are about to be deleted.
    func add(_ replica: JournalReplica) throws {
        guard store.hasReplica(besides: replica.name) else { return }
        let text = WriteSummary.all(of: replica).map(\.line).joined()
        guard !text.isEmpty else { return }
        // Another node may create the folder at the same moment.
        let tree = try (try? folder.open(creating: true)) ?? folder.open()
        let path = JournalReplica.path("\(WallClock.now().rawValue / Self.day)-\(Machine.bootID)")
        _ = try? tree.createFile(path)
        let file = try tree.open(path, O_WRONLY | O_APPEND)
        try file.append(text)
        try file.synchronize()
    }

    /// The keys of the files that others than `own` have written in the folder `source` since `time`.
    ///
    /// Returns nil if a replica has a gap, if there is no trace of an `expected` job, or if there is too much to read.
    func keys(besides own: JournalReplica, in source: String, since time: Int64, expected: Set<String>) -> Set<UInt64>?
    {
        let tag = own.folderTag(for: source)
        var keys: Set<UInt64> = []
        var missing = expected
        var budget = Self.readLimit
        func take(_ summaries: [WriteSummary]) -> Bool {
            for summary in summaries where summary.folder == tag && summary.job != own.job {
                guard summary.endTime >= time || expected.contains(summary.job) else { continue }
                guard let written = summary.keys else { return false }
                keys.formUnion(written)
                missing.remove(summary.job)
            }
            return true
        }
        // Replicas come first, because one that is deleted meanwhile is in the ledger by then.
        guard let replicas = try? store.replicas() else { return nil }
        for replica in replicas where replica.job != own.job && replica.folderTags.contains(tag) {
            for id in replica.ids { budget -= min(replica.size(id.recordsName), JournalFolder.recordsLimit) }
            guard budget >= 0, take(WriteSummary.all(of: replica)) else { return nil }
        }
        guard let files = try? files() else { return nil }
        for (name, modified) in files where modified >= time - Self.day {
            guard let file = folder.file(name), let size = try? store.owner.withCredentials({ try file.entry().size }),
                size <= budget, let bytes = try? file.read(at: 0, count: size), bytes.count == size,
                take(WriteSummary.parse(bytes))
            else { return nil }
            budget -= size
        }
        return missing.isEmpty ? keys : nil
    }

    /// Deletes the files that are older than every replica, and that no node appends to any more.
    func expire(at now: Int64) {
        let old = ((try? files()) ?? []).filter { $0.modified < now - 2 * Self.day }
        guard !old.isEmpty, let replicas = try? store.replicas() else { return }
        let oldest = replicas.map { $0.creationTime ?? 0 }.min() ?? now
        folder.remove(files: old.filter { $0.modified < oldest }.map(\.name))
    }

    private var folder: JournalReplica { JournalReplica(store: store, name: Self.name, scope: .records) }

    private func files() throws -> [(name: String, modified: Int64)] {
        guard try store.open().entry(JournalReplica.path(Self.name)) != nil else { return [] }
        return try folder.open().list(.top, limit: 100_000).compactMap { path, entry in
            let name = String(decoding: path.name, as: UTF8.self)
            return name.hasPrefix(".") ? nil : (name, entry.version.modified)
        }
    }
}
