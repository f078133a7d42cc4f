import JobModel
import ClusterState
import Foundation
import Placement
import Testing

/// An autoscaling cluster with a simulated provider and agents; `node1` is permanent and takes no jobs.
struct Cloud {
    enum Fault: CaseIterable { case refuses, fails, hangs }

    var bench = Bench()
    var fault: Fault?
    /// The run time of jobs without a time limit.
    var length = 100.0
    /// Seconds from the order until a machine joins.
    var boot = 30.0
    /// Changes what joining machines report, so that they can differ from their class.
    var build: (inout NodeRegistration) -> Void = { _ in }
    private(set) var now = 0.0
    /// All decisions with their moments.
    private(set) var decisions: [(time: Double, text: String)] = []
    private(set) var estimator = ""
    /// The autoscaling message from the last array's admission.
    private(set) var offer: String?
    /// The history notes that the plan has added to jobs.
    private(set) var notes: [String] = []
    /// The machines that the provider runs, with the moments at which their agents join; nil when they have.
    private(set) var running: [NodeID: Double?] = [:]
    private var plan = ScalingPlan()
    private var scheduler = Scheduler()
    private var observation = MachineObservation()
    private var ordered = Set<MachinePhaseID>()
    private var tokens = [String: Timestamp]()
    private var drawn = 0

    var state: ClusterState { bench.state }
    var time: Timestamp { Bench.at(now) }
    /// Such as `a-1 on, a-2 booting`, without those that are off.
    var powers: String {
        state.machines.all.filter { $0.power != .off }.map { "\($0.name) \($0.power)" }.joined(separator: ", ")
    }

    init(vcpus: Double? = nil, features: StateExtension = .none) {
        bench.state = ClusterState(with: features)
        bench.node(1) {
            $0.takesJobs = vcpus != nil
            $0.vcpus = VCPUCount(vcpus ?? 4)
            $0.labels = [NodeRecord.issuerLabel, NodeRecord.label(provider: "fake")]
        }
    }

    /// Updates a class, or creates one of up to three 4-vCPU machines with a 30 s boot and a 60 s idle timeout.
    @discardableResult
    mutating func set(_ name: String = "a", _ change: (inout ClassSettings) -> Void = { _ in }) -> String? {
        var new = ClassSettings(name: name, site: SiteID(rawValue: "north"))
        new.provider = "fake"
        new.via = [Bench.node(1)]
        new.vcpus = 4
        new.memory = .gibibytes(8)
        new.maximum = 3
        new.boot = .seconds(30)
        new = state.machines.settings(name) ?? new
        change(&new)
        return ask(.setClass(new, cluster: ClusterID(rawValue: "c"), draw: "0", by: Bench.user, time: time))
    }

    /// The refusal, if there is one.
    @discardableResult
    mutating func ask(_ command: MachineCommand) -> String? {
        bench.state.apply(.machine(command)).refusal?.description
    }

    @discardableResult
    mutating func scale(_ verb: ScaleVerb, _ name: String, count: Int = 1) -> String? {
        ask(.scale(verb, name: name, count: count, by: Bench.user, time: time))
    }

    /// Submits a job that fills a machine, with either a time limit or CPU work and a deadline.
    @discardableResult
    mutating func submit(
        runs: Double = 100,
        due: (work: Double, frame: Double)? = nil,
        isOfFlow: Bool = false,
        after other: JobID? = nil,
        _ change: (inout JobSpecification) -> Void = { _ in }
    ) -> JobID {
        drawn += 1
        var job = JobSpecification(name: "job-\(drawn)", kind: .batch, image: .rootFolder(path: "/r"))
        job.resources.cpus = 4
        job.scheduling.timeLimit = due == nil ? .seconds(runs) : nil
        job.objective = due.map { .cpuTime(amount: .seconds($0.work), frame: .seconds($0.frame)) }
        change(&job)
        let awaited = other.flatMap(state.job).map {
            DependencyStatus(job: $0.id, name: $0.specification.name, on: .success)
        }
        job.after = awaited.map { [.init(job: $0.name, on: $0.on)] } ?? []
        var submission = Submission(id: Bench.id(drawn), specification: job, submitter: Bench.user, time: time)
        submission.admission = Placement.admission(
            withMachineFor: PlacementCandidate(id: submission.id, specification: job, now: time),
            without: nil,
            in: state,
            suspects: [],
            now: time
        )
        submission.flow = Flow()
        submission.flow?.awaited = awaited.map { [$0] }
        if job.array != nil {
            submission.admission = nil
            submission.admission =
                Placement.admission(ofArray: submission, mayGuarantee: true, in: state, suspects: [], now: time)
            offer = submission.admission?.reason
        }
        if isOfFlow { submission.admission = AdmissionSummary(verdict: .bestEffort, reason: "") }
        if job.schedule != nil { submission.flow?.schedule = ScheduleStatus(due: time + .seconds(300), zone: nil) }
        bench.apply(.flow(.submitTogether(first: submission, others: [])))
        return submission.id
    }

    /// A leader that knows nothing but the stored form of the state.
    mutating func elect() throws {
        let decoder = JSONDecoder()
        decoder.userInfo = state.features.userInfo
        let stored = try decoder.decode(ClusterState.self, from: JSONEncoder().encode(state))
        #expect(stored == state)
        (bench.state, plan, scheduler, observation, ordered) = (
            stored, ScalingPlan(), Scheduler(), MachineObservation(), []
        )
    }

    mutating func kill(_ name: NodeID) {
        running[name] = nil
        guard state.node(name)?.state.isLive == true else { return }
        bench.apply(.node(.nodeLost(node: name, reason: "silent", time: time)))
    }

    mutating func join(_ name: NodeID, site: SiteID = SiteID(rawValue: "north")) {
        let member = state.node(name).flatMap { $0.state == .left ? nil : $0.member } ?? state.nextMember
        let end = state.machines.settings(of: name)?.timeLimit.map { time + $0 }
        bench.node(Int(member)) { [time, build] in
            $0.node = name
            $0.site = site
            $0.time = time
            if let end { $0.labels = [NodeRecord.label(allocationEnd: end)] }
            build(&$0)
        }
        running[name] = .some(nil)
    }

    /// The batch system announces that it takes a pilot's allocation away.
    mutating func preempt(_ name: NodeID) {
        if let record = state.machines[name], record.power == .on {
            observation.reports[MachinePhaseID(record)] = .reclaimed
        }
    }

    /// Lets time pass, and then compares ``powers``.
    mutating func run(
        _ seconds: Double = 10,
        step: Double = 10,
        _ expected: String? = nil,
        location: SourceLocation = #_sourceLocation
    ) {
        for _ in 0..<Int(seconds / step) {
            now += step
            for record in state.machines.all { provide(record) }
            work()
            endAllocations()
            for turn in state.dueRuns(at: time) { bench.apply(turn, location: location) }
            scheduler.sync(to: state, now: time)
            for command in scheduler.plan() { bench.apply(command, location: location) }
            look(location)
        }
        if let expected { #expect(powers == expected, "\(decisions)", sourceLocation: location) }
    }

    private mutating func look(_ location: SourceLocation) {
        observation.heartbeatAges = running.compactMapValues { $0 == nil ? .zero : nil }
        var count = drawn
        let outcome = plan.reconcile(at: state, observation, now: time) {
            count += 1
            return "t\(count)"
        }
        drawn = count
        estimator = outcome.explanations.joined(separator: " ")
        for command in outcome.commands {
            bench.apply(command, location: location)
            if case .job(.note(let told)) = command { notes += told.map(\.sentence) }
            guard case .machine(.decideMachines(let decision)) = command else { continue }
            decisions.append((now, decision.sentences.joined(separator: " ")))
        }
    }

    private mutating func provide(_ record: MachineRecord) {
        guard let settings = state.machines.settings(record.className) else { return }
        let step = MachinePhaseID(record)
        let name = record.name
        switch record.power {
        case .booting where state.awaitsGateway(settings): break
        case .booting where ordered.insert(step).inserted && running[name] == nil:
            let first = record.suspends ? record.since : tokens[record.token] ?? record.since
            if record.token.isEmpty || first != record.since { Issue.record("no new token: \(record)") }
            tokens[record.token] = first
            if fault == .refuses { return observation.reports[step] = .refused("quota") }
            if fault == .fails { observation.reports[step] = .failed("no host") }
            running[name] = fault == nil ? max(now, record.since.seconds - Bench.start.seconds + boot) : .infinity
        case .booting:
            guard case let ready?? = running[name], ready <= now else { return }
            if settings.nodes.isEmpty, !record.suspends {
                bench.apply(.machine(.enrol(name, token: record.token, key: "key of \(now)", time: time)))
            }
            join(name, site: settings.site)
        case .draining where state.jobsLeft(on: name).isEmpty:
            observation.reports[step] = .outputEvacuated(keeper: Bench.node(1))
        case .stopping:
            if !state.jobsLeft(on: name).isEmpty { Issue.record("\(name) is stopped with a job") }
            kill(name)
            observation.reports[step] = record.suspends ? .suspended : .gone
        default: break
        }
    }

    /// Jobs leave pilots with a checkpoint when they are asked to, and a pilot's node ends with its allocation.
    private mutating func endAllocations() {
        for node in state.nodes where node.state == .active {
            guard let end = node.allocationEnd else { continue }
            for job in state.jobsLeft(on: node.node) where job.request?.isEviction == true {
                bench.sealed(job.id, at: now)
            }
            bench.copyPlan(at: now)
            bench.fetchAll(at: now)
            guard end <= time else { continue }
            if !state.jobsLeft(on: node.node).isEmpty { Issue.record("\(node.node) ends with a job: \(decisions)") }
            kill(node.node)
        }
    }

    private mutating func work() {
        for job in state.nodes.flatMap({ state.jobsLeft(on: $0.node) }) {
            let runs = job.specification.scheduling.timeLimit ?? .seconds(length)
            if job.state == .queued, let node = job.assignedNode {
                bench.apply(.job(.begin(job: job.id, node: node, time: time)))
                let incarnation = state.job(job.id)?.incarnation ?? job.incarnation
                bench.apply(.job(.started(job: job.id, incarnation: incarnation, time: time)))
            } else if let started = job.incarnationStarted, time - started >= runs {
                let id = job.id
                let exit = ContainerExit.exited(code: 0)
                bench.apply(.job(.exited(job: id, incarnation: job.incarnation, exit: exit, consumed: nil, time: time)))
            }
        }
    }

    /// How many decisions have these words.
    func count(_ words: String) -> Int { decisions.count { $0.text.contains(words) } }
}
