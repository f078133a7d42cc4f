/// Faults of a mount or a job, which must not reach other jobs.
struct NodeFaults: PythonScenario {
    static let name = "NodeFaults"
    static let promise =
        "a mount that hangs or is missing, a job without a memory limit and a job that crashes its agent harm no other job"
    static let folder = "isolation"
    static let module = "node_faults"
    static let layout = ["north:open"]
    static let nodes = ["north1", "north2"]
    static let settings = ["limits.schedulesJobs=true"]
    static let isLong = true
}
