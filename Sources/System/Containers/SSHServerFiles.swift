internal import CLinux
internal import Glibc
internal import LinuxSystem
internal import Synchronization

/// Dropbear, `sftp-server` and their libraries, which a process in a container inherits as descriptors.
///
/// Nothing is mounted or written in the container, so its checkpoints do not depend on them. The descriptors are sealed
/// copies in memory, because root in a container could reopen a file of the node for writing.
struct SSHServerFiles: Sendable {
    /// The files in the order that `ssh-session.c` expects; the libraries follow the last one, which is one of them.
    private static let firstNames = ["ld.so", "dropbear", "sftp-server", "host-key", "session.so"]
    /// The copies have about 5 MB, and are kept from their first use until the agent exits.
    private static let cache = Mutex<Self?>(nil)

    let descriptors: [Int32]

    static func shared() throws -> Self {
        try cache.withLock { cached in
            let files = try cached ?? load()
            cached = files
            return files
        }
    }

    private static func load() throws -> Self {
        guard let folder = BundledPrograms.sshServer.first(where: { FileSystem.exists($0 + "/session.so") }) else {
            throw ContainerError(
                .toolMissing,
                "The job's node has no ssh server.",
                remedy: "Use `godwit job exec`, or ask an administrator for this step on the node: "
                    + "\(BundledPrograms.remedy("install-ssh"))."
            )
        }
        var descriptors: [Int32] = []
        do throws(SystemError) {
            for name in firstNames + (try FileSystem.list(folder)).filter({ $0.hasPrefix("lib") }).sorted() {
                let bytes = try FileSystem.read("\(folder)/\(name)", limit: 64 << 20)
                let copy = unsafe godwit_sealed_file(name, bytes, bytes.count)
                guard copy >= 0 else { throw SystemError.last("make an executable copy in memory of", name) }
                descriptors.append(copy)
            }
        } catch {
            for descriptor in descriptors { close(descriptor) }
            throw ContainerError(error, while: "loading the ssh server")
        }
        return Self(descriptors: descriptors)
    }

    /// Makes a container's process the server; it must inherit ``descriptors`` from number 3 on.
    func configure(_ process: inout RuntimeSpecification.Process) {
        let paths = descriptors.indices.map { "/proc/self/fd/\($0 + 3)" }
        let libraries = paths[(Self.firstNames.count - 1)...].joined(separator: " ")
        // One connection on standard input, no password, no message of the day.
        let options = ["-i", "-B", "-m", "-r", paths[3]]
        process.args = [paths[0], "--preload", libraries, "--argv0", "dropbear", paths[1]] + options
        process.env = process.env.map { "JOB_" + $0 } + SIFLauncher.prefix(in: process.env).map { "LAUNCHER=" + $0 }
        process.terminal = false
    }
}
