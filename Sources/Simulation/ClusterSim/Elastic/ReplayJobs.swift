import JobModel
import Elasticity
import Queueing

/// The jobs of a trace, adapted to the available machine classes.
struct ReplayJobs {
    struct Job {
        /// The queue entry, whose `rank.index` is the job's index in this list.
        var entry: QueueEntry
        /// The actual run time in seconds.
        var runSeconds: Double
        var submitted: Double?
        var blockDelay: Double?
        var deadline: Double?
        var isScheduled: Bool
        var gpuShare: ByteCount?
    }

    private(set) var jobs: [Job] = []
    /// The pools, each of which lists the indices of the machine classes that its jobs may run on.
    private(set) var pools: [[Int]] = []
    /// The GPU request of each pool; all nil if no job shares a GPU, because counting whole GPUs then suffices.
    private(set) var gpuRequests: [GPURequest?] = []
    private(set) var accountCount = 0
    private(set) var notes: [String] = []

    /// Converts a trace; jobs declare their run time only with `knowsRunTimes`.
    init(_ trace: JobTrace, classes: [MachineClass], knowsRunTimes: Bool) throws(TableProblem) {
        var accounts = [String: Int]()
        var unplaceableJobs = [String]()
        var oversizedJobs = [String]()
        var reshapedCount = 0
        var pause: Double?
        let usable = classes.indices.filter { classes[$0].maximum > 0 }
        let names = classes.map(\.name)
        jobs.reserveCapacity(trace.jobs.count)
        let hasShares = trace.jobs.contains { $0.gpuShare != nil }
        let largestGPUMemory = classes.compactMap(\.gpuMemory).max() ?? .zero
        for traced in trace.jobs {
            pause = traced.blockDelay.map { $0 + (pause ?? 0) } ?? pause
            let namesClass = names.contains(traced.nodeClass)
            guard namesClass || traced.nodeClass == "any" || trace.isFromBatchSystem else {
                throw TableProblem(
                    "job \(traced.name) needs the class '\(traced.nodeClass)', and there are only "
                        + "\(names.joined(separator: ", ")); add a line for it to the classes."
                )
            }
            var classIndices = namesClass ? usable.filter { names[$0] == traced.nodeClass } : usable
            let requestedMilliCPUs = traced.cpus.map { Int64(($0 * 1000).rounded(.up)) }
            var size = ResourceVector(
                memoryBytes: Int64(min(traced.megabytes * 0x1p20, 0x1p60)),
                gpus: Int64(traced.gpus),
                jobs: 1
            )
            var nodeCount = Int64(traced.nodes)
            if trace.isFromBatchSystem, let requestedMilliCPUs,
                let largestMilliCPUs = classIndices.lazy.map({ classes[$0].capacity.milliCPUs }).max()
            {
                nodeCount = max(nodeCount, (requestedMilliCPUs + largestMilliCPUs - 1) / largestMilliCPUs)
            }
            size.memoryBytes = size.memoryBytes / nodeCount
            size.gpus = (size.gpus + nodeCount - 1) / nodeCount
            let request = GPURequest(count: traced.gpuShare == nil ? Int(size.gpus) : 1, share: traced.gpuShare)
            size.gpus = request.units(of: largestGPUMemory)
            classIndices.removeAll { !classes[$0].fits(size) }
            if let share = request.share { classIndices.removeAll { classes[$0].gpuMemory ?? .zero < share } }
            guard let largestMilliCPUs = classIndices.lazy.map({ classes[$0].capacity.milliCPUs }).max() else {
                unplaceableJobs.append(traced.name)
                continue
            }
            size.milliCPUs = min(
                largestMilliCPUs,
                requestedMilliCPUs.map { max(1, $0 / nodeCount) } ?? largestMilliCPUs
            )
            if requestedMilliCPUs != nil { classIndices.removeAll { classes[$0].capacity.milliCPUs < size.milliCPUs } }
            let slowdown = requestedMilliCPUs.map { max(1, Double($0 / nodeCount) / Double(size.milliCPUs)) } ?? 1
            guard nodeCount <= classIndices.reduce(0, { $0 + classes[$1].maximum }) else {
                oversizedJobs.append(traced.name)
                continue
            }
            if nodeCount > traced.nodes || slowdown > 1 { reshapedCount += 1 }

            var entry = QueueEntry(id: JobID(rawValue: traced.name), size: size)
            let gpus = hasShares && size.gpus > 0 ? request : nil
            entry.pool = pools.indices.first { pools[$0] == classIndices && gpuRequests[$0] == gpus } ?? pools.count
            if entry.pool == pools.count {
                pools.append(classIndices)
                gpuRequests.append(gpus)
            }
            entry.account = accounts[traced.account] ?? accounts.count
            if entry.account == accounts.count { accounts[traced.account] = entry.account }
            if knowsRunTimes {
                entry.expectedDuration = max(1, (traced.declaredSeconds ?? traced.runSeconds) * slowdown)
                entry.duration = entry.expectedDuration + trace.setupSeconds
            }
            if nodeCount > 1 { entry.gang = QueueEntry.Gang(count: Int(nodeCount)) }
            entry.rank.index = jobs.count
            jobs.append(
                Job(
                    entry: entry,
                    runSeconds: traced.runSeconds * slowdown,
                    submitted: traced.submitted,
                    blockDelay: pause.take(),
                    deadline: traced.deadline,
                    isScheduled: traced.isScheduled,
                    gpuShare: traced.gpuShare
                )
            )
        }
        accountCount = accounts.count
        if reshapedCount > 0 {
            let how = trace.isFromBatchSystem ? "run on more machines at once" : "take that much longer"
            notes.append("Jobs with more vCPUs than a machine \(how): \(reshapedCount).")
        }
        if let first = oversizedJobs.first {
            notes.append(
                "Jobs that need more machines at once than the classes allow are left out: \(oversizedJobs.count), such as \(first)."
            )
        }
        if let first = unplaceableJobs.first {
            notes.append("Jobs that fit no machine are left out: \(unplaceableJobs.count), such as \(first).")
        }
    }
}
