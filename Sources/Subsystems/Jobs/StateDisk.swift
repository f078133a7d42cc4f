package import JobModel
package import LinuxSystem
import Synchronization

/// Checks that the file system of the state folder has space for another container.
///
/// A node with a full disk takes no new jobs. Those jobs would fail at once, so the node would look idle and the
/// scheduler would send it even more jobs.
package final class StateDisk: Sendable {
    private let folder: String
    private let available: @Sendable (String) -> ByteCount?
    private let freeInodes: @Sendable (String) -> Int64?
    private let reserve: DiskUse
    private let isFull = Mutex(false)

    /// The least free space, and how much more than its reserve a full disk needs to recover (hysteresis).
    static let minimumFree = ByteCount.mebibytes(8)

    /// Watches the file system of a folder; an unknown amount of free space counts as enough.
    ///
    /// The disk is full below `reserve`, which jobs may not use.
    package init(
        folder: String,
        reserve: DiskUse = .zero,
        available: @escaping @Sendable (String) -> ByteCount? = { try? FileSystem.space(at: $0).available },
        freeInodes: @escaping @Sendable (String) -> Int64? = { try? FileSystem.space(at: $0).freeFiles }
    ) {
        self.folder = folder
        self.reserve = reserve
        self.available = available
        self.freeInodes = freeInodes
    }

    /// The free space, rounded down to whole GiB above 1 GiB; nil if it is unknown.
    package var freeSpace: ByteCount? {
        available(folder).map { $0 > .gibibytes(1) ? .bytes(($0.rawValue >> 30) << 30) : $0 }
    }

    /// Checks the disk now, and returns the problem with its remedy; nil if there is enough space.
    package func problem() -> String? {
        if let inodes = freeInodes(folder), inodes < max(512, reserve.files) {
            return
                "The disk of \(folder) is out of inodes (\(inodes) free, see `df -i`): no container is started on this "
                + "node. Delete files there, or set `folders.state` to another disk."
        }
        guard let free = available(folder) else { return nil }
        let least = max(Self.minimumFree, .bytes(reserve.bytes))
        let isFull = isFull.withLock { isFull in
            isFull = free < (isFull ? least + Self.minimumFree : least)
            return isFull
        }
        return isFull
            ? "The disk of \(folder) is full (\(free) free): no container is started on this node until "
                + "\(least + Self.minimumFree) are free. Free space there, or set `folders.state` to another disk."
            : nil
    }
}
