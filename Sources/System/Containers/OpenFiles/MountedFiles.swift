internal import FoundationEssentials
internal import JobModel
internal import LinuxSystem

/// File metadata for checking that, during a migration, locked files stay unchanged and databases keep their inodes.
struct MountedFiles: Sendable, Codable, Equatable {
    /// A file's metadata at the freeze; nil fields are not checked.
    struct Stamp: Sendable, Codable, Equatable {
        var size: Int64?
        var modified: Int64?
        var inode: UInt64?
    }

    var hasLocks: Bool
    /// The stamps, by path in the container.
    var stamps: [String: Stamp] = [:]

    /// The name of the JSON file that is stored with CRIU's images.
    private static let name = "godwit-mounted-files.json"

    init(_ files: [ProcessFile]) {
        hasLocks = files.contains(where: \.hasExternalLock)
        for file in files where file.hasExternalLock {
            guard let status = file.status() else { continue }
            // Ignore the time of an empty lock file: a shell truncates the file, and so updates its time, before it
            // tries to take the lock.
            let modified = status.size > .zero ? status.modified.rawValue : nil
            stamps[file.path] = Stamp(size: status.size.rawValue, modified: modified)
        }
        for file in files where file.backing == .mount && file.database() == .certain {
            stamps[file.path, default: Stamp()].inode = file.status()?.inode
        }
    }

    /// Reads the record from a dump; nil if it has none, as in an ordinary checkpoint.
    static func read(in images: String) -> MountedFiles? {
        guard let bytes = try? FileSystem.read("\(images)/\(name)", limit: 64 << 20) else { return nil }
        return try? JSONDecoder().decode(Self.self, from: Data(bytes))
    }

    func write(in images: String) throws {
        guard hasLocks || !stamps.isEmpty else { return }
        try FileSystem.writePlain(Array(try JSONEncoder().encode(self)), to: "\(images)/\(Self.name)")
    }

    /// Throws if a file differs from its stamp.
    func verify(_ files: [ProcessFile]) throws {
        for file in files {
            guard let stamp = stamps[file.path], let current = file.status() else { continue }
            if let inode = stamp.inode, inode != current.inode {
                throw ContainerError(
                    .restoreObstructed,
                    "SQLite would refuse to write, because its database has another inode number here: \(file.path).",
                    remedy: "Keep it on a file system that has the same inode numbers on all nodes."
                )
            }
            let isResized = stamp.size.map { $0 != current.size.rawValue } ?? false
            if isResized || stamp.modified.map({ $0 != current.modified.rawValue }) == true {
                throw ContainerError(
                    .restoreObstructed,
                    "Another process has changed a file that the job had locked: \(file.path).",
                    remedy: "Check the file, and migrate the job only while nothing else uses it."
                )
            }
        }
    }

    /// Throws if another process on this node could take one of the job's locks once it is released.
    static func requireUncontended(_ files: [ProcessFile], among locks: [FileLock], isForeign: (Int32) -> Bool) throws {
        let byFile = Dictionary(grouping: locks, by: \.file)
        for file in files where file.hasExternalLock {
            let isContended = byFile[file.locks[0].file, default: []].contains { lock in
                // An OFD lock names no process.
                lock.process < 0 ? lock.isWaiting : (lock.isWaiting || file.isWritable) && isForeign(lock.process)
            }
            guard isContended else { continue }
            throw ContainerError(
                .checkpointObstructed,
                "Another process shares or waits for the job's lock on \(file.path).",
                remedy: "A migration would release the lock; try again when only the job uses the file."
            )
        }
    }
}
