import ClusterState
import JobModel
import ServicePlanning
import Testing

/// The volumes that a service gets for its image, and a full volume.
struct ImageVolumeTests {
    private static let user = UserID(rawValue: "ada")

    private func running(_ count: Int, _ prepare: (inout ServiceWorld) -> Void = { _ in }) -> ServiceWorld {
        var world = ServiceWorld(instances: .range(minimum: count, maximum: count))
        world.imageVolumes = ["/var/lib/db"]
        prepare(&world)
        world.apply()
        world.run(10)
        return world
    }

    /// The node on which each volume is mounted.
    private func places(_ world: ServiceWorld) -> [String: NodeID?] {
        Dictionary(world.instances.flatMap { job in job.specification.volumes.map { ($0.name, job.node) } }) { $1 }
    }

    @Test(arguments: [1, 3])
    func `Without a storage, each instance keeps its volume through a restart, an update and a rollback`(count: Int) {
        var world = running(count)
        let first = places(world)
        #expect(first.count == count)
        #expect(world.status.lastInstance == count)
        world.ask { .service(.restartService(service: $0, secret: nil, by: $1, time: $2)) }
        world.run(30)
        #expect(places(world) == first)
        for program in [ServiceWorld.Program.good, .crashes] {
            world.apply(program)
            world.run(60)
            #expect(world.serving == Array(repeating: 3, count: count))
            #expect(places(world) == first)
        }
        #expect(world.state.volumes.all.count == count)
    }

    @Test func `A service that is applied again finds its volume on another node`() throws {
        var world = running(1)
        let first = places(world)
        let node = try #require(world.instances.first?.node)
        world.ask { .job(.requestCancel(job: $0, grace: nil, by: $1, time: $2)) }
        world.run(15)
        // Another node gets the first start.
        world.silent = [node]
        world.apply()
        world.run(3)
        #expect(world.serving.isEmpty)
        world.silent = []
        world.run(8)
        #expect(places(world) == first)
        #expect(world.serving == [1])
    }

    @Test func `An administrator's storage comes first`() {
        let world = running(1) { world in
            var storage = VolumeStorage(name: "shared", path: "/shared")
            storage.nodes.sites = [SiteID(rawValue: "north")]
            storage.userLimit = .gibibytes(4)
            world.must(.volume(.setVolumeStorage(storage: storage, by: Self.user, time: world.now)))
        }
        #expect(world.state.volumes.all.map(\.storage) == ["shared"])
        #expect(world.state.volumes.storages.count == 1)
    }

    @Test func `An instance that can get no volume does not start`() {
        let world = running(1) { $0.settings.instances = .everyNode }
        #expect(world.serving.isEmpty)
        #expect(world.instances.first?.instance?.lastFailure?.contains("folder: true") == true)
    }

    @Test func `A completed instance with such a volume is not replaced`() throws {
        var world = running(1) { $0.settings.restartsOnlyOnFailure = true }
        world.exit(try #require(world.instances.first), .exited(code: 0))
        world.run(10)
        #expect(world.service?.hasCompleted == true)
        #expect(world.status.lastInstance == 1)
    }

    @Test func `A full volume pauses its writer until its node finds space`() throws {
        var world = running(1)
        let job = try #require(world.instances.first)
        let name = try #require(job.specification.volumes.first?.name)
        for full in [name, nil] {
            world.must(.volume(.volumeFilled(job: job.id, incarnation: job.incarnation, name: full, time: world.now)))
            #expect(world.state.job(job.id)?.shouldBeFrozen == (full != nil))
        }
    }
}
