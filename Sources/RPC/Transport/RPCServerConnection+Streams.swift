import ClusterModel
import RPCMessages
import NIO
import TLS
import WireFormat

// The calls of one connection: their streams, credit and deadlines.
extension RPCServerConnection {
    /// The state of a call whose handler runs in its own task.
    struct Stream {
        var task: Task<Void, Never>?
        /// Flow-control credit in bytes; a message may be sent while this is positive, and may make it negative.
        var credit: Int
        var deadline: NIODeadline?
        var request: RPCRequest
        var requestByteCount: Int
        var queuedMessages: [(bytes: ByteBuffer, continuation: CheckedContinuation<Void, any Error>?)] = []
        /// Whether no more frames are sent.
        ///
        /// The entry stays until the handler returns, so that the stream limit also limits running handlers.
        var isSendClosed = false
        /// The handler's result, held until the queued messages are sent.
        var handlerResult: RPCFailure??
    }

    func receiveRequest(_ peer: PeerIdentity, _ header: FrameHeader, _ payload: ByteBuffer) {
        let stream = header.stream
        let isBidirectional = header.flags & FrameHeader.bidirectionalFlag != 0
        guard allowsBidirectional || !isBidirectional else {
            return refuse(unexpected: "a request that streams both ways")
        }
        guard let prefix = try? RequestPrefix.decode(payload.readableBytesUInt8Span) else { return }
        var message = payload
        message.moveReaderIndex(forwardBy: RequestPrefix.byteCount)
        guard let method = WireMethod(rawValue: Int(prefix.method)), method.isKnown else {
            outbound.writeTrailer(
                stream: stream,
                RPCFailure(
                    .unimplemented,
                    "this agent (\(server.configuration.software)) does not know method \(prefix.method): upgrade the agent"
                )
            )
            return
        }
        // EchoRequest and EchoReply have the same encoding, so the request's bytes are a valid reply.
        if method == .echo {
            outbound.writeFrame(.message, flags: FrameHeader.endFlag, stream: stream, message)
            return
        }
        let request = RPCRequest(method: method, payload: message, peer: peer, certificate: certificate, address: host)
        if let answer = server.handler.answerInline(request) {
            if server.handler.mayDeferReply(request) { return writeDeferred(answer, stream) }
            outbound.writeFrame(.message, flags: FrameHeader.endFlag, stream: stream, answer)
            return
        }
        if let refusal = refusal(of: stream, message.readableBytes, isBidirectional: isBidirectional) {
            outbound.writeTrailer(stream: stream, refusal)
            return
        }
        open(stream, request, timeoutMilliseconds: prefix.timeoutMilliseconds, isBidirectional: isBidirectional)
    }

    private func refusal(of stream: UInt32, _ byteCount: Int, isBidirectional: Bool) -> RPCFailure? {
        if streams[stream] != nil {
            return RPCFailure(.invalid, "stream \(stream) is open already: the client uses a stream number twice")
        }
        if streams.count >= limits.maximumStreamsPerConnection {
            return RPCFailure(
                .exhausted,
                "\(streams.count) calls are in progress on this connection, which is this agent's limit: wait for one to end",
                isSafeToRetry: true
            )
        }
        if isBidirectional, inboxes.count >= limits.maximumExchangesPerConnection {
            return RPCFailure(
                .exhausted,
                "\(inboxes.count) bidirectional calls are open on this connection, which is this agent's limit:"
                    + " wait for one to end",
                isSafeToRetry: true
            )
        }
        if requestByteCount + byteCount > limits.maximumRequestBytesInProgress {
            return RPCFailure(
                .exhausted,
                "the requests in progress on this connection hold \(requestByteCount) bytes: wait for one to end",
                isSafeToRetry: true
            )
        }
        return nil
    }

    private func open(_ stream: UInt32, _ request: RPCRequest, timeoutMilliseconds: UInt32, isBidirectional: Bool) {
        guard let queue else { return }
        let inbox = isBidirectional ? Inbox(stream: stream, window: limits.receiveWindowBytes, queue: queue) : nil
        if let inbox { inboxes[stream] = inbox }
        let byteCount = request.payload.readableBytes
        let timeout = Duration.milliseconds(Int64(timeoutMilliseconds))
        let call = RPCCall(
            request: request,
            deadline: timeoutMilliseconds == 0 ? nil : .now + timeout,
            sink: ConnectionSink(stream: stream, queue: queue),
            incoming: inbox?.incoming ?? RPCIncoming()
        )
        var opened = Stream(credit: initialCredit, request: request, requestByteCount: byteCount)
        requestByteCount += byteCount
        if timeoutMilliseconds > 0 {
            let deadline = NIODeadline.now() + .milliseconds(Int64(timeoutMilliseconds))
            opened.deadline = deadline
            deadlineTimer?.arm(at: deadline)
        }
        opened.task = Self.start(server.handler, call, stream, queue)
        streams[stream] = opened
    }

    private static func start(
        _ handler: any RPCHandler,
        _ call: RPCCall,
        _ stream: UInt32,
        _ queue: LoopQueue<ServerEvent>
    ) -> Task<Void, Never> {
        // The task name uses the method's number, because its name would need reflection.
        Task(name: "rpc \(call.method.rawValue)") {
            let failure: RPCFailure?
            do {
                try await handler.handle(call)
                failure = nil
            } catch let error as RPCFailure {
                failure = error
            } catch is CancellationError {
                failure = RPCFailure(.cancelled, "the call was cancelled")
            } catch {
                failure = RPCFailure(.internal, "the agent failed to answer: \(error); look at its log")
            }
            queue.push(.finished(stream: stream, failure))
        }
    }

    // MARK: Events from handler tasks

    func receive(_ events: [ServerEvent]) {
        for event in events {
            switch event {
            case .reply(let stream, let bytes): send(bytes, on: stream, continuation: nil, isLast: true)
            case .send(let stream, let bytes, let continuation):
                send(bytes, on: stream, continuation: continuation, isLast: false)
            case .stopSending(let stream): stopSending(stream)
            case .credit(let stream, let bytes):
                if inboxes[stream] != nil { outbound.writeCredit(stream: stream, bytes: UInt32(clamping: bytes)) }
            case .finished(let stream, let failure): finish(stream, failure)
            case .drain: drain()
            case .disconnect(let failure): refuse(failure)
            case .abort: abort()
            }
        }
        flushFrames()
        resumeReading()
    }

    /// Resumes the tasks that still wait on a closed connection.
    static func failPendingSends(_ events: [ServerEvent]) {
        for case .send(_, _, let continuation) in events { continuation.resume(throwing: CancellationError()) }
    }

    private func send(
        _ bytes: ByteBuffer,
        on stream: UInt32,
        continuation: CheckedContinuation<Void, any Error>?,
        isLast: Bool
    ) {
        guard let entry = streams[stream], !entry.isSendClosed else {
            continuation?.resume(throwing: CancellationError())
            return
        }
        guard bytes.readableBytes <= peerFrameLimit else {
            let failure = RPCFailure(
                .exhausted,
                "the answer is \(bytes.readableBytes) bytes long, more than the \(peerFrameLimit) that the client accepts: ask for less"
            )
            abortStream(stream, failure)
            continuation?.resume(throwing: failure)
            return
        }
        if isLast { streams[stream]?.handlerResult = .some(nil) }
        streams[stream]?.queuedMessages.append((bytes, continuation))
        queuedByteCount += bytes.readableBytes
        sendQueued(stream)
        if queuedByteCount > limits.maximumHeldBytes {
            disconnectSlowReader("\(queuedByteCount) bytes are queued for it")
        }
    }

    /// Sends queued messages while the stream has credit and the connection is writable.
    func sendQueued(_ stream: UInt32) {
        guard let context, var entry = streams[stream], !entry.isSendClosed else { return }
        while let (bytes, continuation) = entry.queuedMessages.first {
            let isLast = continuation == nil && entry.queuedMessages.count == 1
            // The one message of a unary answer needs no credit: its caller waits for it and can do nothing else.
            guard context.channel.isWritable, isLast || entry.credit > 0 else { break }
            outbound.writeFrame(.message, flags: isLast ? FrameHeader.endFlag : 0, stream: stream, bytes)
            queuedByteCount -= bytes.readableBytes
            entry.queuedMessages.removeFirst()
            if isLast {
                entry.isSendClosed = true
            } else {
                entry.credit -= bytes.readableBytes
            }
            // Store the entry before flushing. A flush can re-enter this function, which must not send the message
            // twice.
            streams[stream] = entry
            continuation?.resume()
            guard outbound.readableBytes > flushThreshold else { continue }
            flushFrames()
            guard let updatedEntry = streams[stream] else { return }
            entry = updatedEntry
        }
        if entry.queuedMessages.isEmpty, case .some(let failure) = entry.handlerResult, !entry.isSendClosed,
            entry.task == nil
        {
            outbound.writeTrailer(stream: stream, failure)
            entry.isSendClosed = true
        }
        streams[stream] = entry
        removeIfDone(stream)
    }

    private func finish(_ stream: UInt32, _ failure: RPCFailure?) {
        guard var entry = streams[stream] else { return }
        entry.task = nil
        if entry.handlerResult == nil || failure != nil { entry.handlerResult = .some(failure) }
        streams[stream] = entry
        sendQueued(stream)
        removeIfDone(stream)
    }

    private func removeIfDone(_ stream: UInt32) {
        guard let entry = streams[stream], entry.isSendClosed else { return }
        // The caller sends no more messages, so abort the inbox, or a handler that reads it would wait for ever.
        if !inboxes.isEmpty { inboxes.removeValue(forKey: stream)?.abort() }
        guard entry.task == nil else { return }
        streams[stream] = nil
        requestByteCount -= entry.requestByteCount
        if streams.isEmpty, case .draining = state { flushAndClose() }
    }

    func cancel(_ stream: UInt32) {
        guard streams[stream] != nil else { return }
        abortStream(stream, nil)
    }

    func stopSending(_ stream: UInt32) {
        guard let waiting = streams[stream]?.queuedMessages, !waiting.isEmpty else { return }
        streams[stream]?.queuedMessages = []
        for (bytes, continuation) in waiting {
            queuedByteCount -= bytes.readableBytes
            continuation?.resume(throwing: CancellationError())
        }
    }

    /// Cancels the handler, sends the failure if there is one, and suppresses all later frames of the stream.
    func abortStream(_ stream: UInt32, _ failure: RPCFailure?) {
        stopSending(stream)
        if let failure, streams[stream]?.isSendClosed == false { outbound.writeTrailer(stream: stream, failure) }
        streams[stream]?.isSendClosed = true
        streams[stream]?.deadline = nil
        streams[stream]?.task?.cancel()
        removeIfDone(stream)
    }

    func addCredit(_ bytes: Int, to stream: UInt32) {
        guard let credit = streams[stream]?.credit else { return }
        streams[stream]?.credit = min(credit + bytes, creditLimit)
        sendQueued(stream)
        resumeReading()
    }

    // MARK: Time

    /// Aborts the calls that are past their deadline, and returns the next deadline.
    func expireCalls(_ now: NIODeadline) -> NIODeadline? {
        for stream in streams.filter({ $0.value.deadline.map { $0 <= now } ?? false }).keys.sorted() {
            abortStream(
                stream,
                RPCFailure(
                    .deadlineExceeded,
                    "the agent did not finish within the caller's timeout: allow more time, or look at the agent's load"
                )
            )
        }
        flushFrames()
        return streams.values.compactMap(\.deadline).min()
    }
}

extension WireMethod {
    /// Whether `methods.proto` defines this method.
    ///
    /// Protobuf enums accept any number.
    fileprivate var isKnown: Bool { if case .UNRECOGNIZED = self { false } else { true } }
}
