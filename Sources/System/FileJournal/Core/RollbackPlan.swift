/// The part of a mount that a ``FileHistory`` knows about, as it is now.
struct Survey: Sendable {
    var entries: [MountPath: FileEntry] = [:]
    /// Folders that could not be listed.
    var unreadable: Set<MountPath> = []
    /// The modification times of the folders that have no listing; nil if not all of them were examined.
    var unlistedFolders: [MountPath: Int64]? = [:]
    /// Files that still have the bytes which were sampled at their former end.
    var extended: Set<FileID> = []
    /// Files that a process of this machine has open for writing.
    var busy: Set<FileID> = []
    /// SQLite databases and their journals, which are made for several writers.
    var databases: Set<FileID> = []
    /// The files that other jobs have written; nil unless the journals of all of them could be read.
    var writtenByNeighbours: Set<FileID>?
    /// The files that the other members of the job's gang have written, which those put back or report themselves.
    var writtenByMembers: Set<FileID> = []
    /// How far the file system's clock may be from the node's, in nanoseconds.
    var clockSlack: Int64 = 0
}

/// The steps that take a mount back to a checkpoint, and what they leave unresolved.
struct RollbackPlan: Equatable, Sendable {
    /// How a file gets its content back.
    enum Content: Equatable, Sendable {
        case truncated
        case rewritten(FileHistory.Copy)
        case recreated(FileHistory.Copy)
    }

    /// The new entries to remove, except folders; files are set aside.
    var removals: Set<MountPath> = []
    var newFolders: Set<MountPath> = []
    var missingFolders: Set<MountPath> = []
    var missingLinks: Set<MountPath> = []
    /// The present path of each renamed file, by its former one.
    var moves: [MountPath: MountPath] = [:]
    var contents: [MountPath: Content] = [:]
    var modes: Set<MountPath> = []
    /// Changes of unknown origin, and files that others have written too.
    var doubts: Set<MountPath> = []
    /// The job's own changes that cannot be undone.
    var conflicts: Set<MountPath> = []
    /// Open files that come back under another inode number, which a program such as xz notices.
    var renumbered: Set<MountPath> = []
    /// Files that this plan found others to have written.
    var shared: Set<FileID> = []

    /// The paths that the steps change.
    var paths: Set<MountPath> {
        [newFolders, missingFolders, missingLinks, modes, Set(moves.keys), Set(contents.keys)].reduce(removals) {
            $0.union($1)
        }
    }
}
