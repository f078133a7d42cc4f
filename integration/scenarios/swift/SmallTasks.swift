/// Arrays of short tasks, which nodes run in blocks, with and without `reuse`.
struct SmallTasks: PythonScenario {
    static let name = "SmallTasks"
    static let promise =
        "tasks in blocks and reused containers keep their own exit code, log, retries and time limit, and a killed "
        + "agent runs none of them twice"
    static let folder = "tasks"
    static let module = "arrays"
    static let nodes = ["north3"]
    /// Tasks share log entries only when several end within 200 ms.
    static let needsWholeMachine = true
}

/// Agents, the leader and a whole node are killed while they hold blocks of tasks.
struct SmallTaskFaults: PythonScenario {
    static let name = "SmallTaskFaults"
    static let promise = "no task is lost, and only those of a lost node run twice; commands reach tasks in blocks"
    static let folder = "tasks"
    static let module = "faults"
    static let nodes = ServiceFailures.nodes
    static let settings = [AgentCluster.votesSoon, "cluster.partitionTimeout=20s", "limits.schedulesJobs=true"]
    static let isLong = true
}

/// Reused containers of ordinary users in the cluster network.
struct SmallTaskAddresses: PythonScenario {
    static let name = "SmallTaskAddresses"
    static let promise = "tasks in reused containers reach only their account, and an address outlasts its container"
    static let folder = "tasks"
    static let module = "addresses"
    static let layout = Isolation.layout
    static let nodes = IsolatedNetworks.nodes
    static let settings = IsolatedNetworks.settings
    static let ownSettings = IsolatedNetworks.ownSettings
    static let isLong = true
}

/// The cost of isolation for small tasks.
struct SmallTaskBenchmark: PythonScenario {
    static let name = "SmallTaskBenchmark"
    static let promise = "none; it measures the task rates of a user and of an administrator when it is named"
    static let folder = "tasks"
    static let module = "rates"
    static let layout = Isolation.layout
    static let nodes = SmallTaskFaults.nodes
    static let settings = [AgentCluster.votesSoon, "limits.schedulesJobs=true"]
    static let needsWholeMachine = true
    static let isBenchmark = true
}
