import NIO
import WireFormat

/// Sends a caller's streamed messages as far as the server's flow-control credit allows.
///
/// It buffers nothing: a sender without credit is suspended.
struct Outbox: Sendable {
    private struct State {
        var credit = 0
        var isFinished = false
        var end: Result<Void, any Error>?
    }

    private let state = AwaitableValue(State())
    private let stream: UInt32
    private let frameLimit: Int
    private let queue: LoopQueue<ClientEvent>

    init(stream: UInt32, frameLimit: Int, queue: LoopQueue<ClientEvent>) {
        self.stream = stream
        self.frameLimit = frameLimit
        self.queue = queue
    }

    var hasEnded: Bool { state.value.end != nil }

    func addCredit(_ bytes: Int) { state.change { $0.credit = min($0.credit + bytes, creditLimit) } }

    /// Tells senders how the call ended.
    func end(_ end: Result<Void, any Error>) { state.change { $0.end = $0.end ?? end } }

    /// Waits for credit; false if the call has ended successfully.
    func waitForCredit() async throws -> Bool { try await withCredit { _ in } }

    func send(_ message: ByteBuffer) async throws -> Bool {
        guard message.readableBytes <= frameLimit else {
            throw RPCFailure(
                .exhausted,
                "the message is \(message.readableBytes) bytes long, more than the \(frameLimit) that the agent takes:"
                    + " send it in pieces"
            )
        }
        return try await withCredit { credit in
            credit -= FrameHeader.callerCredit(for: message.readableBytes)
            // Queue under the lock, so that frames are sent in the order in which they took credit, and never after
            // `finish`.
            queue.push(.send(stream: stream, message))
        }
    }

    func finish() {
        state.change { state in
            if !state.isFinished, state.end == nil { queue.push(.finish(stream: stream)) }
            state.isFinished = true
        }
    }

    private func withCredit(_ use: (inout Int) -> Void) async throws -> Bool {
        try await state.wait { (state) -> Bool? in
            guard !state.isFinished else {
                throw RPCFailure(.invalid, "this side of the call is finished: nothing more can be sent")
            }
            if let end = state.end { return try end.map { false }.get() }
            guard state.credit > 0 else { return nil }
            use(&state.credit)
            return true
        }
    }
}
