import FoundationEssentials
import Functions
import HTTPClient
import JobModel

/// A queue of SQS, read with its JSON protocol.
actor SQSQueue: QueueConnection {
    /// The parameters of all three actions; SQS capitalises their names.
    private struct Request: Encodable {
        var queueUrl = ""
        var maxNumberOfMessages: Int?
        var waitTimeSeconds: Int?
        var visibilityTimeout: Int?
        var attributeNames: [String]?
        var entries: [[String: String]]?

        enum CodingKeys: String, CodingKey {
            case queueUrl = "QueueUrl", maxNumberOfMessages = "MaxNumberOfMessages", waitTimeSeconds = "WaitTimeSeconds"
            case visibilityTimeout = "VisibilityTimeout", attributeNames = "AttributeNames", entries = "Entries"
        }
    }

    private struct Reply: Decodable {
        struct Message: Decodable {
            var id: String
            var receipt: String
            var body: String

            enum CodingKeys: String, CodingKey { case id = "MessageId", receipt = "ReceiptHandle", body = "Body" }
        }

        var messages: [Message]?
        var attributes: [String: String]?
        var errorType: String?

        enum CodingKeys: String, CodingKey {
            case messages = "Messages", attributes = "Attributes", errorType = "__type"
        }
    }

    /// The most messages that SQS receives or deletes in one request.
    private static let batchLimit = 10
    /// Ten messages of 1 MiB with every character escaped, so that oversized ones cannot make a reply fail.
    static let replyLimit = 64 << 20
    /// A message need stay hidden only until its call is committed, whatever the queue's own timeout is.
    private static let visibilitySeconds = 30
    /// Each request is billed, so the backlog is asked for at most this often.
    private static let backlogInterval = Duration.seconds(4)
    /// An oversized message that has not returned for this long has probably been removed.
    private static let oversizedMemory = Duration.seconds(300)
    private static let backlogAttribute = "ApproximateNumberOfMessages"

    private let location: QueueLocation
    private let http: any HTTPClient
    private let key: AWSKey
    private let region: String
    private var backlog = 0
    private var nextCount = ContinuousClock.now
    /// When each oversized message was last received, by ID.
    private var oversized: [String: ContinuousClock.Instant] = [:]

    /// The secret has the same lines as one for S3.
    init(_ location: QueueLocation, secret: [UInt8], through http: any HTTPClient) throws {
        let values = AWSKey.variables(in: secret)
        let labels = URLParts(location.url)?.authority.split(separator: ".") ?? []
        let isAWS = labels.contains("amazonaws") || labels.last == "aws"
        let regionOfHost = isAWS ? labels.drop { $0 != "sqs" && $0 != "sqs-fips" }.dropFirst().first : nil
        region = regionOfHost.map(String.init) ?? values["AWS_REGION"] ?? values["AWS_DEFAULT_REGION"] ?? "us-east-1"
        guard let key = AWSKey(variables: values), isDNSLabel(region) else {
            throw ListingError(
                "the secret in `trigger.login` needs the lines AWS_ACCESS_KEY_ID=... and AWS_SECRET_ACCESS_KEY=..., "
                    + "and may have one such as AWS_REGION=eu-west-1"
            )
        }
        self.location = location
        self.http = http
        self.key = key
    }

    func exchange(acknowledging receipts: [String], taking count: Int) async throws -> QueueBatch {
        for first in stride(from: 0, to: receipts.count, by: Self.batchLimit) {
            let entries = receipts[first...].prefix(Self.batchLimit).enumerated().map {
                ["Id": "\($0.offset)", "ReceiptHandle": $0.element]
            }
            // A message whose entry fails is delivered again, and is then recognised by its ID.
            try await send("DeleteMessageBatch", Request(entries: entries))
        }
        var batch = QueueBatch()
        if count > 0 { batch.messages = try await receive(min(count, Self.batchLimit)) }
        if count > 0, batch.messages.isEmpty {
            backlog = 0
        } else if nextCount <= .now {
            let reply = try await send("GetQueueAttributes", Request(attributeNames: [Self.backlogAttribute]))
            guard let counted = reply.attributes?[Self.backlogAttribute].flatMap({ UInt32($0) }) else { throw notSQS }
            backlog = Int(counted)
            nextCount = .now + Self.backlogInterval
        } else {
            backlog = max(0, backlog - batch.messages.count)
        }
        batch.backlog = backlog
        oversized = oversized.filter { $0.value + Self.oversizedMemory > .now }
        for id in oversized.keys.sorted() { batch.skipped.add(id, because: .oversized) }
        return batch
    }

    /// Does nothing, because unacknowledged messages become visible again by themselves.
    func close() {}

    private func receive(_ count: Int) async throws -> [QueueMessage] {
        let request = Request(
            maxNumberOfMessages: count,
            waitTimeSeconds: Int(QueueBatch.waitLimit.inSeconds),
            visibilityTimeout: Self.visibilitySeconds
        )
        var messages: [QueueMessage] = []
        for message in try await send("ReceiveMessage", request).messages?.prefix(count) ?? [] {
            // SQS allows 100 and 1024 characters.
            guard message.id.utf8.count <= 255, message.receipt.utf8.count <= 4096 else { throw notSQS }
            if message.body.utf8.count <= QueueLocation.bodyLimit {
                let content = Data(message.body.utf8).base64EncodedString()
                messages.append(QueueMessage(id: message.id, receipt: message.receipt, content: content))
            } else if oversized.count < 1000 || oversized[message.id] != nil {
                oversized[message.id] = .now
            }
        }
        return messages
    }

    @discardableResult
    private func send(_ action: String, _ parameters: Request) async throws -> Reply {
        var parameters = parameters
        parameters.queueUrl = location.url
        let body = String(decoding: try JSONEncoder().encode(parameters), as: UTF8.self)
        var request = HTTPRequest("POST", location.endpoint + "/", body: body)
        request.headers = ["Content-Type": "application/x-amz-json-1.0", "X-Amz-Target": "AmazonSQS.\(action)"]
        request.headers["X-Amz-Security-Token"] = key.sessionToken
        request.signature = .init(scope: "\(region):sqs", key: key.id, secret: key.secret)
        let response = try await http.send(request)
        let reply = try? JSONDecoder().decode(Reply.self, from: Data(response.body))
        guard response.isSuccess else {
            // Only the error's name is shown, because its message may quote the request.
            let name = reply?.errorType?.split(separator: "#").last?.prefix(80).filter { $0.isASCII && $0.isLetter }
            let remedy =
                response.status < 500
                ? "; check the queue's URL, the key, and that it may use sqs:\(action.replacing("Batch", with: ""))"
                : ""
            throw ListingError("SQS answers with status \(response.status)\(name.map { " (\($0))" } ?? "")\(remedy)")
        }
        guard let reply else { throw notSQS }
        return reply
    }

    private var notSQS: ListingError { ListingError("the server does not answer like SQS; check the queue's URL") }
}
