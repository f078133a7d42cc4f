import ClusterState
import JobModel
import ServicePlanning
import Testing

struct StatefulServiceTests {
    private static let volume = VolumeMount(name: "data", target: "/data")
    private static let user = UserID(rawValue: "ada")

    private func running(_ change: (inout ServiceWorld) -> Void = { _ in }) -> ServiceWorld {
        var world = ServiceWorld(instances: .range(minimum: 0, maximum: 1))
        world.volumes = [Self.volume]
        change(&world)
        world.apply()
        world.run(8)
        #expect(world.status.stable == 1)
        return world
    }

    private func asleep() -> ServiceWorld {
        var world = running { $0.hasTraffic = false }
        world.run(15)
        #expect(world.instances.map(\.isAsleep) == [true])
        return world
    }

    private func writer() -> JobSpecification {
        var job = JobSpecification(name: "writer", kind: .batch, image: .rootFolder(path: "/i"))
        job.volumes = [Self.volume]
        return job
    }

    @Test(arguments: [false, true], [false, true])
    func `An update overlaps two writers only on a shared volume`(isShared: Bool, isOfEarlierRelease: Bool) {
        var world = running {
            $0.volumes[0].isShared = isShared
            $0.skipsAdmission = isOfEarlierRelease
        }
        world.apply()
        world.run(15)
        #expect(world.serving == [2])
        #expect(world.mostWriters == (isShared ? 2 : 1))
    }

    @Test func `The state gives no node to a second writer while the first sleeps`() throws {
        var world = asleep()
        let id = JobID(rawValue: "writeraaaaaa")
        #expect(throws: Refusal.self) { try world.state.admitVolumeWriter(writer(), of: Self.user) }
        world.must(.job(.submit(Submission(id: id, specification: writer(), submitter: Self.user, time: world.now))))
        #expect(world.state.job(id)?.waitReason?.code == .volumeInUse)

        var state = world.state
        let service = try #require(world.service).record.id
        _ = state.apply(.service(.addInstance(service: service, index: 2, version: 1, node: nil, time: world.now)))
        for job in [id, service.child(2)] {
            let outcome = state.apply(.job(.assign(job: job, node: ServiceWorld.nodes[0], reason: "", time: world.now)))
            #expect(outcome.refusal?.message.contains("only one writer") == true)
        }

        world.ask { .job(.requestCancel(job: $0, grace: nil, by: $1, time: $2)) }
        world.run(10)
        #expect(world.state.job(id)?.assignedNode != nil)
    }

    @Test(arguments: ["update", "cancel", "remove"])
    func `A sleeping writer is woken for its stop signal`(cause: String) throws {
        var world = asleep()
        let sleeper = try #require(world.instances.first).id
        if cause == "update" {
            world.apply()
        } else {
            world.ask { .job(.requestCancel(job: cause == "cancel" ? sleeper : $0, grace: nil, by: $1, time: $2)) }
        }
        world.hasTraffic = true
        world.run(15)
        #expect(world.signalled == [sleeper])
        #expect(world.state.job(sleeper)?.warnings == [])
        #expect(world.mostWriters == 1)
    }

    @Test func `A writer that cannot be woken ends with a warning`() throws {
        var world = asleep()
        let sleeper = try #require(world.instances.first)
        world.must(.node(.nodeLost(node: try #require(sleeper.node), reason: "silent", time: world.now)))
        world.apply()
        world.run(8)
        #expect(world.state.job(sleeper.id)?.warnings.first?.contains("without a stop signal") == true)
        #expect(world.status.stable == 2)
    }

    @Test func `A service that was scaled to several writers keeps them`() throws {
        var world = running { $0.skipsAdmission = true }
        world.ask {
            .service(.setServiceBounds(service: $0, instances: .range(minimum: 2, maximum: 2), by: $1, time: $2))
        }
        world.skipsAdmission = false
        world.apply()
        world.run(20)
        #expect(world.serving == [2, 2])
        #expect(try #require(world.service).updateWarnings(in: world.state, now: world.now).count == 1)
    }

    @Test func `An idle connection does not prolong the outage of an update`() {
        var world = running { $0.directConnections = 1 }
        world.apply()
        world.run(10)
        #expect(world.serving == [2])
    }

    @Test func `A start period extends the progress timeout`() {
        var world = running()
        world.settings.readiness = HealthCheck(.tcp)
        world.settings.readiness?.startPeriod = .seconds(40)
        world.apply(.neverReady)
        world.run(35)
        #expect(world.status.target == 2)
        world.run(25)
        #expect(world.serving == [1])
    }

    @Test(arguments: 1...8 as ClosedRange<UInt64>)
    func `Random updates, sleeps and faults leave one writer, and the service recovers`(seed: UInt64) {
        var world = running { $0.random = SeededGenerator(seed: seed) }
        for _ in 0..<25 {
            let job = world.instances.first { $0.state == .running }
            switch Int.random(in: 0..<6, using: &world.random) {
            case 0: world.apply()
            case 1: world.apply(.crashes)
            case 2: world.hasTraffic.toggle()
            case 3: if let job { world.exit(job) }
            case 4: world.elect()
            default:
                guard let node = job?.node else { break }
                world.silent = [node]
                world.run(5)
                world.must(.node(.nodeLost(node: node, reason: "silent", time: world.now)))
                world.register(node)
                world.silent = []
            }
            let seconds = Double.random(in: 0.5...15, using: &world.random)
            world.run(seconds)
        }
        world.hasTraffic = true
        world.apply()
        world.run(40)
        #expect(world.serving == [world.status.target])
        #expect(world.mostWriters == 1)
    }
}
