import ClusterState
import JobModel
import ServicePlanning
import Testing

/// Services with `restart: onFailure`.
struct CompletionTests {
    private func running(_ count: Int, _ program: ServiceWorld.Program = .good) -> ServiceWorld {
        var world = ServiceWorld(instances: .range(minimum: count, maximum: count))
        world.settings.restartsOnlyOnFailure = true
        world.apply(program)
        world.run(8)
        return world
    }

    @Test func `An instance that succeeds runs again only in the next version`() throws {
        var world = running(2)
        world.exit(try #require(world.instances.first), .exited(code: 0))
        world.elect()
        world.run(20)
        #expect(world.serving == [1])
        world.exit(try #require(world.instances.first), .exited(code: 0))
        world.run(20)
        #expect(world.status.lastInstance == 2)
        #expect(world.status.isReady)
        #expect(world.service?.problem(now: world.now) == nil)
        world.apply()
        world.run(8)
        #expect(world.serving == [2, 2])
    }

    @Test func `A failure is restarted, and so is a success after a failed liveness check`() throws {
        var world = running(1)
        world.exit(try #require(world.instances.first))
        world.run(8)
        let job = try #require(world.instances.first)
        let health = ServiceCommand.Health.notAlive("it hangs")
        world.must(.service(.reportHealth(job: job.id, incarnation: job.incarnation, health: health, time: world.now)))
        world.exit(job, .exited(code: 0))
        world.run(8)
        #expect(world.serving == [1])
        #expect(world.instances.map(\.instance?.restarts) == [2])
    }

    @Test(arguments: [0.0, 20]) func `A success finishes an update, also a paused one`(seconds: Double) throws {
        var world = running(1, .neverReady)
        world.run(seconds)
        #expect(world.status.update?.phase == (seconds == 0 ? .rolling : .paused))
        world.exit(try #require(world.instances.first), .exited(code: 0))
        world.run(5)
        #expect(world.status.stable == 1)
        #expect(world.instances.isEmpty)
    }

    @Test func `A rollback does not repeat what has completed`() throws {
        var world = running(1)
        world.exit(try #require(world.instances.first), .exited(code: 0))
        world.apply(.crashes)
        world.run(30)
        #expect(world.status.target == 1)
        #expect(world.status.update == nil)
        #expect(world.instances.isEmpty)
    }
}
