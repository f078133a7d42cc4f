import AgentMessages
import Containers
import ControlMessages
import FoundationEssentials
import Glibc
import JobModel
import LinuxSystem
import Storage
import Synchronization

/// The logs and kept items of one origin: this node's own, or its copies of another node's.
///
/// Copies have the layout of a state folder, so that the same types read and write both. All methods block.
final class OutputStore: Sendable {
    let origin: NodeDisk
    let folder: String
    let logs: LogArchive
    var kept: KeptOutputs { KeptOutputs(stateFolder: folder) }
    var keptIDs: [String] { kept.ids + kept.resultIDs + kept.filesIDs }

    /// The dataset versions that the file ``usesFile`` names; nil until it has been read.
    private let versions = Mutex<Set<String>?>(nil)
    /// The jobs of each offer that is being answered, whose uses are recorded before their copies exist.
    let arrivingJobs = Mutex<[UInt64: [String]]>([:])
    /// Has a line `JOB VERSION` for each dataset version that a copied job has used.
    private var usesFile: String { folder + "/datasets" }
    private var updateMarker: String { folder + "/updated" }

    init(origin: NodeDisk, folder: String) {
        self.origin = origin
        self.folder = folder
        logs = LogArchive(folder: folder + "/logs")
    }

    // MARK: Offering

    /// The items that were written at or after a time.
    func items(since time: Timestamp) throws -> [OutputItem] {
        let jobs = try logs.jobs().filter { job in
            try time == .epoch || logs.files.entries(of: job).contains { $0.archivedAt >= time }
        }
        let ids = try keptIDs.filter { try FileSystem.status(kept.folder(of: $0) + ".json")?.modified ?? time >= time }
        return jobs.map(OutputItem.logs) + ids.map(OutputItem.kept)
    }

    /// Describes an item as it is now, with the content of its small logs.
    func describe(_ item: OutputItem) throws -> WireOutputOfferItem {
        var wire = WireOutputOfferItem()
        switch item {
        case .kept(let id):
            wire.keptID = id
            guard try FileSystem.exists(kept.folder(of: id)) else { return wire }
            wire.kept = try kept.description(of: id)
            wire.job = wire.kept.job
        case .logs(let job):
            wire.job = job.rawValue
            for (position, entry) in try logs.files.entries(of: job).enumerated() {
                var log = WireOutputOfferLog()
                log.incarnation = entry.incarnation.rawValue
                log.sizeBytes = entry.size.rawValue
                // The limit keeps an item within one message.
                if position < logs.incarnationLimit, let file = try smallFile(of: entry) {
                    log.file = UInt32(clamping: file.number)
                    log.content = Data(file.content)
                }
                wire.logs.append(log)
            }
        }
        return wire
    }

    private func smallFile(of entry: PackedLogStore.Entry) throws -> PackedLogStore.File? {
        entry.size == .zero ? PackedLogStore.File(number: 1, content: []) : try logs.files.smallFile(of: entry.key)
    }

    // MARK: Receiving

    /// When the newest copy arrived.
    var updated: Timestamp { (FileSystem.status(updateMarker) ?? FileSystem.status(folder))?.modified ?? .epoch }

    func markUpdated() throws { try FileSystem.replace(updateMarker, with: "") }

    /// Stores the offered small logs in one transaction, and returns the other logs that are missing, by item.
    ///
    /// With `mirrors`, it also deletes the logs of these jobs that are not offered.
    func storeSmallLogs(of items: [WireOutputOfferItem], mirrors: Bool) throws -> [String: [ContainerKey]] {
        var rows: [(entry: PackedLogStore.Entry, file: PackedLogStore.File)] = []
        var missing: [String: [ContainerKey]] = [:]
        let now = WallClock.now()
        for item in items {
            let job = JobID(rawValue: item.job)
            var present: Set<UInt32> = []
            for entry in try logs.files.entries(of: job) {
                let offered = item.logs.first { $0.incarnation == entry.incarnation.rawValue }
                if mirrors, offered?.sizeBytes != entry.size.rawValue {
                    try logs.files.remove(entry.key)
                } else {
                    present.insert(entry.incarnation.rawValue)
                }
            }
            for log in item.logs where !present.contains(log.incarnation) {
                let incarnation = Incarnation(rawValue: log.incarnation)
                guard log.file > 0 else {
                    missing[item.job, default: []].append(ContainerKey(job: job, incarnation: incarnation))
                    continue
                }
                let size = ByteCount.bytes(Int64(log.content.count))
                rows.append(
                    (
                        PackedLogStore.Entry(
                            job: job,
                            incarnation: incarnation,
                            owner: nil,
                            archivedAt: now,
                            size: size
                        ),
                        PackedLogStore.File(number: Int(log.file), content: [UInt8](log.content))
                    )
                )
            }
        }
        guard !rows.isEmpty else { return missing }
        try FolderTransfer.requireSpace(in: folder)
        try FileSystem.createFolder(logs.files.packed.folder, mode: 0o700)
        try logs.files.packed.insert(rows)
        for row in rows { logs.files.noteChange(of: row.entry.job) }
        return missing
    }

    // MARK: Withdrawals

    /// The dataset versions that the copied jobs have used.
    func usedVersions() throws -> Set<String> {
        try versions.withLock { versions in
            if versions == nil { versions = Set(try uses().map(\.version)) }
            return versions ?? []
        }
    }

    /// Records which versions the items' jobs have used; it must precede their copies.
    func recordUses(of items: [WireOutputOfferItem]) throws {
        let lines = items.flatMap { item in item.datasets.map { "\(item.job) \($0)" } }
        guard !lines.isEmpty else { return }
        try versions.withLock { versions in
            let file = try OwnedDescriptor(opening: usesFile, O_WRONLY | O_CREAT | O_APPEND)
            // The first newline ends a line that a crash has cut off.
            try file.write(Array("\n\(lines.joined(separator: "\n"))\n".utf8), path: usesFile)
            try file.synchronize(path: usesFile)
            versions?.formUnion(items.flatMap(\.datasets))
        }
    }

    /// The jobs that have used one of these versions.
    func jobs(using withdrawn: Set<String>) throws -> Set<String> {
        try versions.withLock { _ in Set(try uses().filter { withdrawn.contains($0.version) }.map(\.job)) }
    }

    /// Forgets the uses of the jobs that have no copy here any more.
    func pruneUses() throws {
        try versions.withLock { versions in
            guard FileSystem.exists(usesFile) else { return }
            var jobs = arrivingJobs.withLock { Set($0.values.joined()) }
            try jobs.formUnion(logs.jobs().map(\.rawValue) + keptIDs.map { try kept.description(of: $0).job })
            let left = try uses().filter { jobs.contains($0.job) }
            let lines = Set(left.map { "\($0.job) \($0.version)\n" })
            try FileSystem.writeAtomically(lines.joined(), to: usesFile, mode: 0o600)
            versions = Set(left.map(\.version))
        }
    }

    private func uses() throws -> [(job: String, version: String)] {
        guard FileSystem.exists(usesFile) else { return [] }
        return try FileSystem.readText(usesFile, limit: 1 << 30).split(separator: "\n").compactMap { line in
            let words = line.split(separator: " ")
            return words.count == 2 ? (String(words[0]), String(words[1])) : nil
        }
    }
}
