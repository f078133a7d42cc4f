import ClusterState
import JobModel
import ServicePlanning
import Testing

@testable import JobRules

/// A service whose instances are queues beside greedy jobs, so that each gets exactly its allocation.
private struct QueueModel {
    private static let tick = 0.25

    /// Requests a second, and the CPU seconds and other seconds that each takes.
    var rate = 20.0
    var cost = 0.01
    var delay = 0.0
    /// The vCPUs that an instance can use, and that its node has left for it.
    var threads = 8.0
    var room = 8.0
    var waiting = 0
    /// How often the second instance has been restarted without becoming ready; nil if it is healthy.
    var restartsOfSecond: Int?
    private(set) var view: ServiceView
    private(set) var latency = 0.0
    private(set) var commands = 0
    private var now = Timestamp(seconds: 1_700_000_000)
    private var backlog = 0.0
    private var scaler = ServiceScaler()
    private var load: ServiceLoad

    var status: ServiceStatus { view.status }

    init(_ target: ScalingTarget?, instances: ClosedRange<Int> = 1...6, cpus: VCPUCount = 2) throws {
        var specification = JobSpecification(name: "shop", kind: .batch, image: .rootFolder(path: "/r"))
        specification.resources.cpus = cpus
        let id = JobID(rawValue: "shopaaaaaaaa")
        let user = UserID(rawValue: "ada")
        var state = ClusterState()
        var settings = ServiceSettings()
        _ = state.apply(.job(.submit(Submission(id: id, specification: specification, submitter: user, time: now))))
        settings.target = target
        settings.instances = .range(minimum: instances.lowerBound, maximum: instances.upperBound)
        view = ServiceView(record: try #require(state.job(id)), settings: settings, status: .init(), instances: [])
        view.status.desired = 1
        load = ServiceLoad(collectingSince: now)
    }

    mutating func elect() { (scaler, load) = (ServiceScaler(), ServiceLoad(collectingSince: now)) }

    mutating func run(_ seconds: Double) {
        for _ in 0..<Int(seconds / Self.tick) {
            follow()
            now = now + .seconds(Self.tick)
            load.receive(serve(), from: NodeID(rawValue: "node"), now: now)
            load.prune(keeping: [view.record.id], now: now)
            let command = scaler.command(for: view, load: load, now: now)
            guard case .scaleService(_, let desired, let guarantee, let limit, _, _) = command else { continue }
            view.status.desired = desired
            view.status.guarantee = guarantee
            view.status.limit = limit
            commands += 1
        }
    }

    private mutating func follow() {
        view.instances = Array(view.instances.prefix(status.desired))
        while view.instances.count < status.desired {
            var record = view.record
            var flow = Flow()
            flow.instance = InstanceStatus(version: 1)
            if view.instances.count == 1, let restartsOfSecond {
                flow.instance?.restarts = restartsOfSecond
            } else {
                flow.instance?.readySince = now
            }
            record.id = JobID(rawValue: "instance\(view.instances.count)")
            record.flow = flow
            view.instances.append(record)
        }
    }

    /// One tick of an M/M/1 queue in each instance, with a backlog while it is overloaded.
    private mutating func serve() -> ServiceReport {
        var report = ServiceReport()
        var proxy = ProxyTraffic()
        let serving = view.instances.filter(\.isServing)
        let count = Double(max(1, serving.count))
        let allocation = min(room, max(0.01, status.guarantee.rawValue))
        let speed = min(allocation, threads)
        let demand = rate * cost / count
        let used = min(speed, demand + backlog / Self.tick)
        // Clients give up after a second.
        backlog = min(speed, backlog + (demand - used) * Self.tick)
        latency = delay + backlog / speed + 3 * cost / max(0.02, min(1, speed - demand))
        for instance in serving {
            var usage = InstanceUsage()
            var server = ProxyTraffic.Server()
            usage.used = VCPUCount(used)
            usage.allocation = VCPUCount(allocation)
            usage.busiestThread = VCPUCount(used / threads)
            server.requests = Int((used / cost * Self.tick).rounded())
            server.inFlight = Int((rate / count * latency).rounded())
            (report.usage[instance.id], proxy.servers[instance.id]) = (usage, server)
            if server.requests > 0 { proxy.latencies[Int(latency * 1000), default: 0] += server.requests }
        }
        proxy.waiting = waiting
        report.period = .seconds(Self.tick)
        report.proxy = [view.record.id: proxy]
        return report
    }
}

struct ServiceScalerTests {
    private static let objective = ScalingTarget.latency(limit: .milliseconds(200), percentile: 95)

    /// A service that has been within its objective for long.
    private func settled(instances: ClosedRange<Int> = 1...6) throws -> QueueModel {
        var model = try QueueModel(Self.objective, instances: instances)
        model.run(120)
        try #require(model.latency <= 0.2 && model.status.desired == 1)
        return model
    }

    @Test func `A steady load keeps a small guarantee and causes no writes`() throws {
        var model = try settled()
        let commands = model.commands
        model.run(300)
        #expect(model.commands == commands)
        #expect(model.status.guarantee < 0.7)
    }

    @Test func `A fourfold step is met with CPU in two seconds, which is given back later`() throws {
        var model = try settled()
        model.rate *= 4
        model.run(2)
        #expect(model.latency <= 0.2)
        model.run(20)
        #expect(model.status.desired == 1 && model.status.limit == nil)
        let raised = model.status.guarantee
        model.rate /= 4
        model.run(20)
        #expect(model.status.guarantee == raised)
        model.run(60)
        #expect(model.status.guarantee < 0.7 && model.latency <= 0.2)
    }

    @Test(arguments: [8.0, 1.0])
    func `Instances are added when CPU is not enough, and removed without flapping`(threads: Double) throws {
        var model = try settled()
        model.rate = 300
        model.threads = threads
        model.run(20)
        for _ in 0..<200 {
            model.run(2)
            try #require(model.latency <= 0.2, "with \(model.status)")
        }
        #expect(model.status.desired > 1)
        model.rate = 20
        model.run(400)
        #expect(model.status.desired == 1)
    }

    @Test func `A slow database gets no instances, and is named`() throws {
        var model = try settled()
        model.delay = 0.5
        model.run(30)
        #expect(model.status.limit == .notCPUBound && model.status.desired == 1)
        model.delay = 0
        model.run(15)
        #expect(model.status.limit == nil)
    }

    @Test(arguments: [(1.0, 8.0, ScalingLimit.singleThread), (8, 8, .maximumInstances), (8, 0.5, .noCapacity)])
    func `A service that cannot be helped says why`(threads: Double, room: Double, limit: ScalingLimit) throws {
        var model = try settled(instances: 1...2)
        model.rate = 1000
        model.threads = threads
        model.room = room
        model.run(40)
        #expect(model.status.limit == limit && model.status.desired == 2)
    }

    @Test func `A guarantee that cannot be used is given back`() throws {
        var waiting = try settled()
        waiting.delay = 0.5
        waiting.run(10)
        #expect(waiting.status.guarantee == 2)
        waiting.run(60)
        #expect(waiting.status.limit == .notCPUBound && waiting.status.guarantee < 0.7)

        var saturated = try settled(instances: 1...2)
        saturated.rate = 1000
        saturated.threads = 1
        saturated.run(120)
        #expect(saturated.status.limit == .singleThread)
        #expect(saturated.status.guarantee >= 1 && saturated.status.guarantee < 1.6)
    }

    @Test(arguments: [0, 3])
    func `Adding instances waits for one that starts, but not for one that keeps failing`(restarts: Int) throws {
        var model = try QueueModel(.cpuUse(0.5), cpus: 1)
        model.rate = 190
        model.restartsOfSecond = restarts
        model.run(50)
        #expect(restarts == 0 ? model.status.desired == 2 : model.status.desired >= 5)
    }

    @Test func `CPU use and requests in flight give their number of instances`() throws {
        var byCPU = try QueueModel(.cpuUse(0.5), cpus: 1)
        byCPU.rate = 190
        byCPU.run(200)
        #expect(byCPU.status.desired == 4)
        var byRequests = try QueueModel(.requestsInFlight(10))
        byRequests.rate = 24
        byRequests.cost = 0.001
        byRequests.delay = 1
        byRequests.run(200)
        #expect(byRequests.status.desired == 3)
    }

    @Test func `An idle service sleeps, counted from the present leader, and a request wakes it`() throws {
        var model = try settled(instances: 0...6)
        model.rate = 0
        model.run(200)
        model.elect()
        model.run(290)
        #expect(model.status.desired == 1)
        model.run(20)
        #expect(model.status.desired == 0)
        model.waiting = 1
        model.run(0.25)
        #expect(model.status.desired == 1)
    }
}
