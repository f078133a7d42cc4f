/// Post-copy and pre-copy for containers with a user namespace.
struct IsolatedPostCopy: PythonScenario {
    static let name = "IsolatedPostCopy"
    static let promise =
        "a user's job resumes before its memory has arrived and gains no privilege, or else its memory is sent ahead"
    static let folder = "isolation"
    static let module = "post_copy"
    static let layout = Isolation.layout
    static let nodes = ServiceFailures.nodes
    static let settings = [AgentCluster.votesSoon]
    static let ownSettings = ServiceFailures.ownSettings
    static let isLong = true
}

/// The cost of isolation for the pause of a migration.
struct MigrationPauseBenchmark: PythonScenario {
    static let name = "MigrationPauseBenchmark"
    static let promise = "none; it measures the pause of migrations with and without isolation when it is named"
    static let folder = "isolation"
    static let module = "pause"
    static let layout = Isolation.layout
    static let nodes = IsolatedPostCopy.nodes
    static let settings = IsolatedPostCopy.settings
    static let ownSettings = IsolatedPostCopy.ownSettings
    static let needsWholeMachine = true
    static let isBenchmark = true
}
