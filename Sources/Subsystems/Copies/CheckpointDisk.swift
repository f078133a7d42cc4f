import LinuxSystem
import Synchronization

/// Distinguishes this node's checkpoint folder from the empty mount point of a disk that is not mounted.
///
/// A marker file inside the folder and a marker file beside it hold the same random ID. If the IDs differ, the disk is
/// missing. New markers are written if there is no outer marker yet. They are also rewritten if the IDs differ but the
/// folder contains checkpoints, because that means the data was copied to a new disk.
package final class CheckpointDisk: Sendable {
    let folder: String
    private let lock = Mutex(())

    private var innerMarker: String { folder + "/.disk" }
    private var outerMarker: String { folder + ".disk" }
    /// An administrator creates this file to confirm that the folder is meant to be empty.
    private var confirmationPath: String { folder + "/.new" }

    /// `folder` must exist.
    init(folder: String) { self.folder = folder }

    /// Explains that the checkpoint disk is missing, with the remedy; nil if it is present.
    ///
    /// It reads both markers at every call, because the disk may be mounted while the agent runs.
    package func mountProblem() -> String? {
        lock.withLock { _ in
            do throws(SystemError) {
                if let expectedID = try name(at: outerMarker) {
                    if try name(at: innerMarker) == expectedID { return nil }
                    guard try FileSystem.list(folder).contains(where: { $0 == ".new" || hasCheckpoints($0) }) else {
                        return "\(folder) does not hold this node's checkpoints: mount the disk that does. "
                            + "If they are permanently lost, confirm that with `touch \(confirmationPath)`."
                    }
                }
            } catch {
                return "This node's checkpoints cannot be read: \(error)"
            }
            // On a full disk this fails, and the next call tries again.
            try? writeMarkers()
            return nil
        }
    }

    /// Whether a subfolder contains checkpoints, which are folders with numeric names.
    private func hasCheckpoints(_ name: String) -> Bool {
        (try? FileSystem.list("\(folder)/\(name)"))?.contains { UInt32($0) != nil } ?? false
    }

    private func name(at path: String) throws(SystemError) -> String? {
        do throws(SystemError) { return try FileSystem.readLine(path) } catch {
            guard error.isAbsent else { throw error }
            return nil
        }
    }

    private func writeMarkers() throws(SystemError) {
        let name = "\(UInt64.random(in: 0 ... .max))\n"
        try FileSystem.writeAtomically(name, to: innerMarker, mode: 0o600)
        try FileSystem.writeAtomically(name, to: outerMarker, mode: 0o600)
        try FileSystem.removeAll(confirmationPath)
    }
}
