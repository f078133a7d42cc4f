package import JobModel
package import StateCore

/// The volumes of all users, and the storage that holds them.
package struct VolumeTable: Sendable, Codable, Equatable {
    private static let storageLimit = 1000
    private static let volumeLimit = 20_000
    private static let limitPerUser = 100
    /// The allowed range of a quota, small enough that the sum of all quotas cannot overflow.
    private static let quotaRange = ByteCount.mebibytes(1)...ByteCount.gibibytes(256 << 10)

    /// The storages, sorted by name.
    package private(set) var storages: [VolumeStorage] = []
    /// The volumes, sorted by owner and name.
    package private(set) var all: [Volume] = []
    /// The highest number that a volume has had.
    package private(set) var lastNumber = 0

    package init() {}

    /// Creates the partial table of a view.
    package init(storages: [VolumeStorage], volumes: [Volume]) {
        self.storages = storages
        all = volumes.sorted { ($0.id.owner.rawValue, $0.id.name) < ($1.id.owner.rawValue, $1.id.name) }
    }

    // MARK: Reading

    /// The storage of this name.
    package func storage(_ name: String) -> VolumeStorage? { storages.first { $0.name == name } }

    /// The record of a volume.
    package private(set) subscript(id: VolumeID) -> Volume? {
        get { all[position(of: id)...].first.flatMap { $0.id == id ? $0 : nil } }
        set {
            let start = position(of: id)
            all.replaceSubrange(start..<start + (self[id] == nil ? 0 : 1), with: newValue.map { [$0] } ?? [])
        }
    }

    private func position(of id: VolumeID) -> Int {
        all.firstSortedIndex { ($0.id.owner.rawValue, $0.id.name) >= (id.owner.rawValue, id.name) }
    }

    /// Looks up a user's volume by name, including a home volume that will be created when a job first mounts it.
    package func volume(_ name: String, of user: UserID) -> Volume? {
        let id = VolumeID(name, of: user)
        if let volume = self[id] { return volume }
        guard name == VolumeMount.home, let homeStorage else { return nil }
        return Volume(id: id, number: 0, storage: homeStorage.name, quota: homeStorage.homeQuota, created: .epoch)
    }

    private var homeStorage: VolumeStorage? { storages.first { $0.homeQuota > .zero } }

    /// The record of a volume, or a refusal that says how to get one.
    package func existingVolume(_ id: VolumeID) throws(Refusal) -> Volume {
        if let volume = self[id] { return volume }
        throw Refusal(
            .notFound,
            "User \(id.owner.rawValue.prefix(70)) has no volume '\(id.name.prefix(70))'. See `godwit volume list`, or "
                + "create it with `godwit volume create`."
        )
    }

    /// The storage of this name, or a refusal.
    package func existingStorage(_ name: String) throws(Refusal) -> VolumeStorage {
        if let storage = storage(name) { return storage }
        throw Refusal(.notFound, "There is no storage '\(name.prefix(70))'. See `godwit volume storage list`.")
    }

    /// Returns the volume for a user's mount, or refuses the mount if the volume's state forbids it.
    package func mountableVolume(_ mount: VolumeMount, by user: UserID) throws(Refusal) -> Volume {
        guard let volume = volume(mount.name, of: user) else {
            return try existingVolume(VolumeID(mount.name, of: user))
        }
        try requireNotRemoving(volume)
        guard volume.state == .locked, !mount.isReadOnly else { return volume }
        throw Refusal(
            .conflict,
            "Volume '\(mount.name)' holds \(volume.used), far more than its quota of \(volume.quota). Mount it with "
                + "`volumes.readOnly`, or raise the quota with `godwit volume resize`."
        )
    }

    private func requireNotRemoving(_ volume: Volume) throws(Refusal) {
        guard volume.isRemoved else { return }
        if volume.state == .trashed {
            throw Refusal(.conflict, "Volume '\(volume.givenName)' is in the trash. See `godwit trash list`.")
        }
        throw Refusal(
            .conflict,
            "Volume '\(volume.id.name)' is being removed. Wait until a node has deleted its files."
        )
    }

    // MARK: Storage

    /// Adds or changes a storage; once it has volumes, changing its path or nodes requires `repoints`.
    package mutating func set(_ new: VolumeStorage, repoints: Bool = false) throws(Refusal) {
        try Self.validate(new)
        if !repoints, let old = storage(new.name), old.path != new.path || old.nodes != new.nodes {
            try requireEmpty(old, remedy: "If their files are at the new place, add --repoint.")
        }
        var others = storages.filter { $0.name != new.name }
        guard others.count < Self.storageLimit else {
            throw Refusal(.exhausted, "The cluster has reached its limit of \(Self.storageLimit) storages.")
        }
        for index in others.indices where new.homeQuota > .zero { others[index].homeQuota = .zero }
        storages = (others + [new]).sorted { $0.name < $1.name }
    }

    private static func validate(_ storage: VolumeStorage) throws(Refusal) {
        guard isDNSLabel(storage.name) else {
            throw Refusal(.invalid, "A storage's name must be 1 to 63 characters of a-z, 0-9 and -.")
        }
        let path = storage.path
        let nodes = storage.nodes
        guard path == absolute(path, from: "/"), path.utf8.count <= 1024, path.utf8.allSatisfy({ $0 >= 32 }) else {
            throw Refusal(
                .invalid,
                "Give the absolute path of the storage's folder on the nodes, such as /srv/volumes."
            )
        }
        guard nodes.sites.count + nodes.nodes.count == 1, nodes.nodes.isEmpty || nodes.labels.isEmpty else {
            throw Refusal(.invalid, "Say which nodes have the folder: either --site, perhaps with --label, or --node.")
        }
        guard nodes.labels.count <= 16, nodes.labels.allSatisfy({ $0.key.utf8.count + $0.value.utf8.count <= 256 })
        else { throw Refusal(.invalid, "A storage has at most 16 labels, of at most 256 bytes each.") }
        for quota in [storage.homeQuota, storage.userLimit] where quota != .zero { try validate(quota) }
    }

    private static func validate(_ quota: ByteCount) throws(Refusal) {
        if quotaRange.contains(quota) { return }
        throw Refusal(.invalid, "Give a size from \(quotaRange.lowerBound) to \(quotaRange.upperBound).")
    }

    /// Removes a storage; with `forgetsVolumes` also one that has volumes.
    package mutating func removeStorage(_ name: String, forgetsVolumes: Bool) throws(Refusal) {
        let storage = try existingStorage(name)
        if !forgetsVolumes {
            try requireEmpty(storage, remedy: "Remove them first, or add --force to forget them and keep their files.")
        }
        all.removeAll { $0.storage == name }
        storages.removeAll { $0.name == name }
    }

    private func requireEmpty(_ storage: VolumeStorage, remedy: String) throws(Refusal) {
        guard let volume = all.first(where: { $0.storage == storage.name }) else { return }
        let place = volume.state == .trashed ? " in the trash, which `godwit trash empty` deletes" : ""
        let example = VolumeID(volume.givenName, of: volume.id.owner)
        throw Refusal(.conflict, "Storage '\(storage.name)' has volumes, such as \(example)\(place). \(remedy)")
    }

    // MARK: Volumes

    /// Creates a volume on a storage, by default on the only one that is open to the caller.
    package mutating func create(_ change: VolumeChange, on name: String?) throws(Refusal) -> Volume {
        let id = change.id
        guard isDNSLabel(id.name), isDNSLabel(id.owner.rawValue) else {
            throw Refusal(
                .invalid,
                "The names of a volume and of its user must be 1 to 63 characters of a-z, 0-9 and -."
            )
        }
        if let volume = self[id] {
            try requireNotRemoving(volume)
            throw Refusal(.conflict, "Volume '\(id.name)' exists already. `godwit volume resize` changes its quota.")
        }
        try requireFreeSlot(for: id.owner)
        let storage = if let name { try existingStorage(name) } else { try onlyStorage(for: change) }
        try requireAllowed(change, on: storage)
        lastNumber += 1
        let volume = Volume(
            id: id,
            number: lastNumber,
            storage: storage.name,
            quota: change.quota,
            created: change.time
        )
        self[id] = volume
        return volume
    }

    /// Skips numbers after a recovery, so that no new volume takes over the folder of one whose record was lost.
    package mutating func skipNumbers(_ count: Int) { lastNumber += count }

    /// The folder names of all volumes, regardless of their storage.
    ///
    /// They are not grouped by storage, because two storages may be the same folder under different paths.
    package var folderNames: Set<VolumeFolderName> { Set(all.map(\.folderName)) }

    /// Creates a volume record for an existing folder, replacing a volume of the same name that has no folder yet.
    package mutating func adopt(
        _ folder: VolumeFolderName,
        on storage: VolumeStorage,
        measurement: Volume.Measurement
    ) throws(Refusal) {
        let id = folder.id
        guard VolumeFolderName(text: folder.description) != nil else {
            throw Refusal(.invalid, "That is not the folder of a volume.")
        }
        guard self[id]?.measurement == nil, !folderNames.contains(folder) else {
            throw Refusal(
                .conflict,
                "Volume \(id) has a folder already. Remove that volume first, or copy the files from "
                    + "\(storage.root)/\(folder) by hand."
            )
        }
        guard all.count < Self.volumeLimit else {
            throw Refusal(.exhausted, "A cluster can have \(Self.volumeLimit) volumes. Remove one first.")
        }
        // The old quota is unknown. Choose a quota above the current usage, so that no job is frozen for exceeding it.
        let used = min(max(.zero, measurement.used), Self.quotaRange.upperBound)
        let defaultQuota =
            self[id]?.quota ?? (id.name == VolumeMount.home ? homeStorage?.homeQuota : nil) ?? .gibibytes(1)
        let quota = used < defaultQuota ? defaultQuota : min(used + used, Self.quotaRange.upperBound)
        self[id] = Volume(id: id, number: folder.number, storage: storage.name, quota: quota, created: measurement.time)
        record(measurement, of: id)
        lastNumber = max(lastNumber, folder.number)
    }

    /// Creates a user's home; nil if it exists, or if no storage holds homes.
    package mutating func createHome(of user: UserID, at time: Timestamp) throws(Refusal) -> Volume? {
        let id = VolumeID(VolumeMount.home, of: user)
        guard self[id] == nil, let homeStorage else { return nil }
        try requireFewPredecessors(of: id, quota: homeStorage.homeQuota)
        let change = VolumeChange(id, quota: homeStorage.homeQuota, by: user, isAdministrator: true, time: time)
        return try create(change, on: homeStorage.name)
    }

    /// The homes that have no folder yet and the default quota, while homes are in a node's state folder.
    ///
    /// A login creates such a home, perhaps before the administrator has named a better storage.
    package var emptyDefaultHomes: [VolumeID] {
        guard let homeStorage, homeStorage.isAutomatic else { return [] }
        return all.filter {
            $0.id.name == VolumeMount.home && $0.storage == homeStorage.name && $0.measurement == nil
                && $0.quota == homeStorage.homeQuota
        }.map(\.id)
    }

    /// Gives one of ``emptyDefaultHomes`` the place and quota of a new home on a storage.
    package mutating func moveEmptyHome(_ id: VolumeID, to storage: VolumeStorage) {
        self[id]?.storage = storage.name
        self[id]?.quota = storage.homeQuota
    }

    private func onlyStorage(for change: VolumeChange) throws(Refusal) -> VolumeStorage {
        let open = storages.filter { !$0.isAutomatic && (change.isAdministrator || $0.userLimit > .zero) }
        if open.count == 1 { return open[0] }
        if open.isEmpty, let homeStorage, homeStorage.isAutomatic { return homeStorage }
        guard open.isEmpty else {
            throw Refusal(.invalid, "Choose a storage with --storage; `godwit volume storage list` shows them.")
        }
        throw Refusal(
            .conflict,
            "No storage is open to you. An administrator adds one with `godwit volume storage set NAME PATH --site SITE "
                + "--user-limit SIZE`."
        )
    }

    private func requireAllowed(_ change: VolumeChange, on storage: VolumeStorage) throws(Refusal) {
        try Self.validate(change.quota)
        if change.isAdministrator || change.quota <= (self[change.id]?.quota ?? .zero) { return }
        var allocatedBytes = ByteCount.zero
        var trashedBytes = ByteCount.zero
        for other in all where other.id.owner == change.id.owner && other.storage == storage.name {
            // A volume that has left the trash is as good as gone; before the trash, its name was still taken.
            guard other.id != change.id, other.state != .removing || other.givenName == other.id.name else { continue }
            allocatedBytes = allocatedBytes + max(other.quota, other.used)
            if other.state == .trashed { trashedBytes = trashedBytes + max(other.quota, other.used) }
        }
        if allocatedBytes + change.quota <= storage.userLimit { return }
        let trash = trashedBytes > .zero ? "`godwit trash empty` frees \(trashedBytes) of that. " : ""
        throw Refusal(
            .conflict,
            "A user may have \(storage.userLimit) on storage '\(storage.name)', and your other volumes there take "
                + "\(allocatedBytes). \(trash)Ask for less, or ask an administrator, to whom the limit does not apply."
        )
    }

    /// Changes a quota; it cannot be lowered below what is used.
    package mutating func resize(_ change: VolumeChange) throws(Refusal) {
        let volume = try existingVolume(change.id)
        try requireNotRemoving(volume)
        try requireAllowed(change, on: try existingStorage(volume.storage))
        guard change.quota >= min(volume.used, volume.quota) else {
            throw Refusal(.conflict, "Volume '\(volume.id.name)' holds \(volume.used). Delete files first.")
        }
        self[change.id]?.quota = change.quota
    }

    /// Marks a volume so that a node deletes its files; a volume that never had a folder is deleted at once.
    package mutating func remove(_ id: VolumeID, at time: Timestamp) throws(Refusal) {
        var volume = try existingVolume(id)
        volume.removed = time
        self[id] = volume.measurement == nil ? nil : volume
    }

    /// Frees a volume's name and keeps its files; returns its new record.
    package mutating func moveToTrash(_ id: VolumeID, at time: Timestamp) throws(Refusal) -> Volume {
        var volume = try existingVolume(id)
        try requireNotRemoving(volume)
        volume.removed = time
        volume.isInTrash = true
        return rename(volume, to: VolumeID("\(id.name).\(volume.number)", of: id.owner))
    }

    /// Creates a volume in the trash, to which a node moves the files that a restore replaces.
    package mutating func addToTrash(forFilesOf old: Volume, at time: Timestamp) throws(Refusal) -> Volume {
        try requireFewPredecessors(of: old.id, quota: old.quota)
        return try addTrashed(beside: old, at: time)
    }

    /// Returns the volume in the trash to which a node moves a file that a put overwrites.
    ///
    /// The files of one day share a volume, so that frequent puts neither use up the user's volumes nor keep old files.
    package mutating func collectOverwrittenFile(of old: Volume, at time: Timestamp) throws(Refusal) -> Volume {
        let earlier = collectors(of: old)
        guard earlier.reduce(ByteCount.zero, { $0 + $1.used }) <= old.quota else { throw Self.tooMuchTrash(old.id) }
        var volume: Volume
        if let newest = earlier.last, time < newest.created + .seconds(86400) {
            volume = newest
            volume.sites = SiteRestriction.intersection(of: [newest.sites, old.sites])
        } else {
            volume = try addTrashed(beside: old, at: time)
            volume.collectsFiles = true
            // Only its files count for the user's limit.
            volume.quota = Self.quotaRange.lowerBound
        }
        self[volume.id] = volume
        return volume
    }

    /// The volumes in the trash with the overwritten files of a volume, oldest first.
    package func collectors(of volume: Volume) -> [Volume] {
        trashed(named: volume.id).filter { $0.collectsFiles && $0.storage == volume.storage }
            .sorted { $0.number < $1.number }
    }

    private mutating func addTrashed(beside old: Volume, at time: Timestamp) throws(Refusal) -> Volume {
        try requireFreeSlot(for: old.id.owner)
        lastNumber += 1
        var volume = Volume(id: old.id, number: lastNumber, storage: old.storage, quota: old.quota, created: time)
        volume.sites = old.sites
        volume.removed = time
        volume.isInTrash = true
        volume.firstID = old.id
        volume.id.name += ".\(volume.number)"
        self[volume.id] = volume
        return volume
    }

    /// The volumes in the trash that have had this ID.
    package func predecessors(of id: VolumeID) -> [Volume] { trashed(named: id).filter { !$0.collectsFiles } }

    private func trashed(named id: VolumeID) -> [Volume] {
        all.filter { $0.id.owner == id.owner && $0.state == .trashed && $0.givenName == id.name }
    }

    /// Bounds what gets into the trash without a check of the user's limit: removed homes, and replaced files.
    private func requireFewPredecessors(of id: VolumeID, quota: ByteCount) throws(Refusal) {
        let old = predecessors(of: id)
        if old.count < 2 || old.reduce(ByteCount.zero, { $0 + $1.used }) <= quota { return }
        throw Self.tooMuchTrash(id)
    }

    private static func tooMuchTrash(_ id: VolumeID) -> Refusal {
        Refusal(
            .exhausted,
            "The earlier files of volume '\(id.name)' take more than its quota. Run `godwit trash empty \(id.name)`."
        )
    }

    private func requireFreeSlot(for user: UserID) throws(Refusal) {
        if all.count < Self.volumeLimit, all.count(where: { $0.id.owner == user }) < Self.limitPerUser { return }
        let limits = "\(Self.limitPerUser) volumes, and a cluster \(Self.volumeLimit)"
        throw Refusal(.exhausted, "A user can have \(limits). Remove one, and run `godwit trash empty`.")
    }

    /// Brings a volume back from the trash.
    package mutating func restore(
        _ id: VolumeID,
        as name: String,
        by user: UserID,
        isAdministrator: Bool,
        at time: Timestamp
    ) throws(Refusal) {
        var volume = try existingVolume(id)
        let new = VolumeID(name, of: id.owner)
        guard isDNSLabel(name) else {
            throw Refusal(.invalid, "The name of a volume must be 1 to 63 characters of a-z, 0-9 and -.")
        }
        guard self[new] == nil else {
            throw Refusal(
                .conflict,
                "The name '\(name)' belongs to another volume now. Restore it under a new name with --as NAME, or "
                    + "remove that volume first."
            )
        }
        self[id] = nil
        if exchange(&volume.collectsFiles, with: false) { volume.quota = volume.quota + volume.used }
        // Under its own name it replaces a volume that the user had, perhaps a home or one beyond the user's limit.
        if name != volume.givenName {
            let change = VolumeChange(new, quota: volume.quota, by: user, isAdministrator: isAdministrator, time: time)
            try requireAllowed(change, on: existingStorage(volume.storage))
        }
        volume.removed = nil
        volume.isInTrash = false
        rename(volume, to: new)
    }

    /// Lets a node delete the files of a volume in the trash.
    package mutating func destroy(_ id: VolumeID) {
        guard var volume = self[id], volume.state == .trashed else { return }
        volume.isInTrash = false
        self[id] = volume.measurement == nil ? nil : volume
    }

    /// Stores a volume under a new ID; its folder keeps its name.
    @discardableResult
    private mutating func rename(_ volume: Volume, to id: VolumeID) -> Volume {
        var moved = volume
        moved.firstID = volume.firstID ?? volume.id
        moved.id = id
        self[volume.id] = nil
        self[id] = moved
        return moved
    }

    /// Transfers a volume to another user, and returns its new ID.
    ///
    /// If its name is taken, it is renamed `OWNER-NAME`.
    package mutating func transfer(_ id: VolumeID, to user: UserID) throws(Refusal) -> VolumeID {
        let moved = try existingVolume(id)
        let names = [id.name, "\(id.owner)-\(id.name)", "volume-\(moved.number)"]
        guard let name = names.first(where: { isDNSLabel($0) && volume($0, of: user) == nil }) else {
            throw Refusal(.conflict, "\(user) has a volume '\(id.name)' already. Choose another new owner.")
        }
        return rename(moved, to: VolumeID(name, of: user)).id
    }

    /// Sets or lifts the restriction to sites.
    package mutating func restrict(_ id: VolumeID, to sites: [SiteID]?) { self[id]?.sites = sites }

    /// Records a node's usage report.
    package mutating func record(_ measurement: Volume.Measurement, of id: VolumeID) {
        var bounded = measurement
        bounded.used = min(max(.zero, measurement.used), Self.quotaRange.upperBound)
        self[id]?.measurement = bounded
    }

    /// Drops the record of a removed volume.
    package mutating func forget(_ id: VolumeID) { if self[id]?.state == .removing { self[id] = nil } }
}
