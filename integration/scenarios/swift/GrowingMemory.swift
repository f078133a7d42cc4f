/// Jobs that outgrow their memory limits.
struct GrowingMemory: PythonScenario {
    static let name = "GrowingMemory"
    static let promise =
        "a job with maxMemory grows in place, migrates or waits with a checkpoint, and repeats work only if all that fails"
    static let folder = "memory"
    static let module = "growth"
    static let layout = ["north:open"]
    static let nodes = ["north1", "north2"]
    static let settings = ["limits.schedulesJobs=true", "limits.memory=3GiB"]
    static let timeLimit = Duration.seconds(900)
    static let isLong = true
}

/// The work that growing jobs lose, with `maxMemory` and with retries.
struct MemoryBenchmark: PythonScenario {
    static let name = "MemoryBenchmark"
    static let promise =
        "none; it measures the CPU time that twenty jobs lose by outgrowing their memory, when it is named"
    static let folder = GrowingMemory.folder
    static let module = "lost_work"
    static let layout = GrowingMemory.layout
    static let nodes = GrowingMemory.nodes
    static let settings = ["limits.schedulesJobs=true", "limits.memory=1GiB"]
    static let needsWholeMachine = true
    static let isBenchmark = true
}
