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

/// Real RabbitMQ and moto's SQS, which only one node can reach.
struct MessageQueues: PythonScenario {
    static let name = "MessageQueues"
    static let promise = "each message gets one call, and an oversized or failing one is kept and blocks no others"
    static let folder = "triggers"
    static let module = "queues"
    static let nodes = FunctionFolders.nodes
    static let settings = FunctionFolders.settings
    static let ownSettings = FunctionFolders.ownSettings
    static let isLong = true
}

/// Messages pile up in RabbitMQ while no call ends.
struct QueueAutoscaling: PythonScenario {
    static let name = "QueueAutoscaling"
    static let promise = "a queue's backlog starts a machine"
    static let folder = "triggers"
    static let module = "queue_machines"
    static let nodes = FunctionAutoscaling.nodes
    static let isLong = true
}

/// The figures of queues, with real RabbitMQ.
struct QueueBurst: PythonScenario {
    static let name = "QueueBurst"
    static let promise = "none; it compares a message with a file, and runs 10,000 with kills, when it is named"
    static let folder = "triggers"
    static let module = "queue_bursts"
    static let nodes = FunctionFolders.nodes
    static let settings = FunctionFolders.settings
    static let ownSettings = FunctionFolders.ownSettings
    static let isBenchmark = true
}
