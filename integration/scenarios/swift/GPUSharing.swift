/// How the leader gives out GPUs.
struct GPUSharing: GPUScenario {
    static let name = "GPUSharing"
    static let promise =
        "shares are packed onto stand-in GPUs by memory, account and quota, are checkpointed, and leave one that fails"
    static let module = "sharing"
    static let nodes = ["north3"]
    static let gpus = ["north3": "80,40"]
}

/// Shared GPUs together with the other kinds of work.
struct GPUWorkloads: GPUScenario {
    static let name = "GPUWorkloads"
    static let promise = "arrays, gangs, services, functions and deadlines get stand-in GPUs, also under a new leader"
    static let module = "workloads"
    static let nodes = ServiceFailures.nodes
    static let settings = [AgentCluster.votesSoon]
    static let ownSettings = [
        "north1": ["limits.schedulesJobs=true"],
        "north2": ["limits.schedulesJobs=true", "gpus.shareAcrossAccounts=true"],
    ]
    static let gpus = ["north2": "24", "north3": "80,10+20"]
    static let isLong = true
}
