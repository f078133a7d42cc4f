/// What a call's node does: inputs, results, and posts to a service.
struct FunctionCalls: PythonScenario {
    static let name = "FunctionCalls"
    static let promise =
        "a call gets its file, its result is stored or kept for the caller, and a warm call wakes its service on "
        + "another node"
    static let module = "calls"
    static let nodes = ServiceFailures.nodes
    static let settings = [AgentCluster.votesSoon]
    static let ownSettings = ServiceFailures.ownSettings
}

/// The manual's example of a warm function.
struct FunctionModel: PythonScenario {
    static let name = "FunctionModel"
    static let promise = "the manual's warm function embeds texts with a real model, also after that has slept"
    static let module = "calls_model"
    static let nodes = ["north3"]
    static let isLong = true
}

/// The overhead of one call.
struct FunctionBenchmark: PythonScenario {
    static let name = "FunctionBenchmark"
    static let promise = "none; it measures the overhead of a call with a container, and of a warm and a sleeping one"
    static let module = "calls_benchmark"
    static let nodes = FunctionCalls.nodes
    static let settings = FunctionCalls.settings
    static let ownSettings = FunctionCalls.ownSettings
    static let needsWholeMachine = true
    static let isBenchmark = true
}
