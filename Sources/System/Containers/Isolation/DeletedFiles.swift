internal import Glibc
internal import JobModel
internal import LinuxSystem
internal import ResourceSamples

/// Adds up the deleted files that processes keep open, counting each file once.
struct DeletedFiles {
    private static let blockSize: Int64 = 512
    private var blocks: [UInt64: Int64] = [:]

    var size: ByteCount { .bytes(blocks.values.reduce(0, +) * Self.blockSize) }

    /// Adds the deleted files that are open or mapped on the mount at `target`; an empty string stands for `/`.
    mutating func add(heldBy processes: [Int32], in target: String) {
        for process in processes {
            guard let mount = try? PathDescriptor("/proc/\(process)/root\(target)").mount else { continue }
            for folder in ["fd", "map_files"] { add(linksIn: "/proc/\(process)/\(folder)", on: [mount]) }
        }
    }

    /// Adds the files of a job with ``NestedContainers``, whose namespaces have their own copies of the mount.
    ///
    /// It reads mountinfo instead of resolving paths that the job controls, but can still block; see
    /// ``DeletedFileScans``.
    mutating func add(heldBy processes: [Int32], inCopiesOf target: String, of initProcess: Int32) {
        let mountPoint = target.isEmpty ? "/" : target
        guard let original = Self.mounts(of: initProcess).first(where: { $0.mountPoint == mountPoint }) else { return }
        var copies: Set<UInt64> = []
        var namespaces: Set<String?> = []
        for process in processes where namespaces.insert(FileSystem.linkTarget("/proc/\(process)/ns/mnt")).inserted {
            let found = Self.mounts(of: process).filter { $0.device == original.device }
            copies.formUnion(found.filter { $0.root.hasPrefix(original.root) }.map(\.id))
        }
        for process in processes {
            for folder in ["fd", "map_files"] { add(linksIn: "/proc/\(process)/\(folder)", on: copies) }
        }
    }

    mutating func add(_ other: DeletedFiles) { blocks.merge(other.blocks) { max($0, $1) } }

    private static func mounts(of process: Int32) -> [MountEntry] {
        guard let text = try? FileSystem.read("/proc/\(process)/mountinfo", limit: 1 << 20) else { return [] }
        return (try? MountEntry.parse(text.span)) ?? []
    }

    private mutating func add(linksIn folder: String, on mounts: Set<UInt64>) {
        for link in ((try? FileSystem.list(folder)) ?? []).map({ "\(folder)/\($0)" })
        where FileSystem.linkTarget(link)?.hasSuffix(" (deleted)") != false {
            guard let file = try? PathDescriptor(link), let mount = file.mount, mounts.contains(mount) else { continue }
            var raw = stat()
            let isFound = withExtendedLifetime(file) { unsafe stat(file.path, &raw) == 0 }
            if isFound, raw.st_nlink == 0 { blocks[UInt64(raw.st_ino)] = Int64(raw.st_blocks) }
        }
    }
}
