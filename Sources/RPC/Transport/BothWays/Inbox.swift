import NIO
import WireFormat

/// Buffers a caller's streamed messages between the event loop and the handler, with credit-based flow control.
struct Inbox: Sendable {
    private enum Phase {
        case open
        /// The caller has half-closed the call, and its buffered messages can still be read.
        case finished
        case aborted
    }

    private struct State {
        var phase = Phase.open
        var messages = CircularBuffer<ByteBuffer>()
        /// Credit that the caller has not used yet.
        var credit = 0
        /// Credit that has not been granted yet.
        ///
        /// It starts as the whole window and is granted only by reads, so a handler that never reads receives no data.
        var ungrantedCredit: Int
    }

    private let state: AwaitableValue<State>
    private let stream: UInt32
    private let window: Int
    private let queue: LoopQueue<ServerEvent>

    init(stream: UInt32, window: Int, queue: LoopQueue<ServerEvent>) {
        self.stream = stream
        self.window = window
        self.queue = queue
        state = AwaitableValue(State(ungrantedCredit: window))
    }

    /// The message sequence that the handler reads.
    var incoming: RPCIncoming { RPCIncoming { try await next() } }

    /// Receives a message or a trailer; returns the protocol violation, if there is one.
    func receive(_ header: FrameHeader, _ payload: ByteBuffer) -> String? {
        // Copy the payload, because a slice would retain the whole read buffer, which flow control does not account
        // for.
        var message = ByteBufferAllocator().buffer(capacity: payload.readableBytes)
        message.writeImmutableBuffer(payload)
        return state.change { state in
            guard state.phase == .open else { return "after the caller's end" }
            if header.kind == .trailer {
                guard header.payloadByteCount == 0 else { return "with a payload" }
                state.phase = .finished
                return nil
            }
            guard header.flags == 0 else { return "with a flag" }
            guard state.credit > 0 else { return "without credit" }
            state.credit -= FrameHeader.callerCredit(for: message.readableBytes)
            state.messages.append(message)
            return nil
        }
    }

    /// Drops unread messages, and fails pending reads.
    func abort() {
        state.change { state in
            state.phase = .aborted
            state.messages.removeAll()
        }
    }

    private func next() async throws -> ByteBuffer? {
        try await state.wait { (state) -> ByteBuffer?? in
            guard state.phase != .aborted else { throw CancellationError() }
            let message = state.messages.popFirst()
            guard state.phase == .open else { return .some(message) }
            if let message { state.ungrantedCredit += FrameHeader.callerCredit(for: message.readableBytes) }
            // Grant credit half a window at a time, to keep credit frames rare.
            if state.ungrantedCredit > window / 2 {
                queue.push(.credit(stream: stream, bytes: state.ungrantedCredit))
                state.credit = state.credit + state.ungrantedCredit
                state.ungrantedCredit = 0
            }
            guard let message else { return .none }
            return .some(message)
        }
    }
}
