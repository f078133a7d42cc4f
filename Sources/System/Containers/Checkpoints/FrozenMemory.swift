package import Checkpointing
package import JobModel
internal import Glibc
internal import LinuxSystem
internal import Synchronization

/// Passes the page source of a lazy dump back to its caller.
final class FrozenMemorySlot: Sendable {
    private let memory = Mutex<FrozenMemory?>(nil)

    func put(_ found: FrozenMemory) { memory.withLock { $0 = found } }

    /// Removes and returns the page source.
    func take() -> FrozenMemory? {
        memory.withLock { memory in
            defer { memory = nil }
            return memory
        }
    }
}

extension CheckpointOptions {
    /// The CRIU option that names the page socket of a lazy dump.
    ///
    /// runc has no flag for the socket, but it passes inherited file descriptors on to CRIU. The exception is
    /// descriptor 3, which runc uses itself.
    var lazyOptions: String { frozenMemory == nil ? "" : FrozenMemory.criuOption }
}

/// The source side of a post-copy migration, in which CRIU serves the memory pages of a frozen container.
///
/// CRIU holds the container until ``complete()`` or ``abort()``. If the agent dies first, ``DumpWatchdog`` aborts the
/// dump, and the next agent finds the container frozen and intact. A restored copy then gets no more pages and is
/// killed.
///
/// The container is stopped both by CRIU's ptrace and by the cgroup freezer. It therefore never runs beside its copy,
/// even if CRIU is killed.
package final class FrozenMemory: PageSource {
    /// The option that tells CRIU the descriptor of the page socket.
    static let criuOption = "ps-socket 5\n"

    package let byteCount: ByteCount
    private let socket: Mutex<Int32?>
    private let process: Int32
    private let watchdog: DumpWatchdog
    private let cgroup: Cgroup
    /// Finds the dump's processes that outlive runc.
    private let leftoverProcesses: InterruptedDump?
    private let watcher: ProcessWatcher
    private let timeout: Duration

    init(
        socket: Int32,
        process: Int32,
        of cgroup: Cgroup,
        leftoverProcesses: InterruptedDump?,
        guardedBy watchdog: DumpWatchdog,
        byteCount: ByteCount,
        watcher: ProcessWatcher,
        timeout: Duration
    ) {
        self.byteCount = byteCount
        self.process = process
        self.watcher = watcher
        self.timeout = timeout
        self.watchdog = watchdog
        self.cgroup = cgroup
        self.leftoverProcesses = leftoverProcesses
        self.socket = Mutex(socket)
    }

    // Releasing the watchdog closes its pipe, which aborts the dump.
    deinit { if let socket = takeSocket() { Glibc.close(socket) } }

    package func read(process: UInt64, address: UInt64, pageCount: UInt64, into output: inout [UInt8]) throws -> Int {
        let request = PageServerMessage(
            .get,
            pageCount: min(pageCount, Self.requestLimit),
            address: address,
            owner: process
        )
        return try socket.withLock { socket in
            guard let socket else { throw Self.criuUnreachable }
            guard try StreamSocket.write(request.encoded(), to: socket, within: timeout),
                let header = try StreamSocket.read(PageServerMessage.byteCount, from: socket, within: timeout)
            else { throw Self.criuUnreachable }
            let answer = try PageServerMessage.decode(header.span)
            guard answer.command == .addWithFlags, answer.address == address, answer.owner == process,
                answer.pageCount <= request.pageCount
            else {
                throw CRIUImageError(
                    location: "CRIU's answer about address \(address)",
                    problem: "it does not match the request"
                )
            }
            let length = Int(answer.pageCount) * Machine.pageBytes
            guard let bytes = try StreamSocket.read(length, from: socket, within: timeout) else {
                throw Self.criuUnreachable
            }
            output += bytes
            return Int(answer.pageCount)
        }
    }

    /// The most pages per request: 2 MiB, because CRIU sends them through a pipe of 3 MiB.
    private static let requestLimit = UInt64((2 << 20) / Machine.pageBytes)

    package func prefetch(process: UInt64, address: UInt64) {}

    /// Does nothing; ``complete()`` or ``abort()`` decides what happens to the container.
    package func close() {}

    /// Ends the dump after the destination has all pages: kills the frozen container and waits for CRIU to exit.
    ///
    /// The caller then removes the container. runc's exit status is ignored, because it fails if the container is slow
    /// to die.
    package func complete() async throws {
        guard let socket = takeSocket() else { return }
        // Dismiss the watchdog first, so that its abort message cannot follow the close message.
        await watchdog.disarm()
        let answer = await onThread { [timeout] () -> [UInt8]? in
            defer { Glibc.close(socket) }
            let message = PageServerMessage(.forceClose).encoded()
            guard (try? StreamSocket.write(message, to: socket, within: timeout)) == true else { return nil }
            return (try? StreamSocket.read(4, from: socket, within: timeout)) ?? nil
        }
        // CRIU waits for the processes to die, which frozen ones cannot do on cgroup v1.
        await bestEffort("kill a migrated container", of: cgroup.name) { try await cgroup.kill() }
        await waitForDumpExit()
        guard answer == [0, 0, 0, 0] else { throw Self.criuUnreachable }
    }

    /// Aborts the dump, and leaves the container frozen and intact.
    package func abort() async {
        guard let socket = takeSocket() else { return }
        await watchdog.disarm()
        await onThread {
            // Closing the socket alone would make CRIU kill the container, as after a complete transfer.
            bestEffort("abort a lazy dump") {
                try StreamSocket.write(DumpWatchdog.invalidMessage, to: socket, within: .seconds(5))
            }
            Glibc.close(socket)
        }
        // CRIU refreezes the cgroup just before it exits, so a thaw must wait for that.
        await waitForDumpExit()
    }

    /// Returns when runc and CRIU have ended; runc ends after CRIU unless it is killed.
    private func waitForDumpExit() async {
        if case .exited? = try? await watcher.exit(of: process) { return }
        try? await leftoverProcesses?.waitOrKill(by: MonotonicClock.nanoseconds() + Duration.seconds(5).nanoseconds)
    }

    private func takeSocket() -> Int32? {
        socket.withLock { socket in
            defer { socket = nil }
            return socket
        }
    }

    private static let criuUnreachable = ContainerError(
        .checkpointFailed,
        "The CRIU that holds the memory of a container does not answer any more.",
        remedy: "The job resumes from its last checkpoint; check this node's memory and kernel log."
    )
}

extension ContainerRuntime {
    /// Dumps a container without most of its memory, and leaves it frozen to serve pages on demand.
    ///
    /// The folder has the same layout as after ``checkpoint(_:_:)``, and can be restored with the returned memory as
    /// ``RestoreRequest/pages``. On failure the container keeps running.
    package func dumpLazily(
        _ id: ContainerID,
        folder: String,
        tcpEstablished: Bool = false,
        whenReady: @escaping @Sendable () async throws -> Void = {}
    ) async throws -> (dump: CheckpointDump, memory: FrozenMemory) {
        if let blocker = postCopyBlocker {
            throw ContainerError(
                .checkpointObstructed,
                "Post-copy migration is not possible on this node: \(blocker).",
                remedy: "Migrate it with a full memory copy."
            )
        }
        var options = CheckpointOptions(folder: folder, postDumpAction: .stayFrozen, tcpEstablished: tcpEstablished)
        let slot = FrozenMemorySlot()
        options.frozenMemory = slot
        options.beforeFreeze = whenReady
        let dump = try await checkpoint(id, options)
        guard let memory = slot.take() else { preconditionFailure("a lazy dump has no memory") }
        return (dump, memory)
    }

    /// Starts the lazy dump, and returns once CRIU is ready to serve pages.
    func dumpLazily(
        _ id: ContainerID,
        _ folder: String,
        _ arguments: [String],
        into slot: FrozenMemorySlot
    ) async throws {
        try withErrorContext("preparing pipes for pages") { () throws(SystemError) in
            try KernelPipes.allow(byteCount: 4 << 20)
        }
        let cgroup = try cgroup(of: id)
        // runc requires a page server address. This one is a dummy, because CRIU uses the inherited socket instead.
        let command =
            await FreshProc.launcher + [runc.path] + arguments
            + ["--lazy-pages", "--page-server", "127.0.0.1:1", "--status-fd", "4", id.rawValue]
        let program = command[0]
        let environment = criuEnvironment + jobUserVariables(of: id)
        let watcher = watcher
        let spawned: (pid: Int32, status: Int32, socket: Int32, guard: DumpWatchdog) = try withErrorContext(
            "starting runc"
        ) {
            () throws(SystemError) in
            let null = try OwnedDescriptor(opening: "/dev/null", O_RDWR)
            return try OwnedDescriptor.pipe().take { (reading, writing) throws(SystemError) in
                let socket = try OwnedDescriptor.streamPair().take { (agentEnd, criuEnd) throws(SystemError) in
                    let watchdog = try DumpWatchdog(of: agentEnd.rawValue, watcher: watcher)
                    let pid = try ProcessRunner.spawn(
                        ProgramCommand(
                            program,
                            Array(command.dropFirst()),
                            environment: environment,
                            startsSession: true
                        ),
                        inherited: [null.rawValue, writing.rawValue, criuEnd.rawValue]
                    )
                    return (pid, agentEnd.release(), watchdog)
                }
                return (socket.0, reading.release(), socket.1, socket.2)
            }
        }
        let timeout = configuration.checkpointTimeout
        let isReady = await onThread {
            defer { close(spawned.status) }
            return (try? StreamSocket.read(1, from: spawned.status, within: timeout)) ?? nil != nil
        }
        guard isReady else {
            close(spawned.socket)
            _ = Glibc.kill(-spawned.pid, SIGKILL)
            await spawned.guard.disarm()
            _ = try? await watcher.exit(of: spawned.pid)
            let log = (try? FileSystem.readText("\(folder)/work/runc.log", limit: 1 << 20)) ?? ""
            throw CRIULog.failure(
                .checkpointFailed,
                "The container \(id) could not be dumped and keeps running",
                log: "\(folder)/work/dump.log",
                complaint: RuntimeLog.lastError(in: log) ?? ""
            )
        }
        slot.put(
            FrozenMemory(
                socket: spawned.socket,
                process: spawned.pid,
                of: cgroup,
                leftoverProcesses: InterruptedDump(try self.folder(of: id), runc: runc),
                guardedBy: spawned.guard,
                byteCount: Self.remainingBytes(in: "\(folder)/images"),
                watcher: watcher,
                timeout: configuration.pageTimeout
            )
        )
        // Freeze again: CRIU thawed the cgroup to run the code that it injects into the processes, which has finished.
        try await cgroup.freeze()
    }

    private static func remainingBytes(in images: String) -> ByteCount {
        .bytes(Int64(clamping: (try? dumpedMemory(in: images).remainingBytes) ?? 0))
    }

    /// Reads a dump's page maps, which say which pages it contains and which it omits.
    package static func dumpedMemory(in images: String) throws -> DumpedMemory {
        var files: [String: [UInt8]] = [:]
        var sizes: [String: UInt64] = [:]
        for name in try FileSystem.list(images) {
            sizes[name] = UInt64(clamping: FileSystem.status("\(images)/\(name)")?.size.rawValue ?? 0)
            if DumpedMemory.needsFile(name) { files[name] = try FileSystem.read("\(images)/\(name)", limit: 256 << 20) }
        }
        return try DumpedMemory(files: files, sizes: sizes, pageBytes: Machine.pageBytes)
    }
}
