/// A restore on two nodes, and other ways to lose track of data.
struct UnknownData: PythonScenario {
    static let name = "UnknownData"
    static let promise =
        "checkpoints, datasets and volumes that are newer than a restored backup are kept, reported and adopted; a "
        + "storage can be repointed; a damaged replica is found"
    static let folder = "datasets"
    static let module = "unknown"
    static let nodes = ["north1", "north2"]
    static let settings = ["cluster.partitionTimeout=10s", "limits.schedulesJobs=true", "checkpoints.scrubPeriod=10s"]
    static let timeLimit = Duration.seconds(900)
    static let isLong = true
}
