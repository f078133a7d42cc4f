import ClusterState
import JobModel
import Testing

/// What keeps a service awake, wakes it, and cancels its sleep.
struct SleepTests {
    /// A service that may sleep, and has a stable address but no route.
    private func world(port: Int? = 8080) -> ServiceWorld {
        var world = ServiceWorld(instances: .range(minimum: 0, maximum: 1))
        world.must(.network(.setNetwork(NetworkSettings(), by: UserID(rawValue: "root"), time: world.now)))
        world.settings.port = port
        world.settings.routes = []
        world.hasTraffic = false
        world.apply()
        return world
    }

    @Test func `The use of a stable address keeps a service awake, and wakes it`() {
        var world = world()
        world.usesAddress = true
        world.run(40)
        #expect(world.instances.map(\.incarnation.rawValue) == [1])
        #expect(world.serving == [1])
        world.usesAddress = false
        world.run(8)
        #expect(world.serving == [1])
        world.run(8)
        #expect(world.instances.map(\.isAsleep) == [true])
        world.usesAddress = true
        world.run(5)
        #expect(world.serving == [1])
    }

    @Test func `An open connection keeps a service awake`() {
        var world = world()
        world.usage = InstanceUsage()
        world.usage?.isBusy = true
        world.run(40)
        #expect(world.serving == [1])
    }

    @Test func `A service without a port does not sleep, and is drained in an update`() {
        var world = world(port: nil)
        world.run(40)
        #expect(world.serving == [1])
        world.directConnections = 1
        world.apply()
        world.run(20)
        #expect(world.instances.count == 2)
        world.directConnections = 0
        world.run(2)
        #expect(world.instances.count == 1)
    }

    @Test(arguments: [false, true])
    func `A request during the checkpoint cancels the sleep, or else wakes the instance`(isTooLate: Bool) throws {
        var world = world()
        world.stallsCheckpoints = true
        world.run(20)
        world.usesAddress = true
        world.run(1)
        let job = try #require(world.instances.first)
        let generation = try #require(job.checkpoints.open?.generation)
        #expect(job.instance?.cancelsSleep == true)
        #expect(world.serving == [])
        let entry = CatalogEntry(
            generation: generation,
            taken: world.now,
            node: try #require(job.node),
            incarnation: job.incarnation,
            frozen: .zero,
            total: .zero,
            raw: .zero,
            stored: .zero,
            consumed: .zero,
            completedIterations: 0
        )
        let end: CheckpointCommand =
            isTooLate
            ? .checkpointRecorded(job: job.id, entry: entry, time: world.now)
            : .checkpointFailed(job: job.id, generation: generation, reason: "", isInterrupted: true, time: world.now)
        world.must(.checkpoint(end))
        world.run(5)
        let after = try #require(world.state.job(job.id))
        #expect(after.isServing)
        #expect(after.request == nil)
        #expect(after.instance?.cancelsSleep != true)
        #expect((after.incarnation != job.incarnation) == isTooLate)
    }
}
