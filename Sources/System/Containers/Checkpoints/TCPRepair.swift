internal import CLinux
internal import Glibc
internal import LinuxSystem

/// The `TCP_REPAIR` mode, in which CRIU reads a socket's state and the program can neither send nor receive.
///
/// CRIU leaves sockets in this mode if CRIU is killed, or if a lazy (post-copy) dump is aborted.
enum TCPRepair {
    /// Turns repair mode off on every socket of a frozen process that the agent can access.
    static func disable(in pid: Int32) {
        let process = godwit_pidfd_open(pid)
        guard process >= 0 else { return }
        defer { close(process) }
        for name in (try? FileSystem.list("/proc/\(pid)/fd")) ?? [] {
            guard FileSystem.linkTarget("/proc/\(pid)/fd/\(name)")?.hasPrefix("socket:") == true,
                let number = Int32(name), case let socket = godwit_pidfd_getfd(process, number), socket >= 0
            else { continue }
            disable(on: socket)
            close(socket)
        }
    }

    private static func disable(on socket: Int32) {
        var mode: Int32 = 0
        var off: Int32 = 0
        var on: Int32 = 1
        var size = socklen_t(MemoryLayout<Int32>.size)
        guard unsafe getsockopt(socket, SOL_TCP, TCP_REPAIR, &mode, &size) == 0, mode != 0 else { return }
        _ = unsafe setsockopt(socket, SOL_TCP, TCP_REPAIR, &off, size)
        // Leaving repair mode clears SO_REUSEADDR, without which a server could not bind its port again.
        _ = unsafe setsockopt(socket, SOL_SOCKET, SO_REUSEADDR, &on, size)
    }
}
