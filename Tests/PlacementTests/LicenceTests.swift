import ClusterState
import JobModel
import Placement
import Testing

/// Two nodes with ample capacity share two licences.
struct LicenceTests {
    var bench = Bench()

    init() {
        for number in 1...2 { bench.node(number) }
        bench.apply(Self.total(2))
    }

    private static func total(_ count: Int?) -> Command {
        .share(.setLicence(name: "solver", total: count, by: Bench.user, time: Bench.at(0)))
    }

    private static func licences(_ count: Int) -> [LicenceCount] { [LicenceCount(name: "solver", count: count)] }

    private mutating func submit(_ number: Int, needs count: Int, limit: Int? = nil) {
        bench.job(number, at: Double(number) / 100) {
            $0.resources.licences = count > 0 ? Self.licences(count) : []
            $0.scheduling.timeLimit = limit.map { .seconds($0) }
        }
    }

    private mutating func start(_ number: Int, needs count: Int, limit: Int? = nil) {
        submit(number, needs: count, limit: limit)
        bench.plan()
        bench.run(number)
    }

    private var placed: [Int] { (1...9).filter { bench.place(of: $0) != nil } }

    @Test mutating func `Backfill lends a licence only to a job that ends in time`() {
        start(1, needs: 1, limit: 100)
        submit(2, needs: 2, limit: 100)
        submit(3, needs: 1, limit: 200)
        submit(4, needs: 1, limit: 50)
        submit(5, needs: 0, limit: 500)
        bench.plan(at: 3)
        #expect(placed == [1, 4, 5])
        #expect(bench.state.job(Bench.id(2))?.waitReason?.code == .insufficientLicences)
        #expect(bench.state.usedLicences("solver") == 2)
    }

    @Test mutating func `Jobs without time limits do not starve one that needs more`() {
        start(1, needs: 1)
        submit(2, needs: 2)
        submit(3, needs: 1)
        bench.plan(at: 3)
        #expect(placed == [1])
    }

    @Test mutating func `A job above a lowered total blocks nobody, and its licence cannot be removed`() {
        submit(1, needs: 2, limit: 100)
        submit(2, needs: 1, limit: 100)
        bench.apply(Self.total(1))
        bench.plan()
        #expect(placed == [2])
        let removal = bench.state.apply(Self.total(nil))
        #expect(removal.refusal != nil)
    }

    @Test mutating func `A silent node keeps its licences until it is lost`() {
        start(1, needs: 2)
        bench.job(2) {
            $0.resources.licences = Self.licences(1)
            $0.scheduling.priority = 1
        }
        let node = bench.place(of: 1) ?? Bench.node(1)
        bench.plan(suspects: [node], at: 3)
        #expect(placed == [1])
        let stale = bench.state.apply(
            .job(.assign(job: Bench.id(2), node: Bench.node(2), reason: "", time: Bench.at(3)))
        )
        #expect(stale.refusal != nil)
        bench.apply(.node(.nodeLost(node: node, reason: "silent", time: Bench.at(4))))
        bench.plan(at: 5)
        #expect(placed == [2])
    }

    @Test mutating func `A gang holds its licences once, until its last member has ended`() {
        bench.gang(1, of: 2) {
            $0.resources.cpus = 1
            $0.resources.licences = Self.licences(1)
        }
        bench.runGang(1)
        for number in 2...3 { submit(number, needs: 1) }
        var scheduler = Scheduler()
        for (member, expected) in [(nil, [2]), (0, [2]), (1, [2, 3])] as [(Int?, [Int])] {
            if let member { bench.endMember(member, .exited(code: 0), at: 4) }
            scheduler.sync(to: bench.state, now: Bench.at(4))
            for command in scheduler.plan() { bench.apply(command) }
            #expect(placed == expected)
        }
    }

    @Test(arguments: [(nil, false), (100, true), (10_000, false)] as [(Int?, Bool)])
    mutating func `A deadline is admitted only if the licence is certain to be free in time`(
        limit: Int?,
        isAdmitted: Bool
    ) {
        start(1, needs: 2, limit: limit)
        var due = JobSpecification(name: "due", kind: .batch, image: .rootFolder(path: "/r"))
        due.resources.licences = Self.licences(1)
        due.objective = .cpuTime(amount: .seconds(100), frame: .seconds(10_000))
        var scheduler = Scheduler()
        scheduler.sync(to: bench.state, now: Bench.at(2))
        let dryRun = scheduler.dryRun(of: due, by: Bench.user, limit: 10)
        var forecast = SubmissionForecast(AdmissionSummary(verdict: .feasible, reason: ""), dryRun)
        forecast.reviseVerdict(for: due, by: Bench.user, in: bench.state, suspects: [], now: Bench.at(2))
        #expect(forecast.admission.verdict.isAdmitted == isAdmitted, "\(forecast.admission.reason)")
    }

    @Test func `No machine is started for a job that waits for a licence`() {
        var cloud = Cloud()
        cloud.set()
        cloud.bench.apply(Self.total(2))
        for _ in 1...3 { cloud.submit(runs: 1000) { $0.resources.licences = Self.licences(1) } }
        cloud.run(100)
        #expect(cloud.powers == "a-1 on, a-2 on")
    }

    @Test func `A deadline keeps its licence while its machine boots`() {
        var cloud = Cloud(vcpus: 1)
        cloud.set()
        cloud.bench.apply(Self.total(1))
        let due = cloud.submit(due: (400, 200)) { $0.resources.licences = Self.licences(1) }
        cloud.submit(runs: 1000) {
            $0.resources.cpus = 1
            $0.resources.licences = Self.licences(1)
        }
        cloud.run(190)
        #expect(cloud.state.job(due)?.state == .completed)
    }
}
