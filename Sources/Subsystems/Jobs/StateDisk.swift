package import JobModel
import LinuxSystem
import Synchronization

/// Whether the file system of the state folder has room for another container.
///
/// A node without it starts nothing and takes nothing new: what is placed there would fail at once, and a node whose
/// jobs fail at once looks free.
package final class StateDisk: Sendable {
    private let folder: String
    private let available: @Sendable (String) -> ByteCount?
    private let freeInodes: @Sendable (String) -> Int64?
    private let isFull = Mutex(false)

    /// Below this there is no room; as much again must be free before there is room once more, so that it does not
    /// change its mind with every log line.
    static let minimumFree = ByteCount.mebibytes(8)

    /// Looks at the file system that holds a folder.
    ///
    /// `available` says how much is free there; nil when nobody can tell, which counts as room.
    package init(
        folder: String,
        available: @escaping @Sendable (String) -> ByteCount? = { try? FileSystem.space(at: $0).available },
        freeInodes: @escaping @Sendable (String) -> Int64? = { try? FileSystem.space(at: $0).freeFiles }
    ) {
        self.folder = folder
        self.available = available
        self.freeInodes = freeInodes
    }

    /// What is free now, in whole GiB where it is more than one; nil when nobody can tell.
    package var freeSpace: ByteCount? {
        available(folder).map { $0 > .gibibytes(1) ? .bytes(($0.rawValue >> 30) << 30) : $0 }
    }

    /// What is wrong, with the remedy; nil when there is room.
    ///
    /// Looks anew each time.
    package func problem() -> String? {
        if let inodes = freeInodes(folder), inodes < 512 {
            return
                "The disk of \(folder) is out of inodes (\(inodes) free, see `df -i`): no container is started on this "
                + "node. Delete files there, or move folders.state."
        }
        guard let free = available(folder) else { return nil }
        let isFull = isFull.withLock { isFull in
            isFull = free < (isFull ? Self.minimumFree + Self.minimumFree : Self.minimumFree)
            return isFull
        }
        return isFull
            ? "The disk of \(folder) is full (\(free) free): no container is started on this node. Free space there, or move folders.state."
            : nil
    }
}
