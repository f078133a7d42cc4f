import ControlAPI
import Glibc
import LinuxSystem
import TLS

/// Counts what skopeo and the agent ask of a registry; `workloads/registry-requests` has the commands.
struct RegistryRequests: Scenario {
    static let name = "RegistryRequests"
    static let isLong = true
    static let promise =
        "an image that has not changed costs one HEAD request, and a node's copy is used when the registry answers "
        + "with 429 or 5xx"

    func run(_ run: ScenarioRun) async throws { try await run.runWithRegistry("registry-requests") }
}

/// Restricts registries and requires signatures; `workloads/trusted-images` has the commands.
struct TrustedImages: Scenario {
    static let name = "TrustedImages"
    static let promise =
        "only images that a rule allows run, with a valid OpenPGP or sigstore signature where it requires one; neither "
        + "the cache nor an upload gets around that"

    func run(_ run: ScenarioRun) async throws { try await run.runWithRegistry("trusted-images") }
}

extension ScenarioRun {
    /// Runs a script of `workloads` as the user ada, in the home folder of a new agent.
    fileprivate func runWithRegistry(_ script: String) async throws {
        let (folder, here) = (self.folder + "/home", "/proc/\(getpid())/cwd/")
        try FileSystem.createFolder(folder)
        let agent = try AgentProcess(self)
        await agent.use(home: folder)
        try await agent.start()
        try agent.credentials("ada", .submit).identity.save(to: folder + "/ada.pem")
        try agent.credentials("admin", .admin).identity.save(to: folder + "/admin.pem")
        let words = [
            "GODWIT=\(programs.hasPrefix("/") ? "" : here)\(programs)/godwit",
            "GODWIT_AGENT=\(agent.host):\(agent.port)", "GODWIT_IDENTITY=\(folder)/ada.pem",
            here + "integration/fixtures/workloads/\(script)",
        ]
        let command = ProgramCommand("env", words, workingDirectory: folder)
        let result = try await ProcessRunner.run(command, timeout: .seconds(240))
        try expectInTime(!result.hasTimedOut, "the commands did not end within 240 s: \(result.errorMessage)")
        try expect(result.isSuccess, "a command went wrong: \(result.errorMessage)")
    }
}
