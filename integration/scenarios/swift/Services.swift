/// Services are created, updated and removed under load.
struct ServiceUpdates: PythonScenario {
    static let name = "ServiceUpdates"
    static let isLong = true
    static let promise =
        "a service is reached by host name, path, TLS and TCP; an update loses no request; a bad version is rolled back"
    static let module = "updates"
    static let nodes = ["north1", "north3", "south1", "south3"]
    static let settings = [AgentCluster.votesSoon]
}

/// Each part that a request depends on fails in turn.
struct ServiceFailures: PythonScenario {
    static let name = "ServiceFailures"
    static let promise =
        "a service outlasts the loss of an instance, its proxy, an agent, the leader and a node, and a drain keeps "
        + "its memory and connections"
    static let module = "failures"
    static let nodes = ["north1", "north2", "north3"]
    static let settings = [AgentCluster.votesSoon, "cluster.partitionTimeout=10s"]
    static let ownSettings = ["north2": ["limits.schedulesJobs=true"]]
}

/// Other systems' files, and the keys and commands that the short scenarios leave out.
struct ServiceFeatures: PythonScenario {
    static let name = "ServiceFeatures"
    static let promise =
        "other systems' files become services that answer; a version keeps its image; a changed secret starts an "
        + "update, also under a new leader"
    static let module = "features"
    static let nodes = ServiceFailures.nodes
    static let settings = ServiceFailures.settings
    static let ownSettings = ServiceFailures.ownSettings
    static let isLong = true
}

/// A service follows its load, down to no instance.
struct ServiceScaling: PythonScenario {
    static let name = "ServiceScaling"
    static let promise =
        "an idle service or workspace sleeps and wakes with its memory, and a busy or slow service gets more instances"
    static let module = "scaling"
    static let nodes = ["north3"]
}

/// The load of a service rises fourfold beside greedy jobs and a deadline.
struct ServiceLatency: PythonScenario {
    static let name = "ServiceLatency"
    static let promise = "a latency objective is kept beside batch jobs without breaking a deadline"
    static let module = "latency"
    static let nodes = ["north3"]
    static let needsWholeMachine = true
    static let isLong = true
}

/// The number of instances, and of machines, follows the load.
struct ServiceAutoscaling: PythonScenario {
    static let name = "ServiceAutoscaling"
    static let promise = "latency and CPU use add instances and a machine, and instances go when the load falls"
    static let module = "autoscaling"
    static let nodes = ["north3"]
    static let isLong = true
}

/// The figures of services on the page of performance.
struct ServiceBenchmark: PythonScenario {
    static let name = "ServiceBenchmark"
    static let promise = "none; it measures updates, restarts, waking, scaling and idle memory when it is named"
    static let module = "benchmark"
    static let nodes = ["north3", "north2"]
    static let ownSettings = ["north2": ["limits.schedulesJobs=true"]]
    static let needsWholeMachine = true
    static let isBenchmark = true
}
