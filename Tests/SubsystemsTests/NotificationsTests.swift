import JobModel
import ClusterState
import HTTPClient
import Replication
import Synchronization
import Testing

@testable import AgentTestSupport
@testable import Notifications

/// Tries and their ends; the scenario `DayCommands` has a real server and a program for mail.
@Suite(.timeLimit(.minutes(5)))
struct NotificationsTests {
    private final class Server: HTTPClient {
        let statuses: Mutex<[Int]>

        init(_ statuses: [Int]) { self.statuses = Mutex(statuses) }

        func send(_ request: HTTPRequest) async throws(HTTPError) -> HTTPResponse {
            HTTPResponse(status: statuses.withLock { $0.removeFirst() })
        }
    }

    @Test(arguments: [
        ("https://a.invalid/", [503, 204], "was sent"), ("https://a.invalid/", [404], "given up: the server answered"),
        ("https://a.invalid/", [429, 500], "given up: the server answered"), ("https://b.invalid/", [], "not allowed"),
    ])
    func `A call is tried until it is sent or given up`(allowed: String, statuses: [Int], words: String) async throws {
        let (bench, server) = (try await Bench.started(), Server(statuses))
        var (job, rules) = (Bench.specification(), NotifyRules())
        (job.notify, rules.urls) = (.init(url: "https://a.invalid/token"), [allowed])
        let id = try await bench.running(job)
        bench.host.end(bench.key(id), .exited(code: 0))
        try await bench.until(id, "it has ended") { !$0.pendingNotifications.isEmpty }
        let notifier = Notifier(rules, sendmail: "/absent", http: server)
        let service = NotificationService(replica: bench.replica, notifier: notifier, retryDelays: [.zero]) {
            bench.time.now
        }
        let running = Task { try await service.run() }
        defer { running.cancel() }
        try await bench.until(id, "it is settled") { $0.pendingNotifications.isEmpty }
        let last = try await bench.replica.decisions(of: id, after: 0, limit: 100).last?.decision.sentence ?? ""
        #expect(last.contains(words) && !last.contains("token"), "\(last)")
        let unasked = server.statuses.withLock { $0 }
        #expect(unasked.isEmpty)
        await bench.stop()
    }

    @Test func `What a user wrote stays text in a mail and in a chat`() {
        let text = "a \u{1B}[2J\u{7} <!channel> <https://a.invalid|b> & @all [c](https://a.invalid)\r\n\u{202E}d"
        #expect(
            NotificationText.line(text)
                == #"a \u001b[2J\u0007 <!channel> <https://a.invalid|b> & @all [c](https://a.invalid)\u000d\n\u202ed"#
        )
        let chat = NotificationText.forChat(text)
        #expect(chat.contains("&lt;!channel&gt; &lt;https://a.invalid|b&gt; &amp; @\u{200B}all [c]\u{200B}(https"))
        #expect(NotificationText.line(String(repeating: "\u{FC}", count: 9999)).utf8.count <= 998)
    }

    @Test(arguments: [
        ("https://a.invalid/hooks", true), ("https://a.invalid/hooks/x?y=..", true),
        ("https://a.invalid/hooks-2", false),
        ("https://a.invalid/hooks/../admin", false), ("https://a.invalid/hooks/%2E%2e/admin", false),
        ("https://b.invalid/x", true), ("https://b.invalid.evil.invalid/", false),
        ("https://b.invalid:1@c.invalid", false),
    ])
    func `Only URLs below those of administrators are allowed`(url: String, isAllowed: Bool) {
        var rules = NotifyRules()
        rules.urls = ["https://a.invalid/hooks", "https://b.invalid"]
        let isTaken = NotifyRules.isURL(url) && rules.refusal(of: .init(url: url), by: .url) == nil
        #expect(isTaken == isAllowed)
    }

    @Test(arguments: [
        "-f@example.org", "a@example.org\nBcc: b", "a@b@example.org", "a@example.org, b@example.org", "a",
    ])
    func `An address is one address`(text: String) { #expect(!NotifyRules.isAddress(text)) }
}
