internal import CLinux
internal import ClusterModel
internal import Glibc

/// A program to run, with its arguments and environment.
package struct ProgramCommand: Sendable, Equatable {
    /// An absolute path, or a name that is looked for in `PATH` of `environment`.
    package var program: String
    /// The arguments, without the program's name.
    package var arguments: [String]
    /// The environment as `KEY=VALUE`; nil means ``ProcessRunner/environment``.
    package var environment: [String]?
    /// The working directory; nil inherits the current one.
    package var workingDirectory: String?
    /// Whether the program starts a new session, so that it outlives this process's terminal and service.
    package var startsSession: Bool
    /// Whether the program gets an empty session keyring, and so cannot use this process's keys.
    package var hasOwnKeyring = false

    package init(
        _ program: String,
        _ arguments: [String] = [],
        environment: [String]? = nil,
        workingDirectory: String? = nil,
        startsSession: Bool = false
    ) {
        self.program = program
        self.arguments = arguments
        self.environment = environment
        self.workingDirectory = workingDirectory
        self.startsSession = startsSession
    }
}

/// The exit status and output of a finished program.
package struct ProgramResult: Sendable, Equatable {
    package var exit: ProcessExit
    /// Standard output, truncated to the caller's limit.
    package var output: [UInt8]
    /// Standard error, truncated separately to the same limit.
    package var errorOutput: [UInt8]
    /// Whether output beyond the limit was discarded.
    package var isTruncated: Bool
    /// Whether the program was killed at its timeout.
    package var hasTimedOut: Bool
    package var duration: Duration

    /// Whether the program exited with status 0 before its timeout.
    package var isSuccess: Bool { exit.isSuccess && !hasTimedOut }
    /// Standard output as text, without white space at its ends.
    package var outputText: String { String(decoding: output, as: UTF8.self).trimmed }
    /// Standard error as text, without white space at its ends.
    package var errorText: String { String(decoding: errorOutput, as: UTF8.self).trimmed }
    /// The text to quote in an error message: standard error, or standard output if that is empty.
    package var errorMessage: String { errorOutput.isEmpty ? outputText : errorText }
}

/// Starts programs with posix_spawn(3).
///
/// It avoids fork(2), because the child of a multithreaded Swift process can deadlock. Children get only the listed
/// descriptors, default signal handling, and an empty signal mask.
package enum ProcessRunner {
    /// How long to wait for a killed program to exit; a program that hangs in the kernel never exits.
    private static let killTimeout = Duration.seconds(30)

    /// Starts a program and returns its PID; the caller must reap it (``ProcessWatcher``).
    ///
    /// The descriptors are borrowed; nil means /dev/null. `inherited` appear in the child as 3, 4, ... in this order.
    package static func spawn(
        _ command: ProgramCommand,
        standardInput: Int32? = nil,
        standardOutput: Int32? = nil,
        standardError: Int32? = nil,
        inherited: [Int32] = []
    ) throws(SystemError) -> Int32 {
        if command.hasOwnKeyring {
            return try withNewKeyring {
                var command = command
                command.hasOwnKeyring = false
                return try spawn(
                    command,
                    standardInput: standardInput,
                    standardOutput: standardOutput,
                    standardError: standardError,
                    inherited: inherited
                )
            }
        }
        let path = try executable(command)
        let null = try OwnedDescriptor(opening: "/dev/null", O_RDWR)
        let sources = [standardInput, standardOutput, standardError].map { $0 ?? null.rawValue } + inherited
        // Duplicate the sources above all target numbers, so that no dup2 overwrites a source that is still needed.
        var copies: [Int32] = []
        defer { for copy in copies { close(copy) } }
        for source in sources {
            copies.append(
                try retrying("duplicate descriptor", String(source)) {
                    godwit_duplicate(source, Int32(sources.count) + 3)
                }
            )
        }

        var actions = unsafe posix_spawn_file_actions_t()
        var attributes = posix_spawnattr_t()
        unsafe posix_spawn_file_actions_init(&actions)
        unsafe posix_spawnattr_init(&attributes)
        defer {
            unsafe posix_spawn_file_actions_destroy(&actions)
            unsafe posix_spawnattr_destroy(&attributes)
        }
        for (target, copy) in copies.enumerated() {
            unsafe posix_spawn_file_actions_adddup2(&actions, copy, Int32(target))
        }
        _ = unsafe godwit_spawn_close_from(&actions, Int32(copies.count))
        if let folder = command.workingDirectory { _ = unsafe godwit_spawn_change_folder(&actions, folder) }

        var none = sigset_t()
        var all = sigset_t()
        unsafe sigemptyset(&none)
        unsafe sigfillset(&all)
        unsafe posix_spawnattr_setsigmask(&attributes, &none)
        unsafe posix_spawnattr_setsigdefault(&attributes, &all)
        // Always create a process group, so that a timeout also kills the program's children.
        let group = command.startsSession ? Int32(godwit_spawn_setsid()) : Int32(POSIX_SPAWN_SETPGROUP)
        unsafe posix_spawnattr_setpgroup(&attributes, 0)
        unsafe posix_spawnattr_setflags(
            &attributes,
            Int16(Int32(POSIX_SPAWN_SETSIGMASK) | Int32(POSIX_SPAWN_SETSIGDEF) | group)
        )

        var pid: Int32 = 0
        let failure = unsafe withCStrings([command.program] + command.arguments) { arguments in
            unsafe withCStrings(command.environment ?? Self.environment) { environment in
                unsafe posix_spawn(&pid, path, &actions, &attributes, arguments, environment)
            }
        }
        guard failure == 0 else {
            let folder = command.workingDirectory.map { " in \($0)" } ?? ""
            throw SystemError("start", path + folder, code: failure)
        }
        return pid
    }

    /// Runs `start` on a thread with a new session keyring, which its child inherits.
    private static func withNewKeyring(_ start: @escaping @Sendable () throws -> Int32) throws(SystemError) -> Int32 {
        do {
            return try SystemThread.runOnDisposable(name: "godwit-spawn") {
                // Where the kernel or a seccomp filter refuses the call, the child cannot reach any keys either.
                guard godwit_join_new_keyring() >= 0 || errno == ENOSYS || errno == EPERM else {
                    throw SystemError.last("make", "a session keyring")
                }
                return try start()
            }
        } catch { throw error as? SystemError ?? SystemError("start", "a thread", code: EAGAIN) }
    }

    /// Runs a program of `PATH` with this process's terminal, and waits for it on the calling thread.
    package static func runInForeground(_ commandLine: [String]) throws(SystemError) -> ProcessExit {
        let path = try executable(ProgramCommand(commandLine[0]))
        var attributes = posix_spawnattr_t()
        unsafe posix_spawnattr_init(&attributes)
        defer { unsafe posix_spawnattr_destroy(&attributes) }
        // The program must inherit neither the signals that a worker thread blocks, nor an ignored SIGPIPE.
        var signals = sigset_t()
        unsafe sigemptyset(&signals)
        unsafe posix_spawnattr_setsigmask(&attributes, &signals)
        unsafe sigaddset(&signals, SIGPIPE)
        unsafe posix_spawnattr_setsigdefault(&attributes, &signals)
        unsafe posix_spawnattr_setflags(&attributes, Int16(POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF))
        var pid: Int32 = 0
        let failure = unsafe withCStrings(commandLine) { arguments in
            unsafe withCStrings(environment) { unsafe posix_spawn(&pid, path, nil, &attributes, arguments, $0) }
        }
        guard failure == 0 else { throw SystemError("start", path, code: failure) }
        return try ProcessControl.waitForChild(pid)
    }

    /// Runs a program to its end on a thread of its own and collects what it wrote.
    ///
    /// - Parameters:
    ///   - command: the program.
    ///   - input: the bytes for standard input.
    ///   - timeout: the time after which the program's process group is killed.
    ///   - outputLimit: the maximum number of bytes to keep from each output stream.
    ///   - mayConnect: whether it may connect to an IP address and port; see ``ConnectionFilter``.
    ///   - sandbox: where it may write; nil for anywhere.
    /// - Returns: the result, whatever the exit status.
    /// - Throws: ``SystemError`` when it cannot be started; `CancellationError` after killing it.
    package static func run(
        _ command: ProgramCommand,
        input: [UInt8] = [],
        timeout: Duration,
        outputLimit: Int = 1 << 20,
        mayConnect: (@Sendable (String, UInt16) -> Bool)? = nil,
        sandbox: WriteSandbox? = nil
    ) async throws -> ProgramResult {
        let cancellation = try Cancellation()
        let changesThread = sandbox != nil || mayConnect != nil
        let work: @Sendable () throws -> ProgramResult = {
            try sandbox?.enter()
            return try runBlocking(
                command,
                input: input,
                timeout: timeout,
                outputLimit: outputLimit,
                cancellation: cancellation.readable,
                filter: mayConnect.flatMap { ConnectionFilter(allows: $0) },
                inherited: sandbox?.inputs ?? []
            )
        }
        let result = try await withTaskCancellationHandler {
            try await withCheckedThrowingContinuation { (continuation: CheckedContinuation<ProgramResult, any Error>) in
                do throws(SystemError) {
                    try SystemThread.start(name: "godwit-run") {
                        continuation.resume(
                            with: Result {
                                try changesThread ? SystemThread.runOnDisposable(name: "godwit-run", work) : work()
                            }
                        )
                    }
                } catch {
                    continuation.resume(throwing: error)
                }
            }
        } onCancel: {
            cancellation.cancel()
        }
        try Task.checkCancellation()
        return result
    }

    /// An eventfd that becomes readable when the calling task is cancelled.
    private final class Cancellation: Sendable {
        private let event: OwnedDescriptor

        init() throws(SystemError) {
            event = OwnedDescriptor(owning: try retrying("make an eventfd", "") { godwit_eventfd() })
        }

        var readable: Int32 { event.rawValue }

        func cancel() {
            var one: UInt64 = 1
            _ = unsafe write(event.rawValue, &one, 8)
        }
    }

    /// Runs a program on the calling thread; see ``run(_:input:timeout:outputLimit:mayConnect:sandbox:)``.
    ///
    /// - Parameters:
    ///   - command: the program.
    ///   - input: the bytes for standard input.
    ///   - timeout: the time after which the program's process group is killed.
    ///   - outputLimit: the maximum number of bytes to keep from each output stream.
    ///   - cancellation: a descriptor that becomes readable when the program is to be killed.
    ///   - filter: the connection filter installed on the calling thread, if any.
    ///   - inherited: the files that the program inherits as descriptors 3, 4 and so on.
    /// - Returns: the result, whatever the exit status.
    /// - Throws: ``SystemError`` when it cannot be started or waited for.
    package static func runBlocking(
        _ command: ProgramCommand,
        input: [UInt8] = [],
        timeout: Duration,
        outputLimit: Int = 1 << 20,
        cancellation: Int32? = nil,
        filter: ConnectionFilter? = nil,
        inherited: [PathDescriptor] = []
    ) throws(SystemError) -> ProgramResult {
        let start = MonotonicClock.nanoseconds()
        var inputRead: Int32 = -1
        var inputWrite: Int32 = -1
        if !input.isEmpty { (inputRead, inputWrite) = try Self.pipe() }
        defer { closeIfOpen(inputRead, inputWrite) }
        var (outputRead, outputWrite) = try Self.pipe()
        defer { closeIfOpen(outputRead, outputWrite) }
        var (errorRead, errorWrite) = try Self.pipe()
        defer { closeIfOpen(errorRead, errorWrite) }

        let pid = try spawn(
            command,
            standardInput: inputRead >= 0 ? inputRead : nil,
            standardOutput: outputWrite,
            standardError: errorWrite,
            inherited: inherited.map { $0.descriptor.rawValue }
        )
        closeIfOpen(inputRead, outputWrite, errorWrite)
        inputRead = -1
        outputWrite = -1
        errorWrite = -1
        let process: Pidfd
        do throws(SystemError) { process = try Pidfd(of: pid) } catch {
            kill(-pid, SIGKILL)
            _ = try? ProcessControl.waitForChild(pid)
            throw error
        }
        for descriptor in [inputWrite, outputRead, errorRead] where descriptor >= 0 {
            _ = godwit_set_blocking(descriptor, 0)
        }

        var output = BoundedOutput(limit: outputLimit)
        var errorOutput = BoundedOutput(limit: outputLimit)
        var written = 0
        var hasTimedOut = false
        var isKilled = false
        var deadline = start.addingReportingOverflow(max(0, timeout.nanoseconds)).partialValue
        while true {
            var polls = [
                pollfd(fd: process.descriptor.rawValue, events: Int16(POLLIN), revents: 0),
                pollfd(fd: outputRead, events: Int16(POLLIN), revents: 0),
                pollfd(fd: errorRead, events: Int16(POLLIN), revents: 0),
                pollfd(fd: inputWrite, events: Int16(POLLOUT), revents: 0),
                pollfd(fd: isKilled ? -1 : cancellation ?? -1, events: Int16(POLLIN), revents: 0),
                pollfd(fd: filter?.listener.rawValue ?? -1, events: Int16(POLLIN), revents: 0),
            ]
            let remainingMilliseconds = max(0, (deadline - MonotonicClock.nanoseconds() + 999_999) / 1_000_000)
            let ready = unsafe poll(&polls, UInt(polls.count), Int32(clamping: remainingMilliseconds))
            if ready < 0 && errno != EINTR { throw SystemError.last("wait for", command.program) }
            guard ready != 0 || !isKilled else {
                throw SystemError(
                    "kill",
                    command.program,
                    code: ETIMEDOUT,
                    remedy: "It hangs in the kernel, usually on a file system: look at /proc/\(pid)/stack."
                )
            }
            // The timeout also applies to a program that keeps writing.
            let isPastDeadline = !isKilled && (ready == 0 || remainingMilliseconds == 0 && polls[0].revents == 0)
            if isPastDeadline { hasTimedOut = true }
            if isPastDeadline || polls[4].revents != 0 {
                kill(-pid, SIGKILL)
                deadline = MonotonicClock.nanoseconds() + Self.killTimeout.nanoseconds
                isKilled = true
            }
            guard ready > 0 else { continue }
            if polls[5].revents & Int16(POLLIN) != 0 { filter?.handleNextConnect() }
            if polls[1].revents != 0, !output.drain(outputRead) {
                closeIfOpen(outputRead)
                outputRead = -1
            }
            if polls[2].revents != 0, !errorOutput.drain(errorRead) {
                closeIfOpen(errorRead)
                errorRead = -1
            }
            if polls[3].revents != 0 {
                written += writeInput(input, from: written, to: inputWrite)
                if written >= input.count || polls[3].revents & Int16(POLLERR) != 0 {
                    closeIfOpen(inputWrite)
                    inputWrite = -1
                }
            }
            // Wait for the process, not for its pipes, which a daemon that it started may keep open.
            if polls[0].revents != 0, let exit = try process.reap() {
                if outputRead >= 0 { _ = output.drain(outputRead) }
                if errorRead >= 0 { _ = errorOutput.drain(errorRead) }
                return ProgramResult(
                    exit: exit,
                    output: output.bytes,
                    errorOutput: errorOutput.bytes,
                    isTruncated: output.isTruncated || errorOutput.isTruncated,
                    hasTimedOut: hasTimedOut,
                    duration: .nanoseconds(MonotonicClock.nanoseconds() - start)
                )
            }
        }
    }

    /// The absolute path of a program: a path with a slash as it is, otherwise the first match in the search path.
    ///
    /// - Parameters:
    ///   - name: a name or a path.
    ///   - searchPath: colon-separated folders; nil searches the bundled programs, then `PATH`.
    /// - Returns: the path, or nil when there is no such program.
    package static func find(_ name: String, in searchPath: String? = nil) -> String? {
        if name.contains("/") { return FileSystem.isExecutable(name) ? name : nil }
        let defaultPath = environmentVariable("PATH") ?? "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
        let folders = searchPath ?? BundledPrograms.prependingArchive(to: defaultPath)
        return folders.split(separator: ":").lazy.map { "\($0)/\(name)" }.first { FileSystem.isExecutable($0) }
    }

    // MARK: Details

    private static func executable(_ command: ProgramCommand) throws(SystemError) -> String {
        let searchPath = command.environment?.last { $0.hasPrefix("PATH=") }.map { String($0.dropFirst(5)) }
        guard let path = find(command.program, in: searchPath) else {
            throw SystemError(
                "find program",
                command.program,
                code: ENOENT,
                remedy: command.program.contains("/")
                    ? "Install it, or correct its path in the configuration."
                    : "Install it, or give its path in the configuration."
            )
        }
        return path
    }

    private static func pipe() throws(SystemError) -> (Int32, Int32) {
        var reading: Int32 = -1
        var writing: Int32 = -1
        _ = try retrying("make a pipe", "") { unsafe godwit_pipe(&reading, &writing) }
        return (reading, writing)
    }

    private static func closeIfOpen(_ descriptors: Int32...) {
        for descriptor in descriptors where descriptor >= 0 { close(descriptor) }
    }

    private static func writeInput(_ input: [UInt8], from offset: Int, to descriptor: Int32) -> Int {
        // Block SIGPIPE, so that writing to a closed pipe returns EPIPE instead of killing the agent.
        var set = sigset_t()
        var old = sigset_t()
        unsafe sigemptyset(&set)
        unsafe sigaddset(&set, SIGPIPE)
        unsafe pthread_sigmask(SIG_BLOCK, &set, &old)
        let count = unsafe input.withUnsafeBytes { bytes in
            unsafe write(descriptor, bytes.baseAddress.map { unsafe $0 + offset }, bytes.count - offset)
        }
        if count < 0 && errno == EPIPE {
            var none = timespec()
            _ = unsafe sigtimedwait(&set, nil, &none)
        }
        unsafe pthread_sigmask(SIG_SETMASK, &old, nil)
        return count < 0 ? (errno == EAGAIN || errno == EINTR ? 0 : input.count) : count
    }

    private static func withCStrings<Result>(
        _ strings: [String],
        _ body: (UnsafePointer<UnsafeMutablePointer<CChar>?>) -> Result
    ) -> Result {
        var pointers = unsafe strings.map { unsafe strdup($0) } + [nil]
        defer { for index in unsafe pointers.indices { unsafe free(pointers[index]) } }
        return unsafe pointers.withUnsafeMutableBufferPointer { buffer in
            guard let base = buffer.baseAddress else { preconditionFailure("an array with an element has storage") }
            return unsafe body(base)
        }
    }
}

/// Collects a program's output up to a limit, and discards the rest so that the program never blocks.
private struct BoundedOutput {
    let limit: Int
    var bytes: [UInt8] = []
    var isTruncated = false

    init(limit: Int) { self.limit = limit }

    /// Reads all available bytes; returns false at the end of the stream.
    mutating func drain(_ descriptor: Int32) -> Bool {
        var isOpen = true
        unsafe withUnsafeTemporaryAllocation(byteCount: 64 << 10, alignment: 16) { buffer in
            while true {
                let count = unsafe read(descriptor, buffer.baseAddress, buffer.count)
                if count < 0 && errno == EINTR { continue }
                if count <= 0 {
                    isOpen = count < 0 && errno == EAGAIN
                    return
                }
                let kept = min(count, limit - bytes.count)
                unsafe bytes.append(contentsOf: buffer.prefix(kept))
                if kept < count { isTruncated = true }
            }
        }
        return isOpen
    }
}
