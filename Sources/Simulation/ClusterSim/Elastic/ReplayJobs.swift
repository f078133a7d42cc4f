import JobModel
import Elasticity
import Queueing

/// The jobs of a trace, adapted to the available machine classes.
struct ReplayJobs {
    struct Job {
        /// The queue entry, whose `rank.index` is the job's index in this list.
        var entry: QueueEntry
        /// The actual run time in seconds.
        var length: Double
        var submitted: Double?
        var pause: Double?
        var deadline: Double?
        var isScheduled: Bool
        var gpuShare: ByteCount?
    }

    private(set) var jobs: [Job] = []
    /// The machine classes of each pool.
    private(set) var pools: [[Int]] = []
    /// The GPU request of each pool; all nil if the trace has no shared GPUs, since counts then suffice.
    private(set) var gpuRequests: [GPURequest?] = []
    private(set) var accountCount = 0
    private(set) var notes: [String] = []

    /// Converts a trace; jobs declare their run time only with `knowsLengths`.
    init(_ trace: JobTrace, classes: [MachineClass], knowsLengths: Bool) throws(TableProblem) {
        var accounts = [String: Int]()
        var unfit = [String]()
        var tooWide = [String]()
        var changed = 0
        var pause: Double?
        let usable = classes.indices.filter { classes[$0].maximum > 0 }
        let names = classes.map(\.name)
        jobs.reserveCapacity(trace.jobs.count)
        let hasShares = trace.jobs.contains { $0.gpuShare != nil }
        let mostGPUMemory = classes.compactMap(\.gpuMemory).max() ?? .zero
        for traced in trace.jobs {
            pause = traced.pause.map { $0 + (pause ?? 0) } ?? pause
            let isBound = names.contains(traced.nodeClass)
            guard isBound || traced.nodeClass == "any" || trace.isOfBatchSystem else {
                throw TableProblem(
                    "job \(traced.name) needs the class '\(traced.nodeClass)', and there are only "
                        + "\(names.joined(separator: ", ")); add a line for it to the classes."
                )
            }
            var kinds = isBound ? usable.filter { names[$0] == traced.nodeClass } : usable
            let wanted = traced.cpus.map { Int64(($0 * 1000).rounded(.up)) }
            var size = ResourceVector(
                memoryBytes: Int64(min(traced.megabytes * 0x1p20, 0x1p60)),
                gpus: Int64(traced.gpus),
                jobs: 1
            )
            var parts = Int64(traced.nodes)
            if trace.isOfBatchSystem, let wanted, let widest = kinds.lazy.map({ classes[$0].capacity.milliCPUs }).max()
            {
                parts = max(parts, (wanted + widest - 1) / widest)
            }
            size.memoryBytes = size.memoryBytes / parts
            size.gpus = (size.gpus + parts - 1) / parts
            let request = GPURequest(count: traced.gpuShare == nil ? Int(size.gpus) : 1, share: traced.gpuShare)
            size.gpus = request.units(of: mostGPUMemory)
            kinds.removeAll { !classes[$0].fits(size) }
            if let share = request.share { kinds.removeAll { classes[$0].gpuMemory ?? .zero < share } }
            guard let widest = kinds.lazy.map({ classes[$0].capacity.milliCPUs }).max() else {
                unfit.append(traced.name)
                continue
            }
            size.milliCPUs = min(widest, wanted.map { max(1, $0 / parts) } ?? widest)
            if wanted != nil { kinds.removeAll { classes[$0].capacity.milliCPUs < size.milliCPUs } }
            let stretch = wanted.map { max(1, Double($0 / parts) / Double(size.milliCPUs)) } ?? 1
            guard parts <= kinds.reduce(0, { $0 + classes[$1].maximum }) else {
                tooWide.append(traced.name)
                continue
            }
            if parts > traced.nodes || stretch > 1 { changed += 1 }

            var entry = QueueEntry(id: JobID(rawValue: traced.name), size: size)
            let gpus = hasShares && size.gpus > 0 ? request : nil
            entry.pool = pools.indices.first { pools[$0] == kinds && gpuRequests[$0] == gpus } ?? pools.count
            if entry.pool == pools.count {
                pools.append(kinds)
                gpuRequests.append(gpus)
            }
            entry.account = accounts[traced.account] ?? accounts.count
            if entry.account == accounts.count { accounts[traced.account] = entry.account }
            if knowsLengths {
                entry.expectedDuration = max(1, (traced.declared ?? traced.length) * stretch)
                entry.duration = entry.expectedDuration + trace.setup
            }
            if parts > 1 { entry.gang = QueueEntry.Gang(count: Int(parts)) }
            entry.rank.index = jobs.count
            jobs.append(
                Job(
                    entry: entry,
                    length: traced.length * stretch,
                    submitted: traced.submitted,
                    pause: pause.take(),
                    deadline: traced.deadline,
                    isScheduled: traced.isScheduled,
                    gpuShare: traced.gpuShare
                )
            )
        }
        accountCount = accounts.count
        if changed > 0 {
            let how = trace.isOfBatchSystem ? "run on more machines at once" : "take that much longer"
            notes.append("Jobs with more vCPUs than a machine \(how): \(changed).")
        }
        if let first = tooWide.first {
            notes.append(
                "Jobs that need more machines at once than the classes allow are left out: \(tooWide.count), such as \(first)."
            )
        }
        if let first = unfit.first {
            notes.append("Jobs that fit no machine are left out: \(unfit.count), such as \(first).")
        }
    }
}
