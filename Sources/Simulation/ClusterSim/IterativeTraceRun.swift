package import JobModel
package import QoS

/// The result for one application of a trace.
package struct TraceResult: Sendable, Codable, Equatable {
    /// The application's name in the trace.
    package var application: String
    /// The zero-based index of the node on which each iteration ran.
    package var nodes: [Int]
    /// The deadline, in seconds after submission.
    package var deadline: Double
    /// The end time in seconds after submission; infinite if the replay timed out first.
    package var ended: Double
    /// The seconds by which the deadline was missed; negative if the application ended early.
    package var late: Double { ended - deadline }
    /// Whether the application ended at or before its deadline.
    package var isMet: Bool { ended <= deadline }
    /// The mean seconds per iteration, excluding the start overhead.
    package var meanIteration: Double
    /// The published value of `late`; nil if the trace has none.
    package var published: Double?
}

/// Replays a trace on identical nodes under one policy, running the real QoS controller once a second on every node.
package struct IterativeTraceRun: Sendable {
    package var trace: IterativeTrace
    package var policy: JobSpecification.Policy
    /// The number of identical nodes, at least 1.
    package var nodes = 5
    /// vCPUs of each node.
    package var capacity = 2.0
    /// Seconds that each start takes, during which the application uses no CPU.
    package var startOverhead = 45.0
    /// Whether an allocation is also a ceiling, as a container quota is; otherwise idle cycles stay usable.
    package var isCapped = false
    /// Whether each iteration starts on the least committed node, as with Chronos and Mesos, instead of staying in
    /// place.
    package var placesEachIteration = true
    /// The fraction by which an application may be ahead of its planned progress before it counts as too fast.
    package var maxOverprogress = 0.2
    package var configuration = QoSConfiguration()

    /// A replay as published: five nodes of two vCPUs, 45 s for each start.
    package init(trace: IterativeTrace, policy: JobSpecification.Policy) {
        self.trace = trace
        self.policy = policy
    }

    /// One node of the replay, with its controller, its jobs and their committed vCPUs.
    fileprivate struct Host {
        var controller: QoSController
        var node: NodeSimulator
        /// The vCPUs committed to each application: the amount that its deadline requires, or its allocation under the
        /// `paper` policy.
        var committed: [JobID: Double] = [:]

        func load(without job: JobID) -> Double {
            node.hostedJobs.reduce(0) { sum, resident in
                let id = resident.job.declared.id
                return resident.ended == nil && id != job ? sum + (committed[id] ?? 1) : sum
            }
        }
    }

    /// Results in the order of the trace, and every decision in the order of time.
    package func run() -> (results: [TraceResult], decisions: [Decision]) {
        var hosts = (0..<nodes).map { _ in
            Host(controller: QoSController(configuration: configuration), node: NodeSimulator(capacity: capacity))
        }
        var visited: [JobID: [Int]] = [:]
        var decisions: [Decision] = []
        for job in trace.applications.map(job) {
            let host = leastCommitted(hosts, for: job.declared.id, now: nil)
            hosts[host].node.add(job, allocation: policy == .paper ? configuration.paperStart : 0)
            hosts[host].committed[job.declared.id] =
                policy == .paper
                ? configuration.paperStart : job.declared.declaredCPUSeconds / (job.declared.deadline?.seconds ?? 1)
            visited[job.declared.id] = [host]
        }
        var time = 0.0
        var step = Double?.none
        while time < timeLimit, hosts.contains(where: { $0.node.hostedJobs.contains { $0.ended == nil } }) {
            place(&hosts, &visited)
            for index in hosts.indices { decisions += hosts[index].updateAllocations(step: step, isCapped: isCapped) }
            for index in hosts.indices { hosts[index].node.advance(1) }
            time += 1
            step = 1
        }
        let residents = hosts.flatMap(\.node.hostedJobs)
        let results = trace.applications.compactMap { application -> TraceResult? in
            guard let resident = residents.first(where: { $0.job.declared.id.rawValue == application.name }) else {
                return nil
            }
            let durations = resident.iterations.map(\.duration.inSeconds)
            return TraceResult(
                application: application.name,
                nodes: visited[resident.job.declared.id] ?? [],
                deadline: application.deadline,
                ended: resident.ended ?? .infinity,
                meanIteration: durations.reduce(0, +) / Double(max(1, durations.count)),
                published: application.publishedLateness
            )
        }
        return (results, decisions)
    }

    /// Moves the applications that are about to start another iteration.
    private func place(_ hosts: inout [Host], _ visited: inout [JobID: [Int]]) {
        for from in hosts.indices {
            var index = 0
            while index < hosts[from].node.hostedJobs.count {
                let resident = hosts[from].node.hostedJobs[index]
                let id = resident.job.declared.id
                let isStarting = resident.ended == nil && resident.iterations.count >= visited[id, default: []].count
                guard isStarting else {
                    index += 1
                    continue
                }
                let target = placesEachIteration ? leastCommitted(hosts, for: id, now: from) : from
                visited[id, default: []].append(target)
                guard target != from else {
                    index += 1
                    continue
                }
                hosts[target].node.insert(hosts[from].node.remove(index))
                hosts[target].committed[id] = hosts[from].committed[id]
            }
        }
    }

    /// The node with the fewest vCPUs committed to other jobs; ties go to the current node, then to the lowest index.
    private func leastCommitted(_ hosts: [Host], for job: JobID, now: Int?) -> Int {
        hosts.indices.min { left, right in
            let a = hosts[left].load(without: job)
            let b = hosts[right].load(without: job)
            return abs(a - b) > 1e-9 ? a < b : (left == now ? -1 : left) < (right == now ? -1 : right)
        } ?? 0
    }

    /// The longest a replay may take, in seconds of virtual time: enough for every iteration at a tenth of one vCPU,
    /// one after the other.
    private var timeLimit: Double {
        trace.applications.reduce(0) { $0 + Double($1.iterations) * (10 * $1.secondsOnOneVCPU + startOverhead) } + 1
    }

    private func job(_ application: IterativeTrace.Application) -> SimulatedJob {
        var view = JobView(id: JobID(rawValue: application.name), submitted: .epoch)
        view.policy = policy
        view.parallelism = 2
        view.maxOverprogress = maxOverprogress
        view.objective = .iterations(
            count: application.iterations,
            expected: .seconds(application.declaredSeconds),
            startOverhead: .seconds(startOverhead),
            deadline: .seconds(application.deadline)
        )
        let segments = (0..<application.iterations).flatMap { _ in
            [
                SimulatedJob.Segment.wait(seconds: startOverhead),
                .iterationBegins,
                .compute(cpuSeconds: application.serialSeconds, width: 1),
                .compute(cpuSeconds: application.parallelSeconds, width: 2),
                .iterationEnds,
            ]
        }
        return SimulatedJob(declared: view, segments: segments)
    }
}

extension IterativeTraceRun.Host {
    /// Runs the controller once, and applies its allocations.
    fileprivate mutating func updateAllocations(step: Double?, isCapped: Bool) -> [Decision] {
        let active = node.hostedJobs.indices.filter { node.hostedJobs[$0].ended == nil }
        let allocations = controller.decide(
            jobs: active.map { node.view($0, step: step, reportsPressure: true) },
            capacity: VCPUCount(node.capacity),
            now: Timestamp(seconds: node.time)
        )
        for (index, allocation) in zip(active, allocations) {
            node.set(allocation: allocation.allocation.rawValue, of: index, isCeiling: isCapped)
            let isPaper = node.hostedJobs[index].job.declared.policy == .paper
            let need = isPaper ? allocation.allocation : (allocation.required ?? allocation.allocation)
            committed[allocation.job] = need.rawValue
        }
        return allocations.flatMap(\.decisions)
    }
}
