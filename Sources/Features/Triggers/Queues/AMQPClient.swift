import FoundationEssentials
import Functions
import HTTPClient
import JobModel

/// Takes messages from one queue with AMQP 0-9-1; its calls block their thread.
///
/// It fetches each message with `basic.get`, and subscribes only while it waits at an empty queue. So it never holds a
/// message that gets no call at once, which the broker would withhold from other consumers and count as delivered.
final class AMQPClient {
    /// The broker ends a connection that is silent for twice as many seconds, and delivers its messages again.
    private static let heartbeat: UInt16 = 60
    private static let answerLimit = Duration.seconds(20)
    /// The time for one exchange, including the download of oversized messages.
    static let exchangeLimit = Duration.seconds(100)
    /// No further message is taken once a batch has this many bytes, so that it fits into an RPC frame.
    private static let batchBytes = 384 << 10
    private static let consumerTag = [UInt8].short("godwit".utf8)
    /// The unused first argument of many methods.
    private static let ticket: [UInt8] = [0, 0]

    private let stream: any ByteStream
    private let queue: [UInt8]
    private var buffer: [UInt8] = []
    private var deadline = ContinuousClock.now + exchangeLimit
    private var batch = QueueBatch()

    /// Logs in, and opens a channel.
    init(_ stream: any ByteStream, to location: QueueLocation, user: String, password: String) throws {
        let path = location.path
        self.stream = stream
        queue = .short(path.last ?? [])
        try stream.send(Array("AMQP".utf8) + [0, 0, 9, 1])
        try expect(.start)
        // Without this capability, RabbitMQ answers a wrong password only by closing the connection.
        let capabilities: [UInt8] = .short("authentication_failure_close".utf8) + [UInt8(ascii: "t"), 1]
        let properties: [[UInt8]] = [
            .short("product".utf8), [UInt8(ascii: "S")], .long(Array("Godwit".utf8)),
            .short("capabilities".utf8), [UInt8(ascii: "F")], .long(capabilities),
        ]
        let response = Array("\0\(user)\0\(password)".utf8)
        try send(
            .startOK,
            .long(Array(properties.joined())),
            .short("PLAIN".utf8),
            .long(response),
            .short("en_US".utf8)
        )
        var limits = try expect(.tune)
        try limits.bytes(2)
        let offered: UInt32 = try limits.number()
        let frameSize = offered == 0 ? 128 << 10 : min(offered, 128 << 10)
        try send(.tuneOK, .number(1 as UInt16), .number(frameSize), .number(Self.heartbeat))
        try send(.open, .short(path.count == 2 ? path[0] : Array("/".utf8)), [0, 0])
        try expect(.openOK)
        try send(.openChannel, [0])
        try expect(.openChannelOK)
        // A subscription gets one message.
        try send(.qos, .number(0 as UInt32), .number(1 as UInt16), [0])
        try expect(.qosOK)
    }

    /// See `QueueConnection.exchange`.
    func exchange(acknowledging receipts: [String], taking count: Int, waiting wait: Duration) throws -> QueueBatch {
        let waitEnd = ContinuousClock.now + wait
        deadline = .now + Self.exchangeLimit
        batch.messages = []
        // An acknowledgement has no answer, but that of the next method shows that it has arrived.
        try stream.send(receipts.compactMap { UInt64($0) }.flatMap { AMQPFrame(.ack, [.number($0), [0]]).bytes })
        guard count > 0 else {
            // The flag makes it passive: it creates no queue.
            try send(.declare, Self.ticket, queue, [1], .long([]))
            var answer = try expect(.declareOK)
            try answer.short()
            batch.backlog = Int(try answer.number() as UInt32)
            return batch
        }
        while try get() {
            let byteCount = batch.messages.reduce(0) { $0 + $1.content.utf8.count }
            guard batch.messages.count < count, byteCount < Self.batchBytes, batch.backlog > 0, .now < waitEnd else {
                return batch
            }
        }
        if batch.messages.isEmpty { try awaitMessage(until: waitEnd) }
        return batch
    }

    /// Says goodbye, without which RabbitMQ logs a warning.
    func close() {
        deadline = .now + .seconds(1)
        try? send(.close, .number(200 as UInt16), [0], .number(0 as UInt32))
        _ = try? expect(.closeOK)
    }

    // MARK: Messages

    /// Fetches one message; false if the queue is empty.
    private func get() throws -> Bool {
        try send(.get, Self.ticket, queue, [0])
        var (method, fields) = try nextMethod()
        batch.backlog = 0
        guard method != .getEmpty else { return false }
        guard method == .getOK else { throw ListingError.notAMQP }
        let tag: UInt64 = try fields.number()
        // Whether it is redelivered, its exchange and its routing key.
        try fields.bytes(1)
        try fields.short()
        try fields.short()
        batch.backlog = Int(try fields.number() as UInt32)
        try readContent(tag: tag)
        return true
    }

    private func awaitMessage(until end: ContinuousClock.Instant) throws {
        try send(.consume, Self.ticket, queue, Self.consumerTag, [0], .long([]))
        try expect(.consumeOK)
        var early = try nextFrame(until: end)
        try send(.cancel, Self.consumerTag, [0])
        // A message may also arrive while the broker has not seen the cancellation yet.
        while true {
            var (method, fields) = try Self.method(in: early ?? requireFrame())
            early = nil
            guard method != .cancelOK else { return }
            guard method == .deliver, batch.messages.isEmpty else { throw ListingError.notAMQP }
            try fields.short()
            try readContent(tag: fields.number())
        }
    }

    /// Adds a message to the batch.
    ///
    /// An oversized one stays unacknowledged: a rejection would delete it, or put it back in front of the others.
    private func readContent(tag: UInt64) throws {
        let header = try requireFrame()
        guard header.kind == .header else { throw ListingError.notAMQP }
        var fields = AMQPFields(header.payload)
        let (size, id) = try fields.contentHeader()
        let fits = size <= QueueLocation.bodyLimit
        var body = Data()
        var remaining = size
        while remaining > 0 {
            let frame = try requireFrame()
            guard frame.kind == .body, frame.payload.count <= remaining else { throw ListingError.notAMQP }
            remaining -= UInt64(frame.payload.count)
            if fits { body.append(contentsOf: frame.payload) }
        }
        guard fits else { return batch.skipped.add(id.isEmpty ? nil : id, because: .oversized) }
        batch.messages.append(QueueMessage(id: id, receipt: "\(tag)", content: body.base64EncodedString()))
    }

    // MARK: Frames

    private func send(_ method: AMQPFrame.Method, _ arguments: [UInt8]...) throws {
        try stream.send(AMQPFrame(method, arguments).bytes)
    }

    @discardableResult
    private func expect(_ wanted: AMQPFrame.Method) throws -> AMQPFields {
        let (method, fields) = try nextMethod()
        guard method == wanted else { throw ListingError.notAMQP }
        return fields
    }

    private func nextMethod() throws -> (AMQPFrame.Method, AMQPFields) { try Self.method(in: requireFrame()) }

    /// Throws the reason if the broker closes the channel or the connection.
    private static func method(in frame: AMQPFrame) throws -> (AMQPFrame.Method, AMQPFields) {
        var fields = AMQPFields(frame.payload)
        guard frame.kind == .method, let method = AMQPFrame.Method(rawValue: try fields.number()) else {
            throw ListingError.notAMQP
        }
        guard method == .close || method == .closeChannel else { return (method, fields) }
        let code: UInt16 = try fields.number()
        let cause =
            switch (code, method) {
            case (403, .close): "refuses the login; check the secret's USER:PASSWORD"
            case (403, _), (405, _):
                "refuses access to the queue; allow the user to read it, with no exclusive consumer"
            case (404, _): "has no such queue; create it as a durable queue without auto-delete"
            case (530, _): "has no such virtual host for this user; check the URL and the user's permissions"
            case (540, _): "cannot hand out single messages of this queue; use a classic or quorum queue"
            default: "has closed the connection; see its log"
            }
        throw ListingError("the broker \(cause) (AMQP \(code))")
    }

    private func requireFrame() throws -> AMQPFrame {
        if let frame = try nextFrame(until: min(deadline, .now + Self.answerLimit)) { return frame }
        throw ListingError("the broker has not answered in time")
    }

    /// The next frame that is no heartbeat; nil if none is complete by `end`.
    private func nextFrame(until end: ContinuousClock.Instant) throws -> AMQPFrame? {
        while .now < end {
            if let frame = try AMQPFrame.take(from: &buffer) {
                if frame.kind != .heartbeat { return frame }
            } else {
                guard let bytes = try stream.receive(until: end) else { break }
                buffer += bytes
            }
        }
        return nil
    }
}
