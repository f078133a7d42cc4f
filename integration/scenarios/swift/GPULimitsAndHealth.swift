/// A scenario whose agents load stand-ins for NVIDIA's driver; they and the checks are in `python/gpu`.
protocol GPUScenario: PythonScenario {
    /// The cards of each node in GiB: `80,10+20` is a whole card, and one with two MIG slices.
    static var gpus: [String: String] { get }
}

extension GPUScenario {
    static var folder: String { "gpu" }
    static var layout: [String] { ["north:public"] }

    func prepareAgents(_ sites: ThreeSites) async throws {
        let nodes: [String] = Self.gpus.map { "\($0.key)=\($0.value)" }
        try await ScenarioNetwork.mustRun(
            "integration/harness/python/with-harness",
            ["python3", "-B", "integration/scenarios/python/gpu/stand_in.py", sites.run.folder] + nodes
        )
        let libraries = sites.run.folder + "/gpu-driver"
        for agent in sites.cluster.agents where Self.gpus[agent.name] != nil {
            let driver = "\(libraries)/\(agent.name)"
            await agent.add(
                variables: ["LD_LIBRARY_PATH=\(libraries)", "GODWIT_GPU_STAND_IN=\(driver)"],
                settings: ["gpus.cdiFolders=\(driver)/cdi"]
            )
        }
    }
}

/// What a node does with its GPUs.
struct GPULimitsAndHealth: GPUScenario {
    static let name = "GPULimitsAndHealth"
    static let promise = "a job's use of a stand-in GPU is shown and limited, and it leaves a device that fails"
    static let module = "limits_and_health"
    static let nodes = ["north1", "north3"]
    static let gpus = ["north3": "80,40,10+20"]
    static let python = ["integration/scenarios/python/web/tools", "python"]
    static let isLong = true
}
