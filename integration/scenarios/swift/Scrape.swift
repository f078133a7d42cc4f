import ControlAPI
import Glibc
import LinuxSystem
import TLS

/// Scrapes a cluster with curl as Prometheus would; `workloads/scrape` has the commands.
struct Scrape: Scenario {
    static let name = "Scrape"
    /// No job runs.
    static let setup = ClusterSetup(unixUser: nil, enablesNetwork: false)
    static let promise =
        "one agent serves the metrics of the cluster and of every node over HTTPS, only to users whose certificates "
        + "are valid, and `status --check` follows the cluster's health"

    func run(_ run: ScenarioRun) async throws {
        let cluster = try await AgentCluster(run, count: 2, partitionTimeout: .seconds(120))
        let (first, second) = (cluster.agents[0], cluster.agents[1])
        let port = try AgentProcess.freePort()
        await first.use(programs: run.programs, settings: ["https.address=127.0.0.1", "https.port=\(port)"])
        await second.use(programs: run.programs, settings: ["metrics.enabled=true", "metrics.port=0"])
        try await cluster.start()
        try first.credentials("prometheus", .read).identity.save(to: run.folder + "/prometheus.pem")
        try first.credentials("ada", .admin).identity.save(to: run.folder + "/admin.pem")
        func script(_ part: String) async throws {
            let words = [
                "integration/fixtures/workloads/scrape", run.programs, run.folder, "\(first.host):\(first.port)",
                "\(port)",
                part,
            ]
            try await run.script(ProgramCommand("bash", words), within: .seconds(180))
        }
        try await script("healthy")
        try await second.end(SIGKILL)
        try await script("degraded")
    }
}
