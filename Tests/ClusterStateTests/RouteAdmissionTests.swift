import ClusterState
import JobModel
import Testing

/// Who may use a route with a login.
struct RouteAdmissionTests {
    private static let owner = UserID(rawValue: "olga")
    private static let lab = AccountID(rawValue: "lab")
    private var bench = Bench()
    private var count = 0

    init() {
        var options = ServiceRoute.Options()
        options.login = .init(users: [UserID(rawValue: "nina")], accounts: [Self.lab])
        apply(options)
        setMembers(["max"])
    }

    private mutating func apply(_ options: ServiceRoute.Options) {
        var settings = ServiceSettings()
        settings.port = 8080
        settings.routes = [.http(host: "a.test", path: "/app", certificate: .cluster, options: options)]
        let job = Bench.specification("app") { $0.service = settings }
        count += 1
        let submission = Submission(id: Bench.id(count), specification: job, submitter: Self.owner, time: Bench.at(0))
        bench.apply(.service(.applyService(submission)))
    }

    private mutating func setMembers(_ names: [String]) {
        let account = ShareAccount(name: Self.lab, members: names.map(UserID.init(rawValue:)))
        bench.apply(.share(.setAccountShare(account, by: Bench.user, time: Bench.at(1))))
    }

    private mutating func token(of name: String, _ role: UserRole = .submit) -> String {
        count += 1
        let hash = String(String(repeating: "\(count)f", count: 32).prefix(64))
        let user = UserID(rawValue: name)
        let key = UserKey(hash: hash, kind: .token, user: user, role: role, created: Bench.at(1), expires: Bench.at(99))
        bench.apply(.user(.createKey(key)))
        return hash
    }

    private func paths(_ hash: String, on host: String = "a.test", at time: Double = 2) -> [String]? {
        bench.state.routeAdmission(ofKey: hash, on: host, at: Bench.at(time))?.paths
    }

    @Test mutating func `The owner, named users and members are admitted, and nobody else`() {
        for name in ["olga", "nina", "max"] {
            let key = token(of: name)
            #expect(paths(key) == ["/app"], "\(name)")
            #expect(paths(key, on: "b.test") == [])
        }
        for (name, role) in [("eve", UserRole.submit), ("root", .admin), ("lab", .submit), ("nina", .read)] {
            let key = token(of: name, role)
            #expect(paths(key) == [], "\(name)")
        }
    }

    @Test mutating func `Access ends with the membership and with the key`() {
        let max = token(of: "max")
        let nina = token(of: "nina")
        setMembers(["other"])
        #expect(paths(max) == [])
        #expect(paths(nina, at: 100) == nil)
        bench.apply(.user(.revokeKey(id: UserKey.id(of: nina), by: Bench.user, time: Bench.at(2))))
        #expect(paths(nina) == nil)
    }

    @Test mutating func `A route stays protected while an instance of the protected version exists`() throws {
        bench.apply(.service(.addInstance(service: Bench.id(1), index: 1, version: 1, node: nil, time: Bench.at(1))))
        apply(ServiceRoute.Options())
        var service = try #require(bench.state.service(Bench.id(1)))
        #expect(service.servedRoutes.map(\.options.isProtected) == [true])
        service.instances = []
        #expect(service.servedRoutes.map(\.options.isProtected) == [false])
    }
}
