/// A person without the Linux CLI installs the Python package's wheel.
struct PythonCommands: PythonScenario {
    static let name = "PythonCommands"
    static let promise = "with only the Python package, a person accepts an invitation and runs a project"
    static let folder = "laptops"
    static let module = "commands"
    static let layout = ["north:public"]
    static let nodes = ["north3"]
}

/// The rest of the Python package.
struct PythonLibrary: PythonScenario {
    static let name = "PythonLibrary"
    static let promise =
        "the Python package logs in, follows a log through faults, moves files, calls functions, is an executor, and "
        + "trains with scikit-learn"
    static let folder = "laptops"
    static let module = "library"
    static let layout = ["north:public"]
    static let nodes = ["north1", "north3"]
    static let settings = ["limits.schedulesJobs=true"]
    static let isLong = true
    static let timeLimit = Duration.seconds(1200)

    func prepareAgents(_ sites: ThreeSites) async throws {
        for agent in sites.cluster.agents { await agent.use(home: agent.folder + "/home") }
    }
}
