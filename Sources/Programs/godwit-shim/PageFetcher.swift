internal import CLinux
internal import CPOSIX

/// Supervises `criu lazy-pages`, the daemon that fetches a container's memory during a post-copy restore.
///
/// Once the daemon is gone, missing pages read as zeros, so the container must not outlive a failed daemon. The shim
/// therefore traces the daemon with ptrace, which stops it at its exit with its userfaultfds still open, so that
/// faulting threads keep waiting. The daemon may finish exiting only after all of the container's processes have been
/// killed.
struct PageFetcher {
    /// The descriptor of the page server socket that the agent passed.
    private static let pageServerDescriptor: Int32 = 4
    private static let readyDescriptor: Int32 = 5
    /// The timeout for the daemon's startup, in milliseconds.
    private static let startupTimeout: Int64 = 20_000
    /// A marker file that exists in the container's folder until all pages have arrived.
    private static let markerFile = "pages"

    private let process: pid_t
    /// Becomes readable when ``handleEvents()`` should be called.
    let eventDescriptor: Int32
    private var isHeldAtExit = false
    private var hasEnded = false
    /// Whether the daemon exited before all pages had arrived, so that the container must be killed.
    private(set) var hasFailed = false

    /// Starts the daemon and waits until it is ready; nil on failure.
    init?(_ specification: ShimSpecification) {
        let events = godwit_child_events()
        var ends: (Int32, Int32) = (-1, -1)
        guard events >= 0, unsafe godwit_pipe(&ends.0, &ends.1) == 0 else { return nil }
        var actions = unsafe posix_spawn_file_actions_t()
        unsafe posix_spawn_file_actions_init(&actions)
        for number: Int32 in 0...2 { unsafe posix_spawn_file_actions_addopen(&actions, number, "/dev/null", O_RDWR, 0) }
        // The two descriptors may have each other's target numbers, so move both through higher numbers.
        unsafe posix_spawn_file_actions_adddup2(&actions, ends.1, Self.readyDescriptor + 10)
        unsafe posix_spawn_file_actions_adddup2(&actions, Self.pageServerDescriptor, Self.readyDescriptor + 11)
        unsafe posix_spawn_file_actions_adddup2(&actions, Self.readyDescriptor + 10, Self.readyDescriptor)
        unsafe posix_spawn_file_actions_adddup2(&actions, Self.readyDescriptor + 11, Self.pageServerDescriptor)
        unsafe posix_spawn_file_actions_addclose(&actions, Self.readyDescriptor + 10)
        unsafe posix_spawn_file_actions_addclose(&actions, Self.readyDescriptor + 11)
        let child = unsafe spawn(specification.pagesCommand, &actions, searchPath: specification.searchPath)
        close(ends.1)
        close(Self.pageServerDescriptor)
        guard let child = child.pid else { return nil }
        process = child
        self.eventDescriptor = events
        // Trace the daemon before it manages any memory, so that no exit is missed.
        guard godwit_trace_exit(process) == 0, waitUntilReady(ends.0) else {
            close(ends.0)
            end()
            return nil
        }
        close(ends.0)
    }

    private mutating func waitUntilReady(_ pipe: Int32) -> Bool {
        let limit = monotonicMilliseconds() + Self.startupTimeout
        while !hasEnded, !hasFailed {
            let left = limit - monotonicMilliseconds()
            if left <= 0 { return false }
            var waits = [
                pollfd(fd: pipe, events: Int16(POLLIN), revents: 0),
                pollfd(fd: eventDescriptor, events: Int16(POLLIN), revents: 0),
            ]
            _ = unsafe poll(&waits, 2, Int32(left))
            handleEvents()
            guard waits[0].revents != 0 else { continue }
            var byte: UInt8 = 1
            return unsafe read(pipe, &byte, 1) == 1
        }
        return false
    }

    /// Handles the daemon's pending ptrace stops and its exit.
    mutating func handleEvents() {
        godwit_clear_child_events(eventDescriptor)
        var status: Int32 = 0
        while !hasEnded, !isHeldAtExit {
            let found = unsafe waitpid(process, &status, WNOHANG)
            if found < 0 && errno == EINTR { continue }
            guard found == process else { return }
            if godwit_is_exit_stop(status) != 0 {
                if godwit_traced_status(process) == 0 {
                    // All pages have arrived, so the daemon may exit.
                    _ = unsafe unlink(Self.markerFile)
                    godwit_trace_continue(process, 0)
                } else {
                    isHeldAtExit = true
                    hasFailed = true
                }
            } else if isStopStatus(status) {
                // Forward a signal, but not a group stop, which has an event number in the third byte.
                godwit_trace_continue(process, status >> 16 == 0 ? stopSignal(status) : 0)
            } else {
                hasEnded = true
                if status != 0 { hasFailed = true }
            }
        }
    }

    /// Kills and reaps the daemon; the container must have no processes left.
    mutating func end() {
        var status: Int32 = 0
        kill(process, SIGKILL)
        while !hasEnded {
            if isHeldAtExit { godwit_trace_continue(process, 0) }
            isHeldAtExit = false
            let found = unsafe waitpid(process, &status, 0)
            if found < 0 && errno == EINTR { continue }
            if found < 0 { break }
            if isStopStatus(status) { godwit_trace_continue(process, 0) } else { hasEnded = true }
        }
    }
}

/// Starts a program with default signal handling and an empty signal mask; `actions` set up its descriptors.
func spawn(
    _ command: [String],
    _ actions: inout posix_spawn_file_actions_t,
    searchPath: String
) -> (pid: pid_t?, failure: Int32) {
    var attributes = posix_spawnattr_t()
    unsafe posix_spawnattr_init(&attributes)
    // Ignored signals stay ignored across exec, so without this the container would ignore SIGTERM.
    var defaults = sigset_t()
    unsafe sigemptyset(&defaults)
    for signal in ignoredSignals { unsafe sigaddset(&defaults, signal) }
    unsafe posix_spawnattr_setsigdefault(&attributes, &defaults)
    var none = sigset_t()
    unsafe sigemptyset(&none)
    unsafe posix_spawnattr_setsigmask(&attributes, &none)
    unsafe posix_spawnattr_setflags(&attributes, Int16(POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETSIGMASK))
    let arguments: [UnsafeMutablePointer<CChar>?] = unsafe command.map { unsafe strdup($0) } + [nil]
    let variables = ["PATH=\(searchPath)", "HOME=/root"]
    let environment: [UnsafeMutablePointer<CChar>?] = unsafe variables.map { unsafe strdup($0) } + [nil]
    var child: pid_t = 0
    let failure = unsafe posix_spawn(&child, command[0], &actions, &attributes, arguments, environment)
    return (failure == 0 ? child : nil, failure)
}

/// The signals that the shim ignores, so that stopping the agent does not stop its containers.
let ignoredSignals = [SIGHUP, SIGINT, SIGQUIT, SIGPIPE, SIGTERM, SIGUSR1, SIGUSR2, SIGALRM, SIGTSTP]
