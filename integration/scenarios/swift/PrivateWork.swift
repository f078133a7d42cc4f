/// Users of one cluster who must not see each other's work.
struct PrivateWork: PythonScenario {
    static let name = "PrivateWork"
    static let promise =
        "a user sees only their own and shared work, through any agent and under a new leader, and cannot flood the leader"
    static let module = "private_work"
    static let nodes = ServiceFailures.nodes
    static let settings = ServiceFailures.settings
    static let ownSettings = ServiceFailures.ownSettings
    static let isLong = true
}
