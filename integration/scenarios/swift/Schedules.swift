import ControlAPI
import LinuxSystem
import TLS

/// Schedules, workflows and arrays on an agent that is alone, as a user types the commands.
struct Schedules: Scenario {
    static let name = "Schedules"
    static let isLong = true
    static let promise =
        "an edited schedule overwrites no output; a workflow runs on a schedule and by hand; a skipped job raises no "
        + "alarm, and a restart repeats what follows; ranges of tasks; a revoked user's schedule is held; "
        + "Chronos' `parents`; a removed secret"

    func run(_ run: ScenarioRun) async throws {
        let (folder, agent) = (run.folder + "/work", try AgentProcess(run))
        try run.makeUserFolder(folder)
        try await agent.start()
        for (user, role) in [(ClusterSetup.user, AccessRole.submit), ("admin", .admin), ("ada", .admin)] {
            try agent.credentials(user, role).identity.save(to: "\(folder)/\(user).pem")
        }
        let words = ["integration/fixtures/workloads/schedules", run.programs, folder, "\(agent.host):\(agent.port)"]
        try await run.script(ProgramCommand("bash", words), within: .seconds(120))
    }
}
