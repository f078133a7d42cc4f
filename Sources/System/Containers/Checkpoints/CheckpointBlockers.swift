internal import Checkpointing
internal import JobModel
internal import Glibc
internal import LinuxSystem

/// Searches a running container for state that CRIU cannot dump, so that a checkpoint fails before the freeze.
struct BlockerSearch {
    let processes: [Int32]
    let tcpEstablished: Bool
    let specification: RuntimeSpecification
    /// Whether processes stopped by SIGSTOP prevent a dump on this node; see `Cgroup.freezerBlocksPtrace`.
    let refusesStopped: Bool
    /// The peer of each Unix socket in the container's network namespace, by inode; nil if unavailable.
    let peers: [UInt32: UInt32]?
    /// The sockets of `job exec` commands and ssh connections, to which the job may be connected.
    let commandSockets: [TCPSocket]

    func run() -> [CheckpointBlocker] {
        var blockers: [CheckpointBlocker] = []
        var sockets: [UInt64: Int32] = [:]
        for process in processes {
            var kinds: Set<CheckpointBlocker.Kind> = []
            for target in Self.descriptors(of: process) {
                if let inode = Self.socketInode(target) {
                    sockets[inode] = process
                } else if let blocker = Self.blocker(target, of: process), kinds.insert(blocker.kind).inserted {
                    blockers.append(blocker)
                }
            }
            if let blocker = tracingBlocker(of: process) { blockers.append(blocker) }
            if let blocker = Self.copyBlocker(of: process) { blockers.append(blocker) }
        }
        if !tcpEstablished, let blocker = tcpBlocker(sockets) { blockers.append(blocker) }
        if let blocker = unixSocketBlocker(sockets) { blockers.append(blocker) }
        return blockers
    }

    private static func blocker(_ target: String, of process: Int32) -> CheckpointBlocker? {
        if target.hasPrefix("anon_inode:[io_uring]") {
            return CheckpointBlocker(
                kind: .ioUring,
                process: process,
                reason: "Process \(process) uses io_uring, which CRIU cannot checkpoint.",
                remedy: "Disable io_uring in the program."
            )
        }
        if ["/dev/nvidia", "/dev/dri/", "/dev/kfd"].contains(where: target.hasPrefix) {
            return CheckpointBlocker(
                kind: .gpuDevice,
                process: process,
                reason: "Process \(process) has the GPU open (\(target)).",
                remedy:
                    "Only CUDA processes of a job with `resources.gpus.checkpoint: true` release it; "
                    + "otherwise let the program write its own checkpoints."
            )
        }
        return nil
    }

    private static func copyBlocker(of process: Int32) -> CheckpointBlocker? {
        guard CountedCopy.runs(in: process) else { return nil }
        return CheckpointBlocker(
            kind: .countedCopy,
            process: process,
            reason: "Process \(process) is a `dd` with `count`, which would copy less after a freeze.",
            remedy: "Try again when it has ended, or give it `iflag=fullblock`."
        )
    }

    /// Checks whether a debugger or SIGSTOP keeps CRIU from tracing the process (proc_pid_status(5)).
    private func tracingBlocker(of process: Int32) -> CheckpointBlocker? {
        guard let status = try? FileSystem.readText("/proc/\(process)/status") else { return nil }
        func value(_ key: String) -> Substring? {
            status.split(separator: "\n").first { $0.hasPrefix(key) }?.split(whereSeparator: \.isWhitespace)
                .dropFirst().first
        }
        if let tracer = value("TracerPid:").flatMap({ Int32($0) }), tracer != 0 {
            return CheckpointBlocker(
                kind: .debugger,
                process: process,
                reason: "Process \(process) is being traced by process \(tracer).",
                remedy: "Detach the debugger and try again."
            )
        }
        guard refusesStopped, value("State:") == "T" else { return nil }
        return CheckpointBlocker(
            kind: .stopped,
            process: process,
            reason:
                "Process \(process) has been stopped (SIGSTOP), and this node's cgroups prevent CRIU from dumping it.",
            remedy: "Let it run with `kill -CONT \(process)`, or use a node with cgroup version 2."
        )
    }

    /// Finds a TCP connection that could not be restored.
    private func tcpBlocker(_ sockets: [UInt64: Int32]) -> CheckpointBlocker? {
        let all = Self.tcpSockets(among: sockets)
        let ends = all.map(\.socket) + commandSockets
        let inner = TCPSocket.selfContained(of: ends, hasOwnNetwork: specification.hasOwnNetwork)
        // In a portable container CRIU is unprivileged, so it cannot preserve even internal connections.
        guard let found = all.first(where: { specification.isPortable || !inner.contains($0.socket) }) else {
            return nil
        }
        let isPaired = TCPSocket.selfContained(of: ends, hasOwnNetwork: true).contains(found.socket)
        let usesNodeAddress = isPaired && !specification.isPortable
        return CheckpointBlocker(
            kind: .establishedTCP,
            process: found.process,
            reason: "Process \(found.process) has an established TCP connection"
                + (usesNodeAddress ? " within the job, but on an address that only this node has." : "."),
            remedy: usesNodeAddress
                ? "Let the program use `localhost`, or give the job its own address with `network.address`."
                : "Allow it with `checkpoint.tcpEstablished: true`, or let the program close its connections first."
        )
    }

    /// The connected TCP sockets of these processes.
    static func tcpSockets(of processes: [Int32]) -> [TCPSocket] {
        var sockets: [UInt64: Int32] = [:]
        for process in processes {
            for inode in descriptors(of: process).compactMap(socketInode) { sockets[inode] = process }
        }
        return tcpSockets(among: sockets).map(\.socket)
    }

    /// Looks the inodes of sockets up in the kernel's tables (proc_net_tcp.txt).
    private static func tcpSockets(among sockets: [UInt64: Int32]) -> [(socket: TCPSocket, process: Int32)] {
        guard let first = sockets.values.min() else { return [] }
        var found: [(socket: TCPSocket, process: Int32)] = []
        for file in ["tcp", "tcp6"] {
            guard let text = try? FileSystem.readText("/proc/\(first)/net/\(file)", limit: 64 << 20) else { continue }
            for line in text.split(separator: "\n").dropFirst() {
                let fields = line.split(separator: " ")
                guard fields.count > 9, let inode = UInt64(fields[9]), let process = sockets[inode],
                    let state = UInt64(fields[3], radix: 16),
                    let socket = TCPSocket(local: .init(hex: fields[1]), remote: .init(hex: fields[2]), state: state)
                else { continue }
                found.append((socket, process))
            }
        }
        return found
    }

    private func unixSocketBlocker(_ sockets: [UInt64: Int32]) -> CheckpointBlocker? {
        guard !sockets.isEmpty, let peers else { return nil }
        for (inode, process) in sockets.sorted(by: { $0.key < $1.key }) {
            guard let number = UInt32(exactly: inode), let peer = peers[number], peer != 0, sockets[UInt64(peer)] == nil
            else { continue }
            return CheckpointBlocker(
                kind: .externalUnixSocket,
                process: process,
                reason: "Process \(process) is connected to a Unix socket of a process outside the container.",
                remedy: "Do not mount sockets of the node into a job that is to be checkpointed."
            )
        }
        return nil
    }

    private static func descriptors(of process: Int32) -> [String] {
        let folder = "/proc/\(process)/fd"
        return ((try? FileSystem.list(folder)) ?? []).compactMap { FileSystem.linkTarget("\(folder)/\($0)") }
    }

    private static func socketInode(_ target: String) -> UInt64? {
        guard target.hasPrefix("socket:["), target.hasSuffix("]") else { return nil }
        return UInt64(target.dropFirst(8).dropLast())
    }
}
