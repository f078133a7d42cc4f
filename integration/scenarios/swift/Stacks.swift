/// Groups of services from one file.
struct Stacks: PythonScenario {
    static let name = "Stacks"
    static let promise =
        "a stack is applied as a whole, updates in the order of its dependencies, runs its step once, and keeps its "
        + "volumes when it is removed"
    static let module = "stacks"
    static let nodes = ServiceFailures.nodes
    static let settings = ServiceFailures.settings
    static let ownSettings = ServiceFailures.ownSettings
    static let isLong = true
}
