package import JobModel
package import ClusterState
import Placement
import Replication

// Claiming this node's memory, disk and GPUs for jobs. A claim is made before the job's start is proposed, so
// concurrent starts never get the same resources.
extension NodeController {
    /// Proposes commands, and starts in the same Raft log write any jobs that the commands assign to this node.
    ///
    /// A job that does not fit yet is only assigned, and begins when resources are free.
    ///
    /// - Returns: the outcomes of `commands`.
    package func proposeAndBegin(_ commands: [Command], in term: Term? = nil) async throws -> [Outcome] {
        let state = await newestState
        var submitted: [JobID: JobSpecification] = [:]
        var batch = [Command]()
        var positions = [Int]()
        var startedJobs = [JobID]()
        // Commands that lease a batch of array tasks to this node go last. Otherwise a lease could take tasks that
        // later commands of this write assign.
        var leases: [Command] = []
        for command in commands {
            positions.append(batch.count)
            batch.append(command)
            if case .job(.submit(let submission)) = command { submitted[submission.id] = submission.specification }
            guard case .job(.assign(let job, node, _, let time, _)) = command, mayStartContainers, !isStopping,
                runners[job]?.operation == nil, runners[job]?.container == nil
            else { continue }
            let record = state.job(job) ?? state.implicitTask(job)
            guard let specification = record?.specification ?? submitted[job], record?.state ?? .queued == .queued,
                !specification.execution.isExternallyManaged,
                // The job's GPUs are known only once the assignment is applied.
                specification.resources.gpus == 0 || state.node(node)?.gpuDevices == nil,
                claimResources(
                    for: job,
                    specification,
                    memoryLimit: record.map(\.memoryLimit) ?? specification.resources.memory
                ) == nil
            else { continue }
            // A placeholder operation keeps the claim until the record shows the start.
            runner(for: job).operation = .init(kind: .report)
            batch.append(beginCommand(job, specification, at: time))
            startedJobs.append(job)
            if let record { leases += leaseCommands(after: record, state) }
        }
        defer {
            for job in startedJobs { runners[job]?.operation = nil }
            // Reconciling starts the jobs or frees their claims. The task is detached, so that its writes are not
            // attributed to the submitter.
            if !startedJobs.isEmpty {
                Task.detached(name: "job.begin") { [startedJobs] in await self.reconcile(startedJobs) }
            }
        }
        let outcomes = try await replica.propose(batch + leases, in: term)
        return positions.map { outcomes[$0] }
    }

    /// Begins the assigned jobs that were waiting for resources.
    func beginAssigned(_ state: ClusterState) {
        guard state.jobCount(in: .queued) > 0 || state.count(of: .startingGangs) > 0 else { return }
        for record in state.jobs(in: .on(node)) where record.state == .queued && !isQuarantined(record, in: state) {
            let runner = runners[record.id]
            if runner?.operation == nil, runner?.container == nil { beginIfFits(record, state) }
        }
    }

    /// Begins a queued job if it fits on this node, and otherwise reports why it waits.
    ///
    /// An unchanged reason is not reported again, because each report triggers another pass.
    func beginIfFits(_ record: JobRecord, _ state: ClusterState) {
        guard mayStartContainers, !record.isOnHold, record.assignedNode == node else { return }
        let moment = now()
        if let notBefore = record.attempts.notBefore, moment < notBefore { return }
        if let blocker = blocker(toBeginning: record, state) {
            // An ended container frees its resources in a moment, so that wait is not worth a write.
            let isFreeSoon = containers.contains {
                $0.exit != nil && state.job($0.key.job)?.state.mayHaveContainer != true
            }
            if !isFreeSoon { report(record, waitsFor: blocker) }
            return
        }
        claim(record)
        let runner = runner(for: record.id)
        let lease = leaseCommands(after: record, state)
        runner.runOperation(.report) { [self] in
            let outcomes = await runner.report([beginCommand(record.id, record.specification, at: moment)] + lease)
            guard outcomes.first?.refusal != nil else { return }
            // Another command has changed the job first, which the local state will soon show.
            runner.claim = nil
            let lacksAddress = await reportAddressShortage(of: record)
            try? await Task.sleep(for: lacksAddress ? Self.addressRetryDelay : settings.writeRetry.first)
        }
    }

    private static let addressRetryDelay = Duration.seconds(5)

    /// Records that the node's addresses are taken by jobs that its view lacks, and returns whether they are.
    private func reportAddressShortage(of record: JobRecord) async -> Bool {
        let query = AddressBlockerQuery(job: record.id, network: settings.network)
        guard record.specification.network != nil, await replica.isWorkerView,
            let blocker = await replica.bestAnswer(query, for: node)
        else { return false }
        let wait = addressWait(blocker)
        if !record.hasWaitReason(wait.reason, message: wait.message) {
            await writer.report([.job(.waiting(job: record.id, reason: wait.message, time: now(), cause: wait.reason))])
        }
        return true
    }

    private func addressWait(_ blocker: String) -> (reason: Reason, message: String) {
        (Reason(.noAddress, node: node), "Waits for an address: \(blocker).")
    }

    /// Records why a job waits, unless its record already says so.
    func report(_ record: JobRecord, waitsFor wait: (reason: Reason, message: String)) {
        guard !record.hasWaitReason(wait.reason, message: wait.message) else { return }
        let runner = runner(for: record.id)
        runner.runOperation(.report) { [self] in
            await runner.report([.job(.waiting(job: record.id, reason: wait.message, time: now(), cause: wait.reason))])
        }
    }

    /// Why a queued job cannot begin now, or nil if it can.
    func blocker(toBeginning record: JobRecord, _ state: ClusterState) -> (reason: Reason, message: String)? {
        if let blocker = resourceShortage(
            record.specification,
            memoryLimit: record.memoryLimit,
            gpus: record.gpus(on: node)
        ) {
            return blocker
        }
        if record.specification.isMirrored, let settings = state.budgetedClass(ofMirrorNode: node),
            let spent = state.spendings(at: now())[settings.name],
            case let running = state.unchargedCoreHours(onMirrorNode: node, at: now()),
            spent.day + running >= settings.dayBudget ?? .infinity
                || spent.month + running >= settings.monthBudget ?? .infinity
        {
            let message = "Waits: the budget of class \(settings.name) is spent. Raise it with `godwit scale set`."
            return (Reason(.budgetSpent, node: node, names: ["class": settings.name]), message)
        }
        // The replicated state machine assigns the job's IP address when the job begins. This check only supplies the
        // wait message.
        return state.addressBlocker(to: record, on: settings.network ?? state.network.offer(of: node)).map {
            addressWait($0)
        }
    }

    private func beginCommand(_ job: JobID, _ specification: JobSpecification, at time: Timestamp) -> Command {
        .job(.begin(job: job, node: node, time: time, network: specification.network == nil ? nil : settings.network))
    }

    /// Claims a job's resources; returns the reason if they are not available.
    func claimResources(
        for job: JobID,
        _ specification: JobSpecification,
        memoryLimit: ByteCount?,
        gpus: GPUAllocation? = nil
    ) -> String? {
        if let blocker = resourceShortage(specification, memoryLimit: memoryLimit, gpus: gpus) {
            return blocker.message
        }
        claim(job, specification, memoryLimit: memoryLimit, gpus: gpus)
        return nil
    }

    /// The resource claims of all jobs on this node.
    var claims: [JobRunner.Claim] { runners.values.compactMap { $0.claim } }

    @discardableResult
    func claim(_ record: JobRecord) -> JobRunner.Claim {
        claim(record.id, record.specification, memoryLimit: record.memoryLimit, gpus: record.gpus(on: node))
    }

    /// Claims resources without checking that they are free.
    ///
    /// If the leader assigned no `gpus`, as before state format 10, the node chooses the devices.
    @discardableResult
    private func claim(
        _ job: JobID,
        _ specification: JobSpecification,
        memoryLimit: ByteCount?,
        gpus: GPUAllocation?
    ) -> JobRunner.Claim {
        let claim = JobRunner.Claim(
            memory: memoryLimit ?? .zero,
            devices: gpus?.indexes ?? Array(freeDevices(for: specification).prefix(specification.resources.gpus)),
            disk: specification.container.disk
        )
        runner(for: job).claim = claim
        return claim
    }

    /// Why the job does not fit on this node now; nil if it does.
    private func resourceShortage(
        _ specification: JobSpecification,
        memoryLimit: ByteCount?,
        gpus allocation: GPUAllocation?
    ) -> (reason: Reason, message: String)? {
        guard settings.startsContainers || !specification.execution.usesClusterResources else {
            let message = "Waits: this node starts no containers (limits.schedulesJobs), and there is no other."
            return (Reason(.noEligibleNode, node: node), message)
        }
        if let problem = settings.diskProblem() {
            let wait = WaitReason.fullDisk(node, problem: problem)
            return (wait.reason, wait.message)
        }
        if let problem = settings.kernelLimits.problem {
            return (Reason(.kernelLimit, node: node), "Waits. \(problem)")
        }
        let claims = claims
        guard claims.count < settings.containerLimit else {
            let others = claims.count == 1 ? "1 job has a container" : "\(claims.count) jobs have containers"
            return (Reason(.nodeJobLimit, node: node), "Waits: \(others) here, and `limits.containers` allows no more.")
        }
        let claimed = claims.reduce(ByteCount.zero) { $0 + $1.memory }
        let requested = memoryLimit ?? .zero
        guard claimed + requested <= settings.memory else {
            return (
                Reason(.insufficientMemory, node: node, numbers: ["neededBytes": Double(requested.rawValue)]),
                "Waits for memory: it asks for \(requested), and \(claimed) of \(settings.memory) are reserved for other jobs."
            )
        }
        if let requested = specification.container.disk, let total = settings.disk {
            let claimed = claims.reduce(ByteCount.zero) { $0 + ($1.disk ?? .zero) }
            guard claimed + requested <= total else {
                return (
                    Reason(.insufficientDisk, node: node, numbers: ["neededBytes": Double(requested.rawValue)]),
                    "Waits for disk: it asks for \(requested), and \(claimed) of \(total) are reserved for other jobs."
                )
            }
        }
        let gpus = specification.resources.gpus
        let free = freeDevices(for: specification).count
        guard allocation != nil || gpus <= free else {
            return (
                Reason(.insufficientGPUs, node: node, numbers: ["neededGPUs": Double(gpus)]),
                "Waits for GPUs: it asks for \(gpus), and \(free) of \(settings.devices.count) are free."
            )
        }
        return nil
    }

    /// Why a job can never run on this standalone agent, or nil if it can.
    ///
    /// In a cluster the result is always nil, because the job can wait for a suitable node.
    package func reasonItCannotRun(_ specification: JobSpecification) async -> String? {
        let state = await newestState
        guard state.isStandalone else { return nil }
        if specification.isMirrored {
            let remedy = "start an agent on a login node with `batch.mirror: true`"
            return host.abilities.mirroring?.isEnabled == true
                ? nil : "it has a `batchScript`, and the node does not submit batch jobs; \(remedy)"
        }
        if let memory = specification.resources.memory, memory > settings.memory {
            return "it asks for \(memory) of memory, and the node has \(settings.memory) for jobs; ask for less"
        }
        if let requested = specification.requiredCPUs, requested > settings.capacity {
            return "it requires \(requested) vCPUs, and the node has \(settings.capacity) for jobs; ask for fewer"
        }
        if let requested = specification.container.disk, let total = settings.disk, requested > total {
            return "it asks for \(requested) of disk, and the node has \(total) for jobs (`limits.disk`); ask for less"
        }
        let gpuCount = state.node(node)?.gpuDevices?.count ?? settings.devices.count
        if specification.resources.gpus > gpuCount {
            let requested = specification.resources.gpus
            return "it asks for \(requested) GPU\(requested == 1 ? "" : "s"), and the node has \(gpuCount); "
                + "`godwit node show` lists them"
        }
        if let network = specification.network {
            guard let nodeNetwork = settings.network ?? state.network.offer(of: node) else {
                // The node gets its bridge a moment after `network enable`.
                if state.network.settings != nil { return nil }
                return
                    "it asks for an address of its own, and the node has no bridge for that; run `godwit network enable`, "
                    + "or set network.bridge and network.subnet"
            }
            if let requested = network.text, !network.fits(nodeNetwork) {
                return
                    "it asks for the address \(requested), and the node's bridge is in \(nodeNetwork.subnet); choose an address in that subnet"
            }
        }
        return nil
    }
}
