/// Grants, and what users without one get.
struct DatasetAccess: PythonScenario {
    static let name = "DatasetAccess"
    static let promise =
        "a user without a grant gets no byte of a dataset, a revocation stops its jobs, a result has a lineage, "
        + "and a restricted one stays at its site"
    static let folder = "datasets"
    static let module = "access"
    static let nodes = ["north3", "north1", "south1"]
}

/// Lineage and withdrawals on three voters.
struct DatasetProvenance: PythonScenario {
    static let name = "DatasetProvenance"
    static let promise = "a withdrawal reaches a model three steps away, and the lineage outlives jobs and the leader"
    static let folder = "datasets"
    static let module = "provenance"
    static let layout = ["north:public"]
    static let nodes = ["north1", "north2", "north3"]
    static let settings = [
        AgentCluster.votesSoon, "limits.schedulesJobs=true", "qos.capacity=4", "limits.snapshotEntries=64",
    ]
    static let isLong = true
}

/// The figures of lineage on the page of performance.
struct LineageBenchmark: PythonScenario {
    static let name = "LineageBenchmark"
    static let promise = "none; it measures lineage over a million jobs when it is named"
    static let folder = "datasets"
    static let module = "million_readers"
    static let layout = ["north:public"]
    static let nodes = ["north3"]
    static let needsWholeMachine = true
    static let isBenchmark = true
}
