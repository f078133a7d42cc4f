package import JobModel

/// A job, an array task, or an array's pending tasks, as Slurm's commands show them.
///
/// Times are seconds since 1970.
package struct SlurmJob: Sendable, Equatable {
    /// The Slurm states that a Godwit job can have.
    package enum State: String, Sendable, CaseIterable {
        case pending = "PENDING", running = "RUNNING", suspended = "SUSPENDED", completing = "COMPLETING"
        case completed = "COMPLETED", cancelled = "CANCELLED", failed = "FAILED", timeout = "TIMEOUT"
        case nodeFailure = "NODE_FAIL", deadline = "DEADLINE", outOfMemory = "OUT_OF_MEMORY"

        /// Whether the job has ended.
        package var isFinal: Bool { ![.pending, .running, .suspended, .completing].contains(self) }

        var isFailure: Bool { isFinal && self != .completed && self != .cancelled }

        var code: String {
            switch self {
            case .pending: "PD"
            case .running: "R"
            case .suspended: "S"
            case .completing: "CG"
            case .completed: "CD"
            case .cancelled: "CA"
            case .failed: "F"
            case .timeout: "TO"
            case .nodeFailure: "NF"
            case .deadline: "DL"
            case .outOfMemory: "OOM"
            }
        }
    }

    /// The job labels in which `sbatch` stores values that only Slurm's commands show.
    package enum Label: String, Sendable {
        case name = "slurm.name", comment = "slurm.comment", command = "slurm.command"
        case output = "slurm.output", error = "slurm.error", licences = "slurm.licenses"
    }

    /// The Godwit job ID.
    ///
    /// Pending tasks have the ID of their array.
    package var id = ""
    /// The Slurm job number, or 0 if the job was submitted before Godwit numbered jobs.
    package var number = 0
    /// The array and indices of a task.
    ///
    /// `isGroup` is set if this entry stands for the array's pending tasks.
    package var array: Tasks?
    /// The name given to `sbatch`, or otherwise the Godwit job name.
    package var name = ""
    /// The owner in Godwit.
    package var user = ""
    /// The queue; empty if the job names none.
    package var partition = ""
    /// The fair-share account; empty if the job names none.
    package var account = ""
    /// Empty if the job uses no reservation.
    package var reservation = ""
    /// The text of `--comment`, or empty.
    package var comment = ""
    /// The text of `--licenses`, or empty.
    package var licences = ""
    /// The script's path; empty if unknown.
    package var command = ""
    /// The working directory; empty if unknown.
    package var workingDirectory = ""
    /// The file for standard output; empty if unknown.
    package var output = ""
    /// The file for standard error; empty if unknown.
    package var error = ""
    /// Godwit's warnings about the job.
    package var systemComment = ""
    /// The job's state in Slurm's terms.
    package var state = State.pending
    /// Slurm's reason code for a pending or failed job.
    package var reason = "None"
    /// The unmet dependencies, such as `afterok:12(unfulfilled)`.
    package var dependencies: [String] = []
    /// The allocated nodes, which are none while the job is pending.
    package var nodes: [String] = []
    /// The number of nodes that it requests.
    package var nodeCount = 1
    /// The CPUs on each node.
    package var cpus = 1
    /// The GPUs on each node.
    package var gpus = 0
    /// The memory on each node.
    package var mebibytes = 0
    /// Godwit's priority, which is 0 by default.
    package var priority = 0
    /// When it was submitted.
    package var submitTime = 0
    /// The job's start, end, earliest start and deadline; for a pending job, `start` is an estimate.
    package var start, end, notBefore, deadline: Int?
    /// In seconds.
    package var timeLimit: Int?
    /// Its run time in seconds.
    package var elapsed = 0
    /// The CPU time that it has used.
    package var cpuMilliseconds = 0
    /// The highest memory usage on any of the job's nodes; nil until the job has ended.
    package var peakKibibytes: Int?
    /// The suggested memory and CPU request per node, based on the usage of a completed job.
    package var suggestedMebibytes, suggestedCPUs: Int?
    /// The exit code of its script.
    package var exitCode = 0
    /// The signal that ended its script, or 0.
    package var signal = 0
    /// Whether it starts again when its node is lost.
    package var requeues = true

    package init() {}

    /// Some tasks of an array.
    package struct Tasks: Sendable, Equatable {
        let number: Int
        var indices: TaskIndices
        var isGroup: Bool
        let maxConcurrentTasks: Int

        /// `maxConcurrentTasks` is the maximum number of concurrent tasks, or 0 for no limit.
        package init(number: Int, indices: TaskIndices, isGroup: Bool, maxConcurrentTasks: Int) {
            self.number = number
            self.indices = indices
            self.isGroup = isGroup
            self.maxConcurrentTasks = maxConcurrentTasks
        }

        var text: String { indices.description + (isGroup && maxConcurrentTasks > 0 ? "%\(maxConcurrentTasks)" : "") }
    }
}

extension SlurmJob {
    /// The job ID as Slurm displays it: `12`, `12_3` or `12_[4-9]`.
    package var displayID: String {
        guard let array, number > 0 || array.isGroup || !id.contains("-") else { return rawID }
        // Pending tasks share their array's ID. Add their indices, because the bare ID also covers the running tasks.
        let whole = number > 0 ? "\(array.number)" : id
        return array.isGroup ? "\(whole)_[\(array.text)]" : "\(whole)_\(array.text)"
    }

    /// Godwit's reference to exactly these jobs.
    package var reference: String { array.flatMap { $0.isGroup ? "\(id)[\($0.indices)]" : nil } ?? id }

    /// Godwit's reference to the job, or to its whole array.
    package var jobOrArrayReference: String { number > 0 ? "#\(array?.number ?? number)" : id }

    var rawID: String { number > 0 ? "\(number)" : id }
    var nodeList: String { HostList.compress(nodes) }
    var totalCPUs: Int { cpus * nodeCount }
    var exitText: String { "\(exitCode):\(signal)" }
    var memoryText: String { SlurmCLI.memoryText(mebibytes) }
    var expectedEnd: Int? { end ?? start.flatMap { start in timeLimit.map { start + $0 } } }
    /// The priority as Slurm shows it: 0 for a held job, and otherwise Godwit's priority shifted to be positive.
    var displayPriority: Int { ["JobHeldUser", "JobHeldAdmin"].contains(reason) ? 0 : priority + 1001 }
    var sortOrder: (Int, Int) { (array?.number ?? number, array.map { $0.isGroup ? .max : $0.indices[0] } ?? 0) }

    var resources: [String] {
        ["cpu=\(totalCPUs)"] + (mebibytes > 0 ? ["mem=\(SlurmCLI.memoryText(mebibytes * nodeCount))"] : [])
            + ["node=\(nodeCount)", "billing=\(totalCPUs)"] + (gpus > 0 ? ["gres/gpu=\(gpus * nodeCount)"] : [])
    }

    /// One entry per task if this is a group of pending tasks, and otherwise the job itself.
    var expanded: [SlurmJob] {
        guard let array, array.isGroup else { return [self] }
        return (0..<array.indices.count).map { position in
            var task = self
            task.array?.indices = TaskIndices(index: array.indices[position])
            task.array?.isGroup = false
            return task
        }
    }

    /// Substitutes the job number, array number and task index into the path of an output file.
    func path(_ pattern: String) -> String {
        // Without a task index, Slurm prints its NO_VAL constant.
        let index = array.flatMap { $0.isGroup ? nil : $0.text } ?? "4294967294"
        return pattern.replacing("$GODWIT_JOB_NUMBER", with: rawID).replacing("$GODWIT_TASK_INDEX", with: index)
            .replacing("$GODWIT_ARRAY_NUMBER", with: "\(array?.number ?? number)")
    }
}

/// Formats a memory size in the largest unit that gives a whole number.
func memoryText(_ mebibytes: Int) -> String {
    let unit = [(1 << 20, "T"), (1 << 10, "G")].first { mebibytes.isMultiple(of: $0.0) } ?? (1, "M")
    return mebibytes == 0 ? "0" : "\(mebibytes / unit.0)\(unit.1)"
}
