/// Real CRIU around a stand-in CUDA driver.
///
/// The first node has no GPU.
struct GPUCheckpoints: GPUScenario {
    static let name = "GPUCheckpoints"
    static let promise =
        "a job keeps the memory of its stand-in GPU through checkpoints, migration and sleep, whichever driver call fails"
    static let module = "checkpoints"
    static let nodes = ["north1", "north2", "north3"]
    static let gpus = ["north2": "40,40", "north3": "40,40"]
    static let settings = GPUMigrationCrashes.settings + ["gpus.checkpointTimeout=5s"]
    static let timeLimit = Duration.seconds(1200)
    static let isLong = true
}

/// The same agents, killed at each step.
struct GPUMigrationCrashes: GPUScenario {
    static let name = "GPUMigrationCrashes"
    static let promise =
        "a job keeps the memory of its stand-in GPU when an agent is killed at any step of its migration"
    static let module = "migration_crashes"
    static let nodes = GPUCheckpoints.nodes
    static let gpus = GPUCheckpoints.gpus
    static let settings = ["limits.schedulesJobs=true", "cluster.partitionTimeout=5min"]
    static let timeLimit = GPUCheckpoints.timeLimit
    static let isLong = true
}
