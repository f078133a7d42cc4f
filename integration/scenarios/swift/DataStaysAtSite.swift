/// North has restricted data, and the leader is at south.
struct DataStaysAtSite: PythonScenario {
    static let name = "DataStaysAtSite"
    static let promise =
        "a capture on the link shows nothing of a restricted dataset, also in a drain; placement compares sites"
    static let folder = "residency"
    static let module = "residency"
    static let nodes = ["north1", "north2", "north3", "south1"]
    static let settings = [AgentCluster.votesSoon]
    static let ownSettings = [
        "north2": ["limits.schedulesJobs=true"], "south1": ["limits.schedulesJobs=true", "ingress.http=80"],
    ]
    static let timeLimit = Duration.seconds(1200)
    static let isLong = true
}
