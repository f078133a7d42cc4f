import HTTPServer
import NIOHTTP1
import Testing

@testable import WebAPI

/// What passes between a browser and the untrusted program of a workspace.
struct WorkspaceProxyTests {
    private let navigation = HTTPListener.Request(
        .GET,
        "/a//b/?c=%20",
        headers: [
            "Sec-Fetch-Dest": "document", "Accept-Encoding": "gzip", "Connection": "keep-alive",
            "Cookie": "__Host-godwit-workspace=s; _xsrf=x; godwit-session=t",
        ]
    )

    @Test func `The program gets the exact path, and none of Godwit's cookies`() throws {
        let lines = try ProxyRules.head(of: navigation, isSecure: true).split(separator: "\r\n").joined(separator: "|")
        #expect(
            lines
                == "GET /a//b/?c=%20 HTTP/1.0|Sec-Fetch-Dest: document|Cookie: _xsrf=x|X-Forwarded-Proto: https|Connection: close"
        )
    }

    @Test(arguments: [
        "", "SSH-2.0 200", "HTTP/1.1 101 Switching", "HTTP/1.1 200 OK|Content-Length: -1", "HTTP/1.1 200 OK|no colon",
        "HTTP/1.1 200 OK|Content-Length: 1|Content-Length: 2", "HTTP/1.1 200 OK|Transfer-Encoding: chunked",
        "HTTP/1.1 200 OK|Content-Length : 1",
    ])
    func `A response whose end is ambiguous is refused`(head: String) {
        #expect(throws: APIError.self) { try ProxyRules.reply(head.replacing("|", with: "\r\n"), to: navigation) }
    }

    @Test(arguments: [
        ("Set-Cookie: godwit-login=x; Domain=example.org", true), ("X-Accel-Redirect: /internal", true),
        ("Content-Disposition: attachment", false), ("Content-Encoding: gzip", false),
    ])
    func `Only pages get the script, and no header reaches beyond the origin`(
        header: String,
        injectsScript: Bool
    ) throws {
        let reply = try ProxyRules.reply(
            "HTTP/1.0 200 OK\r\nContent-Type: text/html\r\nContent-Length: 5\r\n" + header,
            to: navigation
        )
        let passed = ["set-cookie", "x-accel-redirect", "content-length"].filter(reply.headers.contains(name:))
        #expect(reply.injectsScript == injectsScript && passed == (injectsScript ? [] : ["content-length"]))
    }

    @Test(arguments: [("a", 59, true), ("b", 0, false), ("a", 61, false)])
    func `A ticket works once, at its host and in time`(host: String, seconds: Int, works: Bool) throws {
        var sessions = WorkspaceSessions()
        let (session, now) = (
            WorkspaceSessions.Session(credential: .owner, user: "ada", workspace: "a", host: "a", path: "/"),
            ContinuousClock.now
        )
        let ticket = try sessions.issue(.ticket, for: session, now: now)
        let uses = [WorkspaceSessions.Kind.cookie, .ticket, .ticket].map {
            sessions.session($0, ticket, at: host, now: now + .seconds(seconds)) != nil
        }
        #expect(uses == [false, works, false])
    }
}
