/// Two functions at two sites, joined by a real MinIO.
struct FunctionSites: PythonScenario {
    static let name = "FunctionSites"
    static let promise = "functions chain across sites through a bucket, also through an outage of one site"
    static let folder = "triggers"
    static let module = "sites"
    static let nodes = ["north1", "north3", "south1"]
    static let ownSettings = ["south1": ["limits.schedulesJobs=true"]]
    static let isLong = true
}

/// Calls that wait start a local machine.
struct FunctionAutoscaling: PythonScenario {
    static let name = "FunctionAutoscaling"
    static let promise = "calls start a machine only if they need one, and their results outlast it"
    static let folder = "functions"
    static let module = "machines"
    static let nodes = ["north3"]
    static let isLong = true
}
