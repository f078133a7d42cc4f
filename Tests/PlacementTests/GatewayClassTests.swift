import ClusterState
import JobModel
import Placement
import Testing

/// The site `far` has only the workers `a` and the gateway `door`; each boots in 30 s.
struct GatewayClassTests {
    private static let far = SiteID(rawValue: "far")
    private static let door = NodeID(rawValue: "door-1")
    private var cloud = Cloud()

    init() {
        cloud.build = {
            guard $0.node == Self.door else { return }
            $0.role = .gateway
            $0.takesJobs = false
        }
        cloud.set("door") {
            $0.site = Self.far
            $0.isGateway = true
            $0.maximum = 1
        }
        cloud.set { $0.site = Self.far }
    }

    private func time(of words: String) throws -> Double {
        try #require(cloud.decisions.first { $0.text.contains(words) }, "\(cloud.decisions)").time
    }

    @Test mutating func aGatewayStartsWithTheFirstWorkerAndStopsAfterTheLast() throws {
        cloud.run(100, "")
        cloud.submit(runs: 200)
        cloud.run(10, "a-1 booting, door-1 booting")
        #expect(cloud.count("Start door-1: a-1 needs a gateway.") == 1)
        cloud.run(30, "a-1 booting, door-1 on")
        let workers = try #require(cloud.state.machines.settings("a"))
        #expect(cloud.state.seeds(for: workers) == [cloud.state.node(Self.door)?.address])
        try cloud.elect()
        // Far longer than the gateway's idle time.
        cloud.run(200, "a-1 on, door-1 on")
        #expect(cloud.state.machines.histories["a"]?.boot == 30, "the wait for the gateway is no part of a boot")
        cloud.run(300, "")
        #expect(try time(of: "a-1 was destroyed") < time(of: "Drain door-1"))
        #expect(cloud.count("Start door-1") == 1)
    }

    @Test mutating func aJobThatNeedsAnAddressStartsASiteWithoutNodes() {
        cloud.bench.apply(.network(.setNetwork(NetworkSettings(), by: Bench.user, time: cloud.time)))
        cloud.submit { $0.network = .init() }
        cloud.run(10, "a-1 booting, door-1 booting")
    }

    @Test mutating func aGatewayThatIsStoppedByHandWaitsForItsWorkers() throws {
        cloud.submit(runs: 300)
        cloud.run(100, "a-1 on, door-1 on")
        cloud.scale(.stop, "door-1")
        cloud.run(100, "a-1 on, door-1 draining")
        #expect(cloud.estimator.contains("that it is the gateway for have stopped, such as a-1"))
        cloud.run(400, "")
        cloud.submit()
        cloud.run(100, "")
        let workers = try #require(cloud.state.machines.settings("a"))
        #expect(cloud.state.blocker(to: workers)?.contains("godwit scale resume door") == true)
        cloud.scale(.resume, "door")
        cloud.run(100, "a-1 on, door-1 on")
    }

    @Test mutating func aGatewayKeepsItsAddressForSuspendedWorkers() {
        cloud.set { $0.suspends = true }
        cloud.submit()
        cloud.run(600, "a-1 suspended, door-1 suspended")
        cloud.submit()
        cloud.run(100, "a-1 on, door-1 on")
        #expect(cloud.count("Wake door-1") == 1)
    }

    @Test mutating func aLostGatewayIsReplaced() {
        cloud.submit(runs: 1000)
        cloud.run(100, "a-1 on, door-1 on")
        cloud.kill(Self.door)
        cloud.run(200, "a-1 on, door-1 on")
        #expect(cloud.count("Start door-1") == 2)
    }

    @Test mutating func aSiteWhoseMachinesAreOffIsNotCutOff() {
        cloud.set { $0.suspends = true }
        cloud.submit()
        cloud.run(600, "a-1 suspended, door-1 suspended")
        let origin = ContinuousClock().systemEpoch
        var liveness = NodeLiveness(configuration: .init(), term: Term(rawValue: 1), leadingSince: origin)
        liveness.recordContact(from: Bench.node(1), confirmedRevision: 0, at: origin + .seconds(600))
        var plan = SitePlan()
        func commands() -> [Command] {
            plan.commands(cloud.state, liveness: liveness, voters: [1], at: origin + .seconds(600), now: cloud.time)
        }
        #expect(commands().isEmpty)
        cloud.bench.apply(.site(.setCutOff(site: Self.far, since: cloud.time, time: cloud.time)))
        for command in commands() { cloud.bench.apply(command) }
        #expect(cloud.state.sites[Self.far].cutOffSince == nil)
    }

    @Test mutating func settingsThatWouldStrandTheWorkersAreRefused() {
        let budget = cloud.set("door") {
            $0.price = 1
            $0.dayBudget = 1
        }
        #expect(budget?.contains("give those the spare capacity and budgets") == true)
        let second = cloud.set("gate") {
            $0.site = Self.far
            $0.isGateway = true
        }
        #expect(second?.contains("has the gateway class door") == true)
    }
}
