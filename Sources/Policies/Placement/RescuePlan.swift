package import JobModel
package import ClusterState
import QoS

/// Migrates or preempts jobs so that deadlines are met.
///
/// Agents already reallocate vCPUs within each node. This plan handles the two cases that remain:
///
/// - A node cannot meet all its deadlines. One of those jobs migrates to a node that meets its deadline, or a gang
///   without a deadline is preempted.
/// - A waiting job with a deadline lacks memory or GPUs. Best-effort jobs migrate, or are checkpointed and requeued.
///
/// Remedies are ranked by the amount of work that would still be late, then by the number of preemptions, then by
/// downtime. A job with a deadline is never preempted, and no new remedy begins on a node while a job is leaving it.
/// The plan remembers only when each problem began, so under a new leader the grace periods start again.
package struct RescuePlan: Sendable {
    /// An action on one job.
    package struct Step: Sendable, Equatable {
        /// How the job leaves its node.
        package enum Action: Sendable, Equatable {
            /// The job migrates live.
            case migrate(to: NodeID)
            /// The job is checkpointed and requeued in favour of another.
            case preempt(for: JobID)
        }

        package var job: JobID
        package var action: Action
        /// A message with the problem, the action and its cost.
        package var reason: String

        package init(job: JobID, action: Action, reason: String) {
            self.job = job
            self.action = action
            self.reason = reason
        }
    }

    /// How long a problem must last before the plan acts, since a forecast may be wrong briefly.
    package var gracePeriod: Duration
    /// How long a job must have run before it is disturbed, which prevents thrashing.
    package var minimumRunTime: Duration
    /// The fixed part of a migration's downtime, assumed until one has been measured.
    package var baseDowntime: Duration
    /// The combined rate of dump, transfer and restore, assumed until a migration has been measured.
    package var bytesPerSecond: Int64
    /// The memory assumed for a job with neither a checkpoint nor a limit.
    package var assumedSize: ByteCount

    private let migrations = MigrationPlan()
    private var problemSince: [Problem: Timestamp] = [:]
    /// The downtime forecast, computed on demand once per call.
    private var forecast: DowntimeForecast?

    private enum Problem: Hashable {
        case node(NodeID)
        case job(JobID)
    }

    /// A node and the jobs placed on it.
    private struct NodeJobs {
        var view: NodeView
        var jobs: [(record: JobRecord, candidate: PlacementCandidate)] = []
        /// Whether one of the jobs is already migrating, stopping or being preempted.
        var hasLeavingJob = false
    }

    /// The inputs of one call.
    private struct Context {
        @Boxed private(set) var state: ClusterState
        let now: Timestamp
        var hosts: [NodeJobs]
    }

    /// A possible remedy and its costs.
    private struct RescueOption {
        var steps: [Step]
        /// The CPU seconds that would still be late, or 0 if all deadlines are met.
        var cpuShortfall: Double
        var preemptions: Int
        var downtime: Duration

        func isBetter(than other: RescueOption) -> Bool {
            (cpuShortfall, preemptions, downtime, steps.count, steps.first?.job.rawValue ?? "")
                < (
                    other.cpuShortfall, other.preemptions, other.downtime, other.steps.count,
                    other.steps.first?.job.rawValue ?? ""
                )
        }
    }

    package init(
        gracePeriod: Duration = .seconds(5),
        minimumRunTime: Duration = .seconds(60),
        baseDowntime: Duration = .seconds(1),
        bytesPerSecond: Int64 = 100 << 20,
        assumedSize: ByteCount = .gibibytes(1)
    ) {
        self.gracePeriod = gracePeriod
        self.minimumRunTime = minimumRunTime
        self.baseDowntime = baseDowntime
        self.bytesPerSecond = max(1, bytesPerSecond)
        self.assumedSize = assumedSize
    }

    /// Returns the steps of at most one remedy for each overloaded node and each blocked job.
    ///
    /// No job is migrated to a suspect (unresponsive) node.
    package mutating func steps(_ state: ClusterState, suspects: Set<NodeID> = [], now: Timestamp) -> [Step] {
        forecast = nil
        let waiting = RescueNeeds.waitingJobs(in: state, now: now)
        guard !waiting.isEmpty || RescueNeeds.hasOverloadedNode(in: state, now: now) else {
            problemSince = [:]
            return []
        }
        var context = Context(
            state: state,
            now: now,
            hosts: Self.hosts(of: state, suspects: suspects, now: now)
        )
        var steps: [Step] = []
        var problems: Set<Problem> = []
        for index in context.hosts.indices {
            let excess = Self.cpuShortfall(context.hosts[index].jobs.map(\.candidate), on: context.hosts[index].view)
            guard excess > 0 else { continue }
            let problem = Problem.node(context.hosts[index].view.record.node)
            problems.insert(problem)
            guard isDue(problem, at: now), !context.hosts[index].hasLeavingJob else { continue }
            loadForecast(from: state)
            let option =
                bestMigration(of: index, shortfall: excess, context)
                ?? context.hosts[index].jobs.lazy.compactMap { [context] in
                    Self.preemption(for: $0.record, on: index, context)
                }.first
            if let option { apply(option, &steps, &context.hosts) }
        }
        for (record, job) in waiting {
            guard !context.hosts.contains(where: { UnschedulableReason.firstBlocker(for: job, on: $0.view) == nil })
            else {
                continue
            }
            let problem = Problem.job(record.id)
            problems.insert(problem)
            guard isDue(problem, at: now) else { continue }
            loadForecast(from: state)
            if let option = freeCapacity(for: record, job, context) { apply(option, &steps, &context.hosts) }
        }
        problemSince = problemSince.filter { problems.contains($0.key) }
        return steps
    }

    /// Whether free capacity would let a job start, which is the precondition for preempting or scaling up for it.
    static func lacksOnlyCapacity(_ job: JobRecord, _ state: ClusterState, now: Timestamp) -> Bool {
        let scheduling = job.specification.scheduling
        let account = job.shareAccount
        guard state.missingLicence(for: job) == nil else { return false }
        return !job.isOnHold && !job.isGated && scheduling.queue.flatMap(state.shares.queue)?.isStopped != true
            && scheduling.reservation.flatMap(state.shares.reservation)?.end ?? now <= now
            && state.shares.effectiveSettings(of: account).quota.limitExceeded(
                by: state.usage.held(by: account) + job.demand.totalForGang(job.specification.memberCount)
            ) == nil
    }

    private static func hosts(of state: ClusterState, suspects: Set<NodeID>, now: Timestamp) -> [NodeJobs] {
        var hosts = NodeView.all(of: state, suspects: suspects, now: now).map { NodeJobs(view: $0) }
        let hostIndices = Dictionary(hosts.enumerated().map { ($1.view.record.node, $0) }) { first, _ in first }
        for record in state.jobs(in: .active) where !record.specification.isRemoteCall {
            guard let node = record.state.mayHaveContainer ? record.node : record.assignedNode,
                let index = hostIndices[node]
            else { continue }
            let candidate = PlacementCandidate(record, now: now)
            let origin = hosts[index].view.record
            hosts[index].jobs.append(
                (record, record.state.mayHaveContainer ? candidate.migratingFrom(origin) : candidate)
            )
            let isLeaving =
                record.migrations.current != nil || record.request?.isEviction == true || record.state == .stopping
                || state.gang(of: record)?.request?.isEviction == true
            if isLeaving { hosts[index].hasLeavingJob = true }
        }
        return hosts
    }

    private mutating func isDue(_ problem: Problem, at now: Timestamp) -> Bool {
        let since = min(problemSince[problem] ?? now, now)
        problemSince[problem] = since
        return now - since >= gracePeriod
    }

    private func apply(_ option: RescueOption, _ steps: inout [Step], _ hosts: inout [NodeJobs]) {
        steps += option.steps
        for step in option.steps {
            for index in hosts.indices
            where hosts[index].jobs.contains(where: { $0.record.id == step.job || $0.record.parent == step.job }) {
                hosts[index].hasLeavingJob = true
                // Count the job at its destination, so that another remedy cannot use the same capacity.
                if case .migrate(let node) = step.action,
                    let candidate = hosts[index].jobs.first(where: { $0.record.id == step.job })?.candidate,
                    let target = hosts.firstIndex(where: { $0.view.record.node == node })
                {
                    hosts[target].view.add(candidate)
                }
            }
        }
    }

    /// The CPU seconds of these jobs that a node cannot provide before their deadlines.
    static func cpuShortfall(_ jobs: [PlacementCandidate], on view: NodeView) -> Double {
        view.cpuShortfall(
            of: jobs.compactMap(\.demand),
            reserving: jobs.reduce(0) { $0 + ($1.pinnedVCPUs?.rawValue ?? 0) }
        )
    }

    // MARK: Overloaded nodes

    /// The migration that reduces a node's overload most, or nil if none helps.
    private func bestMigration(of index: Int, shortfall: Double, _ context: Context) -> RescueOption? {
        let host = context.hosts[index]
        var best: RescueOption?
        for (jobIndex, job) in host.jobs.enumerated()
        where job.candidate.demand != nil && mayMigrate(job.record, context.now) {
            var others = host.jobs.map(\.candidate)
            others.remove(at: jobIndex)
            let left = Self.cpuShortfall(others, on: host.view)
            guard left < shortfall,
                let (target, pause) = planMigration(of: job.record, job.candidate, from: index, context)
            else { continue }
            let size = size(of: job.record)
            let option = RescueOption(
                steps: [
                    Step(
                        job: job.record.id,
                        action: .migrate(to: target),
                        reason: "Node \(host.view.record.node) cannot meet all its deadlines: "
                            + "it lacks \(shortfall.text(decimals: 0)) s of CPU time. This job "
                            + "is the cheapest to migrate. It meets its deadline on node \(target), after a pause of about "
                            + "\(pause.duration.text)\(pause.source) for \(size)."
                    )
                ],
                cpuShortfall: left,
                preemptions: 0,
                downtime: pause.duration
            )
            if best.map({ option.isBetter(than: $0) }) ?? true { best = option }
        }
        return best
    }

    /// Finds a destination on which both the job, after its downtime, and the jobs already there meet their deadlines.
    ///
    /// The job's own site is tried first, then the others by link speed. Nodes that declined the job are excluded, and
    /// the result is nil if the best node is at its migration limit.
    private func planMigration(
        of record: JobRecord,
        _ job: PlacementCandidate,
        from index: Int,
        _ context: Context
    ) -> (to: NodeID, pause: DowntimeForecast.Prediction)? {
        var views = context.hosts.map(\.view)
        let currentSite = views.remove(at: index).record.site
        if let declined = record.migrations.failed?.nodes { views.removeAll { declined.contains($0.record.node) } }
        let remoteNodes = Dictionary(grouping: views.filter { $0.record.site != currentSite }) {
            context.state.sites.linkLimit(between: currentSite, and: $0.record.site)
        }
        var groups = remoteNodes.sorted { $0.key ?? .max > $1.key ?? .max }
        groups.insert((nil, views.filter { $0.record.site == currentSite }), at: 0)
        var budget = Placement.exactTestLimit
        for (limit, views) in groups where !views.isEmpty {
            let pause = predictedDowntime(of: record, megabits: limit)
            guard let delayed = job.demand == nil ? job : job.paused(for: pause.duration),
                let selection = Placement.select(delayed, among: views, exactBudget: &budget), selection.meetsDeadline
            else { continue }
            let node = views[selection.index].record.node
            return migrations.isBusy(node, context.state) ? nil : (node, pause)
        }
        return nil
    }

    // MARK: Waiting jobs with deadlines

    /// The cheapest remedy among the nodes where only memory, GPUs or exclusivity block a job.
    private func freeCapacity(for record: JobRecord, _ job: PlacementCandidate, _ context: Context) -> RescueOption? {
        let hosts = context.hosts
        var best: RescueOption?
        for index in hosts.indices where !hosts[index].view.isSuspect {
            switch UnschedulableReason.firstBlocker(for: job, on: hosts[index].view) {
            case .memory, .devices, .gpu(.memory), .exclusive: break
            default: continue
            }
            // Do nothing if capacity is about to become free, perhaps from an earlier remedy for this job.
            if hosts[index].hasLeavingJob || freesInTime(hosts[index], for: job, now: context.now) { return nil }
            let isExclusive = hosts[index].view.capacity.isExclusive || job.specification.isExclusive
            let single = isExclusive ? nil : freeCapacity(for: record, job, on: index, context)
            guard let option = single ?? Self.preemption(for: record, on: index, context) else { continue }
            if best.map({ option.isBetter(than: $0) }) ?? true { best = option }
        }
        return best
    }

    /// The node on which preemption would free capacity in time for a new job, and the longest wait for that.
    static func preemption(
        admitting record: JobRecord,
        in state: ClusterState,
        suspects: Set<NodeID>
    ) -> (node: NodeID, wait: Duration)? {
        let now = record.submitted
        let baseline = RescuePlan()
        // Allow for a victim that has just started, and cannot be preempted before its minimum run time.
        let delay = baseline.minimumRunTime + baseline.gracePeriod * 2
        let context = Context(state: state, now: now, hosts: hosts(of: state, suspects: suspects, now: now))
        guard let job = PlacementCandidate(record, now: now).withRunTimeAsDemand.paused(for: delay),
            let option = RescuePlan(minimumRunTime: .zero).freeCapacity(for: record, job, context),
            let victim = option.steps.first.flatMap({ state.job($0.job) }), let node = victim.node,
            state.node(node)?.canCheckpoint(victim.specification) == true
        else { return nil }
        return (node, delay + option.downtime)
    }

    /// Whether other jobs reach their time limits early enough for this job to meet its deadline.
    ///
    /// The job's work is padded by 50 %.
    private func freesInTime(_ host: NodeJobs, for job: PlacementCandidate, now: Timestamp) -> Bool {
        guard let demand = job.demand else { return false }
        let usableVCPUs = min(demand.maximumVCPUs, host.view.record.vcpus.rawValue - host.view.committedVCPUs.rawValue)
        let latest = now.seconds + demand.deadline - 1.5 * demand.work / max(usableVCPUs, 1e-6)
        var futureView = NodeView(host.view.record)
        for other in host.jobs where other.record.latestEnd?.seconds ?? .infinity > latest {
            futureView.add(other.candidate)
        }
        return futureView.capacity.hasCapacity(for: job) && futureView.gpuShortage(for: job) == nil
            && (!job.specification.isExclusive || futureView.jobCount == 0)
    }

    private func freeCapacity(
        for record: JobRecord,
        _ job: PlacementCandidate,
        on index: Int,
        _ context: Context
    ) -> RescueOption? {
        let host = context.hosts[index]
        let now = context.now
        let node = host.view.record
        var missingMemory = job.memory - (node.memory - host.view.memory)
        // Preempt only jobs that rank lower in the queue. A higher-ranked victim would just take its capacity back.
        func ranksLower(_ other: JobRecord) -> Bool {
            let shares = context.state.shares
            let priorityDifference =
                shares.priority(of: record.specification) - shares.priority(of: other.specification)
            return record.hasAdmittedDeadline || priorityDifference > 0
                || priorityDifference == 0 && other.shareAccount == record.shareAccount
        }
        // Victims are ordered by lowest weight, then by most memory, so that few jobs are disturbed.
        let candidates = host.jobs.filter {
            $0.candidate.isBestEffort && $0.record.specification.weight <= record.specification.weight
                && $0.record.specification.scheduling.reservation.flatMap(context.state.shares.reservation) == nil
                && ranksLower($0.record) && (mayMigrate($0.record, now) || mayPreempt($0.record, now))
        }.sorted { left, right in
            let first = left.record.specification.weight
            let second = right.record.specification.weight
            if first != second { return first < second }
            if left.candidate.memory != right.candidate.memory { return left.candidate.memory > right.candidate.memory }
            return left.record.id < right.record.id
        }
        var option = RescueOption(steps: [], cpuShortfall: 0, preemptions: 0, downtime: .zero)
        var left = host.jobs.map(\.candidate)
        guard var holders = host.view.jobsToEvict(freeingGPUsFor: job, among: candidates.map(\.record.id), of: left)
        else {
            return nil
        }
        // Evict the victims that must release GPUs first, since they free memory too.
        let first = candidates.filter { holders.contains($0.record.id) }
        let rest = candidates.filter { !holders.contains($0.record.id) && $0.candidate.memory > .zero }
        for victim in first + rest where missingMemory > .zero || holders.contains(victim.record.id) {
            let move =
                mayMigrate(victim.record, now)
                ? planMigration(of: victim.record, victim.candidate, from: index, context) : nil
            let target = move?.to
            guard target != nil || mayPreempt(victim.record, now) else { continue }
            missingMemory = missingMemory - victim.candidate.memory
            holders.remove(victim.record.id)
            left.removeAll { $0.id == victim.record.id }
            let pause = move?.pause ?? predictedDowntime(of: victim.record)
            let isNamed = context.state.mayDisclose(record, to: victim.record)
            let cause = isNamed ? "\(record.specification.name) (\(record.id))" : "Another job"
            option.steps.append(
                Step(
                    job: victim.record.id,
                    action: target.map { .migrate(to: $0) } ?? .preempt(for: record.id),
                    reason: "\(cause) has a deadline and needs the capacity that "
                        + "this job, which has none, uses on node \(node.node). "
                        + (target.map { "It migrates to node \($0), with a pause of about \(pause.duration.text)." }
                            ?? "It is preempted with a checkpoint and resumes when capacity is free.")
                )
            )
            if target == nil { option.preemptions += 1 }
            option.downtime = max(option.downtime, pause.duration)
        }
        guard missingMemory <= .zero, holders.isEmpty, !option.steps.isEmpty else { return nil }
        if job.specification.hasFixedCPUs {
            let held: Double = left.reduce(0) { $0 + ($1.needsDedicatedCPUs ? $1.parallelism : $1.rate) }
            guard held + min(job.parallelism, node.vcpus.rawValue) <= node.vcpus.rawValue + 1e-9 else { return nil }
        }
        // Evict only if the job then meets its deadline, and makes no other job late.
        guard let delayed = job.paused(for: option.downtime) else { return nil }
        guard let demand = delayed.demand,
            demand.work <= min(demand.maximumVCPUs, node.vcpus.rawValue) * demand.deadline
        else {
            return nil
        }
        guard Self.cpuShortfall(left + [delayed], on: host.view) <= Self.cpuShortfall(left, on: host.view) else {
            return nil
        }
        return option
    }

    /// The gangs to preempt on a node, so that an admitted deadline is met there.
    private static func preemption(for record: JobRecord, on index: Int, _ context: Context) -> RescueOption? {
        let view = context.hosts[index].view
        let state = context.state
        guard record.hasAdmittedDeadline,
            let found = GangPreemption(
                for: PlacementCandidate(record, now: context.now),
                on: view,
                in: state,
                isAlreadyAdmitted: true
            )
        else { return nil }
        let steps = found.steps(for: record, on: view.record.node, in: state)
        return RescueOption(steps: steps, cpuShortfall: 0, preemptions: found.cost, downtime: found.preemptionDelay)
    }

    // MARK: Commands and costs

    /// Converts steps to `beginMigration` and `preempt` commands, in order.
    package static func commands(_ steps: [Step], now: Timestamp) -> [Command] {
        steps.map { step in
            switch step.action {
            case .migrate(let node):
                .migration(
                    .beginMigration(MigrationOrder(job: step.job, to: node, by: nil, reason: step.reason, time: now))
                )
            case .preempt(let other):
                .migration(.preempt(job: step.job, yieldsTo: other, reason: step.reason, time: now))
            }
        }
    }

    private func mayMigrate(_ record: JobRecord, _ now: Timestamp) -> Bool {
        hasRunLongEnough(record, now) && MigrationPlan.blocker(to: record) == nil && record.mayMigrate(at: now)
    }

    private func mayPreempt(_ record: JobRecord, _ now: Timestamp) -> Bool {
        hasRunLongEnough(record, now) && record.migrations.current == nil && record.canEvictWithCheckpoint(at: now)
            && !record.specification.resources.hasUnsavableGPUs
    }

    private func hasRunLongEnough(_ record: JobRecord, _ now: Timestamp) -> Bool {
        record.incarnationStarted.map { now - $0 >= minimumRunTime } ?? false
    }

    private func size(of record: JobRecord) -> ByteCount {
        let moved = record.migrations.lastMeasured.flatMap { $0.isLazy ? nil : $0.bytes }
        let limit: ByteCount = (record.memoryLimit ?? assumedSize) + (record.assignment?.gpus?.memory ?? .zero)
        return record.checkpoints.newestGood?.raw ?? moved ?? limit
    }

    private mutating func loadForecast(from state: ClusterState) {
        guard forecast == nil else { return }
        forecast = DowntimeForecast(
            state.activeJobs + state.jobs(in: .ended),
            base: baseDowntime,
            bytesPerSecond: bytesPerSecond
        )
    }

    /// The predicted downtime of a migration; `megabits` is the limit of the link between the sites, in Mbit/s.
    private func predictedDowntime(of record: JobRecord, megabits: Int? = nil) -> DowntimeForecast.Prediction {
        let forecast = forecast ?? DowntimeForecast([], base: baseDowntime, bytesPerSecond: bytesPerSecond)
        let baseline = forecast.downtime(of: record, size: size(of: record))
        guard let megabits else { return baseline }
        // Count all memory even for a post-copy migration, because the job waits for each page that it touches.
        let limited =
            baseDowntime + .seconds(saturating: Double(size(of: record).rawValue) * 8 / 1e6 / Double(megabits))
        guard limited > baseline.duration else { return baseline }
        return DowntimeForecast.Prediction(duration: limited, source: ", at the \(megabits) Mbit/s between the sites,")
    }
}
