import ClusterState
import FunctionPlanning
import JobModel
import Placement
import Queueing
import ServicePlanning

/// What a leader remembers during its term.
struct Leader {
    var scheduler = Scheduler()
    var rescue = RescuePlan(gracePeriod: .zero, minimumRunTime: .seconds(5))
    var estimates = EstimatePlan()
    var deadlines = DeadlineReview()
    var scaling = ScalingPlan()
    var machines = MachineObservation()
    var services = ServicePlanner()
    var spread = SpreadPlan()
    var load: ServiceLoad
    var calls: [JobID: CallPlanner] = [:]

    init(since: Timestamp) { load = ServiceLoad(collectingSince: since) }
}

/// The cores of the leader's controllers.
enum Planner: CaseIterable {
    case memory
    case deadlines, estimates
    case schedules, services, functions, placement, gangStarts, reservations, rescue, drain, copies, scaling, archive
}

extension RandomCluster {
    func lead() throws {
        for planner in Planner.allCases {
            let commands = plan(planner)
            if planner == .placement { try requireNoEstimatesBehindServices(commands) }
            // Other commands may enter the log between a plan and its proposals.
            if hasFaults, !commands.isEmpty, dice.oneIn(8) {
                try proposeRandom(dice.pick([.job, .steer, .service, .node]))
            }
            for command in commands where try propose(command) { coverage.planners.insert(planner) }
        }
    }

    private func requireNoEstimatesBehindServices(_ commands: [Command]) throws {
        for case .job(.waiting(let job, _, _, let cause?)) in commands where cause.numbers["blockingServices"] != nil {
            var scheduler = leader.scheduler
            let start = Forecast(scheduler.makeSimulator(), limit: 100)[job]?.start
            try require(start == nil, "a job that waits for services has no estimate: \(job)")
        }
    }

    private func plan(_ planner: Planner) -> [Command] {
        switch planner {
        case .schedules:
            let expired = state.jobs(in: .expiring).filter { $0.latestStart ?? now < now }
            return state.dueRuns(at: now) + expired.map { .flow(.expire(job: $0.id, time: now)) }
        case .services:
            leader.load.prune(keeping: Set(state.services.map(\.record.id)), now: now)
            let load = leader.load
            let migration = leader.spread.command(state, suspects: silent, now: now)
            return leader.services.commands(state, load: load, suspects: silent, now: now).map(Command.service)
                + [migration].compactMap(\.self)
        case .functions: return state.jobs(in: .functions).flatMap(calls)
        case .placement:
            guard state.jobCount(in: .queued) > 0 else { return [] }
            leader.scheduler.sync(to: state, suspects: silent, now: now)
            return leader.scheduler.plan()
        case .estimates: return leader.estimates.commands(state, suspects: silent, now: now)
        case .deadlines: return leader.deadlines.commands(state, suspects: silent, now: now)
        case .gangStarts: return state.expiredStarts(at: now)
        case .reservations: return ReservationPlan.commands(state, suspects: silent, now: now)
        case .rescue: return RescuePlan.commands(leader.rescue.steps(state, suspects: silent, now: now), now: now)
        case .drain:
            return MigrationPlan().commands(state, suspects: silent, now: now)
                + DrainPlan().commands(state, suspects: silent, now: now)
        case .memory: return MemoryPlan.commands(state, suspects: silent, now: now)
        case .copies: return CopyPlan().commands(state, suspects: silent, now: now)
        case .scaling:
            guard !state.machines.classes.isEmpty, dice.oneIn(2) else { return [] }
            var observation = leader.machines
            observation.suspects = silent
            for node in state.nodes where node.state.isLive { observation.heartbeatAges[node.node] = .zero }
            return leader.scaling.reconcile(at: state, observation, now: now) { "token\(self.nextNumber())" }.commands
        case .archive: return state.surplusJobCount > 0 ? [.job(.archive)] : []
        }
    }

    private func calls(of function: JobRecord) -> [Command] {
        let template = function.specification
        if let trigger = template.files.trigger, dice.oneIn(8) {
            var listing = Listing(of: trigger, handled: state.handledObjects(of: function.id))
            listing.add(
                ["a", "b"].map {
                    SourceObject(name: $0, version: "\(dice.below(4))", size: dice.bytes, arrivalTime: now)
                }
            )
            leader.calls[function.id, default: CallPlanner()].receive(listing)
        }
        let steps = leader.calls[function.id, default: CallPlanner()].steps(for: function, in: state, now: now)
        return steps.map { step in
            var call = submission(of: template, by: function.submitter)
            switch step {
            case .call(let items, let arrived, _):
                let inputs = items.map { FunctionCall.Input(name: $0.object.name, size: $0.object.size) }
                call.specification = template.call(FunctionCall(inputs: inputs))
                call.time = arrived
            case .retry(let failed): call.specification = template.call(repeating: failed.specification)
            }
            let version = function.function?.version ?? 0
            return .function(
                .addCall(function: function.id, version: version, call: call, origin: step.origin, time: now)
            )
        }
    }
}
