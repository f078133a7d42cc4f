/// A scenario of `python/programs`; the first node is the only voter, so the second one can be lost.
protocol ProgramScenario: PythonScenario {}

extension ProgramScenario {
    static var folder: String { "programs" }
    static var layout: [String] { ["north:public"] }
    static var nodes: [String] { ["north1", "north3"] }
    static var settings: [String] { ["limits.schedulesJobs=true", "cluster.partitionTimeout=20s"] }
}

/// A few programs that need nothing but a shell.
struct RecoveredFiles: ProgramScenario {
    static let name = "RecoveredFiles"
    static let promise = "a job that is killed and restored, or migrated, leaves the files of an undisturbed run"
    static let module = "few"
}

/// Each kind of change to files, beside another writer.
struct FileOperations: ProgramScenario {
    static let name = "FileOperations"
    static let promise = "a restore undoes each kind of change that the job has made to its files, and nobody else's"
    static let module = "operations"
    static let nodes = ["north3"]
    static let isLong = true
    static let timeLimit = Duration.seconds(1200)
}

/// Every program in every place under every fault; the stage `programs` installs them.
struct RecoveredPrograms: ProgramScenario {
    static let name = "RecoveredPrograms"
    static let promise =
        "R, GROMACS and other real programs have the right result after a crash, a lost node and a migration"
    static let module = "matrix"
    static let needsWholeMachine = true
    static let isLong = true
    static let timeLimit = Duration.seconds(3600)
}

/// Confirms `godwit-sim estimates` with real programs.
struct PredictedDeadlines: ProgramScenario {
    static let name = "PredictedDeadlines"
    static let promise = "deadlines without declared work are met, and a late job is told why before half of its time"
    static let module = "predictions"
    static let nodes = ["north3"]
    static let needsWholeMachine = true
    static let isLong = true
    static let timeLimit = Duration.seconds(900)
}

/// The cost of tracking the files that a job writes.
struct TrackingBenchmark: ProgramScenario {
    static let name = "TrackingBenchmark"
    static let promise = "none; it measures what tracking adds to a job's run time and checkpoints when it is named"
    static let module = "tracking_cost"
    static let nodes = ["north3"]
    static let needsWholeMachine = true
    static let isBenchmark = true
}
