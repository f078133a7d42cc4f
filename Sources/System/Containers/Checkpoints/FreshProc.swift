internal import LinuxSystem

/// Gives each dump a `/proc` of its own.
///
/// CRIU reads from `/proc/PID/map_files` whether a mapped file was opened for writing. The kernel caches that by
/// address, and keeps it when another file is mapped there. A dump with the old mode succeeds, but cannot be restored.
/// Each mount of `/proc` has its own cache.
enum FreshProc {
    /// The words to put before a command; none where the agent may not mount `/proc`.
    static var launcher: [String] { get async { await probe.value } }

    private static let probe = Task(name: "proc.probe") { () -> [String] in
        guard Privileges.current.isRoot, let unshare = try? Tool("unshare", package: "util-linux") else { return [] }
        // As a slave, the namespace does not keep what the node unmounts during a long dump.
        let options = ["--mount-proc", "--propagation", "slave"]
        let result = try? await unshare.run(options + [BundledPrograms.shell, "-c", ":"], timeout: .seconds(60))
        return result?.isSuccess == true ? [unshare.path] + options : []
    }
}
