/// The current state of the paths that a ``FileHistory`` covers.
struct MountScan: Sendable {
    var entries: [MountPath: FileEntry] = [:]
    /// Folders that could not be listed.
    var unreadableFolders: Set<MountPath> = []
    /// The modification times of the folders whose contents were not recorded; nil if not all of them were examined.
    var unlistedFolders: [MountPath: Int64]? = [:]
    /// Files that appear to have only been appended to: the bytes before their former end are unchanged.
    var extendedFiles: Set<FileID> = []
    /// Files that a process of this machine has open for writing.
    var openForWriting: Set<FileID> = []
    /// SQLite databases and their journals, which support concurrent writers.
    var databases: Set<FileID> = []
    /// The files that other jobs have written; nil unless the journals of all of them could be read.
    var writtenByOtherJobs: Set<FileID>?
    /// The files written by other members of the job's gang (jobs that are scheduled together).
    ///
    /// Each member restores or reports its own files.
    var writtenByMembers: Set<FileID> = []
    /// How far the file system's clock may be from the node's, in nanoseconds.
    var clockTolerance: Int64 = 0
}

/// The steps that roll a mount back to a checkpoint, and the differences that will remain.
struct RollbackPlan: Equatable, Sendable {
    /// The method for restoring a file's content.
    enum Content: Equatable, Sendable {
        case truncated
        case rewritten(FileHistory.Copy)
        case recreated(FileHistory.Copy)
    }

    /// The files and links created since the checkpoint, which are removed; files are moved to a backup.
    var removals: Set<MountPath> = []
    var newFolders: Set<MountPath> = []
    var missingFolders: Set<MountPath> = []
    var missingLinks: Set<MountPath> = []
    /// The current path of each renamed file, keyed by its original path.
    var moves: [MountPath: MountPath] = [:]
    var contents: [MountPath: Content] = [:]
    var modes: Set<MountPath> = []
    /// Changes of unknown origin, and files that others have written too.
    var uncertainPaths: Set<MountPath> = []
    /// The job's own changes that cannot be undone.
    var conflicts: Set<MountPath> = []
    /// Open files that are recreated with a new inode number, which programs such as xz notice.
    var pathsWithNewInode: Set<MountPath> = []
    /// Files for which planning detected a writer outside the job.
    var sharedFiles: Set<FileID> = []

    /// The paths that the steps change.
    var paths: Set<MountPath> {
        [newFolders, missingFolders, missingLinks, modes, Set(moves.keys), Set(contents.keys)].reduce(removals) {
            $0.union($1)
        }
    }
}
