internal import CLinux
internal import CPOSIX

/// Spares runc the kernel's wait before it may move a process into a cgroup.
///
/// The first move after a quiet time waits for a grace period of RCU, 8 to 20 ms at 250 Hz; one that follows within the
/// next period does not (`cgroup_threadgroup_rwsem`). So a child asks for moves while runc is still loading. It names a
/// process that has ended, so nothing moves; for the writer itself newer kernels would take no lock.
struct Pacemaker {
    /// A grace period is never shorter than two ticks, and runc asks within 30 ms unless the machine is busy.
    private static let (pauseMicroseconds, moveLimit): (UInt32, Int) = (4000, 8)

    private var children: [pid_t] = []

    /// Writes to the parent of the cgroup whose `cgroup.procs` is `processes`; whatever fails only costs the wait.
    init(before processes: String?) {
        guard let names = processes?.utf8.split(separator: UInt8(ascii: "/")), names.count > 2 else { return }
        let parent = names.dropLast(2).reduce("") { $0 + "/" + String(decoding: $1, as: UTF8.self) }
        let list = unsafe godwit_open(parent + "/cgroup.procs", O_WRONLY | O_CLOEXEC, 0)
        guard list >= 0 else { return }
        defer { close(list) }
        guard let ended = beget({}) else { return }
        let shim = getpid()
        let number = Array("\(ended)".utf8)
        _ = beget {
            // Without the shim the number is free for a stranger.
            for _ in 0..<Self.moveLimit where getppid() == shim {
                writeAll(number, to: list)
                usleep(Self.pauseMicroseconds)
            }
        }
    }

    /// Ends and collects the children, the one who asks first.
    func end() {
        for child in children.reversed() {
            kill(child, SIGKILL)
            while waitpid(child, nil, 0) < 0, errno == EINTR {}
        }
    }

    private mutating func beget(_ life: () -> Void) -> pid_t? {
        let child = fork()
        if child == 0 {
            life()
            _exit(0)
        }
        guard child > 0 else { return nil }
        children.append(child)
        return child
    }
}
