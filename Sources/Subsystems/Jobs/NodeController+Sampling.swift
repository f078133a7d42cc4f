package import JobModel
package import ClusterState
import CoreMetrics
import Logging
import Metrics
import Placement
import QoS
import ResourceSamples
import Telemetry
import Waiting

// The node's control loop. Each tick samples the cgroups, lets the CPU policy (`QoSController`) allocate the vCPUs, and
// writes the weights. Allocations and CPU time reach the log in the background, so a slow log never delays a resize.
extension NodeController {
    /// Samples every container, allocates the CPUs, and starts any work that is due, without waiting for a log write.
    func tick() async {
        let moment = now()
        let began = ContinuousClock.now
        sample()
        metrics.samplingPass.record(duration: began.duration(to: .now))
        let state = await newestState
        for runner in runners.values { runner.handleOOMKills(state) }
        deleteRemovedVolumes(state)
        let records = relevantJobs(state)
        recheckMounts(among: records, state)
        shareMemory(among: records)
        for record in records where record.specification.resources.maxMemory != nil {
            runners[record.id]?.updateMemoryHoldExpiry(record, in: state)
            runners[record.id]?.reportMemoryShortage(record)
        }
        var changes: [AllocationChange] = []
        if isDue(lastControlPass, every: settings.controlPeriod) {
            lastControlPass = monotonicNow()
            changes = runCPUPolicy(state, among: records)
        } else {
            for record in records { runners[record.id]?.measure(record) }
        }
        recordHistory(records, at: moment)
        write(changes, for: records, in: state, at: moment)
        var pending: [JobID] = []
        for record in records {
            let runner = runners[record.id]
            runner?.advanceLimitCheckpoint(record, in: state, at: now())
            guard runner?.operation == nil,
                CurrentJob.$id.withValue(record.id, operation: { runner?.checkpointIfDue(record, at: moment) }) != true
            else { continue }
            if record.state == .queued || (runner?.container == nil && record.node == node)
                || record.migrations.current != nil
            {
                pending.append(record.id)
            }
        }
        returnLeasedTasks(state)
        releaseIdleAddresses(state)
        reportLocallyChosenGPUs(records, state)
        dropEmptyRunners()
        if !pending.isEmpty { await reconcile(pending) }
    }

    private func sample() {
        for runner in runners.values {
            guard let key = runner.container?.key, runner.container?.exit == nil, let sample = host.sample(key)
            else { continue }
            runner.container?.addSample(sample)
        }
        let used = totalUsage.vcpus.rawValue
        measureExternalLoad(used)
        let idle = max(0, settings.capacity.rawValue - used)
        let spare = max(0, idle - externalLoad.rawValue)
        for (job, runner) in runners where runner.container?.exit == nil {
            runner.container?.estimatePressure(spare: spare) {
                RunQueueMeter.runnableThreads(of: host.abilities.processes?.processes(of: job) ?? [])
            }
            runner.container?.countAvailable(idle: idle)
            runner.container?.measureParallelism(spare: spare)
        }
    }

    /// Whether a period has passed, with a tolerance of half a tick for jitter.
    private func isDue(_ last: ContinuousClock.Instant?, every period: Duration) -> Bool {
        last.map { $0.duration(to: monotonicNow()) >= period - settings.period / 2 } ?? true
    }

    /// The wall clock, adjusted so that it never goes back for the CPU policy.
    ///
    /// After the clock is set back, this time runs at half speed until the clock has caught up. The policy's periodic
    /// work thus continues, and deadlines are met early rather than late.
    private func nextPolicyTime() -> Timestamp {
        let moment = now()
        let instant = monotonicNow()
        let result =
            if let last = policyTime, moment <= last.moment {
                max(moment, last.moment + last.at.duration(to: instant) / 2)
            } else {
                moment
            }
        policyTime = (result, instant)
        return result
    }

    /// Measures the CPU usage of programs outside the containers.
    private func measureExternalLoad(_ used: Double) {
        guard let times = settings.processorTimes() else { return }
        let moment = monotonicNow()
        defer { lastProcessorTimes = (times, moment) }
        guard let last = lastProcessorTimes, last.at < moment else { return }
        let busy = (times.busy - last.times.busy).inSeconds / last.at.duration(to: moment).inSeconds
        externalLoad = VCPUCount(max(0, busy - used))
    }

    /// The CPU policy's input for a job.
    func policyView(_ record: JobRecord, in state: ClusterState) -> JobView {
        var view = JobView(id: record.id, specification: record.specification, submitted: record.submitted)
        view.cpuLimit = record.cpuLimit
        view.pinnedAllocation = record.fixedAllocation
        let isFixed = !record.role.hasOwnLifecycle || record.specification.resources.gpuOptions.runTime != nil
        if isFixed { view.isMember = record.resources.pinnedAllocation == nil }
        // The deadline belongs to the gang, and not to its members.
        if !record.role.hasOwnLifecycle {
            view.objective = nil
            view.unestimatedFrame = nil
        }
        if record.fixedAllocation != record.resources.pinnedAllocation, !isFixed { view.isHeldForArray = true }
        view.guarantee = state.guarantee(of: record)
        view.isStarting = record.instance.map { $0.readySince == nil && $0.retirement == nil }
        view.isUnadmitted = record.admission.map {
            record.specification.plannedObjective != nil && [.infeasible, .bestEffort].contains($0.verdict)
        }
        view.started = record.firstStarted
        let runner = runners[record.id]
        view.width = runner?.usableVCPUs
        view.consumed = runner?.consumedCPUTime(record) ?? record.progress.ledger.total
        if record.specification.objective != nil {
            view.progress = runner?.progress(record)
            view.runTime = record.runTime(at: now())
        }
        view.completedIterations = record.progress.completedIterations
        view.iterations = record.progress.measuredIterations.map {
            MeasuredIteration(duration: $0.duration, vcpus: $0.vcpus, consumed: $0.consumed)
        }
        if record.specification.kind == .iterative, let started = record.incarnationStarted {
            view.iterationStarted = started
            view.iterationConsumed = max(.zero, view.consumed - record.progress.iterationBase)
        }
        guard let status = runner?.container, status.exit == nil else {
            // A container that is being created will need its share within milliseconds.
            let kind = runner?.operation?.kind
            view.isRunning = kind == .start && record.specification.hasContainer || kind == .restore || kind == .migrate
            return view
        }
        view.isRunning =
            !status.isFrozen && !status.isPaused && status.leaseExpiredAt == nil
            && (record.state == .running || record.state == .checkpointing)
        // The usage of a job that is frozen until it gets more memory says nothing about its speed.
        view.recentUsage = record.resources.memoryShortage == nil ? status.usage : nil
        view.cpuPressure = status.cpuPressure
        view.allocation = status.allocation > .zero ? status.allocation : nil
        return view
    }

    /// The jobs that each tick examines: this node's, and the first unassigned ones.
    func relevantJobs(_ state: ClusterState) -> [JobRecord] {
        let own = state.activeJobs(on: node).filter { !isQuarantined($0, in: state) }
        let others = Self.unplacedGroups.flatMap { state.jobs(in: $0).prefix(Self.waitingLimit) }.filter {
            !isQuarantined($0, in: state)
        }
        // Each group is already sorted, and sorting large records is expensive.
        guard !others.isEmpty else { return own }
        var seen: Set<JobID> = []
        return (own + others).filter { seen.insert($0.id).inserted }.sorted { $0.sortKey < $1.sortKey }
    }

    /// The groups of unassigned jobs that every node examines.
    static let unplacedGroups: [JobGroup] = [.interrupted, .waitingDeadline]

    private static let waitingLimit = 256

    /// The jobs among which the CPU policy divides this node.
    private func localJobs(among records: [JobRecord]) -> [JobRecord] {
        records.filter { record in
            // A schedule or array is left out, because its objective applies to its child jobs.
            guard record.role.runsOnNode, record.state != .suspended, record.state != .queued || !record.isGated else {
                return false
            }
            guard !record.specification.isRemoteCall else { return false }
            return record.state.mayHaveContainer ? record.node == node : isLocal(record)
        }
    }

    /// Runs the CPU policy, writes its allocations to the cgroups, and returns the changes to record.
    private func runCPUPolicy(_ state: ClusterState, among candidates: [JobRecord]? = nil) -> [AllocationChange] {
        let began = ContinuousClock.now
        let records = localJobs(among: candidates ?? relevantJobs(state))
        let views = records.map { record in CurrentJob.$id.withValue(record.id) { policyView(record, in: state) } }
        let moment = nextPolicyTime()
        runPolicyPerJob(on: views, at: moment)
        let allocations = CurrentJob.$id.withValue(nil) {
            qos.decide(jobs: views, capacity: settings.capacity, outside: externalLoad, now: moment)
        }
        metrics.controlPass.record(duration: began.duration(to: .now))
        var changes: [AllocationChange] = []
        let logsLedgers = areLedgersDue(in: state)
        for (record, allocation) in zip(records, allocations) {
            CurrentJob.$id.withValue(record.id) {
                runner(for: record.id).apply(allocation, to: record, decidedAt: began)
            }
            let hasChanged = abs(allocation.allocation.rawValue - record.resources.allocation.rawValue) >= 0.05
            // Any node may report a missed deadline, and the state records it once.
            let isReportedHere = isReporter(of: record)
            let decisions = allocation.decisions.filter { isReportedHere || $0.kind == .deadlineMissed }
            for decision in decisions {
                policySavedAt = nil
                logger.info(
                    "job.decision",
                    metadata: ["job": "\(record.specification.name)", "reason": "\(decision.sentence)"]
                )
                changes.append(
                    AllocationChange(job: record.id, allocation: allocation.allocation, decision: decision)
                )
            }
            let isFirstAllocationDue = isHistoryDue && record.resources.allocation == .zero
            if isReportedHere, decisions.isEmpty, hasChanged, logsLedgers || isFirstAllocationDue {
                changes.append(AllocationChange(job: record.id, allocation: allocation.allocation))
            }
        }
        return changes
    }

    /// Allocates the CPUs now, since a container is about to run or has just ended.
    func allocateCPUs() async {
        let changes = runCPUPolicy(await newestState)
        writer.add(changes, at: now())
        if !changes.isEmpty { writer.flush() }
    }

    /// Applies a service's new guarantee without waiting for the next pass.
    func applyGuarantees(of jobs: [JobID], _ state: ClusterState) {
        let instances = jobs.flatMap { state.service($0)?.instances ?? [] }.filter { runners[$0.id]?.container != nil }
        guard instances.contains(where: { qos.guarantee(of: $0.id) != state.guarantee(of: $0) }) else { return }
        writer.add(runCPUPolicy(state), at: now())
    }

    /// Allocates the CPUs without writing the changes to the Raft log at once, which saves a write per job start.
    func allocateCPUsForStart() async { writer.add(runCPUPolicy(await newestState), at: now()) }

    // MARK: History

    private var isHistoryDue: Bool {
        lastHistoryWrite.map { $0.duration(to: monotonicNow()) >= settings.historyPeriod } ?? true
    }

    private func areLedgersDue(in state: ClusterState) -> Bool {
        guard isHistoryDue else { return false }
        return ledgerSchedule.isDue(
            at: monotonicNow(),
            scale: scale,
            timesLeft: LedgerSchedule.timesLeft(on: node, in: state, now: now())
        )
    }

    /// Adds a sample to each running job's history, if one is due.
    private func recordHistory(_ records: [JobRecord], at moment: Timestamp) {
        guard isDue(lastHistoryPoint, every: settings.recordPeriod) else { return }
        lastHistoryPoint = monotonicNow()
        // An ended container already has its last sample, however long its removal takes.
        for record in records where runners[record.id]?.isRunning == true {
            runners[record.id]?.recordSample(at: moment)
        }
    }

    /// Passes the allocation changes, and any CPU time readings that are due, to the writer.
    private func write(
        _ changes: [AllocationChange],
        for records: [JobRecord],
        in state: ClusterState,
        at moment: Timestamp
    ) {
        let isDue = isHistoryDue
        let logsLedgers = isDue && areLedgersDue(in: state)
        if logsLedgers { ledgerSchedule.lastWrite = monotonicNow() }
        writer.add(changes, at: moment)
        writer.add(records.compactMap { runners[$0.id]?.ledgerReading($0, isDue: logsLedgers) }, at: moment)
        if isDue {
            lastHistoryWrite = monotonicNow()
            savePolicyIfDue()
        }
        if isDue || writer.hasBacklog { writer.flush() }
    }

    private func savePolicyIfDue() {
        if let policySavedAt, policySavedAt.duration(to: monotonicNow()) < CPUPolicyStore.period { return }
        policySavedAt = monotonicNow()
        settings.cpuPolicyStore.save(qos)
    }

    /// Writes the pending history and the CPU policy's state when the agent stops.
    func writeHistory(at moment: Timestamp) async {
        let state = await newestState
        lastHistoryWrite = nil
        ledgerSchedule.lastWrite = nil
        policySavedAt = nil
        write([], for: relevantJobs(state), in: state, at: moment)
        await writer.drain()
    }

    // MARK: Queries from the control plane

    /// The cluster's size, as the leader reported it with the latest lease.
    package nonisolated var scale: ClusterScale { fence.scale }

    /// Runs admission control for a job before it is submitted, against `other` or, if that is nil, this node.
    package func admission(
        of specification: JobSpecification,
        on other: NodeRecord? = nil,
        beside competingJobs: [JobRecord] = [],
        at moment: Timestamp
    ) async -> AdmissionSummary {
        let candidate = JobView(id: JobID(rawValue: "candidate"), specification: specification, submitted: moment)
        let state = await newestState
        // For another node's jobs only the replicated CPU time is known, which is as old as its last ledger.
        let others =
            other.map { record in
                state.activeJobs(on: record.node).filter {
                    $0.state != .suspended && ($0.state.mayHaveContainer ? $0.node : $0.assignedNode) == record.node
                        && !$0.specification.isRemoteCall
                }
            } ?? localJobs(among: relevantJobs(state))
        let answer = qos.admit(
            candidate,
            among: (others + competingJobs.filter { competitor in !others.contains { $0.id == competitor.id } }).map {
                policyView($0, in: state)
            },
            capacity: other?.vcpus ?? settings.capacity,
            now: moment
        )
        var summary = AdmissionSummary(answer)
        if specification.execution.isExternallyManaged { summary.reason = "The batch system decides when it runs." }
        return summary
    }

    /// The latest samples and allocation of a job.
    package func runtimeStatus(of job: JobID) -> JobRuntimeStatus? { runners[job]?.runtimeStatus }

    /// The latest samples and allocations of all jobs.
    package var allRuntimeStatuses: [JobID: JobRuntimeStatus] { runners.compactMapValues { $0.runtimeStatus } }

    /// The history samples that are not stored yet.
    package var unwrittenSamples: [JobSample] { writer.unwrittenSamples }

    /// vCPUs and memory that the containers of this node use.
    package var totalUsage: (vcpus: VCPUCount, memory: ByteCount) {
        containers.reduce(into: (.zero, .zero)) { sum, status in
            sum.vcpus += status.usage ?? .zero
            sum.memory = sum.memory + (status.recentSamples.last?.memory ?? .zero)
        }
    }

    /// The number of running containers, and their guaranteed vCPUs.
    package var runningTotals: (count: Int, allocated: VCPUCount) {
        containers.reduce(into: (0, .zero)) { sum, status in
            guard status.exit == nil else { return }
            sum.count += 1
            sum.allocated += status.allocation
        }
    }

    /// Applies a job's new allocation and limits without waiting for the next pass.
    ///
    /// `memory` is the requested limit, which the record no longer shows if it was refused and reverted.
    ///
    /// - Returns: the duration of the cgroup writes, and the kernel's refusal if there was one.
    package func applyNow(_ job: JobID, memory: ByteCount? = nil) async -> (duration: Duration, problem: String?) {
        // Wait for a container that is being created, because the caller wants to know whether its limits apply.
        _ = try? await waitUntil(within: .seconds(5), every: .milliseconds(5)) {
            let kind = runners[job]?.operation?.kind
            return kind != .start && kind != .restore
        }
        let state = await newestState
        let began = ContinuousClock.now
        let changes = runCPUPolicy(state)
        if let record = state.job(job) { runners[job]?.applyLimits(record) }
        let duration = began.duration(to: .now)
        let status = runners[job]?.container
        let refused = status?.refusedMemory.flatMap { $0.limit == memory ? $0.problem : nil }
        // The cgroup is resized already. Waiting for the log write only ensures that the caller can read the decisions
        // afterwards.
        writer.add(changes, at: now())
        if !changes.isEmpty { await writer.flushAndWait() }
        await status?.pendingReport?.value
        return (duration, status?.limitsProblem ?? refused ?? status?.allocationProblem)
    }
}
