internal import Digests
internal import FoundationEssentials
internal import Glibc
internal import JobModel
internal import LinuxSystem

/// What is needed to put files into a volume before a container starts.
package struct VolumeFilling: Sendable {
    let name: String
    /// A folder on the volume's file system that no container can reach.
    let workFolder: String
    /// Whether an empty volume gets the files that the image has at its mount point.
    let takesImageFiles: Bool

    package init(name: String, workFolder: String, takesImageFiles: Bool) {
        self.name = name
        self.workFolder = workFolder
        self.takesImageFiles = takesImageFiles
    }
}

/// The content that uploads have put at each path of a volume, which tells their files from those of containers.
struct VolumeDeliveries: Codable, Equatable {
    /// What an upload does to one path.
    enum Action: Equatable {
        case keep, write, conflict
        /// The volume has the wanted content already, from a container.
        case adopt
        /// The path stays as it is, and does not count as delivered.
        case skip
    }

    /// The content of every folder; that of a file or link has its digest or target.
    static let folder = "folder"

    /// The upload that was merged last; nil during a merge.
    var source: String?
    /// By path: the delivered content, and after an interrupted merge also the content that was to replace it.
    var contents: [String: [String]] = [:]
    /// The uploads that have been merged, oldest first; a rollback brings one of them back.
    var earlierSources: [String] = []
    /// The paths whose content an upload has taken over from a container.
    var adopted: Set<String> = []
    /// The paths at which uploads have put executable files; nil if that is unknown, as after an interrupted merge.
    var executables: Set<String>?

    /// Decides about a path for which the upload has `wanted`; `current` gives the volume's content, or nil for none.
    ///
    /// An upload that `isReturning` replaces nothing that came from a container, and has no conflicts.
    func action(at path: String, wanted: String, isReturning: Bool, current: () throws -> String?) rethrows -> Action {
        let delivered = contents[path] ?? []
        // The upload has not changed, so a container's change or deletion stays.
        if delivered == [wanted] { return .keep }
        guard let present = try current() else { return .write }
        if present == wanted { return delivered.contains(present) || present == Self.folder ? .keep : .adopt }
        let isReplaceable = delivered.contains(present) && present != Self.folder && wanted != Self.folder
        if isReturning { return isReplaceable && !adopted.contains(path) ? .write : .skip }
        return isReplaceable ? .write : .conflict
    }
}

/// Copies an image's files or an uploaded folder into a volume, and never replaces what a container has written.
///
/// Other containers may change the volume meanwhile. Files are therefore prepared in the work folder and then renamed,
/// and no link in the volume is followed.
struct VolumeFiller: Sendable {
    /// A user and a group of the node.
    typealias Owner = (user: UInt32, group: UInt32)

    private static let timeLimit = Duration.seconds(3600)

    let volume: PathDescriptor
    let filling: VolumeFilling
    /// The container's user.
    let owner: Owner

    /// Copies a folder into the volume if that is empty; `owners` gives each file's owner.
    func fillIfEmpty(from source: String, owners: @escaping @Sendable (FileSystem.Status) -> Owner) async throws {
        try await whileLocked { try await fill(from: source, owners: owners) }
    }

    /// Adds the new and changed files of an upload, whose folder never changes; deletes nothing.
    ///
    /// - Throws: `ContainerError`, before any change, if a file differs from the last upload on both sides.
    func merge(_ source: String) async throws {
        try await whileLocked { try await deliver(source) }
    }

    private final class Lock: Sendable {
        let file: OwnedDescriptor

        init(_ path: String) throws(SystemError) {
            file = try OwnedDescriptor(opening: path, O_RDWR | O_CREAT, mode: 0o600)
        }

        /// Returns false if somebody else holds the lock; on a file system without locks, it always succeeds.
        func acquire() -> Bool { flock(file.rawValue, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK }
    }

    /// Keeps other starts waiting, also on other nodes.
    ///
    /// A slower start would otherwise replace files that the first container has changed already.
    private func whileLocked(_ body: () async throws -> Void) async throws {
        let lock: Lock = try await tryOnThread {
            try FileSystem.createFolder(filling.workFolder, mode: 0o700)
            return try Lock(filling.workFolder + "/filling.lock")
        }
        defer { withExtendedLifetime(lock) {} }
        let end = ContinuousClock.now + Self.timeLimit
        while await !onThread({ lock.acquire() }) {
            guard ContinuousClock.now < end else { throw SystemError("wait for", "another start", code: ETIMEDOUT) }
            try await Task.sleep(for: .milliseconds(100))
        }
        try await body()
    }

    private func fill(from source: String, owners: @escaping @Sendable (FileSystem.Status) -> Owner) async throws {
        // This folder exists from the end of the copy to the last rename, so that a later start finishes the work.
        let complete = filling.workFolder + "/image-files"
        let entries: [FileSystem.TreeEntry] = try await tryOnThread {
            guard FileSystem.status(source)?.kind == .folder, !FileSystem.exists(complete),
                try FileSystem.list(volume.path, limit: 1).isEmpty
            else { return [] }
            return try Array(FileSystem.tree(at: source).dropFirst())
        }
        if !entries.isEmpty {
            try await withDraft { draft in
                for entry in entries where entry.status.kind != .other {
                    try Self.copy(source + entry.path, entry.status, to: draft + entry.path, as: owners(entry.status))
                }
            } commit: { draft in
                try FileSystem.move(draft, to: complete)
            }
        }
        try await tryOnThread {
            guard let names = try? FileSystem.list(complete) else { return }
            for name in names where FileSystem.status("\(volume.path)/\(name)") == nil {
                try FileSystem.move("\(complete)/\(name)", to: "\(volume.path)/\(name)", durably: false)
            }
            try FileSystem.synchronizeFolder(of: volume.path + "/.")
            try FileSystem.removeAll(complete)
        }
    }

    private func deliver(_ source: String) async throws {
        guard let plan = try await tryOnThread({ try plan(merging: source) }) else { return }
        try await withDraft { draft in
            for (index, entry) in plan.entries.enumerated() where entry.status.kind != .folder {
                try Self.copy(source + entry.path, entry.status, to: "\(draft)/\(index)", as: owner)
            }
        } commit: { draft in
            try save(plan.meanwhile)
            for (index, entry) in plan.entries.enumerated() {
                let isFolder = entry.status.kind == .folder
                let names = Self.names(in: entry.path)
                guard let parent = try folder(at: names.dropLast(isFolder ? 0 : 1), creatingIn: draft) else {
                    throw conflict(at: entry.path)
                }
                guard !isFolder, let name = names.last else { continue }
                try withExtendedLifetime(parent) {
                    try FileSystem.move("\(draft)/\(index)", to: "\(parent.path)/\(name)", durably: false)
                }
            }
            for (path, isExecutable) in plan.modeChanges { try setExecutable(isExecutable, at: path) }
        }
        try await synchronize()
        try await tryOnThread { try save(plan.afterwards) }
    }

    // MARK: Merging

    private struct Plan: Sendable {
        /// The entries of the upload to write, each folder before its content.
        var entries: [FileSystem.TreeEntry] = []
        /// The files that keep their content, with the executable bit that the upload has changed to.
        var modeChanges: [String: Bool] = [:]
        var meanwhile: VolumeDeliveries
        var afterwards: VolumeDeliveries
    }

    private var deliveriesPath: String { filling.workFolder + "/deliveries.json" }

    private func save(_ deliveries: VolumeDeliveries) throws {
        try FileSystem.writeAtomically(Array(try JSONEncoder().encode(deliveries)), to: deliveriesPath, mode: 0o600)
    }

    /// Returns nil if this upload has been merged already.
    private func plan(merging source: String) throws -> Plan? {
        var known = VolumeDeliveries()
        if FileSystem.exists(deliveriesPath) {
            let bytes = try FileSystem.read(deliveriesPath, limit: 1 << 30)
            known = try JSONDecoder().decode(VolumeDeliveries.self, from: Data(bytes))
        }
        guard known.source != source else { return nil }
        var plan = Plan(meanwhile: known, afterwards: known)
        plan.meanwhile.source = nil
        plan.meanwhile.executables = nil
        var executables = known.executables ?? []
        plan.afterwards.source = source
        plan.afterwards.earlierSources = known.earlierSources.filter { $0 != source }.suffix(999) + [source]
        let isReturning = known.earlierSources.contains(source)
        for entry in try FileSystem.tree(at: source).dropFirst() where entry.status.kind != .other {
            let wanted = try Self.content(of: source + entry.path, entry.status)
            let action = try known.action(at: entry.path, wanted: wanted, isReturning: isReturning) {
                try content(at: entry.path)
            }
            switch action {
            case .keep: break
            case .adopt: plan.afterwards.adopted.insert(entry.path)
            case .skip: continue
            case .conflict: throw conflict(at: entry.path)
            case .write:
                plan.entries.append(entry)
                // The empty text keeps an interrupted merge from counting as complete.
                plan.meanwhile.contents[entry.path] = Set((known.contents[entry.path] ?? []) + [wanted, ""]).sorted()
            }
            plan.afterwards.contents[entry.path] = [wanted]
            guard entry.status.kind == .file else { continue }
            let isExecutable = entry.status.mode & 0o100 != 0
            if action != .write, known.executables?.contains(entry.path) != isExecutable {
                plan.modeChanges[entry.path] = isExecutable
            }
            if isExecutable { executables.insert(entry.path) } else { executables.remove(entry.path) }
        }
        plan.afterwards.executables = executables
        return plan
    }

    /// Changes the executable bits of a file of the volume, unless a container has replaced it with something else.
    private func setExecutable(_ isExecutable: Bool, at path: String) throws {
        let names = Self.names(in: path)
        guard let parent = try? folder(at: names.dropLast(), creatingIn: nil), let name = names.last,
            let file = try? PathDescriptor(name, in: parent), let status = file.status, status.kind == .file,
            (status.mode & 0o100 != 0) != isExecutable
        else { return }
        let mode = isExecutable ? status.mode & 0o777 | 0o100 | (status.mode & 0o044) >> 2 : status.mode & 0o666
        try withExtendedLifetime(file) { try FileSystem.setMode(file.path, mode) }
    }

    private func conflict(at path: String) -> ContainerError {
        ContainerError(
            .settingInvalid,
            "\(path.dropFirst().prefix(200)) has changed both in volume '\(filling.name)' and in the uploaded folder.",
            remedy:
                "To keep the volume's file, move yours out of the folder and apply again. To keep yours, scale the "
                + "service to 0 and run `godwit volume put --replace`."
        )
    }

    /// The content of a path of the volume; nil if it does not exist.
    private func content(at path: String) throws -> String? {
        let names = Self.names(in: path)
        guard let parent = try folder(at: names.dropLast(), creatingIn: nil), let name = names.last else { return nil }
        return try withExtendedLifetime(parent) {
            let place = "\(parent.path)/\(name)"
            guard let status = FileSystem.status(place) else { return nil }
            guard status.kind == .file else { return try Self.content(of: place, status) }
            // The name may have become a link or a pipe by now.
            let held = try PathDescriptor(name, in: parent)
            guard let opened = held.status, opened.kind == .file else { throw conflict(at: path) }
            // A container can make a sparse file that would take days to read.
            guard opened.size <= .gibibytes(4) else { return "large" }
            return try withExtendedLifetime(held) { try Self.content(of: held.path, opened) }
        }
    }

    private static func content(of path: String, _ status: FileSystem.Status) throws -> String {
        switch status.kind {
        case .folder: VolumeDeliveries.folder
        case .symbolicLink: "link " + (FileSystem.linkTarget(path) ?? "")
        case .file: try RunningDigest.of(file: path)
        case .other: "other"
        }
    }

    /// Opens a folder of the volume; nil if it is missing, unless `draft` names a place to prepare it in.
    private func folder(at names: ArraySlice<String>, creatingIn draft: String?) throws -> PathDescriptor? {
        var current = volume
        for (depth, name) in names.enumerated() {
            let place = "\(current.path)/\(name)"
            if FileSystem.status(place) == nil {
                guard let draft else { return nil }
                try FileSystem.createReadableFolder(draft + "/folder")
                try Self.setOwner(owner, of: draft + "/folder")
                try FileSystem.move(draft + "/folder", to: place, durably: false)
            }
            current = try PathDescriptor(name, in: current)
            guard current.status?.kind == .folder else {
                throw conflict(at: "/" + names.prefix(depth + 1).joined(separator: "/"))
            }
        }
        return current
    }

    // Splits bytes, because a slash followed by a combining mark is one `Character`.
    private static func names(in path: String) -> [String] {
        path.utf8.split(separator: UInt8(ascii: "/")).map { String(decoding: $0, as: UTF8.self) }
    }

    // MARK: Copying

    /// Runs `prepare` on a new private folder, and `commit` once that folder's files are durable.
    private func withDraft(
        prepare: @escaping @Sendable (String) throws -> Void,
        commit: @escaping @Sendable (String) throws -> Void
    ) async throws {
        let draft = filling.workFolder + "/filling"
        var failure: (any Error)?
        do {
            try await tryOnThread {
                try FileSystem.removeAll(draft)
                try FileSystem.createFolder(draft, mode: 0o700)
                try prepare(draft)
            }
            try await synchronize()
            try Task.checkCancellation()
            try await tryOnThread { try commit(draft) }
        } catch { failure = error }
        await onThread { _ = bestEffort("delete prepared files") { try FileSystem.removeAll(draft) } }
        if let failure { throw failure }
    }

    private func synchronize() async throws {
        let result = try await Tool("sync", package: "coreutils")
            .run(["--file-system", filling.workFolder], timeout: Self.timeLimit)
        guard result.isSuccess else { throw SystemError("write to", "the storage", code: EIO) }
    }

    /// Copies one file or link, or creates an empty folder.
    private static func copy(_ source: String, _ status: FileSystem.Status, to path: String, as owner: Owner) throws {
        if status.kind == .symbolicLink {
            try FileSystem.link(path, to: FileSystem.linkTarget(source) ?? "")
            return try setOwner(owner, of: path)
        }
        if status.kind == .folder {
            try FileSystem.createFolder(path, mode: 0o700)
        } else {
            try OwnedDescriptor(opening: source, O_RDONLY).copy(to: FileSystem.create(path, mode: 0o600), path: path)
            FileSystem.setModificationTime(status.modified, of: path)
        }
        try setOwner(owner, of: path)
        // An agent without root must be able to fill a folder and to rename it.
        let folderMode = status.mode | (geteuid() == 0 ? 0 : 0o700)
        try FileSystem.setMode(path, status.kind == .folder ? folderMode : status.mode & 0o777)
    }

    private static func setOwner(_ owner: Owner, of path: String) throws {
        // An agent without root, and some file systems, cannot store the owner.
        guard unsafe lchown(path, owner.user, owner.group) != 0, ![EPERM, EACCES, EINVAL, EOPNOTSUPP].contains(errno)
        else { return }
        throw SystemError.last("change the owner of", "a file")
    }
}

extension StartRequest {
    /// Puts the image's files and the uploaded folders into the volumes that take them.
    ///
    /// With `keepsOwners`, the image's files keep their owners; otherwise they belong to the container's user.
    func fillVolumes(for specification: RuntimeSpecification, keepsOwners: Bool) async throws {
        let userShift = specification.linux.uidMappings?.first?.hostID ?? 0
        let groupShift = specification.linux.gidMappings?.first?.hostID ?? 0
        let user = specification.process.user
        let owner: VolumeFiller.Owner = (user.uid + userShift, user.gid + groupShift)
        for supplied in suppliedMounts where !supplied.mount.isReadOnly {
            guard let filling = supplied.filling else { continue }
            let filler = VolumeFiller(volume: supplied.folder, filling: filling, owner: owner)
            let target = supplied.mount.target
            do {
                // The agent must not read a folder of the node for a user who may lack the right to.
                if filling.takesImageFiles, !image.key.isHostFolder, !image.key.isNodeRoot,
                    let source = ContainerFiles(root: image.rootFolder, mounts: [], user: user).hostPath(of: target)
                {
                    try await filler.fillIfEmpty(from: source) {
                        keepsOwners && max($0.user, $0.group) < UserNamespace.idCount
                            ? ($0.user + userShift, $0.group + groupShift) : owner
                    }
                }
                for file in files where file.target == target {
                    guard case .merged(let source) = file.content else { continue }
                    try await filler.merge(source)
                }
            } catch let error as SystemError {
                throw ContainerError(error, while: "putting files into volume '\(filling.name)'")
            }
        }
    }
}
