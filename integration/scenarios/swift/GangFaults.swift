/// An MPI program is rolled back, fails a dump and is migrated.
struct GangFaults: GangScenario {
    static let name = "GangFaults"
    static let promise =
        "an MPI program gives its undisturbed result after a killed member, a failed dump, a drain and a preemption"
    static let module = "faults"
    /// It loses no node, and a short lease would expire on a busy machine.
    static let settings = GangManyFaults.settings.filter { !$0.hasPrefix("cluster.partitionTimeout") }
}

/// All kinds of faults, at random moments.
struct GangManyFaults: GangScenario {
    static let name = "GangManyFaults"
    static let promise = "an MPI program gives its undisturbed result after each of 100 faults at random moments"
    static let module = "many_faults"
    static let isLong = true
    static let timeLimit = Duration.seconds(2400)
}

/// The checkpoint commands, and agents that end during a checkpoint.
struct GangCheckpoints: GangScenario {
    static let name = "GangCheckpoints"
    static let promise =
        "a gang's checkpoints are whole despite killed agents and a shutdown, and a drain stops it for less than 2 s"
    static let module = "checkpoints"
    static let needsWholeMachine = true
    static let isLong = true
}
