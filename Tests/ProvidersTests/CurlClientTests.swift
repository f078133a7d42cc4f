import HTTPClient
import Testing

@Suite(.timeLimit(.minutes(2)))
struct CurlClientTests {
    private func direct(_ url: String, headers: [String: String] = [:]) -> HTTPRequest {
        var request = HTTPRequest("GET", url, headers: headers)
        request.isDirect = true
        return request
    }

    private func expectError(
        _ kind: HTTPError.Kind,
        saying text: String,
        sourceLocation: SourceLocation = #_sourceLocation,
        _ body: () async throws -> Void
    ) async {
        let error = await #expect(throws: HTTPError.self, sourceLocation: sourceLocation) { try await body() }
        guard let error else { return }
        #expect(error.kind == kind && error.description.contains(text), "\(error)", sourceLocation: sourceLocation)
    }

    @Test func aRedirectIsAnAnswer() async throws {
        let server = try LoopbackServer { _ in LoopbackServer.answer(302, "moved", header: "Location:  /other ") }
        let answer = try await CurlClient().send(direct(server.url, headers: ["X-Word": "one"]))
        #expect(answer.status == 302 && answer.headers["location"] == "/other" && answer.body == Array("moved".utf8))
        #expect(server.heads.map { $0.contains("X-Word: one") } == [true])
    }

    @Test func aLongAnswerIsCutOff() async throws {
        let server = try LoopbackServer { _ in LoopbackServer.answer(200, String(repeating: "a", count: 5000)) }
        await expectError(.uncertain, saying: "more than 4096 bytes") {
            _ = try await CurlClient(responseLimitBytes: 4096).send(direct(server.url))
        }
        #expect(try await CurlClient(responseLimitBytes: 8192).send(direct(server.url)).body.count == 5000)
    }

    @Test func silenceEnds() async throws {
        let server = try LoopbackServer { _ in nil }
        await expectError(.uncertain, saying: "\(server.url) has not answered in time") {
            _ = try await CurlClient(timeLimit: .milliseconds(200)).send(direct(server.url + "/path"))
        }
    }

    @Test func onlyHTTPIsSpoken() async throws {
        let file = try CredentialFile("text")
        await expectError(.refused, saying: "not an http or https URL") {
            _ = try await CurlClient().send(direct("file://\(file.path)"))
        }
    }

    @Test func aHeaderCannotAddAnother() async throws {
        let server = try LoopbackServer { _ in LoopbackServer.answer(200) }
        await expectError(.refused, saying: "the header X-Word") {
            _ = try await CurlClient().send(direct(server.url, headers: ["X-Word": "one\r\nX-Other: two"]))
        }
        #expect(server.heads == [])
    }

    @Test func requestsBeyondTheLimitWaitUntilOneIsCancelled() async throws {
        let server = try LoopbackServer { $0.hasPrefix("GET /silent") ? nil : LoopbackServer.answer(200) }
        let client = CurlClient(timeLimit: .seconds(600), threadLimit: 1)
        let first = Task { try await client.send(direct(server.url + "/silent")) }
        for await _ in server.arrivals { break }
        let second = Task { try await client.send(direct(server.url + "/second")) }
        // Another client is not held up; meanwhile the second would have come, were it not waiting.
        for _ in 0..<20 { _ = try await CurlClient().send(direct(server.url + "/other")) }
        #expect(!server.heads.contains { $0.contains("/second") })
        first.cancel()
        await expectError(.uncertain, saying: "cancelled") { _ = try await first.value }
        for await _ in server.departures { break }
        #expect(try await second.value.status == 200)
    }

    @Test func manyRequestsAreAllAnswered() async throws {
        let server = try LoopbackServer { LoopbackServer.answer(200, String($0.split(separator: " ")[1])) }
        let client = CurlClient()
        try await withThrowingTaskGroup { group in
            for number in 0..<200 {
                group.addTask {
                    let answer = try await client.send(direct("\(server.url)/\(number)"))
                    #expect(answer.body == Array("/\(number)".utf8))
                }
            }
            try await group.waitForAll()
        }
    }
}
