/// The stable addresses and the names of services, with nginx and musl as clients.
struct StableAddresses: PythonScenario {
    static let name = "StableAddresses"
    static let promise =
        "a service's address and names outlast its updates and its sleep, and only permitted clients reach or wake it"
    static let module = "addresses"
    static let nodes = ServiceFailures.nodes
    static let settings = [AgentCluster.votesSoon]
    static let ownSettings = ServiceFailures.ownSettings
    static let isLong = true
}

/// Requests through a stable address and to the instance, in turn.
struct StableAddressCost: PythonScenario {
    static let name = "StableAddressCost"
    static let promise = "a request through a stable address takes at most 1.1 times as long as one to the instance"
    static let module = "address_benchmark"
    static let nodes = ServiceBenchmark.nodes
    static let ownSettings = ServiceBenchmark.ownSettings
    static let needsWholeMachine = true
    static let isLong = true
}
