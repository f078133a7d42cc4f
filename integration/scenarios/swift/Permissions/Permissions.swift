import ClusterModel
import LinuxSystem
import TLS

/// The manual's tables of methods and routes, tried with every role and kind of credential.
///
/// Unit tests generate both tables from the declarations, so a new method or route is tried without a change here.
struct Permissions: Scenario {
    static let name = "Permissions"
    /// No job runs, and the agents reach the login provider on the loopback interface.
    static let setup = ClusterSetup(unixUser: nil, enablesNetwork: false)
    static let promise =
        "each role and kind of credential opens the RPC methods and HTTP routes that the manual says and no others, "
        + "and one that has ended opens none"

    /// Without it, routes and forwarded calls are divided among the credentials of each role, as the seed decides.
    var isExhaustive = false

    func run(_ run: ScenarioRun) async throws {
        let cluster = try await AgentCluster(
            run,
            count: 2,
            partitionTimeout: .seconds(120),
            settings: ["cluster.voterAfter=1h", "identity.issuer=\(run.folder)/ca"]
        )
        try cluster.agents[0].authority.save(to: run.folder + "/ca")
        try await cluster.start()
        try await cluster.admin.done("access rate 100000", asking: cluster.agents[0])
        let issuer = try await CallerIssuer(cluster)
        let callers = try await issuer.users() + issuer.others()
        let methods = try MethodPermissions(cluster)
        let routes = try await RoutePermissions(cluster)

        var wrong: [String] = []
        for (caller, share) in zip(callers, shares(of: callers.map(\.group), seed: run.options.seed)) {
            wrong += try await methods.differences(for: caller, forwarding: share)
        }
        run.note("\(methods.rows.count) methods with \(callers.count) credentials")
        for (caller, command) in try await issuer.revocable() {
            try await routes.awaitStatus(200, for: caller)
            try await cluster.admin.done(command, asking: cluster.agents[0])
            try await routes.awaitStatus(401, for: caller)
            try await methods.awaitRefusal(of: caller)
        }
        let clients = try await routes.clients(for: callers)
        for (client, share) in zip(clients, shares(of: clients.map(\.role), seed: run.options.seed)) {
            wrong += try await routes.differences(for: client, in: share)
        }
        run.note("\(routes.rows.count) routes with \(clients.count) credentials")
        try expect(wrong.isEmpty, "\(wrong.count) answers differ from the manual:\n" + wrong.joined(separator: "\n"))
    }

    /// For each caller, which row numbers it tries; the callers of one group together try all.
    private func shares(of groups: [String?], seed: UInt64) -> [(Int) -> Bool] {
        groups.indices.map { caller in
            let members = groups.indices.filter { groups[$0] == groups[caller] }
            let offset = Int(seed % UInt64(members.count))
            return { row in isExhaustive || members[(row + offset) % members.count] == caller }
        }
    }

    /// The cells of the table on a page of the reference, without backticks.
    static func table(_ page: String) throws -> [[String]] {
        try FileSystem.readText("agents/docs/reference/\(page).md").split(separator: "\n")
            .filter { $0.hasPrefix("| `") }
            .map { $0.filter { $0 != "`" }.split(separator: "|").map { String($0.dropFirst().dropLast()) } }
    }
}

/// The same with every combination.
struct AllPermissions: Scenario {
    static let name = "AllPermissions"
    static let setup = Permissions.setup
    static let promise = "that of Permissions, with every credential on every route and forwarded call"
    static let isLong = true

    func run(_ run: ScenarioRun) async throws { try await Permissions(isExhaustive: true).run(run) }
}

extension ScenarioRun {
    /// Starts a server, and returns the path of its output.
    ///
    /// Its arguments must name the scenario's folder, so that it ends with the scenario.
    @discardableResult
    func serve(_ name: String, _ command: ProgramCommand) throws -> String {
        let path = "\(folder)/\(name).log"
        let log = try FileSystem.create(path, mode: 0o600)
        _ = try ProcessRunner.spawn(command, standardOutput: log.rawValue, standardError: log.rawValue)
        return path
    }
}
