/// Jobs share counted software licences.
struct Licences: PythonScenario {
    static let name = "Licences"
    static let promise = "jobs never hold more licences than the cluster has, also while paused or after a new leader"
    static let folder = "everyday"
    static let module = "licences"
    static let layout = ["north:public"]
    static let nodes = ["north1", "north2", "north3"]
    static let settings = [AgentCluster.votesSoon, "limits.schedulesJobs=true"]
    static let isLong = true
}
