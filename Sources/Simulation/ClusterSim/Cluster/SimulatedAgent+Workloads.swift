import ClusterState
import FunctionPlanning
import JobModel
import Raft
import ServicePlanning

/// What a leader remembers about the ``Workloads`` during its term.
struct WorkloadControllers {
    let term: Term
    var services = ServicePlanner()
    var load: ServiceLoad
    /// The files that had arrived before the term, for ``ClusterBugs/listsFromElection``.
    let earlierFileCount: Int
    /// The controllers plan again only when their last commands are applied, as the real ones do.
    var awaitedIndex: LogIndex = 0
}

extension SimulatedAgent {
    /// How long after the faults the service may take to finish its update, in nanoseconds.
    private static let updateTimeLimit: Int64 = 60_000_000_000

    /// Runs the leader's controllers for services, functions and gangs, and makes their user's requests.
    func runWorkloadPass(suspects: Set<NodeID>) {
        guard let raft else { return }
        let state = machine.state
        let progress = min(1, Double(world.now) / Double(world.faultsEnd))
        let workloads = Workloads(state: state, time: wallTime, progress: progress)
        if workloadControllers?.term != raft.term {
            workloadControllers = WorkloadControllers(
                term: raft.term,
                load: ServiceLoad(collectingSince: wallTime),
                earlierFileCount: workloads.arrivedFiles.count
            )
        }
        guard var controllers = workloadControllers, machine.applied >= controllers.awaitedIndex,
            raft.snapshotMetadata(at: machine.applied)?.term == raft.term
        else { return }
        if world.now > world.faultsEnd + Self.updateTimeLimit * world.profile.timeScale,
            let service = state.service(Workloads.service), !service.isRemoving, !service.record.state.isFinal
        {
            world.checkers.report("not updated: \(service.record.message)")
        }
        let skippedCount = bugs.contains(.listsFromElection) ? controllers.earlierFileCount : 0
        let calls = calls(for: workloads.arrivedFiles.dropFirst(skippedCount))
        let serviceCommands = controllers.services.commands(
            state,
            load: controllers.load,
            suspects: suspects,
            now: wallTime
        )
        let commands =
            serviceCommands.map(Command.service) + calls + state.expiredStarts(at: wallTime)
            + workloads.requests(hasDueCalls: !calls.isEmpty)
        for command in commands { proposeLocally(command, as: "workloads", every: .zero) }
        if !commands.isEmpty { controllers.awaitedIndex = self.raft?.lastIndex ?? 0 }
        workloadControllers = controllers
    }

    private func calls(for files: ArraySlice<String>) -> [Command] {
        let state = machine.state
        guard let function = state.job(Workloads.function), let trigger = function.specification.files.trigger else {
            return []
        }
        var listing = Listing(of: trigger, handled: state.handledObjects(of: function.id))
        listing.add(files.map { SourceObject(name: $0, version: "1", size: .bytes(1), arrivalTime: wallTime) })
        var planner = CallPlanner()
        planner.receive(listing)
        return planner.steps(for: function, in: state, now: wallTime).map { step in
            let template = function.specification
            let specification =
                switch step {
                case .call(let items, _, _):
                    template.call(FunctionCall(inputs: items.map { .init(name: $0.object.name, size: $0.object.size) }))
                case .retry(let failed): template.call(repeating: failed.specification)
                }
            let call = Submission(
                id: .random(using: &world.generator),
                specification: specification,
                submitter: function.submitter,
                time: wallTime
            )
            let version = function.function?.version ?? 0
            return .function(
                .addCall(function: function.id, version: version, call: call, origin: step.origin, time: wallTime)
            )
        }
    }

    // MARK: On the job's node

    /// Tells a gang that its member is ready, and returns whether the member must still wait for the others.
    func waitsAtBarrier(_ job: JobRecord) -> Bool {
        guard let member = job.member, !member.isReleased else { return false }
        if !member.isReady {
            let ready = GangCommand.memberReady(
                job: job.id,
                incarnation: job.incarnation,
                listener: nil,
                time: wallTime
            )
            propose(.gang(ready), as: "\(job.id) \(job.incarnation) ready")
        }
        return !bugs.contains(.startsMembersEarly)
    }

    /// Reports a running instance as ready until the state says so.
    func reportHealth(of job: JobRecord) {
        guard let instance = job.instance, instance.readySince == nil, instance.retirement == nil else { return }
        if bugs.contains(.reportsHealthLocally), raft?.isLeader != true { return }
        propose(
            .service(.reportHealth(job: job.id, incarnation: job.incarnation, health: .ready, time: wallTime)),
            as: "\(job.id) \(job.incarnation) health"
        )
    }

    /// Stores the output of a container that has succeeded, and returns whether its exit must wait for that.
    func storesOutput(of job: JobRecord) -> Bool {
        guard job.specification.outputDataset != nil, job.state == .running else { return false }
        let output = Workloads.output(of: job)
        guard job.datasets?.outputs.last.flatMap({ visible.state.datasets[$0] })?.content != output else {
            return false
        }
        propose(
            .dataset(.addDatasetOutput(output, job: job.id, incarnation: job.incarnation, time: wallTime)),
            as: "\(job.id) \(job.incarnation) output"
        )
        return !bugs.contains(.reportsExitBeforeOutput)
    }

    /// Checks that no member of another attempt of a gang still runs.
    func checkAttempts(beside container: SimulatedContainer) {
        guard let attempt = container.gangAttempt, world.checkers.forbidsDuplicateRuns else { return }
        for other in world.agents.flatMap(\.containers) where other.phase == .running {
            guard let otherAttempt = other.gangAttempt, otherAttempt != attempt else { continue }
            world.checkers.report(
                "mixed: \(container.job) of attempt \(attempt) runs beside \(other.job) of \(otherAttempt)"
            )
        }
    }
}
