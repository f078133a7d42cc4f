/// The rules of workspaces, with a small server as their program.
struct Workspaces: BrowserScenario {
    static let name = "Workspaces"
    static let promise =
        "only its owner reaches a workspace, and it keeps its memory through sleeps, drains, a new leader and a failed "
        + "checkpoint"
    static let module = "workspace_rules"
    static let nodes = ["north1", "north2", "north3"]
    static let timeLimit = Duration.seconds(1200)
    static let isLong = true
}

/// The shipped templates, with their real programs in Chromium.
struct WorkspacePrograms: BrowserScenario {
    static let name = "WorkspacePrograms"
    static let promise = "JupyterLab and a desktop sleep when they are unused, and resume on another node as they were"
    static let module = "workspace_programs"
    static let nodes = ["north2", "north3"]
    static let timeLimit = Duration.seconds(1200)
    static let isLong = true
}

/// How long a sleeping JupyterLab takes to answer.
struct WorkspaceBenchmark: BrowserScenario {
    static let name = "WorkspaceBenchmark"
    static let promise = "none; it measures how long JupyterLab takes to start and to wake when it is named"
    static let module = "workspace_benchmark"
    static let nodes = WorkspacePrograms.nodes
    static let needsWholeMachine = true
    static let isBenchmark = true
}
