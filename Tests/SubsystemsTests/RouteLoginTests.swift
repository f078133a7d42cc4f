import ClusterState
import HTTPServer
import JobModel
import NIOHTTP1
import Synchronization
import TLS
import Testing

@testable import HAProxy
@testable import Ingress
@testable import IngressAccess
@testable import JobRules

/// How an ingress node signs browsers in, and when it stops admitting them.
struct RouteLoginTests {
    private static let owner = UserID(rawValue: "olga")
    private static let ada = UserID(rawValue: "ada")

    /// The clock, and what the cluster answers about the one key that it knows.
    private final class Cluster: Sendable {
        struct Facts {
            var now = Timestamp(seconds: 1000)
            var paths = ["/"]
            var isReachable = true
        }

        let facts = Mutex(Facts())

        func advance(_ seconds: Int) { facts.withLock { $0.now = $0.now + .seconds(seconds) } }
    }

    private let cluster: Cluster
    private let key: TokenKey
    private let logins: RouteLogins
    private let stream: ClientStream

    init() async throws {
        let cluster = Cluster()
        let key = try TokenKey.random()
        self.cluster = cluster
        self.key = key
        let logins = RouteLogins(now: { cluster.facts.withLock { $0.now } }) { hash, _ in
            let facts = cluster.facts.withLock { $0 }
            guard facts.isReachable else { throw CancellationError() }
            return hash == key.hash ? RouteAdmission(user: Self.ada, owner: Self.owner, paths: facts.paths) : nil
        }
        self.logins = logins
        var options = ServiceRoute.Options()
        options.login = .init(users: [Self.ada])
        var settings = ServiceSettings()
        settings.routes = [.http(host: "a.test", path: "/", certificate: .cluster, options: options)]
        let specification = JobSpecification(name: "a", kind: .batch, image: .rootFolder(path: "/r"))
        let record = JobRecord(
            Submission(id: JobID(rawValue: "a"), specification: specification, submitter: Self.owner, time: .epoch)
        )
        let view = ServiceView(record: record, settings: settings, status: ServiceStatus(), instances: [])
        let services = [ServiceEndpoints(view, secrets: SecretTable())]
        await logins.follow(services)
        let pool = ProxyConfiguration(services, certificates: [:]).routes[0].poolName
        stream = ClientStream(connection: "192.0.2.1:4000", pool: pool)
    }

    private func session(host: String = "a.test", owner: UserID = Self.owner, key: TokenKey? = nil) throws -> String {
        let secret = try RoutePass.secret()
        let challenge = try RoutePass.challenge(of: secret)
        let now = cluster.facts.withLock { $0.now }
        let pass = try RoutePass.issue(for: host, of: owner, challenge: challenge, by: key ?? self.key, now: now)
        return RoutePass.session(pass: pass, secret: secret)
    }

    /// The streams among `open` that one pass closes.
    private func closed(among open: Set<ClientStream>) async -> Set<ClientStream> {
        var closed = Set<ClientStream>()
        await logins.closeEndedSessions { select in
            closed.formUnion(open.filter(select))
            return open
        }
        return closed
    }

    @Test func `A session holds for one host, owner, key and secret, and for twelve hours`() async throws {
        let good = try session()
        #expect(await logins.admit(good, to: stream) == Self.ada)
        let parts = good.split(separator: ".")
        let bad = try [
            session(host: "b.test"), session(owner: Self.ada), session(key: .random()), "",
            "\(parts[0]).\(parts[1]).\(RoutePass.secret())", "\(parts[0]).4000000000.\(parts[2])",
        ]
        for session in bad { #expect(await logins.admit(session, to: stream) == nil) }
        cluster.advance(12 * 3600)
        #expect(await logins.admit(good, to: stream) == nil)
    }

    @Test func `Without an answer of the cluster, the last one holds for a minute`() async throws {
        let session = try session()
        #expect(await logins.admit(session, to: stream) == Self.ada)
        cluster.facts.withLock { $0.isReachable = false }
        cluster.advance(59)
        #expect(await logins.admit(session, to: stream) == Self.ada)
        cluster.advance(1)
        #expect(await logins.admit(session, to: stream) == nil)
    }

    @Test func `Open requests are closed when their user loses access, or if nobody has checked them`() async throws {
        let unknown = ClientStream(connection: "192.0.2.1:4001", pool: stream.pool)
        let unprotected = ClientStream(connection: "192.0.2.1:4002", pool: "s-b")
        _ = await logins.admit(try session(), to: stream)
        cluster.advance(600)
        #expect(await closed(among: [stream, unknown, unprotected]) == [unknown])
        cluster.facts.withLock { $0.paths = [] }
        cluster.advance(5)
        #expect(await closed(among: [stream, unprotected]) == [stream])
    }

    @Test func `Only the browser that began a sign-in can end it, and it returns to its page`() async throws {
        let pages = LoginPages(logins: logins, loginURL: "https://web.test")
        func get(_ target: String, cookie: Substring = "") async -> HTTPListener.Response {
            let headers: HTTPHeaders = [
                "host": "a.test:8443", "accept": "text/html", "cookie": String(cookie),
                LoginExchange.poolHeader: stream.pool,
            ]
            return await pages.respond(to: .init(.GET, target, headers: headers))
        }
        let away = await get("//other.test/x?y")
        let name = try #require(away.headers.first(name: "location")).trimmingPrefix("https://web.test/#/workspaces/")
        let signIn = try #require(RouteSignIn(String(name)))
        let now = cluster.facts.withLock { $0.now }
        let pass = try RoutePass.issue(for: signIn.host, of: Self.owner, challenge: signIn.challenge, by: key, now: now)
        #expect(await get("/.godwit/enter?\(pass)").status == .forbidden)
        let pending = try #require(away.headers.first(name: "set-cookie")).prefix { $0 != ";" }
        let back = await get("/.godwit/enter?\(pass)", cookie: pending)
        #expect(back.headers["location"] == ["https://a.test:8443//other.test/x?y"])
        let cookie = try #require(back.headers.first(name: "set-cookie")).prefix { $0 != ";" }
        #expect(await logins.admit(String(cookie.trimmingPrefix(RouteSignIn.cookie + "=")), to: stream) == Self.ada)
    }
}
