import ClusterState
import FunctionPlanning
import JobModel
import Testing

/// One function with its source, a leader's planner and a node, in virtual time.
struct FunctionWorld {
    static let owner = UserID(rawValue: "ada")
    static let id = JobID(rawValue: "function0001")

    var state = ClusterState()
    var planner = CallPlanner()
    var now = Timestamp(seconds: 1_700_000_000)
    /// By name.
    var source: [String: SourceObject] = [:]
    /// `NAME VERSION` of each object of each call that the state has accepted from the trigger.
    private(set) var called: [String] = []
    private var versions = 0

    init(_ change: (inout FunctionSettings) -> Void = { _ in }) {
        var job = Self.specification()
        job.function?.atOnce = 2
        if var settings = job.function {
            change(&settings)
            job.function = settings
        }
        #expect(apply(job) == nil)
    }

    static func specification(
        _ name: String = "classify",
        from: String = "/in",
        to: String = "/out"
    ) -> JobSpecification {
        var job = JobSpecification(name: name, kind: .batch, image: .rootFolder(path: "/r"))
        job.function = FunctionSettings()
        job.files.trigger = FunctionTrigger(.folder(path: from))
        job.files.output = JobOutput(.folder(path: to))
        job.objective = .cpuTime(amount: .seconds(1), frame: .seconds(60))
        return job
    }

    var function: JobRecord {
        guard let record = state.job(Self.id) else { preconditionFailure("the function is gone") }
        return record
    }
    var live: [JobRecord] { Array(state.jobs(in: .children(of: Self.id))) }

    mutating func apply(_ job: JobSpecification, by user: UserID = owner) -> Refusal? {
        let id = JobID(rawValue: state.job(Self.id) == nil ? Self.id.rawValue : "other\(state.jobCount)")
        let submission = Submission(id: id, specification: job, submitter: user, time: now)
        return state.apply(.function(.applyFunction(submission, skipped: nil))).refusal
    }

    /// Writes a new version of a file, and returns it as `called` has it.
    @discardableResult
    mutating func write(_ name: String) -> String {
        versions += 1
        now = now + .milliseconds(1)
        source[name] = SourceObject(name: name, version: "\(versions)", size: .zero, arrivalTime: now)
        return "\(name) \(versions)"
    }

    mutating func list(limit: Int = Listing.limit) {
        guard let trigger = function.specification.files.trigger else { return }
        var listing = Listing(of: trigger, handled: state.handledObjects(of: Self.id), limit: limit)
        listing.add(source.values.sorted { $0.name < $1.name })
        planner.receive(listing)
    }

    /// The planner's next steps as commands, each with the objects that it is for.
    mutating func plan() -> [(command: Command, objects: [String])] {
        let function = function
        return planner.steps(for: function, in: state, now: now).map { step in
            var call = Submission(id: Self.id, specification: function.specification, submitter: Self.owner, time: now)
            var objects: [String] = []
            switch step {
            case .call(let items, let arrived, _):
                let inputs = items.map { FunctionCall.Input(name: $0.object.name, size: .zero) }
                call.specification = function.specification.call(FunctionCall(inputs: inputs))
                call.time = arrived
                objects = items.map { "\($0.object.name) \($0.object.version)" }
            case .retry(let failed): call.specification = function.specification.call(repeating: failed.specification)
            }
            let version = function.function?.version ?? 0
            return (
                .function(.addCall(function: Self.id, version: version, call: call, origin: step.origin, time: now)),
                objects
            )
        }
    }

    mutating func commit(_ proposals: [(command: Command, objects: [String])]) {
        for (command, objects) in proposals {
            guard let refusal = state.apply(command).refusal else {
                called += objects
                continue
            }
            #expect(refusal.code == .stale, "\(refusal)")
        }
    }

    mutating func pass() {
        let proposals = plan()
        commit(proposals)
    }

    /// Runs the oldest call that its function lets start; false if there is none.
    @discardableResult
    mutating func runNext(exitCode: Int32 = 0) -> Bool {
        guard let call = live.first(where: { !$0.isGated && !$0.isOnHold }) else { return false }
        let first = Incarnation(rawValue: 1)
        let commands: [JobCommand] = [
            .begin(job: call.id, node: NodeID(rawValue: "n1"), time: now),
            .started(job: call.id, incarnation: first, time: now),
            .exited(job: call.id, incarnation: first, exit: .exited(code: exitCode), consumed: nil, time: now),
        ]
        for command in commands { #expect(state.apply(.job(command)).refusal == nil) }
        return true
    }

    /// Lists, plans and runs until nothing is left.
    mutating func drain(exitCode: Int32 = 0) {
        repeat {
            if planner.pendingCount == 0 || live.isEmpty { list() }
            pass()
        } while runNext(exitCode: exitCode)
    }

    mutating func settleFailed(retries: Bool) {
        let command = FunctionCommand.retryOrDiscardCalls(
            function: Self.id,
            calls: nil,
            retries: retries,
            by: Self.owner,
            time: now
        )
        #expect(state.apply(.function(command)).refusal == nil)
    }

    mutating func control(_ verb: JobControl.Verb) {
        #expect(
            state.apply(.steer(.steer(JobControl(verb, by: Self.owner, time: now), jobs: [Self.id]))).refusal == nil
        )
    }
}
