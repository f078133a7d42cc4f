import ClusterState
import JobModel
import ServicePlanning
import Testing

struct SpreadPlanTests {
    @Test(arguments: [false, true])
    func `An instance migrates after a delay, and only from a crowded node`(isCrowded: Bool) {
        var world = ServiceWorld(instances: .range(minimum: 5, maximum: 5))
        if isCrowded { world.silent = [ServiceWorld.nodes[3]] }
        world.apply()
        world.run(10)
        var plan = SpreadPlan()
        let early = plan.command(world.state, suspects: [], now: world.now)
        #expect(early == nil)
        if let command = plan.command(world.state, suspects: [], now: world.now + .seconds(20)) { world.must(command) }
        #expect(
            world.instances.compactMap(\.migrations.current?.destination) == (isCrowded ? [ServiceWorld.nodes[3]] : [])
        )
    }
}
