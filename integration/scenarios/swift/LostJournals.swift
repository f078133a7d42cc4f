/// Mounted folders when a job changes its node.
struct LostJournals: PythonScenario {
    static let name = "LostJournals"
    static let promise =
        "a job's files are put back after its node is lost, and it never continues in another folder of the same path"
    static let folder = "isolation"
    static let module = "lost_journals"
    static let layout = ["north:open"]
    static let nodes = ["north1", "north2"]
    static let settings = ["limits.schedulesJobs=true", "cluster.partitionTimeout=10s"]
    static let isLong = true
}
