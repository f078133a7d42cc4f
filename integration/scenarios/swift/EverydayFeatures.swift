/// Checks without faults share this cluster, which saves starting one for each.
struct EverydayFeatures: PythonScenario {
    static let name = "EverydayFeatures"
    static let promise =
        "a file starts a function, a service is updated without losing a request, and "
        + "users see neither each other's volumes nor their jobs"
    static let folder = "everyday"
    static let module = "features"
    static let layout = ["north:public"]
    static let nodes = ServiceFailures.nodes
    static let ownSettings = ServiceFailures.ownSettings
}
