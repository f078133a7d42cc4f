import Checkpointing
import JobModel
import ClusterState

// Completes the agents' asynchronous steps and proposals in random order.
extension MigrationSimulation {
    /// Completes a random pending step, successfully or not.
    mutating func completeRandomStep() {
        let machine = randomIndex(3)
        guard machines[machine].isUp, let steps = machines[machine].agent?.steps, !steps.isEmpty else { return }
        let step = steps[randomIndex(steps.count)]
        if let index = machines[machine].agent?.steps.firstIndex(of: step) {
            machines[machine].agent?.steps.remove(at: index)
        }
        let fails = hasFaults && !haveFaultsEnded && chance(12)
        switch step {
        case .source(let effect): completeEffect(machine, effect, fails: fails)
        case .destination(let effect): completeEffect(machine, effect, fails: fails)
        case .prepare(let number):
            let node = machines[machine].node
            propose(
                machine,
                fails
                    ? .migration(
                        .abortMigration(job: Self.job, number: number, reason: "No room.", declinedBy: node, time: now)
                    )
                    : .migration(.migrationPrepared(job: Self.job, number: number, time: now)),
                .ordinary
            )
        case .kill(let incarnation): machines[machine].kill(incarnation)
        case .drain(let incarnation): finishPostCopy(machine, incarnation, isCut: fails)
        case .start(let incarnation):
            // The state may ask for another container by now.
            let task = machines[machine].agent?.state.job(Self.job)?.task
            guard machines[machine].mayRun(at: clock), machines[machine].containers.isEmpty, task == .start(incarnation)
            else { return }
            machines[machine].containers.append(.init(incarnation: incarnation))
            propose(machine, .job(.started(job: Self.job, incarnation: incarnation, time: now)), .ordinary)
        }
        reconcile(machine)
    }

    /// Fetches a container's remaining post-copy memory from the source.
    ///
    /// If the memory is unavailable, the container is killed, as its supervisor process would do.
    private mutating func finishPostCopy(_ machine: Int, _ incarnation: Incarnation, isCut: Bool) {
        guard let index = machines[machine].container(incarnation),
            let number = machines[machine].containers[index].pendingPostCopy
        else { return }
        if !isCut, machines[machine].isReachable, pageServer(of: number, to: machine) != nil {
            machines[machine].containers[index].pendingPostCopy = nil
            report.completedPostCopies += 1
        } else if pageServer(of: number, to: machine, isReachable: false) == nil || chance(30) {
            // The source's agent is gone, or the transfer has timed out.
            reportFailure("\(incarnation) on \(machine) does not get its memory")
            machines[machine].kill(incarnation)
            report.failedPostCopies += 1
        }
    }

    /// The machine whose agent can serve a migration's post-copy memory.
    private func pageServer(of number: UInt64, to machine: Int, isReachable: Bool = true) -> Int? {
        machines.indices.first {
            $0 != machine && machines[$0].agent?.servedPostCopies.contains(number) == true
                && (machines[$0].isReachable || !isReachable)
        }
    }

    private mutating func completeEffect(_ machine: Int, _ effect: MigrationSourceEffect, fails: Bool) {
        guard let source = machines[machine].agent?.source else { return }
        let incarnation = source.request.incarnation
        var event: MigrationSourceEvent? =
            fails ? .failed(during: source.phase, reason: "Injected failure") : nil
        switch effect {
        case .prepare: event = event ?? .prepared
        case .freeze:
            // A freeze that reports failure may still have taken effect.
            if hasAddress, let index = machines[machine].container(incarnation),
                machines[machine].containers[index].bufferedFrames == nil
            {
                machines[machine].containers[index].bufferedFrames = []
            }
            machines[machine].freeze(incarnation, true)
            event = event ?? .frozen
        case .dump:
            if !fails {
                machines[machine].dumps.insert(source.request.number)
                if source.request.usesPostCopy {
                    machines[machine].agent?.servedPostCopies.insert(source.request.number)
                }
            }
            if hasAddress, let index = machines[machine].container(incarnation) {
                machines[machine].containers[index].isConnected = false
                framesAtDump[source.request.number] = machines[machine].containers[index].received
            }
            event = event ?? .dumped
        case .captureLayer: event = event ?? .layerCaptured
        case .mark:
            if !fails { machines[machine].handoverMarker = (incarnation, source.request.number) }
            event = event ?? .markerWritten
        case .thaw:
            // Once thawed, the container's memory changes, so it can no longer be served to the destination.
            machines[machine].agent?.servedPostCopies.remove(source.request.number)
            if !fails {
                machines[machine].freeze(incarnation, false)
                if injectedBug != .thawsLocked, let index = machines[machine].container(incarnation) {
                    machines[machine].reconnect(index)
                }
            }
            event = event ?? .thawed
        case .stop:
            if !fails { machines[machine].kill(incarnation) }
            event = event ?? .stopped
        default: return
        }
        if let event { sendToSource(machine, event) }
    }

    private mutating func completeEffect(_ machine: Int, _ effect: MigrationDestinationEffect, fails: Bool) {
        guard let destination = machines[machine].agent?.destination else { return }
        let record = machines[machine].agent?.state.job(Self.job)
        let failed = MigrationDestinationEvent.failed(
            during: destination.phase,
            reason: "Injected failure",
            isFinal: chance(30)
        )
        var event: MigrationDestinationEvent = failed
        switch effect {
        case .fetch:
            let number = machines[machine].agent?.destinationMigration ?? 0
            let pageServer = machines.first { $0.node == record?.migrations.current?.source }
            if !fails, machines[machine].isReachable, let pageServer, pageServer.isReachable, pageServer.agent != nil,
                pageServer.dumps.contains(number),
                record?.migrations.current?.handover?.isLazy != true
                    || pageServer.agent?.servedPostCopies.contains(number) == true
            {
                event = .fetched(bytes: .mebibytes(64))
            } else {
                // Post-copy memory is lost with the agent that served it.
                let isGone =
                    record?.migrations.current?.handover?.isLazy == true && pageServer?.isReachable == true
                    && pageServer?.agent?.servedPostCopies.contains(number) == false
                event = .failed(during: .fetching, reason: "It cannot be reached", isFinal: isGone)
            }
            if injectedBug == .restoresEarly, case .fetched = event {
                sendToDestination(machine, .handedOver(isLazy: false))
            }
        case .restore:
            guard let incarnation = restoredIncarnation(machine, record) else { return }
            let number = machines[machine].agent?.destinationMigration ?? 0
            let isLazy = record?.migrations.current?.handover?.isLazy == true
            let mayRun = machines[machine].mayRun(at: clock) && (!isLazy || pageServer(of: number, to: machine) != nil)
            // A failed restore may leave a running container behind.
            if mayRun, !fails || chance(50), machines[machine].container(incarnation) == nil {
                machines[machine].agent?.hasRun = true
                if fails { ranBriefly.insert(incarnation) }
                var container = SimulatedMachine.Container(incarnation: incarnation, migrationNumber: number)
                container.received = framesAtDump[number] ?? []
                if isLazy { container.pendingPostCopy = number }
                if hasAddress { container.bufferedFrames = [] }
                machines[machine].containers.append(container)
            }
            if mayRun, !fails { event = .restored }
        case .fetchPackets:
            // The request waits until the source has learned of the hand-over.
            if !fails, isFrameOfferPending(machine, record) {
                machines[machine].agent?.steps.append(.destination(.fetchPackets))
                return
            }
            if !fails, fetchPackets(machine, record) { event = .packetsFetched }
        case .connect:
            if !fails, let incarnation = restoredIncarnation(machine, record),
                let index = machines[machine].container(incarnation)
            {
                machines[machine].reconnect(index)
                addressOwner = machine
                event = .connected
            }
        case .cleanUp:
            let incarnation = restoredIncarnation(machine, record)
            if !fails || injectedBug == .forgetsToCleanUp {
                if let incarnation, injectedBug != .forgetsToCleanUp { machines[machine].kill(incarnation) }
                machines[machine].agent?.unreportedExits.removeAll { $0 == incarnation }
                event = .cleanedUp
            }
        case .stop:
            if let incarnation = restoredIncarnation(machine, record) { machines[machine].kill(incarnation) }
            event = .stopped
        default: return
        }
        sendToDestination(machine, event)
    }

    /// The incarnation that the destination restores; nil before the hand-over, unless a bug is injected.
    func restoredIncarnation(_ machine: Int, _ record: JobRecord?) -> Incarnation? {
        guard let record else { return nil }
        if let next = machines[machine].agent?.destinationIncarnation { return next }
        return injectedBug == .restoresEarly ? record.incarnation.next : nil
    }

    // MARK: Proposals

    mutating func propose(_ machine: Int, _ command: Command, _ purpose: SimulatedProposal.Purpose) {
        let generation = machines[machine].generation
        let isKnown = proposals.contains {
            $0.machine == machine && $0.generation == generation && $0.purpose == purpose
        }
        guard !isKnown else { return }
        if purpose == .ordinary { machines[machine].agent?.isReporting = true }
        proposals.append(
            SimulatedProposal(machine: machine, generation: generation, command: command, purpose: purpose)
        )
    }

    /// Retries a proposal whose outcome is unknown.
    mutating func retryUnknownOutcome(_ proposal: SimulatedProposal) {
        guard machines[proposal.machine].generation == proposal.generation, machines[proposal.machine].agent != nil
        else { return }
        if injectedBug == .thawsWithoutAsking, proposal.purpose == .handOver {
            sendToSource(proposal.machine, .ownershipRetained(reason: "No answer"))
            return reconcile(proposal.machine)
        }
        proposals.append(proposal)
    }

    /// Handles a proposal's outcome, once the proposer has applied the log up to that command.
    mutating func handleOutcome(_ proposal: SimulatedProposal, _ outcome: Outcome) {
        let machine = proposal.machine
        guard let record = machines[machine].agent?.state.job(Self.job) else { return }
        switch proposal.purpose {
        case .ordinary: machines[machine].agent?.isReporting = false
        case .exit(let incarnation): machines[machine].agent?.unreportedExits.removeAll { $0 == incarnation }
        case .handOver, .resolveOwner:
            guard let request = machines[machine].agent?.source?.request else { break }
            switch record.verdict(on: request.incarnation, at: machines[machine].node, migration: request.number) {
            case .handedOver: sendToSource(machine, .handedOver)
            case .isOurs: sendToSource(machine, .ownershipRetained(reason: "The state assigns the job here"))
            case .released: sendToSource(machine, .released)
            case .undecided:
                // The migration is still open despite the refusal. Abort it, so that no late proposal can be accepted.
                let abort = Command.migration(
                    .abortMigration(
                        job: Self.job,
                        number: request.number,
                        reason: "It was refused.",
                        declinedBy: nil,
                        time: now
                    )
                )
                propose(machine, abort, proposal.purpose)
            }
        case .giveUp: sendToSource(machine, .ownershipRetained(reason: "It was given up"))
        case .announce:
            let isKnown = record.state == .running && record.migrations.current?.phase == .running
            sendToDestination(machine, outcome.acceptance != nil || isKnown ? .accepted : .refused)
        case .conclude: sendToDestination(machine, .accepted)
        case .reportFailure:
            let number = machines[machine].agent?.destinationMigration ?? 0
            if let migration = record.migrations.current, migration.number == number, migration.phase == .handedOver {
                // The job was handed over between the failure and its report.
                let failed = Command.migration(
                    .migrationFailed(job: Self.job, number: number, reason: "Injected failure", time: now)
                )
                propose(machine, failed, .reportFailure)
            } else {
                sendToDestination(machine, .accepted)
            }
        }
        reconcile(machine)
    }
}
