import ClusterState
import JobModel
import ServicePlanning
import Testing

struct InstanceVolumeTests {
    private static let user = UserID(rawValue: "ada")

    /// Three instances, on a storage that has room for four volumes.
    private func running(seed: UInt64 = 1) -> ServiceWorld {
        var world = ServiceWorld(instances: .range(minimum: 3, maximum: 3), seed: seed)
        var storage = VolumeStorage(name: "shared", path: "/shared")
        storage.nodes.sites = [SiteID(rawValue: "north")]
        storage.userLimit = .gibibytes(4)
        world.must(.volume(.setVolumeStorage(storage: storage, by: Self.user, time: world.now)))
        var mount = VolumeMount(name: "data", target: "/data")
        mount.perInstance = InstanceVolume()
        world.volumes = [mount]
        world.apply()
        world.run(8)
        #expect(world.serving == [1, 1, 1])
        return world
    }

    private func mounted(_ world: ServiceWorld) -> [String] {
        world.instances.flatMap(\.specification.volumes).map(\.name).sorted()
    }

    private func scale(_ world: inout ServiceWorld, to count: Int) {
        let bounds = ServiceSettings.Instances.range(minimum: count, maximum: count)
        world.ask { .service(.setServiceBounds(service: $0, instances: bounds, by: $1, time: $2)) }
        world.run(15)
    }

    @Test(arguments: 1...3 as ClosedRange<UInt64>, [ServiceWorld.Program.good, .neverReady, .crashes])
    func `An update replaces one instance at a time, and no volume has two`(
        seed: UInt64,
        program: ServiceWorld.Program
    ) {
        var world = running(seed: seed)
        world.apply(program)
        for _ in 0..<240 {
            world.run(0.25)
            #expect(Set(mounted(world)).count == world.instances.count)
            #expect(world.serving.count >= 2)
        }
        #expect(world.serving == (program == .good ? [2, 2, 2] : [1, 1, 1]))
        #expect(mounted(world) == ["shop-data-0", "shop-data-1", "shop-data-2"])
        if program == .good { #expect(world.instances.map(\.instance?.ordinal) == [2, 1, 0]) }
    }

    @Test func `Shrinking removes the highest ordinals and keeps their volumes`() {
        var world = running()
        let volumes = world.state.volumes.all
        scale(&world, to: 1)
        #expect(mounted(world) == ["shop-data-0"])
        scale(&world, to: 3)
        #expect(world.instances.map(\.specification.hostname) == ["shop-0", "shop-1", "shop-2"])
        #expect(world.state.volumes.all == volumes)
    }

    @Test func `An instance without room for its volume is not added, and the service says why`() throws {
        var world = running()
        scale(&world, to: 5)
        #expect(world.serving.count == 4)
        let problem = try #require(world.service?.volumeProblem(in: world.state, now: world.now))
        #expect(problem.message.contains("'shop-data-4'"))

        var file = try #require(world.service).record.specification
        file.service?.instances = .range(minimum: 1, maximum: 5)
        #expect(throws: Refusal.self) { try world.state.checkInstanceVolumes(of: file, for: Self.user, at: world.now) }
    }

    @Test func `No job may write the volume of an instance`() {
        let world = running()
        var job = JobSpecification(name: "writer", kind: .batch, image: .rootFolder(path: "/i"))
        job.volumes = [VolumeMount(name: "shop-data-1", target: "/data")]
        #expect(throws: Refusal.self) { try world.state.admitVolumeWriter(job, of: Self.user) }
    }

    @Test(arguments: [false, true])
    func `Updates drop the volumes and bring them back, and a paused one comes to rest`(pausesFirst: Bool) {
        var world = running()
        world.settings.update.rollsBack = false
        for volumes in [[], world.volumes] {
            world.volumes = volumes
            if pausesFirst {
                world.apply(.neverReady)
                world.run(30)
                let last = world.status.lastInstance
                world.run(20)
                #expect(world.status.update?.phase == .paused)
                #expect(world.status.lastInstance == last)
                #expect(world.serving.count == 2)
            }
            world.apply()
            world.run(40)
            #expect(world.serving == Array(repeating: world.status.target, count: 3))
            #expect(mounted(world) == (volumes.isEmpty ? [] : ["shop-data-0", "shop-data-1", "shop-data-2"]))
        }
    }
}
