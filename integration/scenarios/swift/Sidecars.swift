/// Jobs and services with several containers, and instances with volumes of their own.
struct Sidecars: PythonScenario {
    static let name = "Sidecars"
    static let promise =
        "init containers and sidecars keep their order and the job's limits, also when an agent is killed, and each "
        + "instance keeps its volume"
    static let module = "sidecars"
    static let nodes = ServiceFailures.nodes
    static let settings = [AgentCluster.votesSoon]
    static let ownSettings = ServiceFailures.ownSettings
    static let isLong = true
    static let timeLimit = Duration.seconds(900)

    func prepareAgents(_ sites: ThreeSites) async throws {
        for agent in sites.cluster.agents { await agent.use(home: agent.folder + "/home") }
    }
}
