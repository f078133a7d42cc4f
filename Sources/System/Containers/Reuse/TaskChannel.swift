package import JobModel
internal import Glibc
internal import LinuxSystem

/// The agent's channel to the shim of a reused container, which runs one task after another.
///
/// A request is one write to the named pipe `task-requests`: the line `TASK CPU-NANOSECONDS LENGTH`, followed by LENGTH
/// bytes for godwit-init.
///
/// The shim (the container's supervisor process) appends `began TASK TIME CPU-NANOSECONDS .` and `ended TASK TIME
/// WAIT-STATUS .` to `task-journal`, and also writes each `ended` line to the named pipe `task-results`. While the
/// machine shuts down, `shutdown` replaces `ended`. The final dot marks a line as complete.
package struct TaskChannel: Sendable {
    /// One task's record in the journal.
    package struct Entry: Sendable {
        package var task: ContainerID
        package var startedAt: Timestamp
        /// The container's CPU time before the task started.
        package var earlierCPUTime: Duration
        package var exit: ContainerExit?
    }

    /// The maximum size of a task's arguments and changed environment variables, so that a request fits into a pipe.
    package static let byteLimit = 60_000

    package let container: ContainerID
    let folder: ContainerFolder
    let watcher: ProcessWatcher

    /// The command line of godwit-init, without the option that makes it run several tasks.
    package func arguments() throws -> [String] {
        try [InitProcess.path] + folder.readSpecification().process.args.dropFirst(2)
    }

    /// Where the shim writes a task's log; the folder exists once the task has printed something.
    package func logs(of task: ContainerID) -> String { "\(folder.logs)/\(task)" }

    /// Starts a task; after an error the task has not started, and the container must not be reused.
    package func start(_ task: ContainerID, variables: [String], arguments: [String], earlierCPUTime: Duration) throws {
        var body: [UInt8] = []
        for word in variables + [""] + arguments {
            body += word.utf8
            body.append(0)
        }
        let path = "\(folder.path)/task-requests"
        // The first open fails if the shim is gone. The second is read-write, so that the write cannot raise SIGPIPE.
        _ = try OwnedDescriptor(opening: path, O_WRONLY | O_NONBLOCK)
        try OwnedDescriptor(opening: path, O_RDWR | O_NONBLOCK)
            .write(Array("\(task) \(earlierCPUTime.nanoseconds) \(body.count)\n".utf8) + body, path: path)
    }

    /// Waits for the running task to exit; returns nil if the container exits first.
    package func exit(of task: ContainerID) async throws -> ContainerExit? {
        while true {
            let results = try OwnedDescriptor(opening: "\(folder.path)/task-results", O_RDONLY | O_NONBLOCK)
            var bytes = try? results.read(upTo: 4096)
            if bytes == nil {
                try await watcher.waitUntilReadable(results.rawValue)
                bytes = try? results.read(upTo: 4096)
            }
            if bytes?.isEmpty == true { return journal().last { $0.task == task }?.exit }
            if let exit = Self.lines(in: bytes ?? []).last(where: { $0.task == task })?.exit { return exit }
        }
    }

    /// All tasks that the container has begun, in order.
    package func journal() -> [Entry] {
        Self.entries(in: (try? FileSystem.read("\(folder.path)/task-journal", limit: 8 << 20)) ?? [])
    }

    static func entries(in journal: [UInt8]) -> [Entry] {
        var entries: [Entry] = []
        for line in lines(in: journal) {
            if line.kind == "began" {
                entries.append(Entry(task: line.task, startedAt: line.time, earlierCPUTime: .nanoseconds(line.value)))
            } else if entries.last?.task == line.task {
                entries[entries.count - 1].exit = line.exit
            }
        }
        return entries
    }

    private struct Line {
        var kind: String
        var task: ContainerID
        var time: Timestamp
        var value: Int64

        var exit: ContainerExit {
            let signal = Int32(value & 0x7f)
            let cause: ContainerExit.Cause = signal == 0 ? .code(Int32(value >> 8 & 0xff)) : .signal(signal)
            var exit = ContainerExit(cause: cause, endedAt: time)
            exit.isShutdown = kind == "shutdown"
            return exit
        }
    }

    private static func lines(in bytes: [UInt8]) -> [Line] {
        bytes.split(separator: UInt8(ascii: "\n")).compactMap { line in
            let fields = line.split(separator: UInt8(ascii: " ")).map { String(decoding: $0, as: UTF8.self) }
            guard fields.count == 5, ["began", "ended", "shutdown"].contains(fields[0]), let time = Int64(fields[2]),
                let value = Int64(fields[3])
            else { return nil }
            return Line(
                kind: fields[0],
                task: .init(rawValue: fields[1]),
                time: Timestamp(rawValue: time),
                value: value
            )
        }
    }
}

extension ContainerID {
    /// Whether this ID names a reused container, which runs one task after another.
    package var isReused: Bool { rawValue.hasSuffix(".reused") }

    /// The ID of the reused container that starts with this task.
    package var reused: ContainerID { ContainerID(rawValue: rawValue + ".reused") }
}

extension ContainerRuntime {
    /// Returns the task channel of a reused container.
    package func tasks(of id: ContainerID) throws -> TaskChannel {
        TaskChannel(container: id, folder: try folder(of: id), watcher: watcher)
    }

    /// When a container's first process started.
    package func startTime(of id: ContainerID) -> Timestamp? { (try? folder(of: id))?.readProcess()?.startedAt }
}
