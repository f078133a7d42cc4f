import ClusterState
import JobModel
import Placement
import Testing

extension Bench {
    fileprivate var shop: ServiceView? { state.service(Self.id(100)) }

    /// Creates a stable service of 1 to 6 instances, without an instance yet.
    fileprivate mutating func createService() {
        var specification = JobSpecification(name: "shop", kind: .batch, image: .rootFolder(path: "/r"))
        specification.service = ServiceSettings()
        specification.service?.instances = .range(minimum: 1, maximum: 6)
        let (id, time) = (Self.id(100), Self.start)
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
        let (index, time) = ((shop?.status.lastInstance ?? 0) + 1, Self.start)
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
        #expect(view.promised == 0.75 && view.bestEffortCount == 0)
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
        scheduler.look(at: bench.state, now: Bench.start)
        bench.scale(guarantee: 1)
        scheduler.look(at: bench.state, now: Bench.start)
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

        let (id, time) = (instance.id, cloud.time)
        cloud.bench.apply(.service(.retireInstance(job: id, purpose: .stop, time: time)))
        cloud.bench.apply(.service(.stopInstance(job: id, time: time)))
        let exit = ContainerExit.exited(code: 0)
        cloud.bench.apply(
            .job(.exited(job: id, incarnation: instance.incarnation, exit: exit, consumed: nil, time: time))
        )
        cloud.run(200, "")
    }
}
