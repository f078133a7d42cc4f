/// Deadlines of whole arrays and workflows, of scheduled runs, and after `job update`.
struct SharedDeadlines: PythonScenario {
    static let name = "SharedDeadlines"
    static let promise = "arrays, workflows, runs and updated jobs meet their admitted deadlines on a full node"
    static let folder = "everyday"
    static let module = "shared_deadlines"
    static let layout = ["north:public"]
    static let nodes = ["north1"]
    static let settings = ["limits.schedulesJobs=true", "qos.capacity=1"]
    static let isLong = true
}
