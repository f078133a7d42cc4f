package import JobModel
import ClusterState
import DatasetFiles
import FoundationEssentials
import Glibc
import LinuxSystem
import Waiting

/// This node's store of dataset versions: their manifests (file lists) and their files.
///
/// Each version is in a folder `NAME/DIGEST` that only the agent can enter.
///
/// Versions of one dataset share identical files as hard links, so deleting a folder frees only the files that no
/// other version needs.
package final class ContentStore: Sendable {
    /// The folder of one manifest.
    struct Entry: Sendable, Hashable {
        let name: DatasetID
        let digest: String
        let path: String

        /// The folder with the complete files, which is never modified.
        var treePath: String { path + "/tree" }
        /// The folder that receives the files during a transfer.
        var partialPath: String { path + "/part" }
        var hasTree: Bool { FileSystem.exists(treePath) }
        var hasManifest: Bool { FileSystem.exists(path + "/manifest") }
        var lastUse: Timestamp? { FileSystem.status(path)?.modified }
        /// The dataset's count of withdrawals and removals (`purgeCount`) when this entry was last written.
        var purgeCount: Int { (try? FileSystem.readLine(path + "/purges")).flatMap { Int($0) } ?? 0 }

        /// A marker file that exists until the upload is committed as a version.
        ///
        /// Only uncommitted uploads expire.
        var draftMarker: String { path + "/draft" }
        /// A marker file that exists while the tree is known to differ from its manifest.
        var damageMarker: String { path + "/damaged" }
        var isDamaged: Bool { hasTree && FileSystem.exists(damageMarker) }
        /// A marker file whose time is the start of the last verification that found the tree intact.
        var intactMarker: String { path + "/intact" }
        /// Whether the entry is an uncommitted upload or an incomplete transfer.
        var isDraft: Bool { FileSystem.exists(draftMarker) || !hasTree && versionMetadata?.version.isStored != false }
        /// The metadata of the version that the entry last belonged to; agents before 0.6.0 wrote none.
        var versionMetadata: DatasetSidecar? {
            try? JSONDecoder().decode(DatasetSidecar.self, from: Data(FileSystem.read(path + "/version.json")))
        }

        func write(_ note: DatasetSidecar) throws {
            try FileSystem.removeAll(draftMarker)
            try FileSystem.writeAtomically([UInt8](JSONEncoder().encode(note)), to: path + "/version.json", mode: 0o600)
        }

        /// Renames a damaged tree to the partial folder, from which the next transfer resumes.
        func beginRepair() throws {
            try FileSystem.move(treePath, to: partialPath)
            try FileSystem.removeAll(damageMarker)
        }

        func touch() { _ = unsafe utimes(path, nil) }

        func manifest() async throws -> Manifest {
            try await tryOnThread {
                let manifest = try Manifest(bytes: FileSystem.read(path + "/manifest", limit: Manifest.byteLimit))
                guard manifest.digest == digest else { throw ContentError("the manifest is damaged") }
                return manifest
            }
        }

        /// Writes the manifest durably, and creates the entry's folder if necessary.
        func save(_ manifest: Manifest, purgeCount: Int) async throws {
            try await tryOnThread {
                try FileSystem.createFolder(path, mode: 0o700)
                if !hasManifest { try FileSystem.replace(draftMarker, with: "") }
                try FileSystem.writeAtomically("\(purgeCount)", to: path + "/purges", mode: 0o600)
                try FileSystem.writeAtomically(manifest.bytes, to: path + "/manifest", mode: 0o600)
                for folder in [path, FileSystem.parent(of: path)] { try FileSystem.synchronizeFolder(of: folder) }
            }
        }

        /// Creates the partial folder for a transfer; fails if the entry was purged meanwhile.
        func target(for manifest: Manifest) throws -> TargetFolder {
            guard unsafe mkdir(partialPath, 0o755) == 0 || errno == EEXIST, unsafe chmod(partialPath, 0o755) == 0 else {
                throw SystemError.last("create folder", partialPath)
            }
            return TargetFolder(root: partialPath, manifest: manifest)
        }

        /// Flushes the partial folder, and renames it to the complete tree.
        func complete(_ target: TargetFolder) async throws {
            try await tryOnThread {
                target.applyTimes()
                for marker in [damageMarker, intactMarker] { try FileSystem.removeAll(marker) }
                try TargetFolder.flush(partialPath)
                try FileSystem.move(partialPath, to: treePath)
            }
        }
    }

    /// How many other versions are searched for equal files.
    private static let siblingLimit = 3

    let folder: String
    /// The size limit for versions that this node neither keeps as a replica nor needs for a job.
    let cacheLimit: ByteCount
    private let locks = KeyedLock<Entry>(limit: 10_000)

    /// The period in which each version is verified once; nil disables scrubbing.
    let scrubPeriod: Duration?
    /// The read rate of scrubbing in bytes per second; 0 means unlimited.
    let scrubRate: Int64

    package init(folder: String, cacheLimit: ByteCount, scrubPeriod: Duration? = nil, scrubRate: Int64 = 0) {
        self.folder = folder
        self.cacheLimit = cacheLimit
        self.scrubPeriod = scrubPeriod
        self.scrubRate = scrubRate
    }

    private var trash: String { folder + "/.trash" }

    func entry(_ digest: String, of name: DatasetID) -> Entry {
        Entry(name: name, digest: digest, path: "\(folder)/\(name)/\(digest)")
    }

    func entries() -> [Entry] {
        let names: [String] = (try? FileSystem.list(folder)) ?? []
        return names.filter { DatasetID(text: $0) != nil }.flatMap { name -> [Entry] in
            let digests: [String] = (try? FileSystem.list("\(folder)/\(name)")) ?? []
            return digests.map { entry($0, of: DatasetID(rawValue: name)) }
        }
    }

    /// Runs `body` while holding an entry's lock, and marks the entry as used.
    func withLock<Value>(_ entry: Entry, _ body: () async throws -> Value) async throws -> Value {
        try await locks.run(entry) {
            defer { entry.touch() }
            return try await body()
        }
    }

    func isBusy(_ entry: Entry) -> Bool { locks.isLocked(entry) }

    /// Hard-links matching files from the first few complete `siblings`, and returns the files still missing.
    func prepare(_ target: TargetFolder, siblings: [Entry], mayCopy: Bool) async throws -> Selection {
        let others = await completeTrees(among: siblings, for: target.manifest)
        return try await tryOnThread { try target.prepare(linkingFrom: others, mayCopy: mayCopy) }
    }

    /// The first few entries whose files can be linked.
    func completeTrees(among siblings: [Entry], for wanted: Manifest) async -> [TargetFolder] {
        var others: [TargetFolder] = []
        var lacking = wanted.entries.filter { $0.size > 0 }
        for sibling in siblings where others.count < Self.siblingLimit && sibling.hasTree && !sibling.isDamaged {
            guard let manifest = try? await sibling.manifest() else { continue }
            others.append(TargetFolder(root: sibling.treePath, manifest: manifest))
            lacking = await onThread { [lacking] in
                let known = Set(manifest.entries.map(\.content))
                return lacking.filter { !known.contains($0.content) }
            }
            // After a small change, the rest is sent sooner than a further manifest is read.
            if lacking.reduce(0, { $0 + $1.size }) < manifest.bytes.count { break }
        }
        return others
    }

    /// Renames a folder into the trash, so that a partly deleted folder is never mistaken for a complete version.
    func discard(_ path: String) throws {
        guard FileSystem.exists(path) else { return }
        try FileSystem.createFolder(trash, mode: 0o700)
        try FileSystem.move(path, to: "\(trash)/\(UInt64.random(in: 0 ... .max))")
    }

    /// Deletes the discarded folders, including those left by a crash.
    ///
    /// It blocks its thread.
    func emptyTrash() throws {
        for name in (try? FileSystem.list(trash)) ?? [] { try FileSystem.removeAll("\(trash)/\(name)") }
    }
}
