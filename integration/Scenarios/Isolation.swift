/// The jobs of users who are no administrators, while `privacy` is enforced.
struct Isolation: ServiceScenario {
    static let name = "Isolation"
    static let promise = "users' containers are not root on their node, and are held to their disk and logs"
    static let folder = "isolation"
    static let module = "containers"
    static let layout = ["north:public"]
    static let nodes = ["north3"]
    static let settings = ["containerLogs.userLimit=1MiB"]
}

/// Isolated containers of several accounts on several nodes.
struct IsolatedNetworks: ServiceScenario {
    static let name = "IsolatedNetworks"
    static let promise =
        "users' containers reach only their account and the internet, know only their owner's names, and migrate"
    static let folder = "isolation"
    static let module = "networks"
    static let layout = Isolation.layout
    static let nodes = ServiceFailures.nodes
    static let settings = [AgentCluster.votesSoon]
    static let ownSettings = ServiceFailures.ownSettings
    static let isLong = true
}

/// The cost of isolation for the start of a container.
struct IsolationBenchmark: ServiceScenario {
    static let name = "IsolationBenchmark"
    static let promise = "none; it measures the start of containers with and without isolation when it is named"
    static let folder = "isolation"
    static let module = "start"
    static let layout = Isolation.layout
    static let nodes = ["north3"]
    static let needsWholeMachine = true
    static let isBenchmark = true
}
