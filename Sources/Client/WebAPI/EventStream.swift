import HTTPServer
import MessageJSON
import NIOCore
import NIOHTTP1
import SwiftProtobuf
import Synchronization

/// Writes server-sent events.
final class EventStream: Sendable {
    /// How long the headers are delayed, so that an early error gets its own HTTP status.
    fileprivate static let firstKeepAliveDelay = Duration.seconds(1)
    /// Keeps proxies from closing a silent stream.
    fileprivate static let keepAliveInterval = Duration.seconds(15)

    private let writer: Response.Writer
    fileprivate let hasBegun = Atomic(false)

    fileprivate init(_ writer: @escaping Response.Writer) { self.writer = writer }

    /// Sends one event; it is safe to call from several tasks concurrently.
    func send(_ message: some Message, as name: String? = nil) async throws {
        try await send(json: message.json, as: name)
    }

    func send(json: String, as name: String?) async throws {
        try await write((name.map { "event: \($0)\n" } ?? "") + "data: \(json)\n\n")
    }

    /// The latest write, which the next one waits for, so that the chunks of long events do not interleave.
    private let lastWrite = Mutex<Task<Void, any Error>?>(nil)

    fileprivate func write(_ text: String) async throws {
        hasBegun.store(true, ordering: .relaxed)
        let task = lastWrite.withLock { last in
            let task = Task(name: "web.event") { [writer, last] in
                try await last?.value
                try await writer(ByteBuffer(string: text))
            }
            last = task
            return task
        }
        try await task.value
    }
}

extension Response {
    /// A stream of server-sent events whose last event is `end`, or `problem` if `produce` throws.
    static func events(_ produce: @escaping @Sendable (EventStream) async throws -> Void) -> Self {
        // `x-accel-buffering` keeps an nginx reverse proxy from buffering the events.
        stream(headers: ["content-type": "text/event-stream", "x-accel-buffering": "no"]) { write in
            let events = EventStream(write)
            do {
                try await withThrowingTaskGroup { group in
                    group.addTask { try await produce(events) }
                    group.addTask {
                        try await Task.sleep(for: EventStream.firstKeepAliveDelay)
                        while true {
                            try await events.write(":\n\n")
                            try await Task.sleep(for: EventStream.keepAliveInterval)
                        }
                    }
                    defer { group.cancelAll() }
                    try await group.next()
                }
            } catch {
                guard events.hasBegun.load(ordering: .relaxed) else { throw error }
                return try await events.send(json: APIError(error).json, as: "problem")
            }
            try await events.send(json: "{}", as: "end")
        }
    }
}
