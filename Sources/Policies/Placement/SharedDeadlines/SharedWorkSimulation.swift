import ClusterState
import JobModel
import Queueing

/// Predicts when arrays and workflows end if all of their jobs are guaranteed, on the nodes that exist.
///
/// Waiting jobs without an admitted deadline are left out, since guaranteed jobs go first. Running jobs keep their
/// memory, GPUs and quota until they end, or forever if nothing bounds their run time.
struct SharedWorkSimulation {
    /// The most starts to simulate; work that has not started by then has no prediction.
    private static let startLimit = 60_000

    private struct Stage {
        var owner: JobID
        var entry: QueueEntry
        var unstartedCount: Int
        /// How many more jobs may start under the array's concurrency limit (`atOnce`).
        var startableCount: Int
        var unfinishedPredecessors: Int
        var successors: [Int] = []
        var start: Double
        var end: Double
    }

    private var scheduler = Scheduler()
    private var stages: [Stage] = []

    /// The end of each owner's work in Unix seconds, or infinity if it is not known.
    static func predictedEnds(
        of works: [SharedWork],
        in state: ClusterState,
        suspects: Set<NodeID>,
        now: Timestamp
    ) -> [JobID: Double] {
        guard !works.isEmpty else { return [:] }
        var simulation = Self(works, in: state, suspects: suspects, now: now)
        simulation.run()
        var ends = Dictionary(uniqueKeysWithValues: works.map { ($0.owner.id, now.seconds) })
        for stage in simulation.stages {
            let end = stage.unstartedCount > 0 || stage.end > 9e9 ? Double.infinity : stage.end
            ends[stage.owner] = max(ends[stage.owner] ?? 0, end)
        }
        return ends
    }

    private init(_ works: [SharedWork], in state: ClusterState, suspects: Set<NodeID>, now: Timestamp) {
        let jobs = state.activeJobs + state.jobs(in: .waitingDeadline).filter(\.hasAdmittedDeadline)
        let parents = Array(state.jobs(in: .services)) + state.admittedArrays(at: now)
        scheduler.sync(to: state.replacingJobs(by: jobs + parents), suspects: suspects, now: now)
        let needsFreeCPUs = works.contains { $0.stages.contains(where: \.record.needsFreeCPUs) }
        for job in jobs { assumeWorstCase(of: job, keepsCPUs: needsFreeCPUs) }
        for work in works {
            let offset = stages.count
            for stage in work.stages { add(stage, of: work, offset: offset) }
        }
    }

    /// Makes a job hold its guaranteed vCPUs for as long as it may run.
    ///
    /// A job without a guarantee keeps its dedicated vCPUs only if `keepsCPUs` is set.
    private mutating func assumeWorstCase(of job: JobRecord, keepsCPUs: Bool) {
        var entry = scheduler.makeEntry(for: job)
        if !job.hasAdmittedDeadline, job.fixedAllocation == nil, !job.role.hasCPUGuarantee {
            entry.holdsCPU = entry.holdsCPU && keepsCPUs
        } else if !entry.holdsCPU {
            entry.size.milliCPUs = scheduler.guaranteedMilliCPUs(of: job, entry)
            entry.holdsCPU = true
        }
        // Stay below `unknownDuration`, because the simulator would replace that exact value with a guess.
        entry.duration = min(entry.duration, QueueEntry.unknownDuration / 2)
        if !job.sharesAdmittedArrayDeadline { entry.expectedDuration = entry.duration }
        if scheduler.queue.isRunning(job.id) { return scheduler.assumeRuns(job, as: entry) }
        guard let before = scheduler.queue.waitingEntry(job.id) else { return }
        scheduler.queue.remove(job.id)
        if job.hasAdmittedDeadline, !job.isGuaranteed { scheduler.queue.add(entry, like: before) }
    }

    private mutating func add(_ stage: SharedWork.Stage, of work: SharedWork, offset: Int) {
        let now = scheduler.now
        var end = now.seconds
        for job in stage.placedJobs {
            let seconds = stage.plannedTime.secondsLeft(of: job, at: now)
            end = max(end, now.seconds + seconds)
            guard scheduler.queue.isRunning(job.id) else { continue }
            let entry = makeEntry(for: job, of: stage, seconds: seconds, due: work.deadline)
            scheduler.assumeRuns(job, as: entry)
        }
        // Simulate the tasks of a large array in sequential bundles, with 20 bundles per task that can run at once.
        // This overestimates the array's duration by at most 5 %.
        let slots = min(Double(stage.concurrencyLimit), Double(scheduler.queue.capacity.milliCPUs) / 1000 / stage.vcpus)
        let bundleLimit = Int(min(15_000, max(500, 20 * slots)))
        let size = max(1, (stage.waitingCount + bundleLimit - 1) / bundleLimit)
        let seconds = stage.plannedTime.secondsLeft(of: stage.record, at: now) * Double(size)
        let entry = makeEntry(for: stage.record, of: stage, seconds: seconds, due: work.deadline)
        let position = stages.count
        for predecessor in stage.predecessors { stages[offset + predecessor].successors.append(position) }
        stages.append(
            Stage(
                owner: work.owner.id,
                entry: entry,
                unstartedCount: (stage.waitingCount + size - 1) / size,
                startableCount: stage.concurrencyLimit - stage.placedJobs.count,
                unfinishedPredecessors: stage.predecessors.count,
                start: (scheduler.earliestStart(of: stage.record) ?? now).seconds,
                end: end
            )
        )
    }

    private mutating func makeEntry(
        for job: JobRecord,
        of stage: SharedWork.Stage,
        seconds: Double,
        due deadline: Timestamp
    ) -> QueueEntry {
        var entry = scheduler.makeEntry(for: job.asGuaranteed)
        // A single step is simulated as an array of one task.
        entry.array = stage.record.id
        entry.holdsCPU = true
        entry.hasAdmittedDeadline = true
        entry.deadline = deadline.seconds
        entry.duration = seconds
        entry.expectedDuration = seconds
        return entry
    }

    private mutating func run() {
        var simulator = scheduler.makeSimulator()
        let horizon = simulator.now + QueueEntry.unknownDuration / 4
        let positions = Dictionary(uniqueKeysWithValues: stages.enumerated().map { ($1.entry.id, $0) })
        // The stages whose start time is known, and which are not in the queue yet.
        var upcoming = stages.indices.filter { stages[$0].unfinishedPredecessors == 0 }
        for position in upcoming { simulator.schedulePass(at: stages[position].start) }
        var openCount = stages.count
        var startCount = 0
        while openCount > 0, startCount < Self.startLimit, let starts = simulator.step(), simulator.now < horizon {
            startCount += starts.count
            var fullyStarted: [Int] = []
            for start in starts where start.member == 0 {
                guard start.entry.hasAdmittedDeadline, let position = start.entry.array.flatMap({ positions[$0] })
                else { continue }
                stages[position].end = max(stages[position].end, start.time + start.entry.expectedDuration)
                stages[position].unstartedCount -= 1
                if stages[position].unstartedCount == 0 { fullyStarted.append(position) }
            }
            let time = simulator.now
            for position in upcoming where stages[position].start <= time {
                let stage = stages[position]
                if stage.unstartedCount == 0 { fullyStarted.append(position) }
                simulator.addBacklog(stage.unstartedCount, like: stage.entry, allowed: stage.startableCount)
                simulator.schedulePass(at: time)
            }
            upcoming.removeAll { stages[$0].start <= time }
            openCount -= fullyStarted.count
            for position in fullyStarted {
                for successor in stages[position].successors {
                    stages[successor].start = max(stages[successor].start, stages[position].end)
                    stages[successor].unfinishedPredecessors -= 1
                    guard stages[successor].unfinishedPredecessors == 0 else { continue }
                    upcoming.append(successor)
                    simulator.schedulePass(at: stages[successor].start)
                }
            }
        }
    }
}

extension JobRecord {
    /// Whether the job waits for free vCPUs even with a guarantee, instead of taking those of best-effort jobs.
    var needsFreeCPUs: Bool {
        specification.hasFixedCPUs || specification.isExclusive || specification.scheduling.reservation != nil
    }
}
