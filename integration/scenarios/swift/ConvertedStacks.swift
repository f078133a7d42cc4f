/// Applications in the files of Compose, Kubernetes and Marathon.
struct ConvertedStacks: PythonScenario {
    static let name = "ConvertedStacks"
    static let promise =
        "a converted application gets its mounted files, keeps what it writes through updates, and runs its init "
        + "containers and sidecars"
    static let module = "converted_stacks"
    static let nodes = ServiceFailures.nodes
    static let settings = ServiceFailures.settings
    static let ownSettings = ServiceFailures.ownSettings
    static let isLong = true

    func prepareAgents(_ sites: ThreeSites) async throws {
        for agent in sites.cluster.agents { await agent.use(home: agent.folder + "/home") }
    }
}
