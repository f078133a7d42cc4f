/// Files arrive in a folder in the ways that programs write them.
struct TriggerFolders: PythonScenario {
    static let name = "TriggerFolders"
    static let promise = "a file starts one call, only when it is finished, and only if its owner may read its folder"
    static let folder = "triggers"
    static let module = "folders"
    static let nodes = ["north1", "north3"]
    static let isLong = true
}

/// Real MinIO, SeaweedFS and Orthanc, which only a node that does not lead can reach.
struct TriggerServers: PythonScenario {
    static let name = "TriggerServers"
    static let promise = "each version of an object or study starts one call, whatever the server's events do"
    static let folder = "triggers"
    static let module = "servers"
    static let nodes = TriggerFolders.nodes
    static let isLong = true
}

/// A function definition file of OSCAR, on a real MinIO.
struct FunctionsOfOSCAR: PythonScenario {
    static let name = "FunctionsOfOSCAR"
    static let promise = "an ordinary user applies OSCAR's file, its scripts run unchanged, and its services chain"
    static let folder = "triggers"
    static let module = "oscar"
    static let nodes = TriggerFolders.nodes
    static let isLong = true
}
