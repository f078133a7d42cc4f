package import ClusterModel
internal import Glibc
internal import LinuxSystem

/// A hidden folder on a mount's file system, which has a ``JournalReplica`` for each job and mount.
///
/// Others may be able to write the folders above it. So it is reached with its owner's rights, never through a symbolic
/// link, and only if nobody else can enter it.
package struct ReplicaStore: Sendable, Codable, Hashable {
    /// The beginning of a store's name; the owner's UID follows.
    static let namePrefix = ".godwit-journals-"
    static let listingLimit = 100_000

    /// The folder that contains the store.
    let place: String
    /// The job's Unix user, or nil if the store belongs to the agent.
    let owner: FileCredentials?

    /// The jobs with a replica that has had no new segment since `time`.
    package func jobs(idleSince time: Timestamp) -> Set<String> {
        let replicas = (try? open().list(.top, limit: Self.listingLimit)) ?? []
        let idle = replicas.filter { $0.entry.version.modified < time.rawValue }
        return Set(idle.compactMap { replica(at: $0.path)?.job })
    }

    /// Deletes the lists of written files that no rollback can need any more.
    package func expireLedger(at now: Timestamp) { WriteLedger(store: self).expire(at: now.rawValue) }

    /// Deletes the replicas of a job.
    package func remove(job: String) throws { for replica in replicas(of: job) { try replica.remove() } }

    /// A job's replicas, to be read or deleted.
    func replicas(of job: String) -> [JournalReplica] { ((try? replicas()) ?? []).filter { $0.job == job } }

    /// All replicas; throws if the store has more than `limit` entries.
    func replicas(limit: Int = ReplicaStore.listingLimit) throws -> [JournalReplica] {
        try open().list(.top, limit: limit).compactMap { replica(at: $0.path) }
    }

    /// Whether the store may have a further replica; it reads at most three names.
    func hasReplica(besides name: String) -> Bool {
        (try? replicas(limit: 2))?.contains { $0.name != name } ?? true
    }

    /// Deletes a replica, and the store with its last one.
    func remove(replica: MountPath) throws {
        do {
            let store = try open()
            for (path, _) in try store.list(replica, limit: Self.listingLimit) { try store.remove(path) }
            try store.remove(replica, isFolder: true)
        } catch let error as SystemError where [ENOENT, ENOTDIR, ELOOP, EACCES, EPERM, EISDIR].contains(error.code) {
            // Another node has deleted it, or its owner has changed it.
        }
        removeIfEmpty()
    }

    func removeIfEmpty() { try? openPlace().remove(name, isFolder: true) }

    func open(creating: Bool = false) throws -> MountTree {
        let parent = try openPlace()
        let isNew = creating && (try? parent.createFolder(name)) != nil
        let store = try parent.subtree(name)
        let entry = try store.asUser { try store.top.entry() }
        guard entry.user == ownerID, entry.mode & 0o077 == 0 else {
            // A file server that squashes root gives the folder to another user.
            if isNew { removeIfEmpty() }
            throw SystemError("open a folder", place, code: EACCES)
        }
        return store
    }

    private var ownerID: UInt32 { owner?.user ?? geteuid() }
    private var name: MountPath { MountPath.top.appending("\(Self.namePrefix)\(ownerID)".utf8) }

    private func openPlace() throws -> MountTree {
        MountTree(top: try owner.withCredentials { try OpenFile(place, MountTree.pathOnly | O_DIRECTORY) }, user: owner)
    }

    private func replica(at path: MountPath) -> JournalReplica? {
        let name = String(decoding: path.name, as: UTF8.self)
        return name == WriteLedger.name ? nil : JournalReplica(store: self, name: name, scope: .records)
    }
}
