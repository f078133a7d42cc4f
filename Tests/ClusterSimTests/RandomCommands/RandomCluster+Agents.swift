import ClusterState
import JobModel
import ServicePlanning

// Agents that succeed in what the state asks of them; failures are among the random commands.
extension RandomCluster {
    func runAgent(of node: NodeID) throws {
        for id in state.activeJobs(on: node).map(\.id) where !hasFaults || !dice.oneIn(5) {
            guard let job = state.job(id) else { continue }
            for command in migrationStep(of: job, on: node).map({ [$0] }) ?? steps(of: job, on: node) {
                guard try propose(command, from: node) else { break }
                if case .job(.started) = command { coverage.started.insert(Workload(of: job)) }
            }
        }
        for job in state.jobs(in: .checkpointOn(node)) where dice.oneIn(2) {
            for entry in job.checkpoints.catalog {
                if entry.wantedCopies.contains(node) {
                    try propose(
                        .copy(.copyHeld(job: job.id, generation: entry.generation, node: node, time: now)),
                        from: node
                    )
                } else if entry.state == .retiring, entry.holders.contains(node) {
                    try propose(
                        .copy(.copyGone(job: job.id, generation: entry.generation, node: node, time: now)),
                        from: node
                    )
                }
            }
        }
        for task in state.jobs(in: .leased(to: node)) where !hasFaults || dice.oneIn(8) {
            guard let block = task.lease else { continue }
            let run = TaskRun(
                job: task.id,
                incarnation: block.incarnation,
                started: now,
                end: .init(anyExit, at: now, consumed: nil)
            )
            let reports: [FlowCommand] = [
                .reportTasks([run], node: node, time: now),
                .returnTasks([task.id], block: block.first, node: node, time: now),
            ]
            try propose(.flow(dice.pick(reports)), from: node)
        }
        // The state must ignore the release of an address that is in use.
        for lease in state.addressLeases where lease.node == node && dice.oneIn(3) {
            try propose(.flow(.releaseAddress(lease)), from: node)
        }
        let report = serviceReport(of: node)
        leader.load.receive(report, from: node, now: now)
    }

    func exit(of job: JobRecord, _ exit: ContainerExit) -> JobCommand {
        .exited(
            job: job.id,
            incarnation: job.incarnation,
            exit: exit,
            consumed: dice.pick([nil, consumed(by: job)]),
            time: now
        )
    }

    func consumed(by job: JobRecord) -> Duration { job.progress.ledger.current + .seconds(dice.below(20)) }

    func newCheckpoint(of job: JobRecord) -> CatalogEntry {
        CatalogEntry(
            generation: job.checkpoints.lastGeneration,
            taken: now,
            node: job.node ?? anyNode,
            incarnation: job.incarnation,
            frozen: .seconds(1),
            total: .seconds(2),
            raw: dice.value(.mebibytes(8), or: .zero, .bytes(1 << 50)),
            stored: dice.value(.mebibytes(1), or: .zero, .bytes(1 << 50)),
            consumed: job.progress.ledger.total,
            completedIterations: job.progress.completedIterations,
            seal: dice.oneIn(8) ? nil : ImageEncryptionInfo(key: 1, digest: dice.digest)
        )
    }

    func handover(of job: JobRecord) -> Migration.Handover {
        Migration.Handover(
            frozen: now,
            downtime: .milliseconds(dice.below(900)),
            bytes: .mebibytes(64),
            isLazy: dice.oneIn(2),
            consumed: dice.pick([nil, consumed(by: job)])
        )
    }

    private func migrationStep(of job: JobRecord, on node: NodeID) -> Command? {
        guard let number = job.migrations.current?.number else { return nil }
        return switch job.migrationTask(on: node) {
        case .prepare: .migration(.migrationPrepared(job: job.id, number: number, time: now))
        case .handOver: .migration(.handOver(job: job.id, number: number, handover: handover(of: job), time: now))
        case .receive(let incarnation): .job(.started(job: job.id, incarnation: incarnation, time: now))
        case .drain: .migration(.migrationDrained(job: job.id, number: number, sent: .mebibytes(20), time: now))
        case .await, .hold, nil: nil
        }
    }

    private func steps(of job: JobRecord, on node: NodeID) -> [Command] {
        guard node == (job.state == .queued ? job.assignedNode : job.node) else { return [] }
        switch job.state {
        case .queued:
            let network = job.specification.network == nil ? nil : state.node(node)?.network
            let begin = Command.job(.begin(job: job.id, node: node, time: now, network: network))
            guard job.fitsBlock, dice.oneIn(2) else { return [begin] }
            return [begin, .flow(.leaseTasks(after: job.id, count: dice.value(2, or: 128), node: node, time: now))]
        case .starting where job.member?.isReleased == false:
            return [.gang(.memberReady(job: job.id, incarnation: job.incarnation, listener: nil, time: now))]
        case .restoring where job.role == .member && job.checkpoints.barrier != .open,
            .checkpointing where job.role == .member && job.checkpoints.barrier != .open:
            let generation = job.checkpoints.resumption?.generation ?? job.checkpoints.lastGeneration
            return [
                .checkpoint(
                    .barrierReached(job: job.id, incarnation: job.incarnation, generation: generation, time: now)
                )
            ]
        case .starting, .restoring:
            guard (try? state.admitVolumes(of: job.specification, for: job.submitter)) != nil else {
                return [.job(exit(of: job, .notStarted(reason: "no volume")))]
            }
            let start = Command.job(.started(job: job.id, incarnation: job.incarnation, time: now))
            return state.changesVolumes(byStarting: job)
                ? [.volume(.useVolumes(job: job.id, time: now)), start] : [start]
        case .checkpointing:
            return [.checkpoint(.checkpointRecorded(job: job.id, entry: newCheckpoint(of: job), time: now))]
        case .stopping: return [.job(exit(of: job, .signalled(number: 15, isOutOfMemory: false)))]
        case .running: return steps(ofRunning: job)
        case .migrating, .suspended, .completed, .failed, .cancelled: return []
        }
    }

    private func steps(ofRunning job: JobRecord) -> [Command] {
        let checkpoint = Command.checkpoint(.beginCheckpoint(job: job.id, incarnation: job.incarnation, time: now))
        if case .checkpoint = job.task { return [checkpoint] }
        if let due = job.nextCheckpointDue(now: now), due <= now, dice.oneIn(3) { return [checkpoint] }
        if job.shouldBeFrozen != (job.blockers.frozen == job.incarnation) {
            return [.steer(.frozen(job: job.id, incarnation: job.incarnation, isFrozen: job.shouldBeFrozen, time: now))]
        }
        if let instance = job.instance {
            if instance.isNotAlive { return [.job(exit(of: job, .exited(code: 1)))] }
            guard instance.readySince == nil, instance.retirement == nil else { return [] }
            return [.service(.reportHealth(job: job.id, incarnation: job.incarnation, health: .ready, time: now))]
        }
        guard dice.oneIn(10) else { return [] }
        let end = Command.job(exit(of: job, .exited(code: 0)))
        guard job.specification.outputDataset != nil else { return [end] }
        return [.dataset(.addDatasetOutput(content(), job: job.id, incarnation: job.incarnation, time: now)), end]
    }

    /// Every other minute has no requests, so that services sleep and wake.
    private func serviceReport(of node: NodeID) -> ServiceReport {
        let requests = Int(now.seconds / 60).isMultiple(of: 2) ? 0 : dice.value(3, or: 1, 1_000_000)
        var report = ServiceReport()
        report.period = .seconds(1)
        report.proxy = [:]
        for service in state.services {
            var traffic = ProxyTraffic()
            for job in service.instances {
                var server = ProxyTraffic.Server()
                server.isEnabled = job.isServing
                server.requests = job.isServing ? requests : 0
                server.inFlight = server.requests
                server.errors = dice.oneIn(10) ? server.requests : 0
                traffic.servers[job.id] = server
                guard job.node == node, job.state == .running else { continue }
                var usage = InstanceUsage()
                usage.used = requests == 0 ? .zero : dice.vcpus
                usage.connections = 0
                report.usage[job.id] = usage
            }
            if !service.instances.contains(where: \.isServing) { traffic.waiting = requests }
            if requests > 0 { traffic.latencies = [dice.value(50, or: 0, 3_600_000): requests] }
            report.proxy?[service.record.id] = traffic
        }
        return report
    }
}
