internal import ClusterModel
internal import Glibc
internal import LinuxSystem

/// A backup of all data that a rollback removes or overwrites, under the original relative paths.
///
/// The backup folder is normally outside the mount, so that the job's own `find` or `tar` does not see it. It is inside
/// the mount only if the node lacks space.
final class RollbackBackup {
    private let mount: TrackedMount
    private let name: String
    private var backupTree: MountTree?
    /// The folder in the backup for each folder of the mount.
    private var folders: [MountPath: MountPath] = [.top: .top]
    private var collisions = 0
    let isInMount: Bool

    init(for mount: TrackedMount, bytes: Int64) {
        self.mount = mount
        name = "\(mount.journals.job)-\(WallClock.now().rawValue)"
        isInMount = bytes > storageBudget(in: mount.journal.path)
    }

    /// The folder's path, in the container if `isInMount` and otherwise on the host; nil while the backup is empty.
    var displayPath: String? {
        backupTree == nil ? nil : isInMount ? mount.target + pathInMount.text : sharedPath ?? localPath
    }

    var pathInMount: MountPath { MountPath.top.appending(".godwit-set-aside-\(name)".utf8) }

    /// Moves a file from the mount into the backup.
    func move(_ path: MountPath, _ entry: FileEntry) throws {
        let file = try mount.tree.open(path, id: entry.id)
        if entry.size > 0 {
            // A rename fails between file systems, and into a folder that the job's user cannot access.
            let (tree, target) = try place(for: path)
            if (try? mount.tree.move(path, to: target, in: tree)) != nil { return }
            try copy(file, at: path, from: 0)
        }
        try mount.tree.remove(path)
    }

    /// Backs up a file's content from `offset` to its end.
    func copy(_ file: OpenFile, at path: MountPath, from offset: Int64) throws {
        let count = try file.entry().size - offset
        guard count > 0 else { return }
        let (tree, target) = try place(for: path, suffix: offset > 0 ? ".from-byte-\(offset)" : "")
        let backupFile = try tree.createFile(target)
        try file.copy(count, from: offset, to: backupFile)
        try backupFile.synchronize()
    }

    private var localPath: String { "\(mount.journals.store.backupFolder)/\(name)" }
    private var sharedPath: String? { mount.sharedFolder.map { "\($0)/set-aside-\(name)" } }

    /// Creates a path's parent folders in the backup, and returns the backup's tree with a free path for the file.
    private func place(for path: MountPath, suffix: String = "") throws -> (tree: MountTree, path: MountPath) {
        let tree = try backupTree ?? create()
        backupTree = tree
        // One path can name several things in turn, while the rollback renames folders.
        func freePath(_ path: MountPath, _ suffix: String) throws -> MountPath {
            let parent = path.parent.flatMap { folders[$0] } ?? .top
            let stem = Array(path.name.prefix(200)) + suffix.utf8
            let wanted = parent.appending(suffix.isEmpty ? path.name : stem)
            guard try tree.entry(wanted) != nil else { return wanted }
            collisions += 1
            return parent.appending(stem + ".other-\(collisions)".utf8)
        }
        for folder in path.ancestors.reversed() where folders[folder] == nil {
            let target = try freePath(folder, "")
            try tree.createFolder(target)
            try makeWorldWritable(target, in: tree)
            folders[folder] = target
        }
        return (tree, try freePath(path, suffix))
    }

    private func create() throws -> MountTree {
        guard isInMount else {
            try JournalStore.create(localPath, at: sharedPath)
            return MountTree(top: try OpenFile(localPath, MountTree.pathOnly))
        }
        try mount.tree.createFolder(pathInMount)
        try makeWorldWritable(pathInMount, in: mount.tree)
        return try mount.tree.subtree(pathInMount)
    }

    /// Makes a backup folder in a volume world-writable, so that the jobs of the volume's owner can delete it.
    private func makeWorldWritable(_ folder: MountPath, in tree: MountTree) throws {
        if isInMount, mount.sharedFolder != nil { try tree.setMode(of: folder, to: 0o777) }
    }
}
