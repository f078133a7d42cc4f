package import JobModel
package import ClusterState
import QoS

/// What the leader does when a node cannot keep its deadlines, or a job with a deadline finds no room: the cheapest way
/// that helps.
///
/// Within a node its agent moves vCPUs between jobs all the time, so what is left here costs more: a job goes to
/// another node, with a pause and the transfer of its memory, or a job without a deadline ends with a checkpoint and
/// waits until there is room again. Ways are compared by kind, then by the pause. What the plan remembers is only since
/// when there is trouble; a new leader waits that long anew.
package struct RescuePlan: Sendable {
    /// One thing to be done.
    package struct Step: Sendable, Equatable {
        /// What becomes of the job.
        package enum Action: Sendable, Equatable {
            /// It goes on at this node.
            case move(to: NodeID)
            /// It ends with a checkpoint and waits; another job gets its place.
            case preempt(for: JobID)
        }

        package var job: JobID
        package var action: Action
        /// One sentence: what is the trouble, what is done, and what it costs.
        package var reason: String

        /// Takes the values as they are.
        package init(job: JobID, action: Action, reason: String) {
            self.job = job
            self.action = action
            self.reason = reason
        }
    }

    /// How long there must be trouble before something is done; default 5 s, since a forecast may be wrong for a
    /// moment.
    package var gracePeriod: Duration
    /// How long a job has run at least before it is disturbed; default 60 s, so that none is sent to and fro.
    package var minimumRunTime: Duration
    /// The part of a move's pause that does not depend on size, as long as no move was measured; default 1 s.
    package var pause: Duration
    /// What dump, transfer and restore of a job manage together, as long as no move was measured; default 100 MiB/s.
    package var bytesPerSecond: Int64
    /// What a job is taken to have in memory that has neither a checkpoint nor a limit; default 1 GiB.
    package var assumedSize: ByteCount

    /// Waiting jobs that are looked at in one go, the earliest deadlines first: each is held against every node.
    private static let waitingLimit = 16

    private let migrations = MigrationPlan()
    private var problemSince: [Problem: Timestamp] = [:]
    /// Of the present call, when something is to be done.
    private var forecast: PauseForecast?

    private enum Problem: Hashable {
        case node(NodeID)
        case job(JobID)
    }

    /// A node with what can be done about its jobs.
    private struct NodeJobs {
        var view: NodeView
        var jobs: [(record: JobRecord, candidate: PlacementCandidate)] = []
        /// Whether a job is about to leave it already.
        var hasLeavingJob = false
    }

    /// What one call looks at.
    private struct Context {
        @Boxed private(set) var state: ClusterState
        let now: Timestamp
        var hosts: [NodeJobs]
    }

    /// A way with what decides about it, smaller is better.
    private struct Option {
        var steps: [Step]
        /// CPU seconds that still have no room afterwards, 0 when all deadlines are kept.
        var excess: Double
        var preemptions: Int
        var pause: Duration

        func isBetter(than other: Option) -> Bool {
            (excess, preemptions, pause, steps.count, steps.first?.job.rawValue ?? "")
                < (
                    other.excess, other.preemptions, other.pause, other.steps.count,
                    other.steps.first?.job.rawValue ?? ""
                )
        }
    }

    /// Takes the values as they are.
    package init(
        gracePeriod: Duration = .seconds(5),
        minimumRunTime: Duration = .seconds(60),
        pause: Duration = .seconds(1),
        bytesPerSecond: Int64 = 100 << 20,
        assumedSize: ByteCount = .gibibytes(1)
    ) {
        self.gracePeriod = gracePeriod
        self.minimumRunTime = minimumRunTime
        self.pause = pause
        self.bytesPerSecond = max(1, bytesPerSecond)
        self.assumedSize = assumedSize
    }

    /// What to do now.
    ///
    /// - Parameters:
    ///   - state: as of the last applied command.
    ///   - suspects: nodes to which nothing goes now, and from which nothing is asked.
    ///   - now: the present moment.
    /// - Returns: at most one way for each node or waiting job in trouble; nothing while an earlier one is being
    ///   carried out there.
    package mutating func steps(_ state: ClusterState, suspects: Set<NodeID> = [], now: Timestamp) -> [Step] {
        forecast = nil
        var context = Context(
            state: state,
            now: now,
            hosts: Self.hosts(of: state, suspects: suspects, now: now)
        )
        var steps: [Step] = []
        var problems: Set<Problem> = []
        for index in context.hosts.indices {
            let excess = Self.excess(context.hosts[index].jobs.map(\.candidate), on: context.hosts[index].view)
            guard excess > 0 else { continue }
            let problem = Problem.node(context.hosts[index].view.record.node)
            problems.insert(problem)
            guard isDue(problem, at: now), !context.hosts[index].hasLeavingJob else { continue }
            loadForecast(from: state)
            let option =
                bestMigration(of: index, excess: excess, context)
                ?? context.hosts[index].jobs.lazy.compactMap { [context] in
                    Self.preemption(for: $0.record, on: index, context)
                }.first
            if let option { take(option, &steps, &context.hosts) }
        }
        let waiting = (state.activeJobs + state.jobs(in: .waitingDeadline).prefix(1000)).filter { record in
            record.state == .queued && record.assignment == nil && record.deadline.map { $0 > now } == true
                && record.notBefore.map { $0 <= now } ?? true && state.absentHolders(for: record).isEmpty
        }.sorted { ($0.deadline ?? now, $0.id) < ($1.deadline ?? now, $1.id) }
        for record in waiting.prefix(Self.waitingLimit) {
            let job = PlacementCandidate(record, now: now).withRunTimeAsDemand
            guard job.demand != nil, Self.lacksOnlyCapacity(record, state, now: now) else { continue }
            guard !context.hosts.contains(where: { UnschedulableReason.first(to: job, on: $0.view) == nil }) else {
                continue
            }
            let problem = Problem.job(record.id)
            problems.insert(problem)
            guard isDue(problem, at: now) else { continue }
            loadForecast(from: state)
            if let option = freeCapacity(for: record, job, context) { take(option, &steps, &context.hosts) }
        }
        problemSince = problemSince.filter { problems.contains($0.key) }
        return steps
    }

    /// Nobody makes way for a job that could not take the place.
    static func lacksOnlyCapacity(_ job: JobRecord, _ state: ClusterState, now: Timestamp) -> Bool {
        let terms = job.specification.scheduling
        let account = job.shareAccount
        return !job.isOnHold && !job.isGated && terms.queue.flatMap(state.shares.queue)?.isStopped != true
            && terms.reservation.flatMap(state.shares.reservation)?.end ?? now <= now
            && state.shares.rules(of: account).quota.exceeded(
                by: state.usage.held(by: account) + job.demand.ofMembers(job.specification.memberCount)
            ) == nil
    }

    private static func hosts(of state: ClusterState, suspects: Set<NodeID>, now: Timestamp) -> [NodeJobs] {
        var hosts = NodeView.all(of: state, suspects: suspects, now: now).map { NodeJobs(view: $0) }
        let places = Dictionary(hosts.enumerated().map { ($1.view.record.node, $0) }) { first, _ in first }
        for record in state.activeJobs {
            guard let node = record.state.mayHaveContainer ? record.node : record.assignedNode, let index = places[node]
            else { continue }
            let candidate = PlacementCandidate(record, now: now)
            let origin = hosts[index].view.record
            hosts[index].jobs.append((record, record.state.mayHaveContainer ? candidate.leaving(origin) : candidate))
            let isLeaving =
                record.migration != nil || record.request?.isEviction == true || record.state == .stopping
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

    private func take(_ option: Option, _ steps: inout [Step], _ hosts: inout [NodeJobs]) {
        steps += option.steps
        for step in option.steps {
            for index in hosts.indices
            where hosts[index].jobs.contains(where: { $0.record.id == step.job || $0.record.parent == step.job }) {
                hosts[index].hasLeavingJob = true
                // Another node's trouble must not count on the same room.
                if case .move(let node) = step.action,
                    let candidate = hosts[index].jobs.first(where: { $0.record.id == step.job })?.candidate,
                    let target = hosts.firstIndex(where: { $0.view.record.node == node })
                {
                    hosts[target].view.add(candidate)
                }
            }
        }
    }

    /// CPU seconds of these jobs' deadlines for which a node has no room.
    static func excess(_ jobs: [PlacementCandidate], on view: NodeView) -> Double {
        view.excess(of: jobs.compactMap(\.demand), beside: jobs.reduce(0) { $0 + ($1.pinned?.rawValue ?? 0) })
    }

    // MARK: A node with too many deadlines

    /// The best move of one of its jobs to a node that keeps its deadline, pause included; nil when none makes it
    /// better.
    private func bestMigration(of index: Int, excess: Double, _ context: Context) -> Option? {
        let host = context.hosts[index]
        var best: Option?
        for (place, job) in host.jobs.enumerated()
        where job.candidate.demand != nil && mayMigrate(job.record, context.now) {
            var others = host.jobs.map(\.candidate)
            others.remove(at: place)
            let left = Self.excess(others, on: host.view)
            guard left < excess, let (target, pause) = move(of: job.record, job.candidate, from: index, context)
            else { continue }
            let size = size(of: job.record)
            let option = Option(
                steps: [
                    Step(
                        job: job.record.id,
                        action: .move(to: target),
                        reason: "Node \(host.view.record.node) cannot meet all its deadlines: "
                            + "it lacks \(excess.text(decimals: 0)) s of CPU time. This job "
                            + "is the cheapest to migrate. It meets its deadline on node \(target), after a pause of about "
                            + "\(pause.duration.text)\(pause.source) for \(size)."
                    )
                ],
                excess: left,
                preemptions: 0,
                pause: pause.duration
            )
            if best.map({ option.isBetter(than: $0) }) ?? true { best = option }
        }
        return best
    }

    /// Where a job would go and what that costs, provided that its deadline and those there are kept.
    ///
    /// Its own site comes first, then the others by the speed of their links. No node that has declined the job, or
    /// takes part in as many moves as it may.
    private func move(
        of record: JobRecord,
        _ job: PlacementCandidate,
        from index: Int,
        _ context: Context
    ) -> (to: NodeID, pause: PauseForecast.Pause)? {
        var views = context.hosts.map(\.view)
        let home = views.remove(at: index).record.site
        if let declined = record.failedMigrations?.nodes { views.removeAll { declined.contains($0.record.node) } }
        let away = Dictionary(grouping: views.filter { $0.record.site != home }) {
            context.state.sites.linkLimit(between: home, and: $0.record.site)
        }
        var groups = away.sorted { $0.key ?? .max > $1.key ?? .max }
        groups.insert((nil, views.filter { $0.record.site == home }), at: 0)
        var budget = Placement.exactLimit
        for (limit, views) in groups where !views.isEmpty {
            let pause = pause(of: record, megabits: limit)
            guard let delayed = job.demand == nil ? job : job.paused(for: pause.duration),
                let selection = Placement.select(delayed, among: views, exactBudget: &budget), selection.meetsDeadline
            else { continue }
            let node = views[selection.index].record.node
            return migrations.isBusy(node, context.state) ? nil : (node, pause)
        }
        return nil
    }

    // MARK: A job with a deadline that waits

    /// The cheapest way to make room for a job on one node where only memory or devices are missing.
    private func freeCapacity(for record: JobRecord, _ job: PlacementCandidate, _ context: Context) -> Option? {
        let hosts = context.hosts
        var best: Option?
        for index in hosts.indices where !hosts[index].view.isSuspect {
            switch UnschedulableReason.first(to: job, on: hosts[index].view) {
            case .memory, .devices, .gpu(.memory), .exclusive: break
            default: continue
            }
            // Somebody is leaving: perhaps for this job.
            if hosts[index].hasLeavingJob || freesInTime(hosts[index], for: job, now: context.now) { return nil }
            let isExclusive = hosts[index].view.capacity.isExclusive || job.specification.isExclusive
            let single = isExclusive ? nil : freeCapacity(for: record, job, on: index, context)
            guard let option = single ?? Self.preemption(for: record, on: index, context) else { continue }
            if best.map({ option.isBetter(than: $0) }) ?? true { best = option }
        }
        return best
    }

    /// Where the plan would free capacity in time for a job that is being submitted, and how long that may take.
    static func preemption(
        admitting record: JobRecord,
        in state: ClusterState,
        suspects: Set<NodeID>
    ) -> (node: NodeID, wait: Duration)? {
        let now = record.submitted
        let usual = RescuePlan()
        // A job that has just started is preempted later.
        let delay = usual.minimumRunTime + usual.gracePeriod * 2
        let context = Context(state: state, now: now, hosts: hosts(of: state, suspects: suspects, now: now))
        guard let job = PlacementCandidate(record, now: now).withRunTimeAsDemand.paused(for: delay),
            let option = RescuePlan(minimumRunTime: .zero).freeCapacity(for: record, job, context),
            let victim = option.steps.first.flatMap({ state.job($0.job) }), let node = victim.node,
            state.node(node)?.canCheckpoint(victim.specification) == true
        else { return nil }
        return (node, delay + option.pause)
    }

    /// Whether jobs reach their longest runs early enough, with half as much work again: waiting costs nothing.
    private func freesInTime(_ host: NodeJobs, for job: PlacementCandidate, now: Timestamp) -> Bool {
        guard let demand = job.demand else { return false }
        let width = min(demand.limit, host.view.record.vcpus.rawValue - host.view.committedVCPUs.rawValue)
        let latest = now.seconds + demand.deadline - 1.5 * demand.work / max(width, 1e-6)
        var then = NodeView(host.view.record)
        for other in host.jobs where other.record.latestEnd?.seconds ?? .infinity > latest {
            then.add(other.candidate)
        }
        return then.capacity.hasCapacity(for: job) && then.gpuShortage(for: job) == nil
            && (!job.specification.isExclusive || then.jobCount == 0)
    }

    private func freeCapacity(
        for record: JobRecord,
        _ job: PlacementCandidate,
        on index: Int,
        _ context: Context
    ) -> Option? {
        let host = context.hosts[index]
        let now = context.now
        let node = host.view.record
        var missingMemory = job.memory.rawValue - (node.memory.rawValue - host.view.memory.rawValue)
        // One that would stand before it in line would only take its own place again.
        func ranksLower(_ other: JobRecord) -> Bool {
            let shares = context.state.shares
            let lead = shares.priority(of: record.specification) - shares.priority(of: other.specification)
            return record.hasAdmittedDeadline || lead > 0
                || lead == 0 && other.shareAccount == record.shareAccount
        }
        // The least weight first, then who frees most, so that few are disturbed.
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
        var option = Option(steps: [], excess: 0, preemptions: 0, pause: .zero)
        var left = host.jobs.map(\.candidate)
        guard var holders = host.view.holders(ofGPUsFor: job, among: candidates.map(\.record.id), of: left) else {
            return nil
        }
        // Those that must give up GPUs come first, since they free memory too.
        let first = candidates.filter { holders.contains($0.record.id) }
        let rest = candidates.filter { !holders.contains($0.record.id) && $0.candidate.memory > .zero }
        for victim in first + rest where missingMemory > 0 || holders.contains(victim.record.id) {
            let move =
                mayMigrate(victim.record, now) ? move(of: victim.record, victim.candidate, from: index, context) : nil
            let target = move?.to
            guard target != nil || mayPreempt(victim.record, now) else { continue }
            missingMemory -= victim.candidate.memory.rawValue
            holders.remove(victim.record.id)
            left.removeAll { $0.id == victim.record.id }
            let pause = move?.pause ?? pause(of: victim.record)
            let isNamed = context.state.mayName(record, to: victim.record)
            let cause = isNamed ? "\(record.specification.name) (\(record.id))" : "Another job"
            option.steps.append(
                Step(
                    job: victim.record.id,
                    action: target.map { .move(to: $0) } ?? .preempt(for: record.id),
                    reason: "\(cause) has a deadline and needs the capacity that "
                        + "this job, which has none, uses on node \(node.node). "
                        + (target.map { "It migrates to node \($0), with a pause of about \(pause.duration.text)." }
                            ?? "It is preempted with a checkpoint and resumes when capacity is free.")
                )
            )
            if target == nil { option.preemptions += 1 }
            option.pause = max(option.pause, pause.duration)
        }
        guard missingMemory <= 0, holders.isEmpty, !option.steps.isEmpty else { return nil }
        if job.specification.hasFixedCPUs {
            let held: Double = left.reduce(0) { $0 + ($1.holdsCPU ? $1.parallelism : $1.rate) }
            guard held + min(job.parallelism, node.vcpus.rawValue) <= node.vcpus.rawValue + 1e-9 else { return nil }
        }
        // What is freed must be worth it.
        guard let delayed = job.paused(for: option.pause) else { return nil }
        guard let demand = delayed.demand, demand.work <= min(demand.limit, node.vcpus.rawValue) * demand.deadline
        else {
            return nil
        }
        guard Self.excess(left + [delayed], on: host.view) <= Self.excess(left, on: host.view) else { return nil }
        return option
    }

    /// The gangs to preempt on a node, so that an admitted deadline is kept there.
    private static func preemption(for record: JobRecord, on index: Int, _ context: Context) -> Option? {
        let view = context.hosts[index].view
        let state = context.state
        guard record.hasAdmittedDeadline,
            let found = GangPreemption(
                for: PlacementCandidate(record, now: context.now),
                on: view,
                in: state,
                isUnderWay: true
            )
        else { return nil }
        let steps = found.steps(for: record, on: view.record.node, in: state)
        return Option(steps: steps, excess: 0, preemptions: found.cost, pause: found.pause)
    }

    // MARK: What it costs

    /// The commands that carry steps out: `beginMigration` and `preempt`, in the order of the steps.
    package static func commands(_ steps: [Step], now: Timestamp) -> [Command] {
        steps.map { step in
            switch step.action {
            case .move(let node):
                .migration(
                    .beginMigration(MigrationOrder(job: step.job, to: node, by: nil, reason: step.reason, time: now))
                )
            case .preempt(let other):
                .migration(.preempt(job: step.job, yieldsTo: other, reason: step.reason, time: now))
            }
        }
    }

    private func mayMigrate(_ record: JobRecord, _ now: Timestamp) -> Bool {
        hasRunLongEnough(record, now) && MigrationPlan.obstacle(to: record) == nil && record.mayMigrate(at: now)
    }

    private func mayPreempt(_ record: JobRecord, _ now: Timestamp) -> Bool {
        hasRunLongEnough(record, now) && record.migration == nil && record.canEvictWithCheckpoint(at: now)
            && !record.specification.resources.hasUnsavableGPUs
    }

    private func hasRunLongEnough(_ record: JobRecord, _ now: Timestamp) -> Bool {
        record.incarnationStarted.map { now - $0 >= minimumRunTime } ?? false
    }

    private func size(of record: JobRecord) -> ByteCount {
        let moved = record.lastMove.flatMap { $0.isLazy ? nil : $0.bytes }
        let limit: ByteCount = (record.memoryLimit ?? assumedSize) + (record.assignment?.gpus?.memory ?? .zero)
        return record.newestGoodCheckpoint?.raw ?? moved ?? limit
    }

    private mutating func loadForecast(from state: ClusterState) {
        guard forecast == nil else { return }
        forecast = PauseForecast(state.activeJobs + state.jobs(in: .ended), base: pause, bytesPerSecond: bytesPerSecond)
    }

    /// How long the job stands still, about; `megabits` is the limit of the link that it crosses.
    private func pause(of record: JobRecord, megabits: Int? = nil) -> PauseForecast.Pause {
        let forecast = forecast ?? PauseForecast([], base: pause, bytesPerSecond: bytesPerSecond)
        let usual = forecast.pause(of: record, size: size(of: record))
        guard let megabits else { return usual }
        // Memory that follows later counts too: the job waits for each page that it touches.
        let limited = pause + .seconds(saturating: Double(size(of: record).rawValue) * 8 / 1e6 / Double(megabits))
        guard limited > usual.duration else { return usual }
        return PauseForecast.Pause(duration: limited, source: ", at the \(megabits) Mbit/s between the sites,")
    }
}
