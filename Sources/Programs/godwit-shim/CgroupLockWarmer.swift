internal import CLinux
internal import CPOSIX

/// Warms up the kernel's cgroup migration lock, so that runc does not wait for it.
///
/// After a quiet period, the first move of a process into a cgroup waits for an RCU grace period, 8 to 20 ms at 250 Hz
/// (`cgroup_threadgroup_rwsem`). Moves that follow closely do not wait. A child process therefore requests moves while
/// runc is still loading. The child writes the PID of a zombie, so nothing really moves. It cannot use its own PID,
/// because newer kernels skip the lock when a process moves itself.
struct CgroupLockWarmer {
    /// The interval between moves, which is shorter than an RCU grace period of at least two timer ticks.
    private static let pauseMicroseconds: UInt32 = 4000
    /// Enough moves to cover the 30 ms that runc needs on an idle machine.
    private static let moveLimit = 8

    private var children: [pid_t] = []

    /// Starts requesting moves into the parent of the container's cgroup.
    ///
    /// `processes` is the container's `cgroup.procs` file. A failure only loses the speedup.
    init(before processes: String?) {
        guard let names = processes?.utf8.split(separator: UInt8(ascii: "/")), names.count > 2 else { return }
        let parent = names.dropLast(2).reduce("") { $0 + "/" + String(decoding: $1, as: UTF8.self) }
        let procsFile = unsafe godwit_open(parent + "/cgroup.procs", O_WRONLY | O_CLOEXEC, 0)
        guard procsFile >= 0 else { return }
        defer { close(procsFile) }
        guard let zombie = forkChild({}) else { return }
        let shim = getpid()
        let zombiePID = Array("\(zombie)".utf8)
        _ = forkChild {
            // Stop if the shim dies, because the zombie is then reaped and its PID can be reused.
            for _ in 0..<Self.moveLimit where getppid() == shim {
                writeAll(zombiePID, to: procsFile)
                usleep(Self.pauseMicroseconds)
            }
        }
    }

    /// Kills and reaps the children, the writer first.
    func end() {
        for child in children.reversed() {
            kill(child, SIGKILL)
            while waitpid(child, nil, 0) < 0, errno == EINTR {}
        }
    }

    private mutating func forkChild(_ body: () -> Void) -> pid_t? {
        let child = fork()
        if child == 0 {
            body()
            _exit(0)
        }
        guard child > 0 else { return nil }
        children.append(child)
        return child
    }
}
