import Foundation
import Functions
import HTTPClient
import JobModel
import Synchronization
import Testing

@testable import Triggers

/// The clients of AMQP and SQS against scripted servers; the scenario `MessageQueues` has real ones.
struct QueueClientTests {
    /// Answers each method of the client from a script, in pieces of a given size.
    private final class Broker: ByteStream {
        var answers: [AMQPFrame.Method: [[UInt8]]] = [
            .startOK: [AMQPFrame(.tune, [[0, 0], .number(4096 as UInt32), [0, 0]]).bytes],
            .open: [AMQPFrame(.openOK).bytes], .openChannel: [AMQPFrame(.openChannelOK).bytes],
            .qos: [AMQPFrame(.qosOK).bytes],
        ]
        var pieceSize = 1000
        private(set) var methods: [AMQPFrame.Method] = []
        private(set) var acknowledged: [UInt64] = []
        private var unread = AMQPFrame(.start).bytes[...]

        func send(_ bytes: [UInt8]) {
            var rest = bytes
            while let frame = try? AMQPFrame.take(from: &rest) {
                var fields = AMQPFields(frame.payload)
                guard let method = (try? fields.number()).flatMap(AMQPFrame.Method.init) else { continue }
                methods.append(method)
                if method == .ack, let tag: UInt64 = try? fields.number() { acknowledged.append(tag) }
                if answers[method]?.isEmpty == false { unread += answers[method]?.removeFirst() ?? [] }
            }
        }

        func receive(until deadline: ContinuousClock.Instant) -> [UInt8]? {
            defer { unread = unread.dropFirst(pieceSize) }
            return unread.isEmpty ? nil : Array(unread.prefix(pieceSize))
        }

        func connect() throws -> AMQPClient {
            try AMQPClient(self, to: #require(QueueLocation(text: "amqp://broker/q")), user: "ada", password: "word")
        }
    }

    private static let heartbeat = AMQPFrame(kind: .heartbeat, channel: 0, payload: []).bytes
    private static let empty = AMQPFrame(.getEmpty).bytes

    /// A header with a content type, headers, a priority and an ID, and then the body.
    private static func content(_ id: String, size: Int) -> [UInt8] {
        let header: [[UInt8]] = [
            [0, 60, 0, 0], .number(UInt64(size)), [0xA8, 0x80], .short("a/b".utf8), .long([1, 2, 3]), [9],
            .short(id.utf8),
        ]
        let parts = stride(from: 0, to: size, by: 4000).flatMap {
            AMQPFrame(kind: .body, channel: 1, payload: .init(repeating: 120, count: min(4000, size - $0))).bytes
        }
        return AMQPFrame(kind: .header, channel: 1, payload: Array(header.joined())).bytes + heartbeat + parts
    }

    private static func fetched(_ tag: UInt64, _ id: String, size: Int = 3, left: UInt32) -> [UInt8] {
        AMQPFrame(.getOK, [.number(tag), [0, 0, 0], .number(left)]).bytes + content(id, size: size)
    }

    @Test(arguments: [61, 100_000])
    func `An oversized message is passed over, and neither acknowledged nor rejected`(pieceSize: Int) throws {
        let broker = Broker()
        broker.pieceSize = pieceSize
        broker.answers[.get] = [
            Self.fetched(1, "large", size: QueueLocation.bodyLimit + 1, left: 9), Self.fetched(2, "a", left: 8),
            Self.fetched(3, "b", size: 0, left: 7),
        ]
        broker.answers[.declare] = [AMQPFrame(.declareOK, [[0], .number(12 as UInt32)]).bytes]
        let client = try broker.connect()
        let batch = try client.exchange(acknowledging: [], taking: 2, waiting: .seconds(600))
        #expect(batch.messages.map { "\($0.id) \($0.content)" } == ["a eHh4", "b "])
        #expect(batch.backlog == 7)
        #expect(broker.acknowledged == [])
        let next = try client.exchange(acknowledging: batch.messages.map(\.receipt), taking: 0, waiting: .zero)
        #expect(broker.acknowledged == [2, 3])
        #expect(next.backlog == 12)
        #expect(next.skipped.groups.flatMap(\.names) == ["large"])
    }

    @Test(arguments: [AMQPFrame.Method.consume.rawValue, AMQPFrame.Method.cancel.rawValue])
    func `A subscription ends with its first message, also one that crosses the cancellation`(after: UInt32) throws {
        let broker = Broker()
        let delivery = AMQPFrame(.deliver, [[0], .number(5 as UInt64)]).bytes + Self.content("a", size: 3)
        let isEarly = after == AMQPFrame.Method.consume.rawValue
        broker.answers[.get] = [Self.empty]
        broker.answers[.consume] = [AMQPFrame(.consumeOK).bytes + (isEarly ? delivery : [])]
        broker.answers[.cancel] = [(isEarly ? [] : delivery) + AMQPFrame(.cancelOK).bytes]
        let batch = try broker.connect().exchange(acknowledging: [], taking: 4, waiting: .seconds(600))
        #expect(batch.messages == [QueueMessage(id: "a", receipt: "5", content: "eHh4")])
        #expect(broker.methods.suffix(3) == [.get, .consume, .cancel])
    }

    @Test func `A refusal names the remedy, and does not quote the broker`() throws {
        let broker = Broker()
        broker.answers[.get] = [AMQPFrame(.closeChannel, [.number(404 as UInt16), .short("Jane".utf8)]).bytes]
        let client = try broker.connect()
        let error = #expect(throws: ListingError.self) {
            try client.exchange(acknowledging: [], taking: 1, waiting: .zero)
        }
        #expect(error?.description.contains("no such queue") == true)
        #expect(error?.description.contains("Jane") == false)
    }

    @Test(arguments: UInt64(1)...4)
    func `Damaged answers end in an error or in a message within the limit`(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        var errorCount = 0
        for _ in 0..<200 {
            var answer = Self.fetched(1, "a", left: 0)
            answer[Int.random(in: answer.indices, using: &random)] = .random(in: 0...255, using: &random)
            let broker = Broker()
            broker.answers[.get] = [answer]
            let client = try broker.connect()
            do {
                let batch = try client.exchange(acknowledging: [], taking: 1, waiting: .zero)
                #expect(batch.messages.map(\.size) == [.bytes(3)])
            } catch is ListingError {
                errorCount += 1
            }
        }
        #expect(errorCount > 0)
    }

    // MARK: SQS

    private final class Server: HTTPClient {
        let answers: Mutex<[String]>
        let requests = Mutex<[HTTPRequest]>([])
        let status: Int

        init(status: Int = 200, _ answers: String...) {
            self.answers = Mutex(answers)
            self.status = status
        }

        func send(_ request: HTTPRequest) -> HTTPResponse {
            requests.withLock { $0.append(request) }
            return HTTPResponse(
                status: status,
                body: Array(answers.withLock { $0.isEmpty ? "" : $0.removeFirst() }.utf8)
            )
        }

        func queue(_ host: String = "sqs.invalid") throws -> SQSQueue {
            let secret = Array("AWS_ACCESS_KEY_ID=a\nAWS_SECRET_ACCESS_KEY=b\nAWS_REGION=own-1".utf8)
            return try SQSQueue(#require(QueueLocation(text: "https://\(host)/1/q")), secret: secret, through: self)
        }
    }

    @Test func `SQS gets deletions in tens, and keeps an oversized message`() async throws {
        let large = String(repeating: "x", count: QueueLocation.bodyLimit + 1)
        let messages = [("large", large), ("a", "xxx")].map {
            #"{"MessageId": "\#($0)", "ReceiptHandle": "r-\#($0)", "Body": "\#($1)"}"#
        }
        let server = Server(
            "{}",
            "{}",
            #"{"Messages": [\#(messages.joined(separator: ","))]}"#,
            #"{"Attributes": {"ApproximateNumberOfMessages": "40"}}"#
        )
        let batch = try await server.queue().exchange(acknowledging: (1...11).map { "r\($0)" }, taking: 64)
        #expect(batch.messages == [QueueMessage(id: "a", receipt: "r-a", content: "eHh4")])
        #expect(batch.skipped.groups.flatMap(\.names) == ["large"])
        #expect(batch.backlog == 40)
        let bodies = server.requests.withLock { $0.compactMap(\.body) }
        #expect(bodies.map { $0.ranges(of: "ReceiptHandle").count } == [10, 1, 0, 0])
        #expect(bodies[2].contains(#""MaxNumberOfMessages":10"#))
    }

    @Test(arguments: [
        ("sqs.eu-west-1.amazonaws.com", "eu-west-1"), ("vpce-1.sqs.us-east-2.vpce.amazonaws.com", "us-east-2"),
        ("sqs.example.org", "own-1"),
    ])
    func `The region is that of an AWS host, and otherwise that of the secret`(
        host: String,
        region: String
    ) async throws {
        let server = Server("{}")
        _ = try await server.queue(host).exchange(acknowledging: [], taking: 1)
        #expect(server.requests.withLock { $0.map(\.signature?.scope) } == ["\(region):sqs"])
    }

    @Test func `An error of SQS is named without its message`() async throws {
        let server = Server(status: 400, #"{"__type": "com.amazonaws.sqs#QueueDoesNotExist", "message": "Jane"}"#)
        let error = await #expect(throws: ListingError.self) {
            try await server.queue().exchange(acknowledging: [], taking: 1)
        }
        #expect(error?.description.contains("400 (QueueDoesNotExist)") == true)
        #expect(error?.description.contains("Jane") == false)
    }
}
