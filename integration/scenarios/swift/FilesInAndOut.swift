import ClusterModel
import ControlAPI
import Glibc
import LinuxSystem
import TLS

/// Files, secrets and images reach jobs on any node, and their output leaves it; `workloads/files-in-and-out` types.
struct FilesInAndOut: Scenario {
    static let name = "FilesInAndOut"
    /// All nodes reach its server on the loopback interface, and its user ada begins without paths.
    static let setup = ClusterSetup(unixUser: nil, enablesNetwork: false)
    static let promise =
        "uploads, downloads that break off, templates and secrets reach a job, also after a move; output is stored, "
        + "also across a killed agent, or kept; images come from other nodes; scripts run among the node's programs; "
        + "`run -it` and `job edit` work"

    func run(_ run: ScenarioRun) async throws {
        let folder = run.folder + "/work"
        try FileSystem.createFolder(folder)
        let server = try ProcessRunner.spawn(
            ProgramCommand("python3", ["integration/fixtures/workloads/files.py", folder])
        )
        defer { kill(server, SIGKILL) }
        let address = try await run.eventually("the server for files") { try FileSystem.readLine(folder + "/address") }
        try FileSystem.replace(
            folder + "/registries.conf",
            with: "[[registry]]\nlocation = \"\(address)\"\ninsecure = true\n"
        )
        let skopeo = "#!/bin/sh\nexec skopeo --registries-conf '\(folder)/registries.conf' \"$@\"\n"
        try FileSystem.writeAtomically(skopeo, to: folder + "/skopeo", mode: 0o755)
        let settings = ["programs.skopeo=\(folder)/skopeo", "limits.disk=4GiB", "cluster.voterAfter=1h"]
        let cluster = try await AgentCluster(run, count: 3, partitionTimeout: .seconds(120), settings: settings)
        do { try await tell(cluster, in: folder) } catch {
            cluster.showLogs()
            throw error
        }
    }

    private func tell(_ cluster: AgentCluster, in folder: String) async throws {
        let (run, agents) = (cluster.run, cluster.agents)
        try await cluster.start()
        try agents[0].credentials("ada", .submit).identity.save(to: folder + "/ada.pem")
        // Not the leader, so that uploads are passed on.
        let (words, here) = (try cluster.admin.words(asking: agents[2]), "/proc/\(getpid())/cwd/")
        let variables = [
            "GODWIT=\(run.programs.hasPrefix("/") ? "" : here)\(run.programs)/godwit", "ADMIN=\(words[1])",
            "GODWIT_AGENT=\(words[3])", "ADA=\(folder)/ada.pem", "N3=\(await agents[2].pid ?? 0)",
            "STATE=\(agents[0].stateFolder)",
        ]
        func type(_ part: String) async throws {
            let script = here + "integration/fixtures/workloads/files-in-and-out"
            let command = ProgramCommand("env", variables + [script, part], workingDirectory: folder)
            try await run.script(command, within: .seconds(480))
        }
        try await type("first")
        try await agents[1].end(SIGKILL)
        try await agents[1].start()
        try await type("second")
    }
}
