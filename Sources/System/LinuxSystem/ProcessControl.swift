internal import CLinux
internal import Glibc
internal import ResourceSamples

/// How a process ended.
package enum ProcessExit: Equatable, Sendable, CustomStringConvertible {
    case exited(code: Int32)
    case signalled(number: Int32, hasDumpedCore: Bool)

    /// Whether the process exited with status 0.
    package var isSuccess: Bool { self == .exited(code: 0) }

    package var description: String {
        switch self {
        case .exited(let code): "exit status \(code)"
        case .signalled(let number, let hasDumpedCore): "signal \(number)\(hasDumpedCore ? ", core dumped" : "")"
        }
    }

    /// Converts a wait result; returns nil if the child has not exited yet.
    init?(_ result: godwit_wait_result) {
        guard result.pid != 0 else { return nil }
        switch result.code {
        case Int32(CLD_EXITED): self = .exited(code: result.status)
        case Int32(CLD_DUMPED): self = .signalled(number: result.status, hasDumpedCore: true)
        default: self = .signalled(number: result.status, hasDumpedCore: false)
        }
    }
}

/// Identifies a process uniquely by its PID, start time and boot.
///
/// The kernel reuses PIDs. Records that outlive the agent store this identity, so that an unrelated process is never
/// mistaken for a container or signalled.
package struct ProcessIdentity: Hashable, Sendable, Codable, CustomStringConvertible {
    /// The PID in the agent's PID namespace.
    package let pid: Int32
    /// The start time in clock ticks since boot (field 22 of /proc/PID/stat).
    package let startTicks: UInt64
    /// The kernel's boot ID when the process started.
    package let boot: String

    package init(pid: Int32, startTicks: UInt64, boot: String) {
        self.pid = pid
        self.startTicks = startTicks
        self.boot = boot
    }

    /// Looks up the process that currently has this PID; nil if there is none.
    package init?(of pid: Int32) {
        guard let sample = Self.sample(of: pid) else { return nil }
        self.init(pid: pid, startTicks: sample.startTicks, boot: Machine.bootID)
    }

    /// The calling process.
    package static let current: ProcessIdentity = {
        guard let identity = ProcessIdentity(of: getpid()) else {
            preconditionFailure("/proc is not mounted: /proc/\(getpid())/stat cannot be read")
        }
        return identity
    }()

    /// Whether this very process exists and has not ended; a zombie counts as ended.
    package var isAlive: Bool {
        guard boot == Machine.bootID, let sample = Self.sample(of: pid) else { return false }
        return sample.startTicks == startTicks && sample.isAlive
    }

    package var description: String { "process \(pid)" }

    private static func sample(of pid: Int32) -> ProcessSample? {
        guard pid > 0, let bytes = try? FileSystem.read("/proc/\(pid)/stat") else { return nil }
        return try? ProcessSample(parsing: bytes.span)
    }
}

/// A descriptor that keeps referring to one process even if its PID is reused (pidfd_open(2), Linux 5.3).
package struct Pidfd: ~Copyable, Sendable {
    let descriptor: OwnedDescriptor
    private let pid: Int32

    /// Opens the process that currently has this PID; fails with ESRCH if there is none.
    package init(of pid: Int32) throws(SystemError) {
        descriptor = OwnedDescriptor(owning: try retrying("open process", String(pid)) { godwit_pidfd_open(pid) })
        self.pid = pid
    }

    /// Opens exactly this process; fails with ESRCH if it is gone, even if its PID was reused.
    package init(of identity: ProcessIdentity) throws(SystemError) {
        let opened = try Pidfd(of: identity.pid)
        // Check after opening, so that the PID cannot be reused between the check and the open.
        guard identity.isAlive else { throw SystemError("open process", String(identity.pid), code: ESRCH) }
        self = opened
    }

    /// Sends a signal; fails with ESRCH when the process has been reaped.
    package borrowing func signal(_ number: Int32) throws(SystemError) {
        let raw = descriptor.rawValue
        _ = try retrying("send signal \(number) to process", String(pid)) { godwit_pidfd_send_signal(raw, number) }
    }

    /// Whether the process has not ended.
    package borrowing func isAlive() -> Bool {
        var query = pollfd(fd: descriptor.rawValue, events: Int16(POLLIN), revents: 0)
        return unsafe poll(&query, 1, 0) == 0
    }

    /// Reaps the process if it has ended and is a child of this one; nil when it still runs.
    ///
    /// Fails with ECHILD when it is not a child, or was reaped before.
    package borrowing func reap() throws(SystemError) -> ProcessExit? {
        let raw = descriptor.rawValue
        var result = godwit_wait_result()
        _ = try retrying("wait for process", String(pid)) { unsafe godwit_wait_pidfd(raw, &result) }
        return ProcessExit(result)
    }
}

/// The calling process and its children.
package enum ProcessControl {
    /// The PID of this process.
    package static var id: Int32 { getpid() }

    /// Sends a signal by PID; prefer `Pidfd` if the process may have exited.
    package static func signal(_ number: Int32, to pid: Int32) throws(SystemError) {
        _ = try retrying("send signal \(number) to process", String(pid)) { kill(pid, number) }
    }

    /// Waits on this thread until a child ends and reaps it.
    package static func waitForChild(_ pid: Int32) throws(SystemError) -> ProcessExit {
        var result = godwit_wait_result()
        while true {
            _ = try retrying("wait for process", String(pid)) { unsafe godwit_wait_child(pid, &result) }
            if let exit = ProcessExit(result) { return exit }
        }
    }

    /// Names the calling thread as `top` and `gdb` show it; the kernel keeps 15 bytes.
    package static func nameThread(_ name: String) { _ = unsafe godwit_set_thread_name(name) }
}
