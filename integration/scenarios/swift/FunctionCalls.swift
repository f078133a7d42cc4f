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
    static let nodes = ServiceFailures.nodes
    static let settings = [AgentCluster.votesSoon]
    static let ownSettings = ServiceFailures.ownSettings
    static let needsWholeMachine = true
    static let isBenchmark = true
}
