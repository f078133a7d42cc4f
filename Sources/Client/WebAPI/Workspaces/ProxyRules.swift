import HTTPServer
import NIOCore
import NIOHTTP1

/// Filters and rewrites HTTP traffic between browsers and workspaces (interactive apps such as notebooks).
///
/// A workspace's program is untrusted.
enum ProxyRules {
    /// The first segment of the paths that the proxy answers itself.
    static let reservedPath = ".godwit"
    /// A script that is appended to each page to report activity.
    ///
    /// Only the browser can distinguish user input from polling.
    static let script = #"<script type="module" src="/\#(reservedPath)/workspace-tab.js"></script>"#
    static let headLimitBytes = 32 << 10

    private static let hopByHop: Set = [
        "connection", "keep-alive", "te", "trailer", "transfer-encoding", "upgrade", "expect", "proxy-authorization",
        "proxy-authenticate", "proxy-connection",
    ]
    /// Response headers whose effect goes beyond one origin, or that a reverse proxy in front would obey.
    private static let blockedHeaders = [
        "clear-site-data", "alt-svc", "strict-transport-security", "x-accel-", "x-sendfile",
    ]

    /// Whether the browser loads a page into a tab.
    static func isNavigation(_ request: Request) -> Bool {
        request.method == .GET && request.headers["sec-fetch-dest"] == ["document"]
    }

    static func isWebSocket(_ request: Request) -> Bool {
        request.method == .GET && request.headers["upgrade"].map { $0.lowercased() } == ["websocket"]
    }

    /// Whether a request is same-origin or a navigation.
    ///
    /// `SameSite` cookies are not enough, because browsers treat all workspaces as one site.
    static func isAllowed(_ request: Request, origin: String) -> Bool {
        request.headers["origin"].allSatisfy { $0 == origin }
            && (isNavigation(request)
                || request.headers["sec-fetch-site"].allSatisfy(["same-origin", "none"].contains))
    }

    static func cookies(of request: Request) -> [Substring] {
        request.headers["cookie"].flatMap { $0.split(separator: ";") }.map { $0.drop { $0 == " " } }
    }

    private static func isGodwitCookie(_ text: some StringProtocol) -> Bool {
        text.hasPrefix("godwit-") || text.hasPrefix("__Host-godwit-")
    }

    /// The request head to send to the program.
    ///
    /// Plain requests use HTTP/1.0, so that the response is never chunked.
    static func head(of request: Request, isSecure: Bool) throws -> String {
        guard !request.headers.contains(name: "transfer-encoding") else {
            throw APIError(.lengthRequired, "a request to a workspace needs a Content-Length")
        }
        var dropped = hopByHop.union(["cookie", "x-forwarded-proto"])
        // The script cannot be appended to a compressed page.
        if isNavigation(request) { dropped.insert("accept-encoding") }
        var lines = ["\(request.method.rawValue) \(request.target) HTTP/1.\(isWebSocket(request) ? 1 : 0)"]
        lines += request.headers.filter { !dropped.contains($0.name.lowercased()) }.map { "\($0.name): \($0.value)" }
        let kept = cookies(of: request).filter { !isGodwitCookie($0) }
        if !kept.isEmpty { lines.append("Cookie: " + kept.joined(separator: "; ")) }
        lines.append("X-Forwarded-Proto: \(isSecure ? "https" : "http")")
        lines += isWebSocket(request) ? ["Connection: Upgrade", "Upgrade: websocket"] : ["Connection: close"]
        return lines.joined(separator: "\r\n") + "\r\n\r\n"
    }

    /// The head of a program's response, as the browser gets it.
    struct Reply {
        var status: HTTPResponseStatus
        var headers = HTTPHeaders()
        /// The length of the program's body; nil if it ends with the connection.
        var length: Int?
        /// Whether ``ProxyRules/script`` follows the body.
        var injectsScript = false
    }

    /// Parses and filters a response's status line and headers, given without the final empty line.
    static func reply(_ text: String, to request: Request) throws -> Reply {
        let invalid = APIError(.badGateway, "the workspace's program sent an invalid response")
        let lines = text.split(separator: "\r\n")
        let words = lines.first?.split(separator: " ") ?? []
        guard words.count > 1, words[0].hasPrefix("HTTP/1."), let code = Int(words[1]),
            (200..<600).contains(code) || code == 101 && isWebSocket(request)
        else { throw invalid }
        var reply = Reply(status: HTTPResponseStatus(statusCode: code))
        for line in lines.dropFirst() {
            guard let colon = line.firstIndex(of: ":"), line[..<colon].utf8.allSatisfy({ (0x21...0x7E).contains($0) })
            else { throw invalid }
            let name = line[..<colon].lowercased()
            let value = line[colon...].dropFirst().drop(while: \.isWhitespace)
            switch name {
            case "content-length":
                guard let length = Int(value), length >= 0, reply.length ?? length == length else { throw invalid }
                reply.length = length
            case "transfer-encoding" where !isWebSocket(request): throw invalid
            case "set-cookie" where isGodwitCookie(value): break
            case _ where hopByHop.contains(name) || blockedHeaders.contains(where: name.hasPrefix): break
            default: reply.headers.add(name: name, value: String(value))
            }
        }
        if code == 101 {
            reply.headers.add(contentsOf: [("connection", "Upgrade"), ("upgrade", "websocket")])
            reply.length = nil
            return reply
        }
        // Drop the body of a refused WebSocket handshake: it may be chunked, and no browser shows it.
        if isWebSocket(request) || [204, 304].contains(code) { reply.length = 0 }
        // A HEAD response must have no body, but without a length the HTTP server would send a terminating chunk.
        if request.method == .HEAD { reply.length = reply.length ?? 0 }
        reply.injectsScript = code == 200 && isNavigation(request) && isPlainPage(reply.headers)
        if let length = reply.length, !reply.injectsScript {
            reply.headers.add(name: "content-length", value: "\(length)")
        }
        if request.method == .HEAD { reply.length = 0 }
        // Forbid caching, because loading the page must reach the proxy in order to resume a sleeping workspace.
        if reply.injectsScript { reply.headers.replaceOrAdd(name: "cache-control", value: "no-store") }
        reply.headers.add(name: "content-security-policy", value: "frame-ancestors 'self'")
        for name in ["cross-origin-opener-policy", "cross-origin-resource-policy", "referrer-policy"] {
            reply.headers.replaceOrAdd(name: name, value: "same-origin")
        }
        return reply
    }

    private static func isPlainPage(_ headers: HTTPHeaders) -> Bool {
        headers.first(name: "content-type")?.hasPrefix("text/html") == true
            && !["content-encoding", "content-disposition"].contains(where: headers.contains(name:))
    }
}
