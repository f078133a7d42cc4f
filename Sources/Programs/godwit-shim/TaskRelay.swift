internal import CLinux
internal import CPOSIX

/// Relays array tasks from the agent to the init process of a reused container, and relays their exit statuses back.
///
/// `TaskChannel` in `Containers` describes the two named pipes and the journal.
struct TaskRelay {
    /// The container's standard input.
    let input: Int32
    private var socket: Int32
    private let requests: Int32
    private let results: Int32
    private let journal: Int32
    /// The name of the running task, if any.
    private var task: String?

    init() {
        var ends: (Int32, Int32) = (-1, -1)
        _ = unsafe godwit_packet_pair(&ends.0, &ends.1)
        socket = ends.0
        input = ends.1
        requests = Self.makePipe("task-requests")
        results = Self.makePipe("task-results")
        journal = unsafe godwit_open("task-journal", O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o600)
        if min(socket, requests, results, journal) < 0 { fail("cannot prepare for tasks: error \(errno)") }
        _ = godwit_set_blocking(socket, 0)
    }

    /// Creates a FIFO and opens it for reading and writing, so that it keeps its content while no agent has it open.
    private static func makePipe(_ name: String) -> Int32 {
        _ = unsafe mkfifo(name, 0o600)
        return unsafe godwit_open(name, O_RDWR | O_NONBLOCK | O_CLOEXEC, 0)
    }

    var isBusy: Bool { if case .some = task { true } else { false } }

    /// The descriptor to poll, which becomes readable when a task arrives or the running task ends.
    var eventDescriptor: Int32 { isBusy ? socket : requests }

    /// Begins the task that the agent has sent, and returns its name.
    mutating func begin() -> String? {
        guard let bytes = readPipe(requests), let end = bytes.firstIndex(of: UInt8(ascii: "\n")) else { return nil }
        let header = bytes[..<end].split(separator: UInt8(ascii: " ")).map { String(decoding: $0, as: UTF8.self) }
        guard header.count == 3, Int(header[2]) == bytes.count - end - 1 else { return nil }
        task = header[0]
        writeAll(Array("began \(header[0]) \(wallClockNanoseconds()) \(header[1]) .\n".utf8), to: journal)
        if !writeAll(Array(bytes[(end + 1)...]), to: socket) { closeSocket() }
        return task
    }

    /// The wait status of the task, if the init has sent it.
    mutating func readStatus() -> Int32? {
        var status: Int32 = 0
        let count = unsafe read(socket, &status, 4)
        if count == 4 { return status }
        if count >= 0 || errno != EAGAIN && errno != EINTR { closeSocket() }
        return nil
    }

    /// Records the task's end, once its log is complete.
    mutating func end(status: Int32, isShutdown: Bool) {
        guard let name = task.take() else { return }
        let line = Array("\(isShutdown ? "shutdown" : "ended") \(name) \(wallClockNanoseconds()) \(status) .\n".utf8)
        // On a full disk the journal entry is lost, but the agent still gets the result through the FIFO.
        writeAll(line, to: journal)
        writeAll(line, to: results)
    }

    /// Closes the socket, which makes the init exit.
    ///
    /// The container's exit then counts as the end of its task.
    private mutating func closeSocket() {
        close(socket)
        socket = -1
    }
}
