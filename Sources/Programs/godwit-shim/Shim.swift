internal import CLinux
internal import CPOSIX

/// The life of a shim: start runc, tell who the first process is, copy its output, tell how it ended.
struct Shim {
    /// The descriptor on which the agent waits for word; it may be gone at any time.
    private static let reportDescriptor: Int32 = 3
    /// How long output is still read after the container has ended, in milliseconds.
    ///
    /// All its processes are gone by then, so the
    /// pipes normally end at once; a descriptor that was passed out of the container must not keep the shim.
    private static let drainLimit: Int64 = 1000

    private let specification: ShimSpecification
    private var log: LogWriter
    private var streams: [OutputStream] = []
    private var recorder: StreamRecorder?
    /// nil when the container may run for ever.
    private let fence: Fence?
    /// nil when the container has a cgroup.
    private let governor: Governor?
    /// What fetches the container's memory; nil when all of it is there, or has arrived.
    private var fetcher: PageFetcher?
    /// nil unless the container is reused.
    private var relay: TaskRelay?
    private var alarm = Alarm()
    private var shutdown = ShutdownNotice()

    init(_ specification: ShimSpecification) {
        self.specification = specification
        governor = Governor()
        fence = Fence(specification, governor: governor)
        log = LogWriter(
            folder: "logs",
            fileBytes: specification.logFileBytes,
            fileCount: specification.logFileCount
        )
    }

    mutating func run() {
        detach()
        announceShim()
        reserveExitRecord()
        if fence?.isClosed == true { return finishFencedStart() }
        recorder = specification.streamBytes.map { StreamRecorder(byteLimit: $0) }
        if specification.relaysTasks { relay = TaskRelay() }
        if !specification.pagesCommand.isEmpty {
            fetcher = PageFetcher(specification)
            if fetcher == nil { return finishFailedStart(-1) }
        }
        let first: pid_t
        var runtime: pid_t?
        if let processFile = specification.processFile {
            let pacemaker = Pacemaker(before: specification.processes)
            let start = wait(for: startRuntime())
            pacemaker.end()
            if start.isFenced || start.status != 0 && fence?.isClosed == true { return finishFencedStart() }
            guard start.status == 0, fetcher?.hasFailed != true else { return finishFailedStart(start.status ?? -1) }
            guard let text = readFile(processFile, limit: 64),
                let pid = pid_t(String(decoding: text.filter { $0 > 32 }, as: UTF8.self))
            else { return finishFailedStart(-1) }
            first = pid
        } else {
            first = startRuntime()
            runtime = first
        }
        governor?.start(runtime: runtime)
        fence?.containerRuns()
        announce(first)
        let end = wait(for: first)
        let moment = wallClockNanoseconds()
        governor?.finish()
        // With the first process all of its PID namespace have ended.
        fetcher?.end()
        drain()
        recordExit(end, at: moment)
        report("ended")
    }

    // MARK: Starting

    /// Leaves the agent's session and takes the orphans of runc, so that the container's first process becomes a child.
    private func detach() {
        setsid()
        _ = godwit_set_subreaper(1)
        for number in ignoredSignals where number != SIGTERM { godwit_ignore_signal(number) }
        let null = unsafe godwit_open("/dev/null", O_RDWR | O_CLOEXEC, 0)
        for number: Int32 in 0...2 { dup2(null, number) }
        godwit_close_on_exec(Self.reportDescriptor)
    }

    /// Starts runc with the pipes as output; runc's own log goes to a file, so only its last words meet the
    /// container's.
    private mutating func startRuntime() -> pid_t {
        var writing: [Int32] = []
        for name in ["stdout", "stderr"] {
            var ends: (Int32, Int32) = (-1, -1)
            guard unsafe godwit_pipe(&ends.0, &ends.1) == 0 else {
                fetcher?.end()
                fail("cannot make a pipe: error \(errno)")
            }
            _ = godwit_set_blocking(ends.0, 0)
            // A program that is not the node's root opens them again as /dev/stdout.
            _ = fchmod(ends.1, 0o666)
            streams.append(OutputStream(name: name, descriptor: ends.0))
            writing.append(ends.1)
        }

        var actions = unsafe posix_spawn_file_actions_t()
        unsafe posix_spawn_file_actions_init(&actions)
        unsafe posix_spawn_file_actions_addopen(&actions, 0, "/dev/null", O_RDONLY, 0)
        if let relay { unsafe posix_spawn_file_actions_adddup2(&actions, relay.input, 0) }
        unsafe posix_spawn_file_actions_adddup2(&actions, writing[0], 1)
        unsafe posix_spawn_file_actions_adddup2(&actions, writing[1], 2)
        let started = unsafe spawn(specification.command, &actions, searchPath: specification.searchPath)
        for end in writing { close(end) }
        if let relay { close(relay.input) }
        guard let child = started.pid else {
            report("failed \(started.failure) cannot start \(specification.command[0])")
            fetcher?.end()
            exit(1)
        }
        return child
    }

    /// Leaves word for an agent that starts while runc is still at work.
    private func announceShim() {
        let record = "process \(getpid()) \(startTime(of: getpid()))\nboot \(bootID())\n"
        replaceFile("shim", from: "shim.new", with: Array(record.utf8), durably: false)
    }

    /// Tells the agent who the first process is: at once through the pipe, and in a file for an agent that starts
    /// later.
    ///
    /// No fsync: a process number means nothing after a crash of the machine, and page cache survives one of the agent.
    /// The first process may have ended already, but is not reaped yet, so its start time is there to read.
    private func announce(_ first: pid_t) {
        let start = startTime(of: first)
        let record = "process \(first) \(start)\nat \(wallClockNanoseconds())\n"
        replaceFile("init", from: "init.new", with: Array(record.utf8), durably: false)
        report("running \(first) \(start)")
    }

    private mutating func finishFailedStart(_ status: Int32) {
        if fetcher != nil {
            // What has been made of the container may not outlive the fetcher.
            while !killContainer() { usleep(5000) }
            fetcher?.end()
        }
        drain()
        log.finish()
        report("failed \(status)")
        _ = unsafe unlink("exit.reserved")
    }

    /// Ends what runc has begun, and leaves word that the node had no right to it.
    ///
    /// All of it are children of this process by then: it takes the orphans, be they runc's, CRIU's or the container's
    /// own.
    private mutating func finishFencedStart() {
        var status: Int32 = 0
        while fetcher != nil, !killContainer() { usleep(5000) }
        while true {
            let ended = unsafe waitpid(-1, &status, WNOHANG)
            // The fetcher, held in its exit: the container's processes were killed before.
            if ended > 0, status & 0xFF == 0x7F { godwit_trace_continue(ended, 0) }
            if ended > 0 || (ended < 0 && errno == EINTR) { continue }
            if ended < 0 { break }
            for child in children(of: getpid(), threads: [getpid()]) { kill(child, SIGKILL) }
            _ = copyOutput(orUntil: -1, timeout: 10)
        }
        let moment = wallClockNanoseconds()
        drain()
        recordExit(End(status: nil, isFenced: true, isLost: false), at: moment)
        report("fenced")
    }

    private func report(_ line: String) { writeAll(Array((line + "\n").utf8), to: Self.reportDescriptor) }

    // MARK: Waiting and copying

    /// How a child ended.
    private struct End {
        /// Its wait status, or nil when someone else was its parent.
        var status: Int32?
        /// Whether it was the fence that killed it.
        var isFenced: Bool
        /// Whether it was killed because memory of it could not be had.
        var isLost: Bool
    }

    /// Copies output until the child has ended, which it is made to do when the fence closes.
    private mutating func wait(for child: pid_t) -> End {
        let watch = godwit_pidfd_open(child)
        defer { if watch >= 0 { close(watch) } }
        var isKilled = false
        var status: Int32 = 0
        while true {
            let isClosing = !isKilled && fence?.isClosed == true
            isKilled = isKilled || isClosing
            fetcher?.look()
            let isLost = fetcher?.hasFailed == true
            if isClosing || isLost {
                // The first process before all others: it must not see them die and end by itself. The kernel ends them
                // with it, but only after a thaw if they are frozen by the first cgroup hierarchy, and they would run
                // until then.
                if watch < 0 || godwit_pidfd_send_signal(watch, SIGKILL) != 0 { kill(child, SIGKILL) }
                _ = killContainer()
            }
            // The child is not reaped yet, so its number is still its own.
            if let signal = alarm.ring() { kill(child, signal) }
            // Without a descriptor that tells of the end (all are in use), it is asked for now and then.
            let hasEnded = copyOutput(
                orUntil: watch,
                orClosed: isKilled ? nil : fence,
                timeout: isLost ? 5 : watch < 0 ? 200 : alarm.timeout
            )
            if !hasEnded, watch >= 0 { continue }
            let name = readFile("/proc/\(child)/comm", limit: 32)
            let reaped = unsafe waitpid(child, &status, hasEnded ? 0 : WNOHANG)
            // The fence may have closed, and even killed, since it was asked.
            let isFenced = isKilled || fence?.isClosed == true
            if reaped == child {
                status = Self.programStatus(status, name: name ?? [])
                // One that ended by itself in the last moment was not the fence's.
                let wasKilled = status & 0x7f == SIGKILL
                let isByFence = isFenced && wasKilled || fence?.hasKilled == true
                return End(status: status, isFenced: isByFence, isLost: isLost && wasKilled)
            }
            if reaped < 0, errno != EINTR { return End(status: nil, isFenced: isFenced, isLost: isLost) }
        }
    }

    /// Kills what the container has of processes now; true when there was none.
    private func killContainer() -> Bool { specification.processes.map { killProcesses(listedIn: $0) } ?? true }

    /// How the program below godwit-init ended, which can only exit itself: with 128 and the signal, having taken the
    /// name `signal N`.
    private static func programStatus(_ status: Int32, name: [UInt8]) -> Int32 {
        let signal = ((status >> 8) & 0xff) - 128
        return status & 0x7f == 0 && signal > 0 && name == Array("signal \(signal)\n".utf8) ? signal : status
    }

    /// Waits for output, for `watch` or for the end of the lease; true when `watch` is ready.
    private mutating func copyOutput(orUntil watch: Int32, orClosed fence: Fence? = nil, timeout: Int32) -> Bool {
        var waits = streams.map { pollfd(fd: $0.descriptor, events: Int16(POLLIN), revents: 0) }
        waits.append(pollfd(fd: watch, events: Int16(POLLIN), revents: 0))
        waits.append(pollfd(fd: recorder?.flushRequest ?? -1, events: Int16(POLLIN), revents: 0))
        waits.append(pollfd(fd: fence?.event ?? -1, events: Int16(POLLIN), revents: 0))
        waits.append(pollfd(fd: watch >= 0 ? fetcher?.events ?? -1 : -1, events: Int16(POLLIN), revents: 0))
        waits.append(pollfd(fd: relay?.event ?? -1, events: Int16(POLLIN), revents: 0))
        waits.append(pollfd(fd: shutdown.event, events: Int16(POLLIN), revents: 0))
        waits.append(pollfd(fd: alarm.event, events: Int16(POLLIN), revents: 0))
        let ready = unsafe poll(&waits, nfds_t(waits.count), timeout)
        if ready <= 0 { return false }
        if waits.last?.revents != 0 { alarm.listen() }
        if waits[waits.count - 2].revents != 0 { shutdown.listen() }
        for index in streams.indices where waits[index].revents != 0 { streams[index].copy(to: &log, and: &recorder) }
        if waits[streams.count + 1].revents != 0, let request = recorder?.flushRequest {
            flushOutput()
            _ = readPipe(request)
        }
        if waits[waits.count - 3].revents != 0 { relayTask() }
        return waits[streams.count].revents != 0
    }

    private mutating func flushOutput() {
        for index in streams.indices { streams[index].flush(to: &log, and: &recorder) }
    }

    /// Begins or ends a task, each of which has a log of its own.
    private mutating func relayTask() {
        if relay?.isBusy == false {
            if let task = relay?.begin() { switchLog(to: "logs/\(task)") }
        } else if let status = relay?.readStatus() {
            flushOutput()
            for index in streams.indices { streams[index].endLine(in: &log) }
            switchLog(to: "logs")
            alarm.clear()
            let isShutdown = shutdown.isRecent
            relay?.end(status: status, isShutdown: isShutdown)
        }
    }

    private mutating func switchLog(to folder: String) {
        log.finish()
        log = LogWriter(folder: folder, fileBytes: specification.logFileBytes, fileCount: specification.logFileCount)
    }

    private mutating func drain() {
        let end = monotonicMilliseconds() + Self.drainLimit
        while streams.contains(where: { $0.isOpen }) {
            let left = end - monotonicMilliseconds()
            if left <= 0 { break }
            _ = copyOutput(orUntil: -1, timeout: Int32(left))
        }
        for index in streams.indices { streams[index].finish(in: &log) }
        recorder?.finish()
        log.finish()
    }

    // MARK: Telling how it ended

    /// Takes the space for the exit record while there is some: the disk may be full when it is needed.
    private func reserveExitRecord() {
        let file = unsafe godwit_open("exit.reserved", O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o644)
        guard file >= 0 else { return }
        writeAll([UInt8](repeating: UInt8(ascii: "\n"), count: 256), to: file)
        close(file)
    }

    /// Writes the record where `exit.reserved` has space, and renames it: the name `exit` never stands for a part.
    private func recordExit(_ end: End, at moment: Int64) {
        let ending =
            switch end.status {
            case nil: "unknown"
            case .some(let status) where status & 0x7f == 0: "code \((status >> 8) & 0xff)"
            case .some(let status): "signal \(status & 0x7f)"
            }
        let record = """
            ended \(ending)
            at \(moment)
            oom-kills \(memoryKills())
            lines-dropped \(log.droppedLineCount)
            \(end.isFenced ? "fenced yes\n" : "")\(end.isLost ? "pages lost\n" : "")\(shutdown.isRecent ? "shutdown yes\n" : "")
            """
        // A minute of trying covers a disk that an administrator is clearing; the container is gone in any case.
        for _ in 0..<60 {
            if replaceFile("exit", from: "exit.reserved", with: Array(record.utf8), durably: true) { break }
            sleep(1)
        }
    }

    private func memoryKills() -> Int {
        if let governor { return Int(governor[GODWIT_MEMORY_KILLS]) }
        guard let path = specification.memoryEvents, let text = readFile(path, limit: 4096) else { return 0 }
        for line in text.split(separator: UInt8(ascii: "\n")) {
            let words = line.split(separator: UInt8(ascii: " "))
            if words.count == 2, words[0].elementsEqual("oom_kill".utf8) {
                return Int(String(decoding: words[1], as: UTF8.self)) ?? 0
            }
        }
        return 0
    }
}
