import ControlMessages
import JobModel
import Reports
import SlurmCLI
import Transport

extension SlurmJob {
    /// Maps Godwit's wait reasons to Slurm's pending reason codes; unlisted reasons are reported as `Resources`.
    private static let reasons = [
        "queued": "Priority", "priority": "Priority", "held": "JobHeldUser", "dependency": "Dependency",
        "dependencyFailed": "DependencyNeverSatisfied", "throttled": "JobArrayTaskLimit", "notBefore": "BeginTime",
        "backoff": "BeginTime", "queueStopped": "PartitionDown", "quotaReached": "AssociationResourceLimit",
        "reservationPending": "Reservation", "nodesTooSmall": "PartitionConfig", "noEligibleNode": "ReqNodeNotAvail",
        "nodeReserved": "ReqNodeNotAvail", "insufficientLicences": "Licenses",
    ]
    private static let failures: [State: String] = [
        .failed: "NonZeroExitCode", .timeout: "TimeLimit", .outOfMemory: "OutOfMemory", .deadline: "DeadLine",
        .nodeFailure: "NodeDown",
    ]
    /// What Slurm shows as the signal of a job that ran out of memory.
    private static let outOfMemorySignal = 125
    private static let conditions = ["success": "afterok", "failure": "afternotok", "end": "afterany"]

    init(_ row: WireJobRow, now: Int) {
        self.init()
        let job = row.job
        func label(_ key: Label) -> String { row.labels[key.rawValue] ?? "" }
        func secondsIfSet(_ seconds: Double) -> Int? { seconds > 0 ? Int(whole: seconds) : nil }
        id = job.id
        number = Int(clamping: job.number)
        user = job.user
        priority = Int(job.priority)
        array = (try? TaskIndices(text: row.indices)).map {
            Tasks(
                number: Int(clamping: row.arrayNumber),
                indices: $0,
                isGroup: row.isGroup,
                maxConcurrentTasks: Int(row.atOnce)
            )
        }
        name =
            row.labels[Label.name.rawValue] ?? (array != nil && !row.isGroup ? splitIndex(job.name)?.parent : nil)
            ?? job.name
        comment = label(.comment)
        licences = label(.licences)
        command = label(.command)
        output = label(.output)
        error = label(.error)
        systemComment = job.warningText
        partition = job.queue.isEmpty ? SlurmCluster.implicitPartition : job.queue
        account = job.account
        reservation = job.reservation
        workingDirectory = row.workingDirectory
        requeues = row.restartsWhenLost
        nodeCount = Int(row.nodeCount)
        cpus = Int(whole: row.vcpus.rounded(.up))
        gpus = Int(row.gpus)
        mebibytes = Int(row.memoryLimitBytes >> 20)
        timeLimit = secondsIfSet(job.longestRunSeconds)
        submitTime = Int(whole: job.submittedUnixSeconds)
        end = secondsIfSet(job.endedUnixSeconds)
        notBefore = secondsIfSet(row.notBeforeUnixSeconds)
        deadline = secondsIfSet(row.notAfterUnixSeconds)
        elapsed = Int(whole: job.runSeconds)
        cpuMilliseconds = Int(whole: job.consumedCpuSeconds * 1000)
        dependencies = row.dependencies.map {
            "\(Self.conditions[$0.on] ?? "after"):\($0.job)(\($0.isBroken ? "failed" : "unfulfilled"))"
        }
        state = State(row)
        if state == .pending {
            reason = row.isHeldByAdministrator ? "JobHeldAdmin" : Self.reasons[job.waitReason.code] ?? "Resources"
            start = secondsIfSet(max(job.estimate.startUnixSeconds, row.notBeforeUnixSeconds))
        } else {
            reason = Self.failures[state] ?? "None"
            nodes = row.nodes
            start = secondsIfSet(job.startedUnixSeconds) ?? (state.isFinal ? nil : now)
        }
        guard state.isFinal else { return }
        if row.used.peakMemoryBytes > 0 { peakKibibytes = Int(row.used.peakMemoryBytes >> 10) }
        if row.used.suggestedMemoryBytes > 0 { suggestedMebibytes = Int(row.used.suggestedMemoryBytes >> 20) }
        if row.used.suggestedVcpus > 0 { suggestedCPUs = Int(row.used.suggestedVcpus) }
        exitCode = Int(whole: row.exit.numbers["exitCode"] ?? 0)
        signal = Int(whole: row.exit.numbers["signal"] ?? 0)
        if state == .outOfMemory { signal = Self.outOfMemorySignal }
        guard state == .failed, exitCode == 0 else { return }
        // Never report a failed job with the ExitCode 0:0 (exit code and signal), which scripts read as success.
        reason = "JobLaunchFailure"
        exitCode = signal == 0 ? 1 : 0
    }
}

extension SlurmJob.State {
    fileprivate init(_ row: WireJobRow) {
        let job = row.job
        switch JobState(rawValue: job.state) {
        case .queued: self = row.isResuming && job.halt.isEmpty ? .running : .pending
        case .starting, .restoring, .running, .checkpointing, .migrating, nil:
            self = job.halt == "paused" ? .suspended : .running
        case .suspended: self = .suspended
        case .stopping: self = row.isResuming ? .running : .completing
        case .completed: self = .completed
        case .cancelled: self = .cancelled
        case .failed:
            switch Reason(row.exit)?.code {
            case .outOfMemory?, .outOfGPUMemory?: self = .outOfMemory
            case .containerLost?, .fenced?, .nodeShutdown?: self = .nodeFailure
            case nil where row.notAfterUnixSeconds > 0: self = .deadline
            default: self = job.longestRunSeconds > 0 && job.runSeconds >= job.longestRunSeconds ? .timeout : .failed
            }
        }
    }
}

extension SlurmCluster {
    init(nodes all: [WireNode], shares: WireSharesReply) {
        let workers = all.filter { $0.state != "left" && $0.takesJobs }
        let queues = shares.queues.map { queue in
            let members = workers.filter { node in queue.labels.allSatisfy { node.labels[$0.key] == $0.value } }
            var partition = Partition(queue.name, nodes: members.map { Node($0) })
            partition.isDefault = queue.isDefault
            partition.isUp = !queue.isStopped
            partition.accounts = queue.accounts
            if queue.longestRunSeconds > 0 { partition.timeLimit = Int(whole: queue.longestRunSeconds) }
            return partition
        }
        self.init(nodes: workers.map { Node($0) }, queues: queues)
        reservations = shares.reservations.map {
            Reservation(
                $0.name,
                start: Int(whole: $0.startUnixSeconds),
                end: Int(whole: $0.endUnixSeconds),
                nodes: $0.nodes,
                accounts: $0.accounts
            )
        }
        licences = shares.licences.map { ($0.name, Int($0.total), Int($0.used)) }
    }
}

extension SlurmCluster.Node {
    fileprivate init(_ node: WireNode) {
        self.init()
        name = node.name
        address = String(node.address[..<(node.address.lastIndex(of: ":") ?? node.address.endIndex)])
        cpus = max(1, Int(whole: node.capacityVcpus))
        mebibytes = Int(node.memoryBytes >> 20)
        gpus = node.gpus.count
        allocatedCPUs = min(cpus, Int(whole: node.requestedVcpus.rounded(.up)))
        allocatedMebibytes = Int(node.requestedMemoryBytes >> 20)
        allocatedGPUs = Int(node.requestedGpus)
        freeMebibytes = max(0, mebibytes - Int(node.memoryUsedBytes >> 20))
        load = Int(whole: node.usedVcpus * 100)
        isDraining = ["cordoned", "draining"].contains(node.state)
        isDown = !isDraining && node.state != "alive"
        features = node.labels.map { $0.value == "true" ? $0.key : "\($0.key)=\($0.value)" }.sorted()
    }
}

extension Int {
    /// Rounds down, and gives 0 for a negative, huge or NaN value.
    init(whole number: Double) { self = (0..<1e15).contains(number) ? Int(number) : 0 }
}
