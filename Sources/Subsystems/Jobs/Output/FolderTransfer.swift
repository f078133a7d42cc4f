import FoundationEssentials
import Glibc
import JobModel
import LinuxSystem

/// The steps shared by the node-to-node transfers of logs and of job output that could not be stored.
///
/// The sender streams each file in chunks. The receiver writes into a staging folder, and renames a folder into place
/// only when it is complete, so an interrupted transfer leaves nothing that looks complete.
struct FolderTransfer: Sendable {
    /// Why the receiver ended a transfer.
    struct Failure: Error, CustomStringConvertible {
        let description: String
    }

    private static let chunkBytes = 256 << 10
    /// The disk space that must stay free: the receiver is a voter, and output must not crowd out its Raft log.
    private static let reserve = ByteCount.gibibytes(2)

    let stateFolder: String

    private var stagingRoot: String { stateFolder + "/logs-arriving" }

    /// Passes the content of a regular file to `emit`, in chunks that fit into one message.
    static func sendFile(_ path: String, _ emit: (Data) async throws -> Void) async throws {
        let file = try OwnedDescriptor(opening: path, O_RDONLY | O_NOFOLLOW)
        while case let bytes = try file.read(upTo: chunkBytes), !bytes.isEmpty { try await emit(Data(bytes)) }
    }

    /// Runs `receive` with an empty folder, and then deletes whatever `receive` has left in that folder.
    func withStagingFolder(for sender: NodeID, _ receive: (String) async throws -> Void) async throws {
        // The path is new each time, because an interrupted transfer may still be writing.
        let folder = "\(stagingRoot)/\(sender)-\(UInt64.random(in: .min ... .max))"
        try FileSystem.createFolder(folder, mode: 0o700)
        var failure: (any Error)?
        do { try await receive(folder) } catch { failure = error }
        // An interrupted transfer can leave a million files.
        await onThread { remove(folder) }
        if let failure { throw failure }
    }

    /// Deletes the staging folders that an earlier agent left behind.
    func removeLeftovers() { remove(stagingRoot) }

    private func remove(_ folder: String) { bestEffort("delete a staging folder") { try FileSystem.removeAll(folder) } }

    /// Throws if the disk of a staging folder is down to its reserve.
    static func requireSpace(in folder: String) throws {
        guard try FileSystem.space(at: folder).available > reserve else {
            throw Failure(description: "less than \(reserve) are free in \(FileSystem.parent(of: folder))")
        }
    }

    /// Whether a name from another node is a single path component that is not hidden.
    static func isSafeName(_ name: String) -> Bool {
        (1...128).contains(name.utf8.count) && !name.hasPrefix(".")
            && !name.utf8.contains { $0 == 0 || $0 == UInt8(ascii: "/") }
    }
}
