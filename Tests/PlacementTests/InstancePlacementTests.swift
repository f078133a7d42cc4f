import ClusterState
import JobModel
import Placement
import Queueing
import Testing

extension Bench {
    fileprivate var shop: ServiceView? { state.service(Self.id(100)) }

    /// Creates a stable service of 1 to 6 instances, without an instance yet.
    fileprivate mutating func createService() {
        var specification = JobSpecification(name: "shop", kind: .batch, image: .rootFolder(path: "/r"))
        specification.service = ServiceSettings()
        specification.service?.instances = .range(minimum: 1, maximum: 6)
        let id = Self.id(100)
        let time = Self.start
        apply(
            .service(.applyService(Submission(id: id, specification: specification, submitter: Self.user, time: time)))
        )
        apply(.service(.finishUpdate(service: id, version: 1, time: time)))
    }

    fileprivate mutating func scale(guarantee: VCPUCount, limit: ScalingLimit? = nil) {
        let command = ServiceCommand.scaleService(
            service: Self.id(100),
            desired: 2,
            guarantee: guarantee,
            limit: limit,
            cause: .measured(1),
            time: Self.start
        )
        apply(.service(command))
    }

    /// Adds an instance, and makes it ready if it finds a node.
    @discardableResult
    fileprivate mutating func addInstance() -> NodeID? {
        let index = (shop?.status.lastInstance ?? 0) + 1
        let time = Self.start
        apply(.service(.addInstance(service: Self.id(100), index: index, version: 1, node: nil, time: time)))
        plan(at: 0)
        guard let id = shop?.instances.last?.id, let node = state.job(id)?.assignedNode else { return nil }
        apply(.job(.begin(job: id, node: node, time: time)))
        guard let incarnation = state.job(id)?.incarnation else { return nil }
        apply(.job(.started(job: id, incarnation: incarnation, time: time)))
        apply(.service(.reportHealth(job: id, incarnation: incarnation, health: .ready, time: time)))
        return node
    }
}

struct BlockingServiceTests {
    /// Two nodes, each with an instance.
    private var bench = Bench()

    init() {
        for number in 1...2 { bench.node(number) }
        bench.createService()
        for _ in 1...2 { bench.addInstance() }
        bench.scale(guarantee: 0.1)
    }

    private func scheduler() -> Scheduler {
        var scheduler = Scheduler()
        scheduler.sync(to: bench.state, now: Bench.at(3))
        return scheduler
    }

    @Test(arguments: [false, true])
    mutating func `A job that waits for a service names it, has no estimate and blocks nobody`(isExclusive: Bool) throws
    {
        if isExclusive { bench.job(1) { $0.container.isExclusive = true } } else { bench.gang(1, of: 2) }
        bench.job(2, at: 1) {
            $0.resources.cpus = 4
            $0.container.requiresCPUs = true
        }
        bench.plan(at: 2)
        #expect(bench.place(of: 2) != nil)
        var scheduler = scheduler()
        #expect(scheduler.waitReasons(for: [Bench.id(1)])[0]?.reason.names["services"] == "shop")
        let forecast = Forecast(scheduler.makeSimulator())
        #expect(try #require(forecast[Bench.id(1)]).start == nil)
    }

    @Test mutating func `The gang behind a blocked one books capacity`() {
        bench.job(1) { $0.container.requiresCPUs = true }
        bench.plan()
        bench.gang(2, of: 2)
        bench.gang(3, of: 2, at: 1) { $0.resources.cpus = 3.5 }
        bench.job(4, at: 2) { $0.container.requiresCPUs = true }
        bench.run(1)
        #expect(scheduler().waitReasons(for: [Bench.id(4)])[0]?.reason.job == Bench.id(3))
    }

    @Test mutating func `A gang starts when the guarantee is gone`() {
        bench.gang(1, of: 2)
        var scheduler = scheduler()
        for command in scheduler.plan() { bench.apply(command) }
        #expect(bench.nodes(ofGang: 1).isEmpty)
        bench.scale(guarantee: .zero)
        scheduler.sync(to: bench.state, now: Bench.at(4))
        for command in scheduler.plan() { bench.apply(command) }
        #expect(bench.nodes(ofGang: 1).sorted() == [1, 2])
    }

    @Test mutating func `Privacy hides the names of other users' services`() throws {
        bench.apply(.access(.setGates([.privacy], closed: true, by: Bench.user, time: Bench.start)))
        var job = JobSpecification(name: "alone", kind: .batch, image: .rootFolder(path: "/r"))
        job.container.isExclusive = true
        var scheduler = scheduler()
        let prospect = scheduler.dryRun(of: job, by: UserID(rawValue: "bob"), limit: 10)
        let wait = try #require(prospect.reason)
        #expect(wait.message.contains("that it needs: 1 of other users."))
        #expect(wait.reason.names["services"] == nil)
        #expect(prospect.estimate?.start == nil)
    }
}

struct InstancePlacementTests {
    @Test func `Instances spread over sites, and then over nodes`() {
        var bench = Bench()
        for number in 1...3 { bench.node(number) }
        bench.node(4) { $0.site = SiteID(rawValue: "south") }
        bench.createService()
        let first = [bench.addInstance(), bench.addInstance()]
        #expect(first.count { $0 == Bench.node(4) } == 1)
        let all = first + [bench.addInstance(), bench.addInstance()]
        #expect(Set(all.compactMap(\.self)).subtracting([Bench.node(4)]).count == 2)
    }

    @Test func `A guarantee counts as committed CPU on its node`() {
        var bench = Bench()
        bench.node(1)
        bench.createService()
        bench.addInstance()
        bench.scale(guarantee: 0.75)
        let view = NodeView.all(of: bench.state, suspects: [], now: Bench.start)[0]
        #expect(view.committedVCPUs == 0.75 && view.bestEffortCount == 0)
    }

    @Test func `An instance that would only share an exhausted node waits until that changes`() {
        var bench = Bench()
        bench.node(1)
        bench.createService()
        bench.addInstance()
        bench.scale(guarantee: 1, limit: .noCapacity)
        #expect(bench.addInstance() == nil)
        #expect(bench.shop?.instances.last?.message.hasPrefix("Waits for vCPUs") == true)

        var scheduler = Scheduler()
        scheduler.sync(to: bench.state, now: Bench.start)
        bench.scale(guarantee: 1)
        scheduler.sync(to: bench.state, now: Bench.start)
        for command in scheduler.plan() { bench.apply(command) }
        #expect(bench.shop?.instances.last?.assignedNode == Bench.node(1))
    }

    @Test func `The replacement of an instance on a draining node takes an exhausted one`() {
        var bench = Bench()
        for number in 1...2 { bench.node(number) }
        bench.createService()
        for _ in 1...2 { bench.addInstance() }
        bench.scale(guarantee: 1, limit: .noCapacity)
        bench.apply(.node(.drain(node: Bench.node(2), restartsJobs: false, by: Bench.user, time: Bench.start)))
        #expect(bench.addInstance() == Bench.node(1))
    }

    @Test func `Such an instance starts a machine, which stays until the instance has stopped`() throws {
        var cloud = Cloud(vcpus: 4)
        cloud.length = 10_000
        cloud.set()
        cloud.bench.createService()
        cloud.bench.addInstance()
        cloud.bench.scale(guarantee: 1, limit: .noCapacity)
        cloud.bench.addInstance()
        cloud.run(60, "a-1 on")
        let instance = try #require(cloud.bench.shop?.instances.last)
        #expect(instance.node == NodeID(rawValue: "a-1"))
        cloud.run(200, "a-1 on")

        let id = instance.id
        let time = cloud.time
        cloud.bench.apply(.service(.retireInstance(job: id, purpose: .stop, time: time)))
        cloud.bench.apply(.service(.stopInstance(job: id, time: time)))
        let exit = ContainerExit.exited(code: 0)
        cloud.bench.apply(
            .job(.exited(job: id, incarnation: instance.incarnation, exit: exit, consumed: nil, time: time))
        )
        cloud.run(200, "")
    }
}
