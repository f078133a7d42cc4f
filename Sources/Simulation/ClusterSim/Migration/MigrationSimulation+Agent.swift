import Checkpointing
import JobModel
import ClusterState

// Models how an agent drives the migration state machines from state changes, replies and finished steps.
extension MigrationSimulation {
    // MARK: Agent restarts

    mutating func startAgent(_ machine: Int) {
        machines[machine].generation += 1
        // A restarted agent's state may lag behind its earlier actions until it hears from a leader.
        let applied = chance(50) ? log.count : randomIndex(log.count + 1)
        var state = ClusterState()
        for command in log[..<applied] { _ = state.apply(command) }
        machines[machine].agent = SimulatedMigrationAgent(state: state, applied: applied)
        reportFailure("agent \(machine) starts with \(applied) of \(log.count) entries")
        adoptContainers(machine)
        reconcile(machine)
    }

    mutating func stopAgent(_ machine: Int) {
        machines[machine].generation += 1
        machines[machine].agent = nil
        report.failedPostCopies += machines[machine].containers.count { $0.pendingPostCopy != nil }
        machines[machine].killIncomplete()
        // Buffered packets were in the agent's memory.
        for index in machines[machine].containers.indices { machines[machine].containers[index].bufferedFrames = nil }
    }

    /// Recovers containers after an agent restart.
    ///
    /// The agent thaws and adopts the job's container. If a disk marker shows that the job may have been handed over to
    /// a migration's destination, the agent first asks the leader which node owns it. Unknown containers are killed.
    private mutating func adoptContainers(_ machine: Int) {
        let node = machines[machine].node
        for container in machines[machine].containers {
            let incarnation = container.incarnation
            if let mark = machines[machine].handoverMarker, mark.incarnation == incarnation,
                injectedBug != .thawsWhatItFinds
            {
                let request = MigrationSourceRequest(
                    job: Self.job,
                    number: mark.number,
                    incarnation: incarnation,
                    hasAddress: hasAddress
                )
                if injectedBug == .opensWhatItFinds { connectContainer(machine, incarnation) }
                let operation = MigrationSourceOperation(resuming: request, now: instant)
                machines[machine].agent?.source = operation
                continue
            }
            machines[machine].freeze(incarnation, false)
            connectContainer(machine, incarnation)
            guard let record = machines[machine].agent?.state.job(Self.job), record.node == node,
                record.incarnation == incarnation, record.state.mayHaveContainer
            else {
                machines[machine].kill(incarnation)
                continue
            }
            propose(machine, .job(.adopted(job: Self.job, incarnation: incarnation, time: now)), .ordinary)
        }
        if machines[machine].agent?.source == nil {
            machines[machine].handoverMarker = nil
            // No migration is being resumed, so no memory dump is needed any more.
            machines[machine].dumps = []
        }
    }

    // MARK: The state has changed

    mutating func catchUp(_ machine: Int, to index: Int) {
        guard var agent = machines[machine].agent else { return }
        while agent.applied < min(index, log.count) {
            _ = agent.state.apply(log[agent.applied])
            agent.applied += 1
        }
        machines[machine].agent = agent
        reconcile(machine)
    }

    /// Reconciles the machine with its applied state, as the node controller does.
    mutating func reconcile(_ machine: Int) {
        guard let agent = machines[machine].agent, let record = agent.state.job(Self.job) else { return }
        notifyOperations(machine, record)
        if machines[machine].agent?.source == nil, machines[machine].agent?.destination == nil {
            beginMigrationTask(machine, record)
        }
        executeEffects(machine)
        guard machines[machine].agent?.source == nil, machines[machine].agent?.destination == nil else { return }
        reconcileWithoutMigration(machine, record)
    }

    private mutating func notifyOperations(_ machine: Int, _ record: JobRecord) {
        let node = machines[machine].node
        if let source = machines[machine].agent?.source {
            let request = source.request
            let verdict = record.verdict(on: request.incarnation, at: node, migration: request.number)
            if source.phase == .holding || (source.phase == .handingOver && injectedBug == .trustsItsMemory) {
                applyVerdict(machine, verdict)
            }
            if let migration = record.migrations.current, migration.number == request.number,
                migration.phase == .running
            {
                sendToSource(machine, .destinationRuns)
            }
            if source.phase != .handingOver, record.state == .stopping || verdict == .isOurs || verdict == .released {
                sendToSource(machine, .cancelled(reason: "The migration has ended"))
            }
        }
        if machines[machine].agent?.destination != nil, let number = machines[machine].agent?.destinationMigration {
            let migration = record.migrations.current
            let isDestination = migration?.number == number && migration?.destination == node
            if isDestination, migration?.isHandedOver == true {
                machines[machine].agent?.destinationIncarnation = migration?.next
                sendToDestination(machine, .handedOver(isLazy: migration?.handover?.isLazy ?? false))
                if migration?.isSourceLost == true {
                    sendToDestination(machine, .sourceLost)
                }
            } else if !isDestination {
                sendToDestination(machine, .withdrawn(reason: "The migration has ended"))
            }
        }
    }

    private mutating func applyVerdict(_ machine: Int, _ verdict: MigrationVerdict) {
        switch verdict {
        case .handedOver: sendToSource(machine, .handedOver)
        case .isOurs: sendToSource(machine, .ownershipRetained(reason: "The state assigns the job here"))
        case .released: sendToSource(machine, .released)
        case .undecided: break
        }
    }

    /// Starts the migration task that the state assigns to this machine.
    private mutating func beginMigrationTask(_ machine: Int, _ record: JobRecord) {
        let node = machines[machine].node
        guard let migration = record.migrations.current, let task = record.migrationTask(on: node) else { return }
        switch task {
        case .prepare:
            let step = SimulatedStep.prepare(migration.number)
            if machines[machine].agent?.steps.contains(step) != true { machines[machine].agent?.steps.append(step) }
        case .handOver(let incarnation):
            guard let index = machines[machine].container(incarnation), !machines[machine].containers[index].isFrozen,
                machines[machine].containers[index].pendingPostCopy == nil
            else { return }
            let request = MigrationSourceRequest(
                job: Self.job,
                number: migration.number,
                incarnation: incarnation,
                usesPostCopy: chance(60),
                hasAddress: hasAddress
            )
            let operation = MigrationSourceOperation(request, now: instant)
            machines[machine].agent?.source = operation
        case .await, .receive:
            guard machines[machine].container(record.incarnation) == nil || !migration.isHandedOver else { return }
            var limits = MigrationDestinationTimeouts()
            // Simulated time advances faster than state updates arrive, so the timeout would expire without any fault.
            if !hasFaults { limits.fetchPackets = .seconds(1000) }
            let operation = MigrationDestinationOperation(
                isHandedOver: migration.isHandedOver,
                usesPostCopy: migration.handover?.isLazy ?? false,
                hasAddress: hasAddress,
                timeouts: limits,
                now: instant
            )
            machines[machine].agent?.destination = operation
            machines[machine].agent?.hasRun = false
            machines[machine].agent?.destinationMigration = migration.number
            machines[machine].agent?.destinationIncarnation = migration.next
        case .drain(let incarnation):
            guard let index = machines[machine].container(incarnation) else { return }
            if machines[machine].containers[index].pendingPostCopy != nil, injectedBug != .concludesEarly {
                let step = SimulatedStep.drain(incarnation)
                if machines[machine].agent?.steps.contains(step) != true { machines[machine].agent?.steps.append(step) }
                return
            }
            let drained = Command.migration(
                .migrationDrained(job: Self.job, number: migration.number, sent: .zero, time: now)
            )
            propose(machine, drained, .ordinary)
        case .hold: break
        }
    }

    /// Reconciles a job that is not migrating.
    private mutating func reconcileWithoutMigration(_ machine: Int, _ record: JobRecord) {
        let node = machines[machine].node
        for incarnation in machines[machine].agent?.unreportedExits ?? [] {
            let exited = Command.job(
                .exited(job: Self.job, incarnation: incarnation, exit: .lost, consumed: nil, time: now)
            )
            propose(machine, exited, .exit(incarnation))
        }
        guard machines[machine].agent?.unreportedExits.isEmpty == true, machines[machine].agent?.isReporting == false
        else {
            return
        }
        for container in machines[machine].containers
        where container.incarnation != record.incarnation || record.node != node || !record.state.mayHaveContainer {
            let step = SimulatedStep.kill(container.incarnation)
            if machines[machine].agent?.steps.contains(step) != true { machines[machine].agent?.steps.append(step) }
        }
        let mayRun = machines[machine].mayRun(at: clock)
        switch record.task {
        case .wait where record.assignedNode == node && mayRun:
            propose(machine, .job(.begin(job: Self.job, node: node, time: now)), .ordinary)
        case .start(let incarnation), .restore(let incarnation, _):
            let step = SimulatedStep.start(incarnation)
            if record.node == node, machines[machine].container(incarnation) != nil {
                return propose(machine, .job(.adopted(job: Self.job, incarnation: incarnation, time: now)), .ordinary)
            }
            guard record.node == node, machines[machine].containers.isEmpty,
                machines[machine].agent?.steps.contains(step) != true
            else { return }
            machines[machine].agent?.steps.append(step)
        case .run(let incarnation), .stop(let incarnation, _), .checkpoint(let incarnation, _):
            guard record.node == node, machines[machine].container(incarnation) == nil else { return }
            let exited = Command.job(
                .exited(job: Self.job, incarnation: incarnation, exit: .lost, consumed: nil, time: now)
            )
            propose(machine, exited, .ordinary)
        case .receive(let incarnation) where record.node == node && machines[machine].container(incarnation) != nil:
            propose(machine, .job(.adopted(job: Self.job, incarnation: incarnation, time: now)), .ordinary)
        case .wait, .receive, .none: break
        }
    }

    // MARK: State machines

    mutating func tick(_ machine: Int) {
        guard machines[machine].agent != nil else { return }
        for incarnation in machines[machine].agent?.unreportedExits ?? []
        where machines[machine].agent?.source?.request.incarnation == incarnation {
            sendToSource(machine, .containerEnded)
        }
        let moment = instant
        machines[machine].agent?.source?.tick(now: moment)
        machines[machine].agent?.destination?.tick(now: moment)
        executeEffects(machine)
        if let agent = machines[machine].agent, agent.source == nil, agent.destination == nil { reconcile(machine) }
    }

    mutating func sendToSource(_ machine: Int, _ event: MigrationSourceEvent) {
        let moment = instant
        machines[machine].agent?.source?.receive(event, now: moment)
    }

    mutating func sendToDestination(_ machine: Int, _ event: MigrationDestinationEvent) {
        let moment = instant
        machines[machine].agent?.destination?.receive(event, now: moment)
    }

    private mutating func executeEffects(_ machine: Int) {
        for effect in machines[machine].agent?.source?.drainEffects() ?? [] { execute(machine, effect) }
        for effect in machines[machine].agent?.destination?.drainEffects() ?? [] { execute(machine, effect) }
    }

    private mutating func execute(_ machine: Int, _ effect: MigrationSourceEffect) {
        guard let request = machines[machine].agent?.source?.request else { return }
        switch effect {
        case .prepare, .freeze, .dump, .captureLayer, .mark, .thaw, .stop:
            machines[machine].agent?.steps.append(.source(effect))
        case .handOver(let downtime):
            let handover = Migration.Handover(
                frozen: now,
                downtime: downtime,
                bytes: .mebibytes(64),
                isLazy: request.usesPostCopy
            )
            let command = Command.migration(
                .handOver(job: Self.job, number: request.number, handover: handover, time: now)
            )
            propose(machine, command, .handOver)
        case .resolveOwner:
            propose(machine, .job(.adopted(job: Self.job, incarnation: request.incarnation, time: now)), .resolveOwner)
        case .giveUp(let reason):
            let abort = Command.migration(
                .abortMigration(
                    job: Self.job,
                    number: request.number,
                    reason: reason,
                    declinedBy: nil,
                    time: now
                )
            )
            propose(machine, abort, .giveUp)
        case .cancelDump:
            machines[machine].agent?.steps.removeAll { if case .source = $0 { true } else { false } }
        case .removeWorkFiles:
            machines[machine].dumps.remove(request.number)
            machines[machine].agent?.servedPostCopies.remove(request.number)
            if machines[machine].handoverMarker?.number == request.number { machines[machine].handoverMarker = nil }
        case .finished(let outcome):
            reportFailure("source \(machine): \(outcome)")
            // The real agent awaits its pending steps, so a late thaw never affects the next migration.
            machines[machine].agent?.steps.removeAll { if case .source = $0 { true } else { false } }
            machines[machine].agent?.source = nil
            machines[machine].agent?.frameOffer = nil
            machines[machine].agent?.handedOverFrames = nil
        case .offerNetwork:
            if let migration = machines[machine].agent?.state.job(Self.job)?.migrations.current,
                migration.number == request.number
            {
                machines[machine].agent?.frameOffer = (request.number, migration.destination)
            }
        case .leaveNetwork: handOverFrames(machine, request.incarnation)
        case .takeNetworkBack: reconnectSource(machine, request.incarnation)
        case .liftQuota, .restoreQuota, .serve, .stopServing, .warn: break
        }
    }

    private mutating func execute(_ machine: Int, _ effect: MigrationDestinationEffect) {
        let number = machines[machine].agent?.destinationMigration ?? 0
        let record = machines[machine].agent?.state.job(Self.job)
        switch effect {
        case .fetch, .restore, .fetchPackets, .connect, .stop:
            machines[machine].agent?.steps.append(.destination(effect))
        case .cleanUp:
            // Cancel any pending restore before cleaning up.
            machines[machine].agent?.steps.removeAll { $0 == .destination(.restore) }
            machines[machine].agent?.steps.append(.destination(.cleanUp))
        case .announce:
            guard let incarnation = machines[machine].agent?.destinationIncarnation else { return }
            propose(machine, .job(.started(job: Self.job, incarnation: incarnation, time: now)), .announce)
        case .conclude:
            let drained = Command.migration(.migrationDrained(job: Self.job, number: number, sent: .zero, time: now))
            propose(machine, drained, .conclude)
        case .reportFailure(let reason):
            let isHandedOver =
                record?.migrations.current?.number == number && record?.migrations.current?.isHandedOver == true
            let node = machines[machine].node
            if machines[machine].agent?.hasRun == true, injectedBug != .saysThatItNeverRan,
                injectedBug != .forgetsToCleanUp,
                let incarnation = machines[machine].agent?.destinationIncarnation
            {
                return propose(
                    machine,
                    .job(.exited(job: Self.job, incarnation: incarnation, exit: .lost, consumed: nil, time: now)),
                    .reportFailure
                )
            }
            propose(
                machine,
                isHandedOver
                    ? .migration(.migrationFailed(job: Self.job, number: number, reason: reason, time: now))
                    : .migration(
                        .abortMigration(job: Self.job, number: number, reason: reason, declinedBy: node, time: now)
                    ),
                .reportFailure
            )
        case .cancelFetch:
            machines[machine].agent?.steps.removeAll {
                [.destination(.fetch), .destination(.fetchPackets)].contains($0)
            }
        case .finished(let outcome):
            reportFailure("destination \(machine): \(outcome)")
            machines[machine].agent?.steps.removeAll { if case .destination = $0 { true } else { false } }
            machines[machine].agent?.destination = nil
        case .restoreQuota, .removeWorkFiles, .warn: break
        }
    }
}
