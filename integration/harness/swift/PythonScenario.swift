import ClusterModel
import ControlAPI
import LinuxSystem
import TLS

/// A scenario whose checks are a Python module; its first node has the ingress and the CA's key.
protocol PythonScenario: SitesScenario {
    static var module: String { get }
    /// The folder of `integration/scenarios/python` that has the module.
    static var folder: String { get }
    /// The command that runs Python.
    static var python: [String] { get }
    /// Words `section.key=value` for single nodes.
    static var ownSettings: [String: [String]] { get }
    /// How long all checks may take.
    static var timeLimit: Duration { get }
    /// Runs before the agents start.
    func prepareAgents(_ sites: ThreeSites) async throws
    /// Runs when the agents are one cluster, before the checks.
    func prepare(_ sites: ThreeSites) async throws
}

extension PythonScenario {
    static var layout: [String] { ["north:public", "south:nat"] }
    /// The Python harness enables the network, and allows paths where a check asks for that.
    static var setup: ClusterSetup { ClusterSetup(unixUser: nil, enablesNetwork: false) }
    static var folder: String { "services" }
    static var python: [String] { ["python3"] }
    static var ownSettings: [String: [String]] { [:] }
    static var timeLimit: Duration { .seconds(isBenchmark ? 3600 : 600) }

    /// Lists the checks, or runs them if further words describe a cluster.
    static var command: [String] {
        let harness = "integration/harness/python"
        return ["\(harness)/with-harness"] + python + ["-B", "\(harness)/run_scenario.py", "\(folder).\(module)"]
    }

    func prepareAgents(_ sites: ThreeSites) async throws {}
    func prepare(_ sites: ThreeSites) async throws {}

    func tell(_ sites: ThreeSites) async throws {
        let (run, first) = (sites.run, sites.cluster.agents[0])
        try first.authority.save(to: run.folder + "/ca")
        try first.credentials(ClusterSetup.administrator, .admin).identity.save(to: run.folder + "/administrator.pem")
        for user in [ClusterSetup.user, "ada"] {
            try first.credentials(user, .submit).identity.save(to: "\(run.folder)/\(user).pem")
        }
        let ingress = ["ingress.http=80", "ingress.https=443", "identity.issuer=\(run.folder)/ca"]
        for agent in sites.cluster.agents {
            let settings = Self.ownSettings[agent.name, default: []] + (agent === first ? ingress : [])
            await agent.use(programs: run.programs, settings: settings)
        }
        try await prepareAgents(sites)
        try await sites.start()
        try await prepare(sites)

        let seed = ProcessRunner.environmentVariable("GODWIT_SEED") ?? "\(run.options.seed)"
        var words = ["GODWIT_SITES=\(ThreeSites.label)", "GODWIT_SEED=\(seed)", "GODWIT_INTEGRATION=\(ownProgram)"]
        words += Self.command + [run.programs, run.folder]
        for agent in sites.cluster.agents { words.append("\(agent.name)=\(agent.host)=\(await agent.pid ?? 0)") }
        try await run.runChecks(ProgramCommand("env", words), within: Self.timeLimit)
    }
}

extension ScenarioRun {
    /// Runs a program of the Python harness, and takes its exit status as the verdict.
    func runChecks(_ command: ProgramCommand, within limit: Duration) async throws {
        let result = try await ProcessRunner.run(command, timeout: limit)
        for line in result.outputText.split(separator: "\n") { note(String(line)) }
        try expectInTime(!result.hasTimedOut, "the checks did not end")
        try expectInTime(result.exit != .exited(code: Verdict.late.rawValue), result.errorText)
        try expect(result.isSuccess, result.errorText)
    }
}
