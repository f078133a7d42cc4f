import ControlMessages
import HTTPClient
import LinuxSystem
import SwiftProtobuf
import Synchronization
import TLS
import WebMessages

/// Compares the answers of `godwit-web` with the manual's table of HTTP routes.
///
/// The web servers connect to the worker, which passes requests on to the leader.
struct RoutePermissions {
    /// A browser or program with one credential.
    struct Client {
        let name: String
        /// Nil when the credential is not valid for the API.
        var role: String?
        var url: String
        var headers: [String: String] = [:]
    }

    /// Bodies for the routes that check theirs before the caller's role; none of them can start a job.
    private static let bodies = [
        "POST /api/v1/checkpoints": "none",
        "POST /api/v1/function-plan": "kind: function",
        "POST /api/v1/functions": "kind: function",
        "POST /api/v1/graph": "name: none",
        "POST /api/v1/jobs": "name: none",
        "POST /api/v1/jobs/{job}/exec": #"{"command": ["true"]}"#,
        "POST /api/v1/plan": "name: none",
        "POST /api/v1/service-plan": "kind: service",
        "POST /api/v1/services": "kind: service",
        "POST /api/v1/services/{service}/scale": #"{"scale": {}}"#,
        "POST /api/v1/session": "none",
        "POST /ga4gh/tes/v1/tasks": #"{"executors": [{"image": "no image", "command": ["true"]}]}"#,
        "PUT /api/v1/files/{sha256}": "none",
    ]

    /// The beginnings of routes that need `admin` for this request, since its subject is not the caller's own.
    private static let needingOwnership = [
        "GET /api/v1/users/", "POST /api/v1/invitations", "POST /api/v1/checkpoints", "POST /api/v1/nodes/",
        "DELETE /api/v1/nodes/", "POST /api/v1/machine", "PUT /api/v1/machine", "DELETE /api/v1/machine",
    ]
    /// These report a missing subject before they call the method that checks the role.
    private static let lookingUpFirst = [
        "POST /api/v1/functions/{function}/calls", "POST /ga4gh/tes/v1/tasks/{id}:cancel",
    ]

    /// Such as `GET /api/v1/jobs/{job}`, with its callers.
    let rows: [(route: String, callers: [String])]
    private let cluster: AgentCluster
    private let stranger: Client

    /// Starts the shared server.
    init(_ cluster: AgentCluster) async throws {
        self.cluster = cluster
        let all = try Permissions.table("routes").map { ($0[0], $0[1].split(separator: ", ").map(String.init)) }
        try expect(!all.isEmpty, "the manual has no routes")
        let signOut = "DELETE /api/v1/session"
        rows = all.filter { $0.0 != signOut } + all.filter { $0.0 == signOut }
        let port = try AgentProcess.freePort()
        stranger = Client(name: "no credential", url: "http://127.0.0.1:\(port)")
        let options = ["--url", stranger.url, "--ca", cluster.run.folder + "/ca/ca.crt"]
        _ = try await startServer(on: port, options, printing: "serving ")
    }

    /// Signs in those callers that a web server can know, and adds clients without a complete credential.
    func clients(for callers: [Caller]) async throws -> [Client] {
        var clients = [stranger]
        for caller in callers { if let client = try await client(for: caller) { clients.append(client) } }
        let cookie = clients.last { $0.headers["Cookie"] != nil }?.headers.filter { $0.key == "Cookie" }
        return [Client(name: "a cookie without its key", url: stranger.url, headers: cookie ?? [:])] + clients
    }

    /// Requests the routes, and describes each wrong answer.
    ///
    /// Paths name objects that do not exist, so most requests that are let in end with 400 or 404.
    func differences(for client: Client, in share: (Int) -> Bool) async throws -> [String] {
        var wrong: [String] = []
        for (number, (route, callers)) in rows.enumerated() where share(number) {
            let answer = try await send(route, Self.bodies[route], as: client)
            try expectInTime(![503, 504].contains(answer.status), "\(route), \(client.name): \(answer.text)")
            let isLetIn =
                answer.status < 500 && ![401, 403, 405].contains(answer.status)
                && !(answer.status == 404 && answer.text.contains("no such path"))
            let isRight = Self.refusal(of: route, callers, for: client).map { $0 == answer.status } ?? isLetIn
            if !isRight { wrong.append("\(route), \(client.name): \(answer.status) \(answer.text.prefix(300))") }
        }
        return wrong
    }

    /// The expected status; nil when the request must be let in.
    private static func refusal(of route: String, _ callers: [String], for client: Client) -> Int? {
        if callers.contains("anyone") { return nil }
        guard let role = client.role else { return 401 }
        // This request names no host, which is reported before the role is checked.
        if route == "POST /api/v1/route-sessions" { return 400 }
        guard callers.contains(role) else { return role == "read" && lookingUpFirst.contains(route) ? 404 : 403 }
        if route == "POST /api/v1/tokens", client.name.hasPrefix(Caller.job) { return 403 }
        return role != "admin" && needingOwnership.contains(where: route.hasPrefix) ? 403 : nil
    }

    /// Waits until the API and TES answer a caller with this status.
    func awaitStatus(_ status: Int, for caller: Caller) async throws {
        guard let client = try await client(for: caller) else { throw Broken("\(caller.name) cannot use the API") }
        for route in ["GET /api/v1/jobs", "GET /ga4gh/tes/v1/service-info"] {
            try await cluster.run.eventually("status \(status) of \(route) for \(caller.name)") {
                let answer = try await send(route, nil, as: client)
                guard answer.status == status else { throw NotYet("it is \(answer.status)") }
            }
        }
    }

    private func client(for caller: Caller) async throws -> Client? {
        var client = Client(name: caller.name, role: AccessRole(role: caller.group)?.rawValue, url: stranger.url)
        switch caller.web {
        case nil: return nil
        case .bearer(let token):
            client.headers = ["Authorization": "Bearer \(token)"]
            return client
        case .cookie(let token): return try await signIn(client, with: token)
        case .ownServer:
            let port = try AgentProcess.freePort()
            let file = "\(cluster.run.folder)/web-\(port).pem"
            try caller.identity.save(to: file)
            let token = try await startServer(on: port, ["--local", "--identity", file], printing: "#token=")
            client.url = "http://127.0.0.1:\(port)"
            return try await signIn(client, with: token)
        }
    }

    private func signIn(_ client: Client, with token: String) async throws -> Client {
        let answer = try await send("POST /api/v1/session", #"{"token": "\#(token)"}"#, as: client)
        try expect(answer.isSuccess, "\(client.name) cannot sign in: \(answer.text)")
        var client = client
        client.headers["Cookie"] = answer.headers["set-cookie"].map { String($0.prefix { $0 != ";" }) }
        client.headers["Godwit-Session-Key"] = try WireSession(jsonString: answer.text).sessionKey
        return client
    }

    /// Waits until the server prints some words, and returns the rest of their line.
    private func startServer(on port: Int, _ options: [String], printing words: String) async throws -> String {
        let worker = cluster.agents[1]
        let common = [
            "--listen", "127.0.0.1:\(port)", "--agent", "\(worker.host):\(worker.port)", "--pages", "agents/web",
        ]
        let log = try cluster.run.serve(
            "web-\(port)",
            ProgramCommand(cluster.run.programs + "/godwit-web", common + options)
        )
        return try await cluster.run.eventually("the start of godwit-web") {
            let text = try FileSystem.readText(log)
            guard let range = text.firstRange(of: words) else { throw NotYet(text) }
            return String(text[range.upperBound...].prefix { $0 != "\n" })
        }
    }

    private func send(_ route: String, _ body: String?, as client: Client) async throws -> HTTPResponse {
        let parts = route.split { "{}".contains($0) }.enumerated().map { index, part in
            index.isMultiple(of: 2) ? part : ["generation", "number"].contains(part) ? "1" : "none"
        }
        let words = parts.joined().split(separator: " ")
        var request = HTTPRequest(String(words[0]), client.url + words[1], headers: client.headers, body: body)
        request.isDirect = true
        // A stream may never end, so it is read up to its first event.
        let received = Mutex<HTTPResponse?>(nil)
        request.sink = { head, bytes in
            received.withLock { answer in
                answer = answer ?? head
                answer?.body += bytes
                return head.headers["content-type"] != "text/event-stream" || answer?.text.contains("data: ") != true
            }
        }
        do {
            let answer = try await CurlClient.shared.send(request)
            return received.withLock(\.self) ?? answer
        } catch {
            guard var answer = received.withLock(\.self) else { throw error }
            // A refusal that takes over a second comes as an event.
            if let problem = answer.text.firstMatch(of: /event: problem\ndata: (.*)/) {
                answer.status = Int(try WireProblemDetails(jsonString: String(problem.1)).status)
            }
            return answer
        }
    }
}
