import Checkpointing
package import JobModel
package import ClusterState
import CoreMetrics
import Logging
import Metrics
import Placement
import QoS
import Replication
import ResourceSamples
import Telemetry

// Reading the counters, deciding allocations, and writing both down.
extension NodeController {
    /// One pass: reads every container, decides, carries out, and looks at what waits.
    func tick() async {
        let moment = now()
        let began = ContinuousClock.now
        sample(at: moment)
        metrics.samplingPass.record(duration: began.duration(to: .now))
        let state = await newestState
        tellMemoryKills(state)
        let records = jobsOfConcern(state)
        var changes: [AllocationChange] = []
        if isDue(lastControlPass, every: settings.controlPeriod) {
            lastControlPass = steady()
            changes = decide(state, among: records)
        } else {
            for record in records { measure(record, from: standings[record.id]) }
        }
        remember(records, at: moment)
        await propose(changes, for: records, at: moment)
        var looked: [JobID] = []
        for record in records where operations[record.id] == nil {
            if let due = checkpointDue(record, moment), due <= moment, let status = containers[record.id],
                status.exit == nil, record.request == nil, record.node == node
            {
                checkpoint(record, status.key)
            } else if record.state == .queued || (containers[record.id] == nil && record.node == node)
                || record.migration != nil
            {
                looked.append(record.id)
            }
        }
        if !looked.isEmpty { await reconcile(looked) }
    }

    /// When the next automatic checkpoint is due, by the interval that the job gives or else by what one costs.
    private func checkpointDue(_ record: JobRecord, _ moment: Timestamp) -> Timestamp? {
        guard settings.intervalByCost, record.specification.checkpoint.interval == nil else {
            return record.nextCheckpointDue(now: moment)
        }
        let memory = containers[record.id]?.recent.last?.memory
        return record.nextCheckpointDue(
            now: moment,
            everyNow: record.costInterval(memory: memory, now: moment)?.interval
        )
    }

    /// Whether a period has passed; half a reading early counts, since ticks do not come to the nanosecond.
    private func isDue(_ last: ContinuousClock.Instant?, every period: Duration) -> Bool {
        last.map { $0.duration(to: steady()) >= period - settings.period / 2 } ?? true
    }

    /// The time as the policy sees it: the wall clock, which for the policy never goes back.
    ///
    /// After the clock was set back, it runs at half speed until the clock has caught up: what the policy does from
    /// time to time goes on, and deadlines are met rather too early than too late.
    private func policyMoment() -> Timestamp {
        let (moment, instant) = (now(), steady())
        let told =
            if let last = policyTime, moment <= last.moment {
                max(moment, last.moment + last.at.duration(to: instant) / 2)
            } else {
                moment
            }
        policyTime = (told, instant)
        return told
    }

    private func sample(at moment: Timestamp) {
        // Going through the dictionary while it changes would copy all of it.
        let running = containers.values.indices.filter { containers.values[$0].exit == nil }
        for index in running {
            if let sample = host.sample(containers.values[index].key) { containers.values[index].take(sample) }
        }
        let used = containers.values.reduce(0) { $0 + ($1.usage?.rawValue ?? 0) }
        measureOutside(used)
        let idle = max(0, settings.capacity.rawValue - used)
        for index in running { containers.values[index].countAvailable(idle: idle) }
    }

    /// Takes note of what the processors did that no container did.
    private func measureOutside(_ used: Double) {
        guard let times = settings.processorTimes() else { return }
        let moment = steady()
        defer { processors = (times, moment) }
        guard let last = processors, last.at < moment else { return }
        let busy = (times.busy - last.times.busy).inSeconds / last.at.duration(to: moment).inSeconds
        outside = VCPUCount(max(0, busy - used))
    }

    /// What the policy is told about a job.
    func view(_ record: JobRecord) -> JobView {
        var view = JobView(id: record.id, specification: record.specification, submitted: record.submitted)
        view.cpuLimit = record.cpuLimit
        view.pinnedAllocation = record.heldAllocation
        if record.heldAllocation != record.pinnedAllocation { view.isHeldForArray = true }
        view.hasNoPromise = record.admission.map {
            record.specification.objective != nil && [.infeasible, .bestEffort].contains($0.verdict)
        }
        view.started = record.firstStarted
        view.width = widths[record.id]
        view.consumed = consumed(record)
        view.completedIterations = record.completedIterations
        view.iterations = record.measuredIterations.map {
            MeasuredIteration(duration: $0.duration, vcpus: $0.vcpus, consumed: $0.consumed)
        }
        if record.specification.kind == .iterative, let started = record.incarnationStarted {
            view.iterationStarted = started
            view.iterationConsumed = max(.zero, consumed(record) - record.iterationBase)
        }
        guard let status = containers[record.id], status.exit == nil else {
            // A container that is being made will want its share within milliseconds.
            let kind = operations[record.id]?.kind
            view.isRunning = kind == .start || kind == .restore || kind == .migrate
            return view
        }
        view.isRunning =
            !status.isFrozen && !status.isPaused && status.leaseExpired == nil
            && (record.state == .running || record.state == .checkpointing)
        view.recentUsage = status.usage
        view.cpuPressure = status.recent.last?.cpuPressure.map { $0.some.tenSeconds / 100 }
        view.allocation = status.allocation > .zero ? status.allocation : nil
        return view
    }

    /// The ledger with the newest reading of the present container.
    func consumed(_ record: JobRecord) -> Duration {
        guard let status = containers[record.id], status.key.incarnation == record.incarnation,
            let reading = status.recent.last?.cpuTime
        else { return record.ledger.total }
        return record.ledger.settled + max(reading, record.ledger.current)
    }

    /// The live jobs that this node looks at by the clock: its own, and the first of those that no node has.
    func jobsOfConcern(_ state: ClusterState) -> [JobRecord] {
        let own = state.activeJobs(on: node)
        let others = Self.unplacedGroups.flatMap { state.jobs(in: $0).prefix(Self.waitingLimit) }
        // Each group is in order, and records are dear to move.
        guard !others.isEmpty else { return own }
        var seen: Set<JobID> = []
        return (own + others).filter { seen.insert($0.id).inserted }.sorted { $0.mark < $1.mark }
    }

    /// Where the jobs are that no node has and that every node looks at.
    static let unplacedGroups: [JobGroup] = [.interrupted, .waitingDeadline]

    private static let waitingLimit = 256

    /// The jobs whose shares of this node the policy decides about.
    private func jobsHere(among records: [JobRecord]) -> [JobRecord] {
        records.filter { record in
            // The objective of a schedule or an array is that of its children.
            guard record.state != .suspended, record.state != .queued || !record.isGated else { return false }
            return record.state.mayHaveContainer ? record.node == node : isHere(record)
        }
    }

    /// Asks the policy about this node's jobs, writes what it says to the cgroups, and returns what is worth keeping.
    private func decide(_ state: ClusterState, among concerned: [JobRecord]? = nil) -> [AllocationChange] {
        let began = ContinuousClock.now
        let records = jobsHere(among: concerned ?? jobsOfConcern(state))
        let allocations = qos.decide(
            jobs: records.map(view),
            capacity: settings.capacity,
            outside: outside,
            now: policyMoment()
        )
        metrics.controlPass.record(duration: began.duration(to: .now))
        // It knows them from now on.
        for record in records { widths[record.id] = nil }
        var changes: [AllocationChange] = []
        for (record, allocation) in zip(records, allocations) {
            carryOut(allocation, decidedAt: began)
            updateRuntimeStatus(record, allocation)
            let isNew = abs(allocation.allocation.rawValue - record.allocation.rawValue) >= 0.05
            // That a deadline has passed is told once, whoever sees it first.
            let isOwn = speaks(of: record)
            let decisions = allocation.decisions.filter { isOwn || $0.kind == .deadlineMissed }
            for decision in decisions {
                policyKept = nil
                logger.info(
                    "job.decision",
                    metadata: ["job": "\(record.specification.name)", "reason": "\(decision.sentence)"]
                )
                changes.append(
                    AllocationChange(job: record.id, allocation: allocation.allocation, decision: decision)
                )
            }
            if isOwn, decisions.isEmpty, isNew, isHistoryDue {
                changes.append(AllocationChange(job: record.id, allocation: allocation.allocation))
            }
        }
        return changes
    }

    private func carryOut(_ allocation: JobAllocation, decidedAt began: ContinuousClock.Instant) {
        guard let status = containers[allocation.job], status.exit == nil else { return }
        guard status.allocation != allocation.allocation else {
            containers[allocation.job]?.allocationProblem = nil
            return
        }
        do {
            try host.setAllocation(allocation.allocation, of: status.key)
            containers[allocation.job]?.allocation = allocation.allocation
            containers[allocation.job]?.allocationProblem = nil
            metrics.resize.record(duration: began.duration(to: .now))
        } catch {
            containers[allocation.job]?.allocationProblem = "\(error)"
            logger.warning("job.resize.failed", metadata: ["container": "\(status.key)", "error": "\(error)"])
        }
    }

    private func updateRuntimeStatus(_ record: JobRecord, _ allocation: JobAllocation) {
        var standing = standings[record.id] ?? JobRuntimeStatus()
        standing.allocation = allocation.allocation
        standing.condition = allocation.condition?.rawValue ?? ""
        standing.desired = allocation.desired
        standing.predictedEnd = allocation.predictedEnd
        if let speed = allocation.speed, record.specification.kind == .iterative {
            standing.speed = (speed.fixed, speed.divisible, record.measuredIterations.count)
        }
        measure(record, from: standing)
    }

    /// Takes the newest readings into what is known of a job.
    private func measure(_ record: JobRecord, from standing: JobRuntimeStatus?) {
        guard var standing else { return }
        standing.consumed = consumed(record)
        standing.usage = .zero
        standing.memory = .zero
        standing.cpuPressure = nil
        if let status = containers[record.id], let last = status.recent.last {
            if let first = status.recent.first, status.recent.count >= 2 {
                standing.usage = last.usage(since: first) ?? .zero
            }
            standing.memory = last.memory
            standing.memoryPeak = last.memoryPeak ?? last.memory
            standing.throttled = last.throttledTime
            standing.cpuPressure = last.cpuPressure.map { $0.some.tenSeconds / 100 }
        }
        standings[record.id] = standing
        metrics.setJob(
            name: record.specification.name,
            allocation: standing.allocation,
            usage: standing.usage,
            consumed: standing.consumed ?? .zero,
            memory: standing.memory,
            checkpointAge: record.newestSafeCheckpoint.map { max(.zero, now() - $0.taken) }
        )
    }

    /// Decides about all jobs now, since one more is about to run or has just ended.
    func decideNow() async {
        let state = await newestState
        let changes = decide(state)
        guard !changes.isEmpty else { return }
        await write([.job(.allocate(changes: changes, time: now()))])
    }

    /// The same without a write of its own, which would be one in five of a short job's.
    func decideForStart() async {
        let changes = decide(await newestState)
        unwrittenChanges += changes
    }

    /// The weight that a container is made with: never less than one vCPU's.
    ///
    /// The runtime's last steps and the program's first ones run inside the cgroup; with the weight of a best-effort
    /// job beside busy neighbours they would take seconds. The policy's own allocation follows as soon as the container
    /// runs.
    func startAllocation(_ record: JobRecord) -> VCPUCount {
        max(standings[record.id]?.allocation ?? .zero, min(settings.capacity, 1))
    }

    // MARK: History

    private var isHistoryDue: Bool {
        lastHistoryWrite.map { $0.duration(to: steady()) >= settings.historyPeriod } ?? true
    }

    /// Keeps a point of each running job's history until the next write.
    private func remember(_ records: [JobRecord], at moment: Timestamp) {
        guard isDue(lastHistoryPoint, every: settings.recordPeriod) else { return }
        lastHistoryPoint = steady()
        // One that has ended has its last point, however long it takes to go.
        for record in records where containers[record.id].map({ $0.exit == nil }) == true {
            remember(record.id, at: moment)
        }
    }

    /// Keeps the last point of a container's history, so that it reaches to the end; `reading` is the CPU time of the
    /// container.
    func rememberEnd(of key: ContainerKey, reading: Duration?, at moment: Timestamp) async {
        if let reading, let settled = await newestState.job(key.job)?.ledger.settled {
            standings[key.job]?.consumed = settled + reading
        }
        remember(key.job, at: moment)
    }

    private func remember(_ job: JobID, at moment: Timestamp) {
        guard let standing = standings[job] else { return }
        unwrittenSamples.append(
            JobSample(
                job: job,
                time: moment,
                consumed: standing.consumed ?? .zero,
                desired: standing.desired ?? .zero,
                allocation: standing.allocation,
                usage: containers[job]?.usage ?? .zero,
                memory: standing.memory
            )
        )
        // While nothing can be written, the oldest points go first.
        unwrittenSamples.removeFirst(max(0, unwrittenSamples.count - 100_000))
    }

    private func propose(_ changes: [AllocationChange], for records: [JobRecord], at moment: Timestamp) async {
        var commands: [Command] = changes.isEmpty ? [] : [.job(.allocate(changes: changes, time: moment))]
        let isDue = isHistoryDue
        var readings: [LedgerReading] = []
        for record in records where isDue || isGrantNews(record) {
            guard let status = containers[record.id], status.exit == nil, let reading = status.recent.last?.cpuTime,
                record.incarnationStarted != nil, reading > record.ledger.current
            else { continue }
            readings.append(
                LedgerReading(job: record.id, incarnation: status.key.incarnation, consumed: reading)
            )
        }
        if !readings.isEmpty { commands.append(.job(.ledger(readings: readings, time: moment))) }
        guard isDue || !commands.isEmpty || !unwrittenChanges.isEmpty else { return }
        if isDue {
            lastHistoryWrite = steady()
            keepPolicyIfDue()
        }
        await write(commands)
    }

    private func keepPolicyIfDue() {
        if let policyKept, policyKept.duration(to: steady()) < PolicyMemory.period { return }
        policyKept = steady()
        settings.policyMemory.keep(qos)
    }

    /// Whether a job has just consumed what its objective grants: told at once, since the moment counts.
    private func isGrantNews(_ record: JobRecord) -> Bool {
        guard case .cpuTime(let amount, _) = record.specification.objective, consumed(record) >= amount else {
            return false
        }
        return grantsReported.insert(record.id).inserted
    }

    /// The command for ``unwrittenChanges``, to be proposed before any newer one.
    func takeUnwrittenChanges() -> [Command] {
        defer { unwrittenChanges = [] }
        return unwrittenChanges.isEmpty ? [] : [.job(.allocate(changes: unwrittenChanges, time: now()))]
    }

    private func write(_ commands: [Command]) async {
        let commands = takeUnwrittenChanges() + commands
        let samples = unwrittenSamples
        guard !commands.isEmpty || !samples.isEmpty else { return }
        unwrittenSamples = []
        do {
            try await replica.propose(commands, samples: samples)
            noteStorageProblem(nil)
        } catch {
            unwrittenSamples = samples + unwrittenSamples
            // That no majority answers is said without it.
            noteStorageProblem(error is ReplicationError ? nil : "State cannot be written: \(error)")
            logger.error("state.write.failed", metadata: ["error": "\(error)"])
        }
    }

    /// Writes what is in memory: at the end of the agent.
    func writeHistory(at moment: Timestamp) async {
        let state = await newestState
        (lastHistoryWrite, policyKept) = (nil, nil)
        await propose([], for: jobsOfConcern(state), at: moment)
    }

    // MARK: Asked by the control plane

    /// What admission control says about a job that is not submitted yet, on another node or, with nil, on this one.
    package func admission(
        of specification: JobSpecification,
        on other: NodeRecord? = nil,
        beside rivals: [JobRecord] = [],
        at moment: Timestamp
    ) async -> AdmissionSummary {
        let candidate = JobView(id: JobID(rawValue: "candidate"), specification: specification, submitted: moment)
        let state = await newestState
        // Of jobs elsewhere the ledger is known, which is seconds old.
        let others =
            other.map { record in
                state.activeJobs(on: record.node).filter {
                    $0.state != .suspended && ($0.state.mayHaveContainer ? $0.node : $0.assignedNode) == record.node
                }
            } ?? jobsHere(among: jobsOfConcern(state))
        let answer = qos.admit(
            candidate,
            among: (others + rivals.filter { rival in !others.contains { $0.id == rival.id } }).map(view),
            capacity: other?.vcpus ?? settings.capacity,
            now: moment
        )
        return AdmissionSummary(answer)
    }

    /// What is known of a job beyond its record.
    package func standing(of job: JobID) -> JobRuntimeStatus? { standings[job] }

    /// What is known of all jobs beyond their records.
    package var allRuntimeStatuses: [JobID: JobRuntimeStatus] { standings }

    /// vCPUs and memory that the containers of this node use.
    package var use: (vcpus: VCPUCount, memory: ByteCount) {
        containers.values.reduce(into: (.zero, .zero)) { sum, status in
            sum.vcpus += status.usage ?? .zero
            sum.memory = sum.memory + (status.recent.last?.memory ?? .zero)
        }
    }

    /// Containers that run, and the vCPUs that are promised to them.
    package var running: (count: Int, allocated: VCPUCount) {
        containers.values.reduce(into: (0, .zero)) { sum, status in
            guard status.exit == nil else { return }
            sum.count += 1
            sum.allocated += status.allocation
        }
    }

    /// Carries out a new record at once, without waiting for the next pass.
    ///
    /// `memory` is the limit that was asked for: one that was refused may have been taken back already.
    ///
    /// - Returns: how long the cgroup writes took, and what the kernel refused; nil when all is written, or nothing
    ///   runs yet.
    package func applyNow(_ job: JobID, memory: ByteCount? = nil) async -> (duration: Duration, problem: String?) {
        // A container that is just being made gets its limits when it is there; whoever asked wants to see them.
        let patience = ContinuousClock.now + .seconds(5)
        while let operation = operations[job], operation.kind == .start || operation.kind == .restore,
            ContinuousClock.now < patience
        {
            try? await Task.sleep(for: .milliseconds(5))
        }
        let state = await newestState
        let began = ContinuousClock.now
        let changes = decide(state)
        if let record = state.job(job) { applyLimits(record) }
        let duration = began.duration(to: .now)
        let status = containers[job]
        let refused = status?.refusedMemory.flatMap { $0.limit == memory ? $0.problem : nil }
        if !changes.isEmpty { await write([.job(.allocate(changes: changes, time: now()))]) }
        await status?.telling?.value
        return (duration, status?.limitsProblem ?? refused ?? status?.allocationProblem)
    }
}

extension NodeController.ContainerStatus {
    /// vCPUs that it used between its last two samples.
    fileprivate var usage: VCPUCount? {
        recent.count < 2 ? nil : recent[recent.count - 1].usage(since: recent[recent.count - 2])
    }

    fileprivate mutating func take(_ sample: CgroupSample) {
        watchedSeconds += max(0, recent.last.map { (sample.time - $0.time).inSeconds } ?? 0)
        if recent.count >= 6 { recent.removeFirst() }
        recent.append(sample)
    }

    /// Counts what it could have had between its last two samples, when the node had so many vCPUs left.
    fileprivate mutating func countAvailable(idle: Double) {
        guard recent.count >= 2 else { return }
        let period = max(0, (recent[recent.count - 1].time - recent[recent.count - 2].time).inSeconds)
        availableSeconds += max(allocation.rawValue, (usage?.rawValue ?? 0) + idle) * period
    }
}
