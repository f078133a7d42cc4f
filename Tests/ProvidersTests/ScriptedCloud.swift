import HTTPClient
import ClusterModel
import FoundationEssentials
import LinuxSystem
import Providers
import Synchronization
import Testing

/// A cloud whose answers are written beforehand; a request out of order, or one that never comes, fails the test.
final class ScriptedCloud: HTTPClient {
    /// A text that the request must have in its method, URL or body, and what it gets.
    typealias Step = (wanted: String, outcome: Result<HTTPResponse, HTTPError>)

    static let machine = MachineIdentity(clusterID: "home-1", name: "small-1", token: "0123456789abcdef")
    static let timeouts = CloudTimeouts(retryDelays: [.zero, .zero])
    static let identity = "-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQg\n"

    private let state: Mutex<(steps: [Step], requests: [HTTPRequest])>

    init(_ steps: [Step]) { state = Mutex((steps, [])) }

    var requests: [HTTPRequest] { state.withLock { $0.requests } }
    var isPlayed: Bool { state.withLock { $0.steps.isEmpty } }

    static func step(_ wanted: String, _ status: Int, _ body: String = "", headers: [String: String] = [:]) -> Step {
        (wanted, .success(HTTPResponse(status: status, headers: headers, body: Array(body.utf8))))
    }

    static func lost(_ wanted: String) -> Step { (wanted, .failure(HTTPError(.uncertain, "no answer"))) }

    func send(_ request: HTTPRequest) throws(HTTPError) -> HTTPResponse {
        let step = state.withLock { state in
            state.requests.append(request)
            return state.steps.isEmpty ? nil : state.steps.removeFirst()
        }
        let text = "\(request.method) \(request.url) \(request.body ?? "")"
        guard let step, text.contains(step.wanted) else {
            Issue.record("expected \(step?.wanted ?? "nothing"), got \(text.prefix(200))")
            throw HTTPError(.uncertain, "not in the script")
        }
        return try step.outcome.get()
    }
}

/// Expects an error of a kind that has these words.
@discardableResult
func expectFailure(
    _ kind: ProviderError.Kind,
    saying words: String,
    sourceLocation: SourceLocation = #_sourceLocation,
    _ body: () async throws -> Void
) async -> String {
    do {
        try await body()
        Issue.record("it has not failed", sourceLocation: sourceLocation)
        return ""
    } catch {
        #expect((error as? ProviderError)?.kind == kind, "\(error)", sourceLocation: sourceLocation)
        #expect("\(error)".contains(words), "\(error)", sourceLocation: sourceLocation)
        return "\(error)"
    }
}

/// A file that goes with its last user.
final class CredentialFile: Sendable {
    let path = FileManager.default.temporaryDirectory.appending(path: "godwit-credentials-\(UUID())").path

    init(_ text: String, mode: UInt32 = 0o600) throws { try write(text, mode: mode) }
    deinit { try? FileSystem.removeAll(path) }

    func write(_ text: String, mode: UInt32 = 0o600) throws {
        try FileSystem.writeAtomically(text, to: path, mode: mode)
        try FileManager.default.setAttributes([.posixPermissions: mode], ofItemAtPath: path)
    }
}

/// Reads settings, each on a line of its own, as the agent does.
func readSettings<Value>(
    _ pairs: KeyValuePairs<String, String>,
    keys: [String],
    _ make: (DocumentMapping, inout DocumentReader) -> Value?
) -> (value: Value?, problems: [String]) {
    let entries = zip(1..., pairs).map { line, pair in
        let place = SourcePosition(line: line, column: 1)
        let value = DocumentNode(content: .scalar(text: pair.value, isQuoted: false), position: place)
        return (key: DocumentKey(text: pair.key, position: place), value: value)
    }
    var reader = DocumentReader(keys: ["kind"] + keys)
    let root = DocumentNode(content: .mapping(entries), position: SourcePosition(line: 1, column: 1))
    let value = reader.mapping(root, path: "").flatMap { make($0, &reader) }
    return (value, reader.problems.map(\.description))
}
