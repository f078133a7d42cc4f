import ClusterState
import Containers
import JobModel
import Jobs
import LinuxSystem

/// The layer caches of this node's builds, one for each user, and the scratch folders of running builds.
///
/// A build's steps can write anything into its cache. So no cache is shared between users, and the agent only ever
/// measures one or deletes it as a whole.
actor BuildCaches: CopyEraser {
    /// The folders of one build.
    struct Lease: Sendable {
        /// buildah's storage.
        let layers: String
        /// The base images that the node has pulled for this user.
        let bases: String
        /// An empty folder that is deleted after the build.
        let scratch: String
        /// The size of the layers and bases at their last measurement.
        let size: ByteCount
    }

    private static let idleLimit = Duration.seconds(7 * 86400)
    /// Bounds how long the layers keep files that their owner has removed.
    private static let ageLimit = Duration.seconds(30 * 86400)

    private let folder: String
    private let limit: ByteCount
    /// The builds that this process has begun, which may have no container yet.
    private var active: Set<ContainerID> = []
    private var isTrimming = false
    /// The users whose caches are already erased, for each unfinished withdrawal.
    private var erasedUsers: [Timestamp: Set<UserID>] = [:]

    init(stateFolder: String, limit: ByteCount) {
        folder = stateFolder + "/builds"
        self.limit = limit
    }

    /// Protects a user's cache from eviction until ``release(_:)``; without `keepsLayers` the layers are scratch.
    func acquire(for id: ContainerID, of user: UserID, keepsLayers: Bool) throws -> Lease {
        let cache = "\(folder)/users/\(user)"
        let scratch = "\(folder)/running/\(id)"
        let layers = (keepsLayers ? cache : scratch) + "/layers"
        // buildah does not flush its layers, so they may be incomplete after a power failure.
        if (try? FileSystem.readText(cache + "/boot")) != Machine.bootID {
            try discard(cache)
            try FileSystem.createFolder(cache + "/bases", mode: 0o700)
            try FileSystem.replace(cache + "/boot", with: Machine.bootID)
        }
        try discard(scratch)
        for path in [scratch, layers] { try FileSystem.createFolder(path, mode: 0o700) }
        // With this mode the folder is given to the container's user.
        try FileSystem.setMode(layers, 0o777)
        try FileSystem.replace(cache + "/used", with: "")
        try FileSystem.replace(scratch + "/user", with: user.rawValue)
        active.insert(id)
        let size = keepsLayers ? size(of: cache) : nil
        return Lease(layers: layers, bases: cache + "/bases", scratch: scratch, size: size ?? .zero)
    }

    /// Ends a build's use of its cache; false if the container was no build.
    func release(_ id: ContainerID) -> Bool {
        active.remove(id)
        let scratch = "\(folder)/running/\(id)"
        guard FileSystem.exists(scratch) else { return false }
        bestEffort("end a build", of: id) {
            if let user = try? FileSystem.readText(scratch + "/user") {
                try FileSystem.removeAll("\(folder)/users/\(user)/size")
            }
            try discard(scratch)
        }
        return true
    }

    /// Deletes the unused caches that are old or exceed the limit, and what interrupted builds have left.
    func trim(hasContainer: @Sendable (ContainerID) -> Bool) async {
        guard !isTrimming, FileSystem.exists(folder) else { return }
        isTrimming = true
        defer { isTrimming = false }
        for id in names(in: "running").map(ContainerID.init) where !active.contains(id) && !hasContainer(id) {
            _ = release(id)
        }
        var caches: [CacheUse] = []
        for user in names(in: "users") {
            let path = "\(folder)/users/\(user)"
            var size = size(of: path)
            if size == nil {
                // A cache that cannot be measured in time is too large.
                let measured = await DiskUse.bytes(of: [path]) ?? limit.rawValue + 1
                bestEffort("record a cache's size") { try FileSystem.replace(path + "/size", with: "\(measured)") }
                size = .bytes(measured)
            }
            let created = FileSystem.status(path + "/boot")?.modified ?? .epoch
            let isExpired = created < WallClock.now() - Self.ageLimit
            let used = isExpired ? .epoch : FileSystem.status(path + "/used")?.modified ?? .epoch
            caches.append(CacheUse(user: user, size: size ?? .zero, lastUsed: used))
        }
        // On a small disk, the caches must not take the space that jobs need.
        let free = (try? FileSystem.space(at: folder))?.available ?? limit
        let oldest = WallClock.now() - Self.idleLimit
        for user in Self.evicted(from: caches, busy: busyUsers, limit: min(limit, free), usedBefore: oldest) {
            bestEffort("evict a build cache") { try discard("\(folder)/users/\(user)") }
        }
        for path in names(in: "trash").map({ "\(folder)/trash/\($0)" }) {
            await onThread { bestEffort("delete a build's files") { try FileSystem.removeAll(path) } }
        }
    }

    /// Deletes the caches that may hold withdrawn files; false if a build still uses one.
    func eraseCopies(
        of withdrawals: [UnfinishedWithdrawal],
        isAffected: @Sendable ([DatasetReference]) async throws -> Bool
    ) async throws -> Bool {
        erasedUsers = erasedUsers.filter { entry in withdrawals.contains { $0.time == entry.key } }
        let busy = busyUsers
        var isComplete = true
        for withdrawal in withdrawals {
            for user in withdrawal.users where erasedUsers[withdrawal.time]?.contains(user) != true {
                guard !busy.contains(user.rawValue) else {
                    isComplete = false
                    continue
                }
                try discard("\(folder)/users/\(user)")
                erasedUsers[withdrawal.time, default: []].insert(user)
            }
        }
        for path in names(in: "trash").map({ "\(folder)/trash/\($0)" }) {
            try await tryOnThread { try FileSystem.removeAll(path) }
        }
        return isComplete
    }

    private var busyUsers: Set<String> {
        Set(names(in: "running").compactMap { try? FileSystem.readText("\(folder)/running/\($0)/user") })
    }

    struct CacheUse {
        var user: String
        var size: ByteCount
        var lastUsed: Timestamp
    }

    /// The caches to delete: one that exceeds the limit by itself displaces no other.
    static func evicted(from caches: [CacheUse], busy: Set<String>, limit: ByteCount, usedBefore: Timestamp) -> [String]
    {
        var kept = caches.filter { busy.contains($0.user) && $0.size <= limit }.reduce(ByteCount.zero) { $0 + $1.size }
        return caches.filter { !busy.contains($0.user) }.sorted { $0.lastUsed > $1.lastUsed }.compactMap { cache in
            guard cache.lastUsed >= usedBefore, kept + cache.size <= limit else { return cache.user }
            kept = kept + cache.size
            return nil
        }
    }

    private func size(of cache: String) -> ByteCount? {
        (try? FileSystem.readText(cache + "/size")).flatMap { Int64($0) }.map { .bytes($0) }
    }

    private func names(in part: String) -> [String] { (try? FileSystem.list("\(folder)/\(part)")) ?? [] }

    /// Moves a folder away at once; ``trim(hasContainer:)`` deletes it.
    private func discard(_ path: String) throws {
        guard FileSystem.exists(path) else { return }
        try FileSystem.createFolder(folder + "/trash", mode: 0o700)
        try FileSystem.move(path, to: "\(folder)/trash/\(UInt64.random(in: 0 ... .max))", durably: false)
    }
}
