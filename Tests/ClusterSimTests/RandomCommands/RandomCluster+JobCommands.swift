import ClusterState
import JobModel
import Placement

// Requests about existing jobs, and reports of failures, whether or not they fit the job's state.
extension RandomCluster {
    var anyExit: ContainerExit {
        dice.pick([
            .exited(code: 0), .exited(code: 1), .lost, .fenced, .shutdown, .notStarted(reason: "no image"),
            .signalled(number: 9, isOutOfMemory: dice.oneIn(2)), .outOfDisk(used: dice.bytes, limit: dice.bytes),
        ])
    }

    /// Mostly a live job that suits the command, and sometimes any job, as users can name each.
    func anyJob(preferring suits: (JobRecord) -> Bool = { _ in true }) -> JobRecord? {
        dice.pickIfAny(dice.oneIn(6) ? state.jobs : state.jobs(in: .live).filter(suits))
    }

    /// A job that some node may report on.
    private func placedJob(preferring suits: (JobRecord) -> Bool = { _ in true }) -> JobRecord? {
        anyJob { $0.node != nil && suits($0) }.flatMap { $0.node == nil ? nil : $0 }
    }

    private func generation(of job: JobRecord) -> CheckpointGeneration {
        dice.pick(
            job.checkpoints.catalog.map(\.generation) + [CheckpointGeneration(rawValue: dice.value(1, or: 0, .max))]
        )
    }

    /// The bounds stay small, since they decide what a run costs.
    func limits() -> StateLimits {
        var limits = StateLimits()
        limits.liveJobs = dice.pick([10, 25, 40])
        limits.endedJobs = dice.pick([0, 3, 10])
        limits.endedRetention = dice.duration
        return limits
    }

    /// Some of its measurements are out of range.
    private func reading(of job: JobRecord) -> LedgerReading {
        var reading = LedgerReading(job: job.id, incarnation: job.incarnation, consumed: consumed(by: job))
        let point = ReportedProgress.Point(
            fraction: dice.pick([0, 0.1, 0.5, 1, 7]),
            cpuTime: job.progress.ledger.endedContainersTime + reading.consumed,
            runTime: job.runTime(at: now)
        )
        reading.progress = job.progress.reported?.adding(point) ?? ReportedProgress(point)
        reading.peak = PeakUsage(memory: dice.bytes, vcpus: dice.vcpus)
        return reading
    }

    func jobCommand() -> JobCommand? {
        if dice.oneIn(6), let job = placedJob(preferring: { $0.state == .starting || $0.state == .restoring }) {
            return .startDeclined(
                job: job.id,
                incarnation: job.incarnation,
                reason: "no mount",
                code: .mountUnavailable,
                time: now
            )
        }
        if dice.oneIn(8), let job = dice.pickIfAny(Array(state.jobs(in: .deadlinesWithoutWork))) {
            var estimator = WorkEstimator()
            let time = Duration.seconds(dice.pick([0, 30, 9_000_000_000] as [Int]))
            estimator.earlierRuns = dice.oneIn(4) ? [] : [RunSample(cpuTime: time, runTime: time)]
            return .estimate(EstimateUpdate(job: job.id, estimate: estimator.estimate, time: now))
        }
        if dice.oneIn(12), let job = anyJob() { return .quarantine(job: job.id, node: job.node ?? anyNode, time: now) }
        if dice.oneIn(2), let job = placedJob() {
            // There is no container to adopt before its volumes are ready.
            let mayExist = job.state == .running || job.specification.volumes.isEmpty
            return dice.pick([
                exit(of: job, anyExit), exit(of: job, anyExit),
                mayExist ? .adopted(job: job.id, incarnation: job.incarnation, time: now) : nil,
                .ledger(readings: [reading(of: job)], time: now),
                .allocate(changes: [AllocationChange(job: job.id, allocation: dice.vcpus)], time: now),
            ])
        }
        guard let job = anyJob() else { return nil }
        let resize = Resize(
            job: job.id,
            allocation: dice.pick([.pin(dice.vcpus), .release, nil]),
            cpuLimit: dice.pick([.limit(dice.vcpus), nil]),
            memory: dice.pick([dice.bytes, nil]),
            by: job.submitter,
            time: now
        )
        return dice.pick([
            .requestCancel(job: job.id, grace: dice.pick([dice.duration, nil]), by: job.submitter, time: now),
            .requestResize(resize), dice.pick([.prune(time: now), .configure(limits())]),
            dice.pick([
                .assign(job: job.id, node: anyNode, reason: "It fits.", time: now),
                .unassign(job: job.id, reason: "Taken back.", time: now),
            ]),
        ])
    }

    func flowCommand() -> FlowCommand? {
        if dice.oneIn(2), let owed = state.jobs(in: .withPendingNotifications).flatMap(\.pendingNotifications).first {
            return .finishNotification(owed, isSent: dice.oneIn(2), sentence: "Settled.", time: now)
        }
        if dice.oneIn(5), let job = placedJob() {
            return dice.pick([
                .keepOutput(job: job.id, incarnation: job.incarnation, sentence: "Not stored.", time: now),
                .warnOfOutput(job: job.id, incarnation: job.incarnation, sentence: "Incomplete.", time: now),
                .keepFiles(job: job.id, time: now),
            ])
        }
        guard let job = anyJob(preferring: { !$0.role.isRunnable }),
            let range = try? TaskIndices(text: dice.value("2-3", or: "0", "1-100000"))
        else { return nil }
        return dice.pick([
            .restartTasks(job: job.id, index: dice.pick([nil, 1]), onlyFailed: dice.oneIn(2), by: admin, time: now),
            .cancelRange(job: job.id, range: range, grace: dice.duration, by: admin, time: now),
            .trigger(job: job.id, by: admin, time: now),
        ])
    }

    private func objectiveCommand() -> JobControlCommand? {
        guard let job = anyJob(preferring: { $0.counts != nil || $0.deadline != nil }) else { return nil }
        var change = ObjectiveChange(job: job.id, by: admin, time: now)
        let length = min(max(.seconds(1), dice.duration), .seconds(3650 * 86400))
        switch dice.below(4) {
        case 0: change.cpuTime = length
        case 1: change.runTime = length
        default: change.frame = max(.zero, now - job.submitted) + length
        }
        if dice.oneIn(2) { change.timeOfDay = "07:00" }
        change.verdict = try? change.admission(in: state, suspects: silent)
        return .changeObjective(change)
    }

    func steerCommand() -> JobControlCommand? {
        if dice.oneIn(4) { return objectiveCommand() }
        var control = JobControl(
            dice.pick(JobControl.Verb.allCases + [.release, .resume]),
            by: admin,
            isAdministrator: true,
            time: now
        )
        if control.verb == .update {
            switch dice.below(5) {
            case 0: control.priority = dice.priority
            case 1: control.account = AccountID(rawValue: dice.name)
            case 2: control.queue = QueueID(rawValue: dice.name)
            case 3: control.timeLimit = dice.duration
            default: control.atOnce = dice.value(2, or: 0, 100_000)
            }
        }
        let endsHold = [.release, .resume].contains(control.verb)
        return anyJob { $0.isOnHold == endsHold }.map { .steer(control, jobs: [$0.id]) }
    }

    private func continuation(of job: JobRecord) -> Continuation {
        var request = Continuation(job: job.id, by: admin, time: now)
        if dice.oneIn(2) { request.memory = job.memoryLimit }
        request.volumes = (try? state.admitVolumes(of: job.specification, for: job.submitter))?.volumes
        return request
    }

    func checkpointCommand() -> CheckpointCommand? {
        if dice.oneIn(3), let job = dice.pickIfAny(Array(state.jobs(in: .keepingCheckpoint))) {
            return .continueJob(continuation(of: job))
        }
        if dice.oneIn(2), let job = anyJob(preferring: { $0.state == .running || !$0.checkpoints.catalog.isEmpty }) {
            return dice.pick([
                .requestCheckpoint(job: job.id, stops: dice.oneIn(2), by: admin, time: now),
                .requestRestore(job: job.id, generation: dice.pick([nil, generation(of: job)]), by: admin, time: now),
                checkpointAdoption(for: job),
                .removeCheckpoint(
                    CheckpointRemoval(
                        job: job.id,
                        generation: generation(of: job),
                        isForced: dice.oneIn(2),
                        by: admin,
                        time: now
                    )
                ),
            ])
        }
        guard let job = placedJob(preferring: { $0.state == .checkpointing || !$0.checkpoints.catalog.isEmpty }) else {
            return nil
        }
        let generation = job.checkpoints.resumption?.generation ?? generation(of: job)
        if job.state == .restoring || dice.oneIn(10) {
            var failure = RestoreFailure(
                job: job.id,
                incarnation: job.incarnation,
                generation: generation,
                reason: "It failed.",
                isDamaged: dice.oneIn(3),
                time: now
            )
            if !failure.isDamaged, dice.oneIn(2) {
                failure.hasExternalCause = true
                failure.code = dice.pick([nil, .checkpointOutdated])
            }
            return .restoreFailed(failure)
        }
        return dice.pick([
            .checkpointFailed(
                job: job.id,
                generation: job.checkpoints.lastGeneration,
                reason: "No space.",
                isInterrupted: dice.oneIn(2),
                time: now
            ),
            .checkpointRecorded(job: job.id, entry: newCheckpoint(of: job), time: now),
            .checkpointDamaged(job: job.id, generation: generation, reason: "A bad block.", time: now),
            .checkpointRetired(job: job.id, generation: generation), .stopForShutdown(job: job.id, time: now),
            .warnAboutFiles(job: job.id, text: "A file has changed.", time: now),
            .requestRequeue(job: job.id, by: admin, time: now),
        ])
    }

    func copyCommand() -> CopyCommand? {
        guard let job = placedJob(preferring: { !$0.checkpoints.catalog.isEmpty }) else { return nil }
        let generation = generation(of: job)
        // No agent fetches an unencrypted checkpoint.
        let holder = job.checkpoint(generation).flatMap { $0.seal == nil ? $0.node : nil } ?? anyNode
        return dice.pick([
            .placeCopies(job: job.id, generation: generation, nodes: [anyNode], time: now),
            .copyHeld(job: job.id, generation: generation, node: holder, time: now),
            .copyDeclined(job: job.id, generation: generation, node: anyNode, reason: "Full.", time: now),
            .copyDamaged(job: job.id, generation: generation, node: anyNode, reason: "A bad block.", time: now),
            .copyGone(job: job.id, generation: generation, node: anyNode, time: now),
        ])
    }

    func migrationCommand() -> MigrationCommand? {
        if dice.oneIn(2), let job = placedJob(preferring: { $0.migrations.current != nil }),
            let number = job.migrations.lastNumber
        {
            return dice.pick([
                .abortMigration(
                    job: job.id,
                    number: number,
                    reason: "Full.",
                    declinedBy: dice.pick([nil, anyNode]),
                    time: now
                ),
                .handOver(job: job.id, number: number, handover: handover(of: job), time: now),
                .migrationFailed(job: job.id, number: number, reason: "No memory.", time: now),
                .releaseLocks(job: job.id, number: number, time: now),
            ])
        }
        guard let job = anyJob(preferring: { $0.state == .running }), let other = anyJob() else { return nil }
        return switch dice.below(8) {
        case 0: .evictWithCheckpoint(job: job.id, time: now)
        case 1: .preempt(job: job.id, yieldsTo: other.id, reason: "For a deadline.", time: now)
        case 2: .preemptForReservation(job: job.id, checkpoints: dice.oneIn(2), reason: "For a reservation.", time: now)
        default: .beginMigration(MigrationOrder(job: job.id, to: anyNode, by: admin, reason: "Requested.", time: now))
        }
    }

    func serviceCommand() -> ServiceCommand? {
        if dice.oneIn(4), let job = placedJob(preferring: { $0.instance != nil }) {
            let health: ServiceCommand.Health = dice.pick([.ready, .notReady("status 503"), .notAlive("no answer")])
            return .reportHealth(job: job.id, incarnation: job.incarnation, health: health, time: now)
        }
        if state.count(of: .stacks) > 0, dice.oneIn(3), let job = anyJob(preferring: { $0.stack != nil }) {
            let change: StackChange = dice.pick([
                .scale(factor: dice.value(dice.below(3), or: -1, .max)), .restart, .promote,
                .rollBack(to: dice.value(nil, or: 0, 1, .max)),
            ])
            return .changeStack(stack: job.id, change: change, by: admin, time: now)
        }
        guard let job = anyJob(preferring: { $0.service != nil }) else { return nil }
        let bounds = ServiceSettings.Instances.range(
            minimum: dice.value(1, or: 0, 1000),
            maximum: dice.value(3, or: 0, 1000)
        )
        return dice.pick([
            .restartService(service: job.id, secret: nil, by: admin, time: now),
            .rollBackService(service: job.id, to: dice.value(nil, or: 0, 1, .max), by: admin, time: now),
            .promoteService(service: job.id, version: job.service?.target ?? 0, by: admin, time: now),
            .setServiceBounds(service: job.id, instances: bounds, by: admin, time: now),
            .setWorkspaceAwake(service: job.id, isAwake: dice.oneIn(2), by: admin, time: now),
        ])
    }

    func functionCommand() -> FunctionCommand? {
        guard let job = anyJob(preferring: { $0.function != nil }) else { return nil }
        let call = job.specification.call(FunctionCall(inputs: [], caller: dice.user))
        return dice.pick([
            .callFunction(function: job.id, call: submission(of: call, by: job.submitter)),
            .retryOrDiscardCalls(function: job.id, calls: nil, retries: dice.oneIn(2), by: admin, time: now),
        ])
    }

    func gangCommand() -> GangCommand? {
        guard let job = anyJob(preferring: \.role.isGang) else { return nil }
        guard job.state == .queued else { return .expireStart(job: job.id, attempt: job.incarnation, time: now) }
        let nodes = (0..<min(3, job.specification.memberCount)).map { _ in anyNode }
        return .assignGang(job: job.id, nodes: nodes, reason: "It fits.", time: now)
    }
}
