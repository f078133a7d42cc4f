internal import LinuxSystem

/// The folders that this node serves to others by NFS, as the first node of a small cluster often does.
struct NFSExports {
    private static let table = "/var/lib/nfs/etab"

    /// The device and inode number of each, which also match where the folder is bound to another path.
    private let folders: Set<[UInt64]>

    init(table: String = Self.table) {
        let lines = ((try? FileSystem.readText(table, limit: 16 << 20)) ?? "").split(separator: "\n")
        let paths = Set(lines.compactMap { $0.split(separator: "\t").first.map(String.init) })
        folders = Set(paths.compactMap { FileSystem.status($0, followingLinks: true) }.map { [$0.device, $0.inode] })
    }

    func isTop(_ folder: FileSystem.Status) -> Bool { folders.contains([folder.device, folder.inode]) }

    /// Whether a path without symbolic links is in an exported folder.
    func contains(_ path: String) -> Bool {
        guard !folders.isEmpty, let device = FileSystem.status(path)?.device else { return false }
        return sequence(first: path) { $0.count > 1 ? FileSystem.parent(of: $0) : nil }.contains { folder in
            FileSystem.status(folder).map { $0.device == device && isTop($0) } ?? false
        }
    }
}
