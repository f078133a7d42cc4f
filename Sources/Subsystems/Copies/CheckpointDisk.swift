import LinuxSystem
import Synchronization

/// Tells the folder of this node's checkpoints from the empty place of a disk that is not mounted.
///
/// The folder and a file beside it hold the same random name from the first start on. An agent whose state is new knows
/// no name yet, and takes what there is. So does one that finds checkpoints there: they were copied from the disk
/// before.
package final class CheckpointDisk: Sendable {
    let folder: String
    private let turn = Mutex(())

    private var markPath: String { folder + "/.disk" }
    private var notePath: String { folder + ".disk" }
    /// By this file somebody says that the folder is right as it is.
    private var wordPath: String { folder + "/.new" }

    /// For a folder that exists.
    init(folder: String) { self.folder = folder }

    /// Why the checkpoints are not there, with the remedy; nil when they are, or when there never were any.
    ///
    /// Reads two small files, each time anew: a disk may be mounted while the agent runs.
    package func absence() -> String? {
        turn.withLock { _ in
            do throws(SystemError) {
                if let known = try name(at: notePath) {
                    if try name(at: markPath) == known { return nil }
                    guard try FileSystem.list(folder).contains(where: { $0 == ".new" || hasCheckpoints($0) }) else {
                        return "\(folder) does not hold this node's checkpoints: mount the disk that does. "
                            + "If they are permanently lost, confirm that with `touch \(wordPath)`."
                    }
                }
            } catch {
                return "This node's checkpoints cannot be read: \(error)"
            }
            // What cannot be written now is written the next time.
            try? takeOver()
            return nil
        }
    }

    /// Whether a folder is one of a job: its checkpoints are folders with their numbers.
    private func hasCheckpoints(_ name: String) -> Bool {
        (try? FileSystem.list("\(folder)/\(name)"))?.contains { UInt32($0) != nil } ?? false
    }

    private func name(at path: String) throws(SystemError) -> String? {
        do throws(SystemError) { return try FileSystem.readLine(path) } catch {
            guard error.isAbsent else { throw error }
            return nil
        }
    }

    private func takeOver() throws(SystemError) {
        let name = "\(UInt64.random(in: 0 ... .max))\n"
        try FileSystem.writeAtomically(name, to: markPath, mode: 0o600)
        try FileSystem.writeAtomically(name, to: notePath, mode: 0o600)
        try FileSystem.removeAll(wordPath)
    }
}
