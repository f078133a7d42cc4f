/// A scenario of jobs on several nodes, whose checks are in `python/gangs`: three voters that all take jobs.
protocol GangScenario: PythonScenario {}

extension GangScenario {
    static var folder: String { "gangs" }
    static var layout: [String] { ["north:public"] }
    static var nodes: [String] { ["north1", "north2", "north3"] }
    static var settings: [String] {
        [AgentCluster.votesSoon, "cluster.partitionTimeout=10s", "limits.schedulesJobs=true", "qos.capacity=4"]
    }
}

/// Members find each other and start programs on each other.
struct GangLaunches: GangScenario {
    static let name = "GangLaunches"
    static let promise = "mpirun, ssh and srun start ranks on all members, only with the secret of their attempt"
    static let module = "launching"
}

/// What the short scenario leaves out.
struct GangFeatures: GangScenario {
    static let name = "GangFeatures"
    static let promise =
        "members start under privacy, on their nodes' network, with devices, across restarts, and from batch scripts"
    static let module = "launch_features"
    /// Public gateways have two addresses on one interface, which Open MPI 4 cannot use.
    static let layout = ["north:nat"]
    static let isLong = true
}

/// The examples of the manual, with the software that `python/gangs/install` installs.
struct GangExamples: GangScenario {
    static let name = "GangExamples"
    static let promise = "the manual's examples work with Open MPI 4 and 5, MPICH, torchrun and Spark"
    static let module = "examples"
    static let layout = GangFeatures.layout
    static let settings = GangFeatures.settings + ["limits.hostNetwork=true"]
    static let isLong = true
}

/// The start of members, and the speed of an MPI program.
struct GangLaunchBenchmark: GangScenario {
    static let name = "GangLaunchBenchmark"
    static let promise = "none; it measures the start of eight members, and MPI against plain mpirun, when it is named"
    static let module = "launch_benchmark"
    static let layout = GangFeatures.layout
    static let settings = GangExamples.settings
    static let needsWholeMachine = true
    static let isBenchmark = true
}
