/// A user works with Slurm's commands on a single node.
struct SlurmCommands: PythonScenario {
    static let name = "SlurmCommands"
    static let promise = "Slurm's commands submit, list and cancel jobs by number, also from inside an isolated job"
    static let folder = "engines"
    static let module = "slurm_commands"
    static let nodes = ["north3"]
    static let settings = ["limits.endedJobs=0"]
}

/// The same commands while jobs move and agents fail.
struct SlurmCommandFaults: PythonScenario {
    static let name = "SlurmCommandFaults"
    static let promise =
        "a job stays RUNNING and keeps its token through a checkpoint, a migration and the loss of the leader"
    static let folder = "engines"
    static let module = "slurm_faults"
    static let nodes = ServiceFailures.nodes
    static let settings = [AgentCluster.votesSoon, "limits.schedulesJobs=true"]
    static let isLong = true
}
