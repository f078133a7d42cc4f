package import JobModel
package import ClusterState
package import Placement

/// Runs the real state and scheduler in virtual time, with nodes that start their jobs instantly.
package struct QueueSimulation: Sendable {
    private static let origin = Timestamp(seconds: 1_700_000_000)

    package private(set) var state = ClusterState()
    package var scheduler = Scheduler()
    /// The time since the start.
    package private(set) var seconds = 0.0
    /// The job starts, in order.
    package private(set) var starts: [(name: String, node: NodeID, seconds: Double)] = []
    private var runTimes: [JobID: Double] = [:]
    /// The pending job ends, the next one last.
    private var ends: [(seconds: Double, job: JobID)] = []

    /// The current virtual time.
    package var now: Timestamp { Self.origin + .seconds(seconds) }

    /// Creates one identical node per element of `classes`, which becomes the value of the node's `class` label.
    package init(classes: [String], vcpus: Double, memory: ByteCount, gpus: [GPUDevice]? = nil) throws(Refusal) {
        for (number, name) in zip(UInt64(1)..., classes) {
            var registration = NodeRegistration(
                node: NodeID(rawValue: "n\(number)"),
                member: number,
                site: SiteID(rawValue: "here"),
                address: "n\(number):7420",
                vcpus: VCPUCount(vcpus),
                memory: memory,
                labels: [.init(key: "class", value: name)],
                time: now
            )
            registration.deviceCount = gpus?.count ?? 0
            registration.gpuDevices = gpus
            try apply(.node(.registerNode(registration)))
        }
        var limits = state.limits
        limits.liveJobs = 200_000
        try apply(.job(.configure(limits)))
    }

    /// Changes the state.
    package mutating func apply(_ command: Command) throws(Refusal) {
        if let refusal = state.apply(command).refusal { throw refusal }
    }

    /// Submits a job that runs for `length` seconds, with its name as its ID.
    package mutating func submit(_ job: JobSpecification, by user: UserID, runs length: Double) throws(Refusal) {
        let id = JobID(rawValue: job.name)
        runTimes[id] = length
        // Give each job a distinct submission time.
        let time = now + .nanoseconds(runTimes.count)
        try apply(.job(.submit(Submission(id: id, specification: job, submitter: user, time: time))))
    }

    /// Runs one scheduler pass and returns its commands.
    package mutating func plan() -> [Command] {
        scheduler.sync(to: state, now: now)
        return scheduler.plan()
    }

    /// Applies plans until the scheduler has nothing more to propose.
    package mutating func scheduleAll(_ first: [Command]? = nil) throws(Refusal) {
        var commands = first ?? plan()
        while !commands.isEmpty {
            for command in commands {
                try apply(command)
                guard case .job(.assign(let job, let node, _, _, _)) = command else { continue }
                try apply(.job(.begin(job: job, node: node, time: now)))
                try apply(.job(.started(job: job, incarnation: Incarnation(rawValue: 1), time: now)))
                let end = seconds + (runTimes[job] ?? 0)
                ends.insert((end, job), at: ends.firstSortedIndex { $0.seconds <= end })
                starts.append((job.rawValue, node, seconds))
            }
            commands = plan()
        }
    }

    /// Advances time to the next job end, and applies that exit.
    package mutating func endNextJob() throws(Refusal) {
        guard let (end, job) = ends.popLast() else { return }
        seconds = end
        try apply(
            .job(
                .exited(
                    job: job,
                    incarnation: Incarnation(rawValue: 1),
                    exit: .exited(code: 0),
                    consumed: nil,
                    time: now
                )
            )
        )
    }

    /// Runs up to a moment, or until nothing runs.
    package mutating func run(until moment: Double? = nil) throws(Refusal) {
        while let next = ends.last, next.seconds <= moment ?? .infinity {
            try endNextJob()
            try scheduleAll()
        }
        seconds = max(seconds, moment ?? 0)
    }
}

// MARK: A random load

extension QueueSimulation {
    /// Creates busy nodes of 16 vCPUs and 64 GiB, and a queue of `waiting` random jobs.
    ///
    /// Every fifth account has a quota.
    package init(nodes: Int, waiting: Int, accounts: Int, using random: inout SeededGenerator) throws(Refusal) {
        try self.init(classes: Array(repeating: "any", count: nodes), vcpus: 16, memory: .gibibytes(64))
        for number in 0..<accounts {
            let quota = Quota(vcpus: number % 5 == 4 ? VCPUCount(Double(max(16, 24 * nodes / accounts))) : nil)
            let account = ShareAccount(
                name: AccountID(rawValue: "u\(number)"),
                weight: Double(1 + number % 3),
                quota: quota
            )
            try apply(.share(.setAccountShare(account, by: UserID(rawValue: "root"), time: now)))
        }
        while state.waitingJobCount < waiting {
            for _ in state.waitingJobCount..<waiting {
                let (job, user, length) = randomJob(accounts: accounts, using: &random)
                try submit(job, by: user, runs: length)
            }
            try scheduleAll()
        }
    }

    /// Generates a job of 1 to 16 vCPUs with 1 to 4 GiB each, which runs for 1 min to over 4 h.
    ///
    /// Its time limit equals its run time. One job in ten has a non-default priority.
    package func randomJob(
        accounts: Int,
        using random: inout SeededGenerator
    ) -> (job: JobSpecification, user: UserID, length: Double) {
        func randomBelow(_ bound: Int) -> Int { Int(random.next() % UInt64(bound)) }
        var job = JobSpecification(name: "j\(runTimes.count)", kind: .batch, image: .rootFolder(path: "/r"))
        let cpus = [1, 1, 1, 2, 2, 4, 4, 8, 16][randomBelow(9)]
        let length = Double((60_000 + randomBelow(60_000)) << randomBelow(8)) / 1000
        job.resources.cpus = VCPUCount(Double(cpus))
        job.resources.memory = .gibibytes(Int64(cpus * (1 + randomBelow(4))))
        job.scheduling.timeLimit = .seconds(length)
        job.scheduling.priority = randomBelow(10) == 0 ? 2 * randomBelow(2) - 1 : 0
        return (job, UserID(rawValue: "u\(randomBelow(accounts))"), length)
    }
}
