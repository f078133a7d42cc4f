import JobModel
import ClusterState
import Placement
import Testing

struct GangPlacementTests {
    var bench = Bench()

    /// Nodes 1 and 2 are in the north, 3 to 5 in the south.
    init() throws {
        let network = NodeNetwork(
            subnet: try #require(IPv4Prefix("10.1.0.0/16")),
            range: try #require(IPv4Range("10.1.0.1-10.1.0.99"))
        )
        for number in 1...5 {
            bench.node(number) { ($0.site, $0.network) = (SiteID(rawValue: number < 3 ? "north" : "south"), network) }
        }
    }

    private func wait(of number: Int) -> Reason.Code? { bench.state.job(Bench.id(number))?.waitReason?.code }

    @Test(arguments: [
        (3, false, [3, 4, 5]), (3, true, [3, 4, 5]), (4, true, [1, 2, 3, 4]), (5, false, [3, 4, 5, 3, 4]),
        (7, false, []),
    ])
    mutating func `Members get different nodes of one site where they can`(count: Int, spans: Bool, nodes: [Int]) {
        bench.gang(1, of: count) {
            $0.resources.cpus = 2
            $0.network = JobSpecification.Network()
            $0.gang?.spansSites = spans
        }
        bench.plan()
        #expect(bench.nodes(ofGang: 1) == nodes)
        #expect(wait(of: 1) == (nodes.isEmpty ? .tooFewNodes : nil))
    }

    @Test mutating func `A quota counts all vCPUs, and one job`() {
        var quota = Quota(vcpus: 13)
        quota.jobs = 2
        let account = ShareAccount(name: AccountID(rawValue: "ada"), weight: 1, quota: quota)
        bench.apply(.share(.setAccountShare(account, by: Bench.user, time: Bench.at(0))))
        bench.gang(1, of: 2)
        bench.runGang(1)
        bench.gang(2, of: 2, at: 3)
        bench.job(3, at: 4) { $0.scheduling.timeLimit = .seconds(5) }
        bench.plan(at: 5)
        #expect(wait(of: 2) == .quotaReached && bench.place(of: 3) != nil)
    }

    @Test mutating func `An exclusive job waits for an empty node, and keeps it`() {
        for (number, node, isExclusive) in [(1, 1, true), (2, 1, false), (3, 2, false), (4, 2, true)] {
            bench.job(number) {
                $0.constraints.nodes = [Bench.node(node)]
                $0.container.isExclusive = isExclusive
            }
            bench.plan()
        }
        #expect(wait(of: 2) == .nodeExclusive && wait(of: 4) == .insufficientNodes)
        let raced = bench.state.apply(
            .job(.assign(job: Bench.id(2), node: Bench.node(1), reason: "", time: Bench.at(2)))
        )
        #expect(raced.refusal != nil)
    }

    @Test(arguments: [(2, "a-1 on, a-2 on"), (4, "a-1 on, a-2 on, a-3 on, b-1 on"), (7, "")])
    func `It starts all its machines or none`(count: Int, powers: String) {
        var cloud = Cloud()
        cloud.set()
        cloud.set("b") { ($0.price, $0.boot) = (1, .seconds(50)) }
        let id = cloud.submit { $0.gang = GangSettings(count: count) }
        cloud.run(80, powers)
        #expect(cloud.state.job(id)?.state.mayHaveContainer == !powers.isEmpty)
    }

    @Test(arguments: [(110, AdmissionSummary.Verdict.infeasible), (200, .feasibleAfterScaling)])
    func `Its deadline counts the boot of its machines`(frame: Int, verdict: AdmissionSummary.Verdict) {
        var cloud = Cloud()
        var scheduler = Scheduler()
        cloud.set()
        var job = JobSpecification(name: "due", kind: .batch, image: .rootFolder(path: "/r"))
        job.gang = GangSettings(count: 3)
        job.objective = .cpuTime(amount: .seconds(90), frame: .seconds(frame))
        job.gang?.runTime = .seconds(90)
        scheduler.sync(to: cloud.state, now: cloud.time)
        let prospect = scheduler.dryRun(of: job, by: Bench.user, limit: 10)
        var forecast = SubmissionForecast(AdmissionSummary(verdict: .feasible, reason: ""), prospect)
        forecast.reviseVerdict(for: job, by: Bench.user, in: cloud.state, suspects: [], now: cloud.time)
        #expect(forecast.admission.verdict == verdict, "\(forecast.admission.reason)")
    }
}
