import ClusterState
import JobModel
import ServicePlanning
import Testing

/// `ServiceWorld` checks in every tick that enough instances serve, and that none is stopped with a request open.
struct RolloutTests {
    private func running(_ count: Int, _ change: (inout ServiceWorld) -> Void = { _ in }) -> ServiceWorld {
        var world = ServiceWorld(instances: .range(minimum: count, maximum: count))
        change(&world)
        world.apply()
        world.run(8)
        #expect(world.status.stable == 1 && !world.serving.isEmpty)
        return world
    }

    @Test(arguments: [(1, 0), (0, 1), (2, 1)])
    func `An update stays within its surge`(surge: Int, unavailable: Int) {
        var world = running(3) { ($0.settings.update.surge, $0.settings.update.unavailable) = (surge, unavailable) }
        world.apply()
        world.run(40)
        #expect(world.serving == [2, 2, 2] && world.instances.count == 3 && world.status.stable == 2)
        #expect(world.mostInstances == 3 + surge)
    }

    @Test(arguments: [ServiceWorld.Program.crashes, .neverReady, .failsRequests])
    func `A bad version is rolled back`(program: ServiceWorld.Program) {
        var world = running(3)
        world.apply(program)
        world.run(40)
        #expect(world.serving == [1, 1, 1] && world.instances.count == 3 && world.status.update == nil)
        switch (program, world.status.versions.last?.failure) {
        case (.crashes, .restarts?), (.neverReady, .noProgress?), (.failsRequests, .errors?): break
        case (_, let failure): Issue.record("\(String(describing: failure))")
        }
    }

    @Test func `A version that fails as often as the old one is not rolled back`() {
        var world = ServiceWorld(instances: .range(minimum: 2, maximum: 2))
        for version in 1...2 {
            world.apply(.failsRequests)
            world.run(20)
            #expect(world.status.stable == version)
        }
    }

    @Test func `A paused update replaces nothing more, and is a problem`() {
        var world = running(2) { $0.settings.update.rollsBack = false }
        world.apply(.neverReady)
        world.run(30)
        #expect(world.serving == [1, 1] && world.instances.count == 3)
        #expect(world.service?.problem(now: world.now)?.reason.code == .serviceUpdatePaused)
    }

    @Test func `A service that never comes up says why, and a good version replaces it`() {
        var world = ServiceWorld(instances: .range(minimum: 2, maximum: 2))
        world.apply(.neverReady)
        world.run(35)
        let message = world.service?.problem(now: world.now)?.message ?? ""
        #expect(message.hasPrefix("Service 'shop' has 0 of 2 instances ready.") && message.contains("status 503"))
        world.apply()
        world.run(15)
        #expect(world.serving == [2, 2] && world.service?.problem(now: world.now) == nil)
    }

    @Test(arguments: [nil, Duration.seconds(15)])
    func `Canaries serve beside the old version until they are promoted`(after: Duration?) {
        var world = running(2) { ($0.settings.update.canaries, $0.settings.update.promoteAfter) = (1, after) }
        world.apply()
        world.run(14)
        #expect(world.serving == [1, 1, 2] && world.status.update?.phase == .canary)
        if after == nil { world.ask { .service(.promoteService(service: $0, version: 2, by: $1, time: $2)) } }
        world.run(25)
        #expect(world.serving == [2, 2] && world.status.stable == 2)
    }

    @Test func `A service on every node follows the nodes, and keeps each served through an update`() {
        var world = running(1) { $0.settings.instances = .everyNode }
        func served() -> Set<NodeID> { Set(world.instances.filter(\.isServing).compactMap(\.node)) }
        world.apply()
        for _ in 0..<160 {
            world.run(0.25)
            #expect(served() == Set(ServiceWorld.nodes))
        }
        #expect(world.serving == [2, 2, 2, 2])
        let old = ServiceWorld.nodes[3]
        let new = NodeID(rawValue: "n5")
        world.register(new)
        world.ask { .node(.drain(node: old, restartsJobs: false, by: $1, time: $2)) }
        world.run(10)
        #expect(served() == Set(ServiceWorld.nodes.prefix(3) + [new]) && world.instances.count == 4)
    }

    @Test(arguments: [0, 1])
    func `An instance on a silent node is replaced only if there may be a surge`(surge: Int) throws {
        var world = running(1) { ($0.settings.update.surge, $0.settings.update.unavailable) = (surge, 1 - surge) }
        let node = try #require(world.instances.first?.node)
        world.silent = [node]
        world.run(2)
        #expect(world.instances.count == 1, "a short doubt costs nothing")
        world.run(10)
        #expect(world.instances.count { $0.isServing && $0.node != node } == surge)
    }

    @Test func `An instance that cannot migrate is replaced before it leaves a drained node`() throws {
        var world = running(1) { $0.gpus = 1 }
        let node = try #require(world.instances.first?.node)
        world.ask { .node(.drain(node: node, restartsJobs: false, by: $1, time: $2)) }
        world.run(15)
        #expect(world.serving == [1] && world.instances.count == 1 && world.instances.first?.node != node)
    }

    @Test func `An idle instance sleeps, wakes for a request, and is replaced by an update`() throws {
        var world = running(1) { $0.settings.instances = .range(minimum: 0, maximum: 2) }
        let id = try #require(world.instances.first?.id)
        world.hasTraffic = false
        world.run(20)
        #expect(world.instances.map(\.isAsleep) == [true])
        world.hasTraffic = true
        world.run(5)
        #expect(world.instances.filter(\.isServing).map(\.id) == [id])
        world.hasTraffic = false
        world.run(20)
        world.apply(.crashes)
        world.run(40)
        #expect(world.instances.map(\.id) == [id] && world.status.target == 1, "a bad version costs no checkpoint")
        world.apply()
        world.run(20)
        #expect(world.instances.map(\.isAsleep) == [true] && world.instances.first?.instance?.version == 3)
    }

    @Test func `A changed secret starts one update`() {
        var world = running(1) {
            $0.secrets = [SecretUse("key", variable: "KEY")]
            $0.settings.update.followsSecrets = true
        }
        var key = CheckpointKey(
            number: 1,
            secret: SecretBytes(Array(repeating: 7, count: 32)),
            gossipKey: 1,
            time: world.now
        )
        key.isPerJob = true
        world.must(.trust(.addCheckpointKey(key)))
        world.ask { .secret(.setSecret(StoredSecret(owner: $1, name: "key", key: 1, box: "AAAA", time: $2))) }
        world.run(20)
        #expect(world.serving == [2] && world.status.versions.map(\.cause) == [.applied, .secretChanged("key")])
    }

    @Test(arguments: [false, true])
    func `A service does not sleep while the agent of a proxy is silent`(isLost: Bool) {
        var world = ServiceWorld(instances: .range(minimum: 0, maximum: 1))
        world.must(.node(.cordon(node: ServiceWorld.nodes[1], by: UserID(rawValue: "ada"), time: world.now)))
        world.apply()
        world.run(5)
        world.hasTraffic = false
        world.silent = [ServiceWorld.nodes[1]]
        if isLost { world.must(.node(.nodeLost(node: ServiceWorld.nodes[1], reason: "silent", time: world.now))) }
        world.run(60)
        #expect(world.serving == [1])
        if isLost { world.register(ServiceWorld.nodes[1]) }
        world.silent = []
        world.run(8)
        #expect(world.serving == [1], "the time without reports has counted as idle")
        world.run(10)
        #expect(world.instances.map(\.isAsleep) == [true])
    }

    @Test func `An instance that cannot migrate is replaced before a reservation of its node begins`() throws {
        var world = running(1) { $0.gpus = 1 }
        let node = try #require(world.instances.first?.node)
        let name = ReservationID(rawValue: "repair")
        let start = world.now + .seconds(25)
        let reservation = Reservation(name: name, start: start, end: start + .seconds(600), nodes: [node], each: nil)
        world.ask { .share(.reserve(reservation, by: $1, time: $2)) }
        world.run(15)
        #expect(world.serving == [1] && world.instances.count == 1 && world.instances.first?.node != node)
    }

    @Test func `A service that nothing could wake keeps one instance`() {
        var world = ServiceWorld(instances: .range(minimum: 0, maximum: 1))
        world.settings.routes = []
        world.hasTraffic = false
        world.apply()
        world.run(30)
        #expect(world.serving == [1])
    }

    @Test func `An instance without a route is stopped when its connections have closed, or at the timeout`() {
        var world = ServiceWorld(instances: .range(minimum: 1, maximum: 1))
        world.settings.routes = []
        world.directConnections = 1
        world.apply()
        world.run(5)
        world.apply()
        world.run(20)
        #expect(world.instances.map(\.state) == [.running, .running])
        world.directConnections = 0
        world.run(2)
        #expect(world.instances.count == 1)
        world.directConnections = 1
        world.apply()
        world.run(40)
        #expect(world.instances.count == 1)
    }

    @Test(arguments: ["cancel", "reservation", "drain"])
    func `Whatever stops an instance lets its requests finish first`(cause: String) throws {
        var world = running(1)
        let job = try #require(world.instances.first)
        let user = UserID(rawValue: "ada")
        let node = try #require(job.node)
        world.directConnections = 1
        switch cause {
        case "cancel": world.must(.job(.requestCancel(job: job.id, grace: nil, by: user, time: world.now)))
        case "drain": world.must(.node(.drain(node: node, restartsJobs: true, by: user, time: world.now)))
        default:
            world.must(
                .migration(
                    .preemptForReservation(job: job.id, checkpoints: false, reason: "Reserved.", time: world.now)
                )
            )
        }
        world.run(10)
        #expect(world.state.job(job.id)?.state == .running && world.serving.count == 1)
        world.directConnections = 0
        world.run(2)
        #expect(world.state.job(job.id)?.state.isFinal == true && world.serving.count == 1)
    }

    @Test func `A removed service drains its instances and ends`() {
        var world = running(2)
        world.ask { .job(.requestCancel(job: $0, grace: nil, by: $1, time: $2)) }
        world.run(10)
        #expect(world.service == nil && world.state.liveJobs.isEmpty)
    }

    @Test(arguments: 1...12 as ClosedRange<UInt64>)
    func `Updates, failures and elections never leave too few instances, and the service recovers`(seed: UInt64) {
        var world = ServiceWorld(instances: .range(minimum: 3, maximum: 3), seed: seed)
        func draw(_ range: Range<Int>) -> Int { Int.random(in: range, using: &world.random) }
        world.apply()
        for _ in 0..<30 {
            let node = ServiceWorld.nodes[draw(0..<4)]
            switch draw(0..<8) {
            case 0, 1:
                let surge = draw(0..<3)
                (world.settings.update.surge, world.settings.update.unavailable) = (surge, surge == 0 ? 1 : draw(0..<2))
                world.settings.update.canaries = draw(0..<2)
                world.settings.update.promoteAfter = .seconds(2)
                let program = ServiceWorld.Program.allCases[max(0, draw(-2..<4))]
                world.apply(program)
            case 2:
                let count = draw(1..<6)
                world.ask {
                    .service(
                        .setServiceBounds(
                            service: $0,
                            instances: .range(minimum: count, maximum: count),
                            by: $1,
                            time: $2
                        )
                    )
                }
            case 3:
                let victim = world.instances.first { $0.state == .running && $0.node == node }
                if let victim { world.exit(victim) }
            case 4: world.elect()
            case 5: if world.silent.isEmpty { world.silent = [node] }
            default:
                for away in world.silent where draw(0..<2) == 0 {
                    world.must(.node(.nodeLost(node: away, reason: "silent", time: world.now)))
                    world.register(away)
                }
                world.silent = []
            }
            let seconds = Double(draw(1..<6))
            world.run(seconds)
        }
        world.silent = []
        world.apply()
        let version = world.status.target
        world.run(90)
        #expect(world.status.stable == version && world.status.update == nil)
        #expect(world.serving == Array(repeating: version, count: world.status.desired))
        #expect(world.instances.count == world.status.desired)
    }
}
