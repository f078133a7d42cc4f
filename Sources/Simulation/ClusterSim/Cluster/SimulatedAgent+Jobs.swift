import JobModel
import ClusterState
import Raft

/// A container and its supervisor, which outlive the agent's process.
struct SimulatedContainer {
    enum Phase: Equatable {
        case creating, running, stopping
        /// Frozen by its supervisor.
        ///
        /// `isDone` is set if the program would have exited in the meantime.
        case frozen(isDone: Bool)
        case gone(ContainerExit)
    }

    let job: JobID
    let incarnation: Incarnation
    /// A unique ID.
    let number: UInt64
    /// Whether its program runs until it is stopped, as that of a service does.
    var runsForever = false
    /// The attempt of the gang whose member it is.
    var gangAttempt: Incarnation?
    var phase = Phase.creating
    /// When the supervisor freezes the container unless the lease is renewed; nil for never.
    var fenceDeadline: ContinuousClock.Instant?
    /// Whether the supervisor kills the container because the lease expired while the container was not running.
    var isFenced = false
    /// Whether a restarted agent has overlooked it.
    var isOrphaned = false

    var isGone: Bool { if case .gone = phase { true } else { false } }
    /// Whether the container is gone or frozen.
    ///
    /// A revoked node receives no state updates, so it never learns that it may kill a frozen container.
    var isGoneOrFrozen: Bool { if case .frozen = phase { true } else { isGone } }
    var exit: ContainerExit? { if case .gone(let exit) = phase { exit } else { nil } }
}

/// What happens to a container.
enum ContainerStep {
    case created, done, fenced, frozen, killed
}

// MARK: Reconciling the node's jobs

extension SimulatedAgent {
    /// The agent's periodic work.
    func periodicPass() {
        if world.now % (4 * world.periodicInterval) < world.periodicInterval || lease.deadline == nil { requestLease() }
        followView()
        register()
        reconcileContainers()
        runLeaderPass()
        forwardStaleDecisions()
        world.proposeRevocation(at: self)
        drainReadies()
        world.schedule(.periodicPass(number, generation: generation), after: world.periodicInterval)
    }

    /// Proposes a command, unless one with the key `key` was proposed within the last `pause`.
    func propose(
        _ command: Command,
        as key: String,
        every pause: Duration = .milliseconds(700),
        isForwardedIfStale: Bool = false
    ) {
        if let until = cooldowns[key], now < until { return }
        cooldowns[key] = now + pause
        let bytes = world.values.proposal(of: command, padding: 0)
        propose(bytes, for: isForwardedIfStale ? .decision(bytes, until: now + .seconds(3)) : .nobody)
    }

    var wallTime: Timestamp { clock.wallTime(at: world.now) }

    private func register() {
        if let record = visible.state.node(node), record.state == .active { return }
        propose(.node(.registerNode(registration)), as: "register")
    }

    var registration: NodeRegistration {
        NodeRegistration(
            node: node,
            member: member.rawValue,
            site: site,
            address: "\(node):7420",
            vcpus: 4,
            memory: .gibibytes(8),
            time: wallTime
        )
    }

    /// Reconciles the containers with the applied state.
    func reconcileContainers() {
        for job in visible.state.liveJobs where job.node == node || job.assignedNode == node { reconcileJob(job) }
        for container in containers where !container.isOrphaned {
            let record = visible.state.job(container.job)
            let isWanted =
                record.map {
                    $0.node == node && $0.incarnation == container.incarnation && $0.state.mayHaveContainer
                } ?? false
            if isWanted {
                if mayRun || bugs.contains(.thawsWithoutLease) { thaw(container.number) }
                continue
            }
            if container.isGone {
                containers.removeAll { $0.number == container.number }
            } else {
                kill(container.number)
            }
        }
        if bugs.contains(.fencesInAgentOnly), lease.deadline != nil, !lease.mayRun(at: now) {
            for container in containers { kill(container.number) }
        }
    }

    private func reconcileJob(_ job: JobRecord) {
        let ownContainer = containers.last { $0.job == job.id && $0.incarnation == job.incarnation && !$0.isOrphaned }
        let key = "\(job.id) \(job.incarnation) "
        switch job.task {
        // These agents do not migrate jobs; `MigrationSimulation` covers that.
        case .none, .receive: break
        case .wait(let until):
            // The job's previous container may still be stopping on this node.
            guard job.assignedNode == node, mayRun, until.map({ $0 <= wallTime }) ?? true,
                !containers.contains(where: { $0.job == job.id && !$0.isGone && !$0.isOrphaned })
            else { return }
            propose(.job(.begin(job: job.id, node: node, time: wallTime)), as: key + "begin")
        case .start, .restore:
            guard job.node == node else { return }
            if let ownContainer {
                // Report the start first, because output is stored only for a running job.
                let hasOutput = ownContainer.exit?.isSuccess == true && job.specification.outputDataset != nil
                if ownContainer.phase == .running || hasOutput {
                    propose(
                        .job(.started(job: job.id, incarnation: job.incarnation, time: wallTime)),
                        as: key + "started"
                    )
                } else if let exit = ownContainer.exit {
                    report(exit, of: job)
                }
            } else if mayRun, !waitsAtBarrier(job) {
                let older = containers.last { $0.job == job.id && !$0.isOrphaned }
                if let older, !older.isGone { return kill(older.number) }
                create(job)
            }
        case .run, .checkpoint:
            guard job.node == node else { return }
            if let ownContainer {
                if ownContainer.phase == .running { reportHealth(of: job) }
                if let exit = ownContainer.exit { report(exit, of: job) }
            } else {
                report(.lost, of: job)
            }
        case .stop:
            guard job.node == node else { return }
            if let ownContainer, !ownContainer.isGone {
                kill(ownContainer.number)
            } else {
                report(ownContainer?.exit ?? .lost, of: job)
            }
        }
    }

    private func report(_ exit: ContainerExit, of job: JobRecord) {
        if exit.isSuccess, storesOutput(of: job) { return }
        propose(
            .job(
                .exited(
                    job: job.id,
                    incarnation: job.incarnation,
                    exit: exit,
                    consumed: .milliseconds(10),
                    time: wallTime
                )
            ),
            as: "\(job.id) \(job.incarnation) exited"
        )
    }

    // MARK: Containers

    private var deadlineForSupervisors: ContinuousClock.Instant? {
        bugs.contains(.ignoresFence) || bugs.contains(.fencesInAgentOnly) ? nil : lease.deadline
    }

    private func create(_ job: JobRecord) {
        world.lastContainer += 1
        var container = SimulatedContainer(job: job.id, incarnation: job.incarnation, number: world.lastContainer)
        container.fenceDeadline = deadlineForSupervisors
        container.runsForever = job.instance != nil
        container.gangAttempt = job.member?.attempt
        world.checkers.noteCreating(job)
        containers.append(container)
        scheduleFence(container)
        world.statistics.containers += 1
        if views.current != nil { world.statistics.containersOnViews += 1 }
        world.noteCreated(on: number)
        let time = Int64.random(in: 5_000_000...150_000_000, using: &world.generator)
        world.schedule(.container(number, container.number, .created), after: time)
    }

    /// Passes the lease's new expiry to the supervisors.
    func renewFences() {
        guard let deadline = deadlineForSupervisors else { return }
        for index in containers.indices where !containers[index].isOrphaned {
            guard let fence = containers[index].fenceDeadline else { continue }
            let isTooLate = !lease.allows(fence, at: now) && !bugs.contains(.keepsLongLease)
            if fence < deadline || isTooLate { containers[index].fenceDeadline = deadline }
            if isTooLate { scheduleFence(containers[index]) }
        }
    }

    private func thaw(_ number: UInt64) {
        guard let index = containers.firstIndex(where: { $0.number == number }),
            case .frozen(let isDone) = containers[index].phase
        else { return }
        let container = containers[index]
        containers[index].phase = .running
        world.statistics.thawedContainers += 1
        world.checkers.noteRunning(
            container.job,
            container.incarnation,
            on: self.number,
            container: number,
            at: world.now
        )
        scheduleFence(container)
        if isDone { world.schedule(.container(self.number, number, .done), after: world.randomRunTime()) }
    }

    private func scheduleFence(_ container: SimulatedContainer) {
        guard let fence = container.fenceDeadline else { return }
        world.queue.push(.container(number, container.number, .fenced), at: max(world.now, clock.trueTime(fence)))
    }

    private func kill(_ container: UInt64) {
        guard let index = containers.firstIndex(where: { $0.number == container }), !containers[index].isGone,
            containers[index].phase != .stopping
        else { return }
        containers[index].phase = .stopping
        stop(container, with: .killed)
    }

    private func stop(_ container: UInt64, with step: ContainerStep) {
        // The container stops within the time that fencing allows, measured on this machine's clock.
        let longest = Int64(Double(world.fencing.stopTime.nanoseconds) * 0.9 / clock.rate)
        world.schedule(
            .container(number, container, step),
            after: Int64.random(in: 1_000_000...longest, using: &world.generator)
        )
    }

    /// Advances a container, which happens even while its agent is down.
    func step(_ step: ContainerStep, of container: UInt64) {
        guard let index = containers.firstIndex(where: { $0.number == container }) else { return }
        let job = containers[index].job
        switch step {
        case .created:
            guard containers[index].phase == .creating else { return }
            if let fence = containers[index].fenceDeadline, now >= fence {
                return containers[index].phase = .gone(.fenced)
            }
            containers[index].phase = .running
            world.checkers.noteRunning(
                job,
                containers[index].incarnation,
                on: number,
                container: container,
                at: world.now
            )
            world.addToDigest(container)
            checkAttempts(beside: containers[index])
            guard !containers[index].runsForever else { return }
            world.schedule(.container(number, container, .done), after: world.randomRunTime())
        case .done:
            if case .frozen = containers[index].phase { containers[index].phase = .frozen(isDone: true) }
            guard containers[index].phase == .running else { return }
            let exit = world.randomExit()
            world.checkers.flows.exits[job, default: []].append(exit)
            end(index, exit)
        case .fenced:
            guard let fence = containers[index].fenceDeadline, !containers[index].isGone else { return }
            if now < fence { return scheduleFence(containers[index]) }
            if case .frozen = containers[index].phase { return }
            world.statistics.fencedContainers += 1
            guard containers[index].phase != .running else { return stop(container, with: .frozen) }
            containers[index].isFenced = true
            kill(container)
        case .frozen:
            guard containers[index].phase == .running else { return }
            containers[index].phase = .frozen(isDone: false)
            world.checkers.noteStopped(job, container: container)
        case .killed:
            guard containers[index].phase == .stopping else { return }
            end(index, containers[index].isFenced ? .fenced : .lost)
        }
    }

    private func end(_ index: Int, _ exit: ContainerExit) {
        containers[index].phase = .gone(exit)
        world.checkers.noteStopped(containers[index].job, container: containers[index].number)
        world.addToDigest(containers[index].number << 1)
    }

    /// Models a power loss: running containers vanish, and recorded exits survive.
    func loseContainers() {
        for container in containers where !container.isGone {
            world.checkers.noteStopped(container.job, container: container.number)
        }
        containers.removeAll { !$0.isGone }
    }
}
