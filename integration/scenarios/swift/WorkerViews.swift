import Glibc

/// Three voters, and real agents that have a view instead of the log.
struct WorkerViews: PythonScenario {
    static let name = "WorkerViews"
    static let promise =
        "a worker with a view runs, checkpoints and migrates jobs, answers the CLI, stores no foreign job, and "
        + "survives a restart while cut off, a new leader, promotion and demotion"
    static let folder = "scale"
    static let module = "views"
    static let layout = ["north:open"]
    static let nodes = ["north1", "north2", "north3"]
    static let settings = [AgentCluster.votesSoon, "cluster.partitionTimeout=30s"]
    static let timeLimit = Duration.seconds(1200)
    static let isLong = true
}

/// Begins with the programs of `--before`; the checks replace them.
struct ViewsAcrossUpgrade: PythonScenario {
    static let name = "ViewsAcrossUpgrade"
    static let promise = "an upgrade under load loses no job, and the last release's client works through a worker"
    static let setup = ImagesAcrossUpgrade.setup
    static let folder = "scale"
    static let module = "upgrade"
    static let layout = WorkerViews.layout
    static let nodes = WorkerViews.nodes
    static let settings = WorkerViews.settings
    static let isLong = true

    func prepareAgents(_ sites: ThreeSites) async throws {
        guard let programs = sites.run.options.programsBefore else {
            return say("not tried: an upgrade from an earlier release (--before); \(Self.name) restarts this build\n")
        }
        for agent in sites.cluster.agents { await agent.use(programs: programs) }
    }
}

/// Three real voters, two real workers and a few hundred hollow ones.
struct HollowWorkers: PythonScenario {
    static let name = "HollowWorkers"
    static let promise =
        "among hundreds of workers, each pays only for its own jobs, a new leader freezes no job, and no job runs "
        + "twice at once"
    static let folder = "scale"
    static let module = "hundreds"
    static let layout = WorkerViews.layout
    static let nodes = WorkerViews.nodes
    static let settings =
        WorkerViews.settings + ["limits.schedulesJobs=false", "limits.jobs=2000000", "log.level=info"]
    /// With gateways, agents would keep links to the hollow workers of other sites, which have no port.
    static let hasGateways = false
    static let timeLimit = WorkerViews.timeLimit
    static let needsWholeMachine = true
}

/// The same cluster, with as many hollow workers as `GODWIT_NODES` says.
struct ScaleBenchmark: PythonScenario {
    static let name = "ScaleBenchmark"
    static let promise = "none; it measures a cluster of GODWIT_NODES nodes when it is named"
    static let folder = "scale"
    static let module = "benchmark"
    static let layout = WorkerViews.layout
    static let nodes = WorkerViews.nodes
    static let settings = HollowWorkers.settings
    static let hasGateways = HollowWorkers.hasGateways
    static let timeLimit = Duration.seconds(4 * 3600)
    static let needsWholeMachine = true
    static let isBenchmark = true

    /// Raises the limit on open files, which the agents inherit.
    func prepareAgents(_ sites: ThreeSites) async throws {
        let resource = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
        var limit = rlimit()
        _ = unsafe getrlimit(resource, &limit)
        limit.rlim_cur = limit.rlim_max
        _ = unsafe setrlimit(resource, &limit)
    }
}
