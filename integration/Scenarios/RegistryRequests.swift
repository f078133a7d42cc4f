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

    func run(_ run: ScenarioRun) async throws {
        let (folder, here) = (run.folder + "/home", "/proc/\(getpid())/cwd/")
        try FileSystem.createFolder(folder)
        let agent = try AgentProcess(run)
        await agent.use(home: folder)
        try await agent.start()
        try agent.credentials("ada", .submit).identity.save(to: folder + "/ada.pem")
        let words = [
            "GODWIT=\(run.programs.hasPrefix("/") ? "" : here)\(run.programs)/godwit",
            "GODWIT_AGENT=\(agent.host):\(agent.port)", "GODWIT_IDENTITY=\(folder)/ada.pem",
            here + "integration/workloads/registry-requests",
        ]
        let command = ProgramCommand("env", words, workingDirectory: folder)
        let result = try await ProcessRunner.run(command, timeout: .seconds(240))
        try expectInTime(!result.hasTimedOut, "the commands did not end within 240 s: \(result.complaint)")
        try expect(result.isSuccess, "a command went wrong: \(result.complaint)")
    }
}
