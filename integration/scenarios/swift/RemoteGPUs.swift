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
