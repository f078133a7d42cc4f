/// Jobs on a node without a GPU, whose OpenCL calls go to another node.
struct RemoteGPUs: GPUScenario {
    static let name = "RemoteGPUs"
    static let promise =
        "a job uses another node's stand-in GPU through PoCL-Remote, alone reaches its server, and ends with it"
    static let module = "remote"
    static let nodes = ["north1", "north3"]
    static let ownSettings = ["north1": ["limits.schedulesJobs=true"]]
    static let gpus = ["north3": "16"]
    static let timeLimit = Duration.seconds(900)
    static let isLong = true
}

struct RemoteGPUBenchmark: GPUScenario {
    static let name = "RemoteGPUBenchmark"
    static let promise = "a job on a remote GPU takes at most 1.1 times as long as the same pair started by hand"
    static let module = "remote_benchmark"
    static let nodes = RemoteGPUs.nodes
    static let ownSettings = RemoteGPUs.ownSettings
    static let gpus = RemoteGPUs.gpus
    static let needsWholeMachine = true
    static let isBenchmark = true
}
