import JobFile
import JobModel
import Testing

struct QueueTriggerTests {
    private static let file = FunctionFileTests.plain.with("trigger", ["queue": "amqp://broker/q", "login": "l"])

    private func parse(_ document: Sketch) throws(DocumentProblems) -> JobSpecification {
        try JobSpecificationParser.parse(document.node, folder: "/home", now: .epoch)
    }

    @Test(arguments: [
        ("amqp://broker/q", "http://broker:5672", ["q"]),
        ("amqps://[::1]/%2F/a%20b", "https://[::1]:5671", ["/", "a b"]),
        ("amqps://broker:1/lab/q", "https://broker:1", ["lab", "q"]),
        ("https://sqs.invalid/12/q.fifo", "https://sqs.invalid", ["12", "q.fifo"]),
    ])
    func `A URL names its server and its queue`(url: String, endpoint: String, path: [String]) throws {
        let location = try #require(QueueLocation(text: url))
        #expect(location.endpoint == endpoint)
        #expect(location.path == path.map { Array($0.utf8) })
    }

    @Test(arguments: [
        "amqp://ada:word@broker/q", "amqp://broker", "amqp://broker/", "amqp:///q", "amqp://broker/a/b/c",
        "amqp://broker/q?word", "amqp://broker/%+1", "amqp://broker/a%", "amqp://broker/a b", "kafka://broker/q",
        "https://sqs.invalid/q", "amqp://broker:99999/q", "amqp://broker/" + String(repeating: "q", count: 256),
    ])
    func `A wrong URL is refused without being quoted`(url: String) {
        let trigger: Sketch = ["queue": Sketch(stringLiteral: url), "login": "l"]
        let error = #expect(throws: DocumentProblems.self) { try parse(Self.file.with("trigger", trigger)) }
        #expect(error?.problems.map(\.path) == ["trigger.queue"])
        #expect("\(error?.problems ?? [])".contains("word") == false)
    }

    @Test func `Keys that do not apply to a queue are refused`() {
        let cases: [(Sketch, String)] = [
            (Self.file.with("trigger", ["queue": "amqp://broker/q"]), "trigger.login"),
            (Self.file.with("trigger", ["queue": "amqp://b/q", "login": "l", "existing": "skip"]), "trigger.existing"),
            (Self.file.with("batch", ["files": 2, "wait": "1s"]), "batch"),
        ]
        for (document, path) in cases {
            let error = #expect(throws: DocumentProblems.self) { try parse(document) }
            #expect(error?.problems.map(\.path) == [path])
        }
    }

    @Test func `The body of a message is private, also an empty one`() throws {
        let inputs = [("a", ""), ("b", "eA==")].map { name, content in
            var input = FunctionCall.Input(name: name, size: .zero)
            input.content = content
            return input
        }
        let call = try parse(Self.file).call(FunctionCall(inputs: inputs))
        var copy = call
        copy.sensitiveFields = ["", "", "", ""]
        #expect(copy.files.call?.inputs.map(\.content) == ["", ""])
        copy.sensitiveFields = call.sensitiveFields
        #expect(copy == call)
    }
}
