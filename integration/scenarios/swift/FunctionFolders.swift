/// Functions that a folder triggers, from their files to their results.
struct FunctionFolders: PythonScenario {
    static let name = "FunctionFolders"
    static let isLong = true
    static let promise =
        "each version of a file gets one call, also through an outage and the leader's death; failed calls run "
        + "again, functions chain, and callers see only their own calls"
    static let folder = "functions"
    static let module = "folders"
    static let nodes = ServiceFailures.nodes
    static let settings = [AgentCluster.votesSoon]
    static let ownSettings = ServiceFailures.ownSettings
}

/// A call's agent is killed between the end of its program and the report of that end.
struct FunctionRestarts: PythonScenario {
    static let name = "FunctionRestarts"
    static let promise = "a restarted agent stores no result twice, and none of a call that has run elsewhere"
    static let folder = "functions"
    static let module = "restarts"
    static let nodes = FunctionFolders.nodes
    static let settings = FunctionFolders.settings
    static let ownSettings = FunctionFolders.ownSettings
    static let isLong = true
}

/// Results, uploads and a trigger's files through the faults that could lose them.
struct Results: PythonScenario {
    static let name = "Results"
    static let promise = "no result is overwritten or mixed, no file skipped in silence, and no upload lost"
    static let folder = "functions"
    static let module = "results"
    static let nodes = FunctionFolders.nodes
    static let settings = FunctionFolders.settings
    static let ownSettings = FunctionFolders.ownSettings
    static let isLong = true
}

/// The figures of bursts on the page of performance.
struct FunctionBurst: PythonScenario {
    static let name = "FunctionBurst"
    static let promise = "none; it lists 100,000 files, and runs 10,000 with three leader kills, when it is named"
    static let folder = "functions"
    static let module = "bursts"
    static let nodes = FunctionFolders.nodes
    static let settings = FunctionFolders.settings
    static let ownSettings = FunctionFolders.ownSettings
    static let isBenchmark = true
}
