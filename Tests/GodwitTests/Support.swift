import Reports
import JobClient
import JobModel
import ControlMessages
import Glibc
import Methods
import SwiftProtobuf
import Synchronization
import Testing
import Transport

@testable import godwit

/// A moment that all tests agree on: 2026-11-21T12:00:00Z.
let noon = 1_795_262_400.0

extension Presentation {
    /// A reader in Greenwich with a terminal of the given width.
    static func reader(
        width: Int? = nil,
        unicode: Bool = true,
        color: Bool = false,
        now: Double = noon + 50
    ) -> Presentation {
        Presentation(usesColor: color, usesUnicode: unicode, width: width, now: now, calendar: .utc)
    }
}

/// Compares text with a file of Golden/; with GODWIT_RECORD=1 the file is written instead.
func expectGolden(_ text: String, _ name: String, sourceLocation: SourceLocation = #_sourceLocation) throws {
    let folder = folder(of: #filePath) + "/Golden"
    let path = "\(folder)/\(name)"
    if environment("GODWIT_RECORD") == "1" {
        try File.replace(path, with: Array(text.utf8))
        return
    }
    let expected = try String(decoding: File.read(path, limit: 4 << 20), as: UTF8.self)
    guard text != expected else { return }
    let (new, old) = (lines(text), lines(expected))
    let index = zip(new, old).enumerated().first { $0.element.0 != $0.element.1 }?.offset ?? min(new.count, old.count)
    Issue.record(
        """
        \(name) differs in line \(index + 1):
          recorded: \(index < old.count ? old[index] : "(end)")
          now:      \(index < new.count ? new[index] : "(end)")
        If the change is meant, record it with GODWIT_RECORD=1 and look at the difference.
        """,
        sourceLocation: sourceLocation
    )
}

/// The folder of a file.
func folder(of file: String) -> String {
    file.lastIndex(of: "/").map { String(file[..<$0]) } ?? "."
}

/// The repository's root.
let repository = folder(of: folder(of: folder(of: #filePath)))

func lines(_ text: String) -> [String] {
    text.split(separator: "\n", omittingEmptySubsequences: false).map(String.init)
}

func environment(_ name: String) -> String? { unsafe getenv(name).map { unsafe String(cString: $0) } }

/// A folder of one test, removed with it.
final class TemporaryFolder {
    let path: String

    init() throws {
        var name = Array("/tmp/godwit-tests.XXXXXX".utf8CString)
        guard unsafe mkdtemp(&name) != nil else { throw CommandFailure(.failure, "cannot make a folder below /tmp") }
        path = String(decoding: name.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }

    func write(_ name: String, _ text: String) throws -> String {
        try File.replace("\(path)/\(name)", with: Array(text.utf8))
        return "\(path)/\(name)"
    }

    func read(_ name: String) throws -> String {
        String(decoding: try File.read("\(path)/\(name)", limit: 4 << 20), as: UTF8.self)
    }

    deinit {
        guard let entries = unsafe opendir(path) else { return }
        while let entry = unsafe readdir(entries) {
            let name = unsafe withUnsafeBytes(of: entry.pointee.d_name) { bytes in
                unsafe String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
            }
            unsafe unlink("\(path)/\(name)")
        }
        unsafe closedir(entries)
        unsafe rmdir(path)
    }
}

/// An agent of a test: answers with what it was given and notes down what it was asked.
final class ScriptedAgent: AgentConnection {
    /// What is asked and answered.
    struct State {
        var requests: [any Message] = []
        var answers: [ObjectIdentifier: any Message] = [:]
        var failures: [CommandFailure?] = []
        var watch: [[WireJobWatchReply]] = []
        var logs: [WireJobLogsReply] = []
        var logsFailure: CommandFailure?
        var events: [[WireClusterEventsReply]] = []
        var streams: [ObjectIdentifier: (messages: [any Message], failure: CommandFailure?)] = [:]
        var connections: [ConnectionRequest] = []
        var closedCount = 0
        /// Whether a job's end takes until somebody has asked for the job twice.
        var isHeldUp = false
        /// What is said of single jobs, by what they are asked for with.
        var shown: [String: WireJobShowReply] = [:]
    }

    let state = Mutex(State())
    let user: String? = "ada"

    /// Answers requests for this type of reply with the given one.
    func answer<Reply: Message>(_ reply: Reply) -> Self {
        state.withLock { $0.answers[ObjectIdentifier(Reply.self)] = reply }
        return self
    }

    /// Fails the next calls, in this order; nil lets one succeed.
    func fail(_ failures: CommandFailure?...) -> Self {
        state.withLock { $0.failures += failures }
        return self
    }

    /// The requests of a type, oldest first.
    func requests<Request: Message>(_ type: Request.Type) -> [Request] {
        state.withLock { $0.requests.compactMap { $0 as? Request } }
    }

    private func reply<Reply: Message>(to request: some Message) throws -> Reply {
        try state.withLock { state in
            state.requests.append(request)
            if !state.failures.isEmpty, let failure = state.failures.removeFirst() { throw failure }
            if let name = (request as? WireJobShowRequest)?.job.nameOrID, let reply = state.shown[name] as? Reply {
                return reply
            }
            return state.answers[ObjectIdentifier(Reply.self)] as? Reply ?? Reply()
        }
    }

    func call<Request, Reply>(_ method: Method<Request, Reply>, _ request: Request) async throws -> Reply {
        #expect(method.descriptor.streaming == .unary)
        while method.descriptor.number == .jobCancel, state.withLock(\.isHeldUp),
            requests(WireJobShowRequest.self).count < 2
        { await Task.yield() }
        return try reply(to: request)
    }

    func exchange<Request, Reply>(
        _ method: Method<Request, Reply>,
        _ request: Request
    ) throws -> RPCExchange<Request, Reply> {
        throw CommandFailure(.failure, "no script streams both ways")
    }

    func follow<Request, Reply>(
        _ method: Method<Request, Reply>,
        _ request: Request,
        while receive: (Reply) throws -> Bool
    ) async throws {
        #expect(method.descriptor.streaming == .serverStream)
        // What the script does not end is cut off, as when the agent restarts.
        let cut = CommandFailure(.unreachable, "the agent closed the connection")
        let (messages, failure) = try state.withLock { state -> ([any Message], CommandFailure?) in
            state.requests.append(request)
            if request is WireJobWatchRequest { return (state.watch.isEmpty ? [] : state.watch.removeFirst(), cut) }
            if request is WireJobLogsRequest { return (state.logs, state.logsFailure) }
            if !state.failures.isEmpty, let failure = state.failures.removeFirst() { throw failure }
            if let events = request as? WireClusterEventsRequest, !state.events.isEmpty {
                return (state.events.removeFirst(), events.follow ? cut : nil)
            }
            return state.streams[ObjectIdentifier(Reply.self)] ?? ([], nil)
        }
        for case let message as Reply in messages where try !receive(message) { return }
        if let failure { throw failure }
    }

    /// Answers a request for this type of messages with these, one after the other, and then with the failure.
    func stream<Reply: Message>(_ replies: [Reply], then failure: CommandFailure? = nil) -> Self {
        state.withLock { $0.streams[ObjectIdentifier(Reply.self)] = (replies, failure) }
        return self
    }

    func close() async { state.withLock { $0.closedCount += 1 } }
}

/// What a command printed and how it ended.
struct Run {
    var status: godwit.ExitStatus
    var output: String
    var diagnostics: String
}

/// Runs one command line against an agent of the test.
func execute(
    _ arguments: String...,
    agent: ScriptedAgent = ScriptedAgent(),
    width: Int? = nil,
    input: String = "",
    variables: [String: String] = [:],
    unreachable: CommandFailure? = nil
) async -> Run {
    await execute(arguments, agent: agent, width: width, input: input, variables: variables, unreachable: unreachable)
}

/// Runs one command line against an agent of the test.
func execute(
    _ arguments: [String],
    agent: ScriptedAgent = ScriptedAgent(),
    width: Int? = nil,
    input: String = "",
    variables: [String: String] = [:],
    unreachable: CommandFailure? = nil,
    now: @escaping @Sendable () -> Double = { noon + 50 }
) async -> Run {
    let (output, diagnostics) = (Buffer(), Buffer())
    func channel(_ buffer: Buffer) -> OutputChannel {
        OutputChannel(isTerminal: width != nil, width: width, height: width.map { _ in 30 }) { bytes in
            buffer.bytes.withLock { $0 += bytes }
            return true
        }
    }
    let context = CommandContext(
        output: channel(output),
        diagnostics: channel(diagnostics),
        now: now,
        sleep: { _ in
            await Task.yield()
            try Task.checkCancellation()
        },
        environment: { ["LANG": "C.UTF-8", "NO_COLOR": "1"].merging(variables) { $1 }[$0] },
        environmentNames: Array(variables.keys),
        calendar: .utc,
        readStandardInput: { Array(input.utf8) },
        connect: { request in
            if let unreachable { throw unreachable }
            agent.state.withLock { $0.connections.append(request) }
            return agent
        },
        onInterrupt: { _ in },
        prompt: { _ in width == nil ? nil : input }
    )
    let status = await Program.execute(arguments, in: context)
    return Run(status: status, output: output.text, diagnostics: diagnostics.text)
}

private final class Buffer: Sendable {
    let bytes = Mutex<[UInt8]>([])
    var text: String { bytes.withLock { String(decoding: $0, as: UTF8.self) } }
}
