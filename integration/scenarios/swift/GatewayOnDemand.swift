import ClusterModel
import LinuxSystem
import TLS

/// One permanent gateway that runs no jobs, and a further site that has only machine classes.
struct GatewayOnDemand: Scenario {
    static let name = "GatewayOnDemand"
    static let setup = ClusterSetup(usesInvitations: false)
    static let isLong = true
    static let promise =
        "a site's gateway starts for its first worker, runs no job and stops after its last; a site that is off is no "
        + "problem, and comes back for the next job"

    func run(_ run: ScenarioRun) async throws {
        let network = try await ScenarioNetwork.make(count: 1)
        try await network.makeBridges()
        let authority = try CertificateAuthority.create(cluster: ClusterID(rawValue: "scenario"), now: WallClock.now())
        try authority.save(to: run.folder + "/ca")
        let provider = """
            {kind: local, folder: \(run.folder)\(ScenarioRun.machines), bridge: br0, subnet: \(network.subnet).0/24,
             range: \(network.subnet).100-\(network.subnet).199,
             settings: [cluster.partitionTimeout=120s, checkpoints.minimumFree=1MiB]}
            """
        var membership = AgentMembership(
            authority: authority,
            seed: nil,
            partitionTimeout: .seconds(120),
            place: network.place(1)
        )
        membership.role = .gateway
        membership.settings =
            try await AgentCluster.scaling(run, authority: run.folder + "/ca", providers: ["local": provider])
        let agent = try AgentProcess(run, name: "n1", membership: membership)
        let cluster = AgentCluster(run, agents: [agent], network: network)
        do {
            try await cluster.start()
            try await tell(run, cluster, agent)
        } catch {
            run.note((try? await cluster.admin.godwit("scale explain", asking: agent).text) ?? "")
            cluster.showLogs()
            throw error
        }
    }

    private func tell(_ run: ScenarioRun, _ cluster: AgentCluster, _ agent: AgentProcess) async throws {
        let root = try await run.makeRoot()
        let common = "--provider local --site far --cpus 1 --memory 1GiB --maximum 1 --boot 3s --idle 2s"
        try await cluster.admin.done("scale set door --gateway \(common)", asking: agent)
        try await cluster.admin.done("scale set burst \(common)", asking: agent)
        for (name, powers) in [("first", []), ("second", ["suspended"]), ("third", ["suspended"])] {
            if name == "second" { try await cluster.admin.done("scale set burst --suspend", asking: agent) }
            let job = "{name: \(name), image: {rootfsArchive: \(root)}, command: [/ends], resources: {cpus: 1}}"
            try FileSystem.replace(run.folder + "/job.yaml", with: job)
            try await cluster.done("job submit \(run.folder)/job.yaml", asking: agent)
            let shown = try await cluster.expectWords("completed", from: "job show \(name)", asking: agent)
            try expect(shown.contains("burst-1"), "the job has not run on the worker: \(shown)")
            try await cluster.expectMachines(powers, of: "burst", asking: agent)
            try await cluster.expectMachines(powers, of: "door", asking: agent)
            // Longer than a silent site takes to count as cut off.
            try await Task.sleep(for: .seconds(8))
            let status = try await cluster.admin.godwit("status", asking: agent).text
            try expect(!status.contains("cut off"), "a site that is off is reported: \(status)")
        }
        try await cluster.admin.done("scale set burst --maximum 0", asking: agent)
        try await cluster.admin.done("scale set door --maximum 0", asking: agent)
        for name in ["burst", "door"] { try await cluster.expectMachines([], of: name, asking: agent) }
    }
}
