import ClusterState
import CourseRules
import JobModel
import Testing

/// A workspace keeps its one instance, where another service would replace it.
struct WorkspaceTests {
    private var world = ServiceWorld(instances: .range(minimum: 0, maximum: 1))

    init() {
        world.settings.routes = []
        world.hasTraffic = false
        world.settings.workspace = WorkspaceSettings(name: "shop", template: "shop")
        world.settings.update.surge = 0
        world.settings.update.unavailable = 1
        world.apply()
        world.run(5)
    }

    private var states: [JobState] { world.status.lastInstance == 1 ? world.instances.map(\.state) : [] }

    private mutating func set(awake: Bool, for seconds: Double) {
        world.ask { .service(.setWorkspaceAwake(service: $0, isAwake: awake, by: $1, time: $2)) }
        world.run(seconds)
    }

    @Test(arguments: [(0.02, false, JobState.suspended), (0.5, false, .running), (0.0, true, .running)])
    mutating func `It sleeps unless it computes or says that it is busy`(
        vcpus: Double,
        isBusy: Bool,
        expected: JobState
    ) {
        var usage = InstanceUsage()
        usage.used = VCPUCount(vcpus)
        usage.isBusy = isBusy
        world.usage = usage
        world.run(30)
        #expect(states == [expected])
    }

    @Test(arguments: [0, 0.25, 0.5, 0.75, 1])
    mutating func `A stop at any moment of a wake keeps its memory`(seconds: Double) {
        set(awake: false, for: 3)
        set(awake: true, for: seconds)
        set(awake: false, for: 5)
        #expect(states == [.suspended])
    }

    @Test mutating func `In a course, each session is recorded once, and a sleeping one is not left running`() throws {
        let record = try #require(world.service?.record)
        var account = ShareAccount(name: record.shareAccount, members: [record.submitter])
        account.teachers = [UserID(rawValue: "tina")]
        world.must(.share(.setAccountShare(account, by: record.submitter, time: world.now)))
        #expect(world.state.runningWork(in: account.name, of: [record.submitter]).map(\.id) == [record.id])
        set(awake: false, for: 3)
        set(awake: true, for: 3)
        set(awake: false, for: 3)
        #expect(world.state.runningWork(in: account.name, of: [record.submitter]).isEmpty)
        let sessions = world.state.audit.filter { $0.activity?.action == .workspaceSession }
        try #require(sessions.count == 2)
        #expect(sessions.map(\.activity?.object) == ["shop", "shop"])
        #expect(try sessions[0].time <= #require(sessions[1].activity?.since))
    }

    @Test mutating func `It keeps running when its checkpoint fails, and tries again after its idle time`() {
        world.failsCheckpoints = true
        set(awake: false, for: 8)
        #expect(world.serving == [1] && world.instances.first?.checkpoints.failures == 1)
        world.failsCheckpoints = false
        world.run(8)
        #expect(states == [.suspended])
    }

    @Test mutating func `It keeps its instance when the container is lost just before its sleep`() throws {
        set(awake: false, for: 0.25)
        world.exit(try #require(world.instances.first), .lost)
        world.run(5)
        #expect(states == [.suspended])
    }

    @Test mutating func `It waits for the lost node that has its checkpoint`() throws {
        let node = try #require(world.instances.first?.node)
        set(awake: false, for: 3)
        world.must(.node(.nodeLost(node: node, reason: "silent", time: world.now)))
        set(awake: true, for: 5)
        #expect(states == [.queued] && world.instances.first?.checkpoints.resumption != nil)
        world.register(node)
        world.run(3)
        #expect(states == [.running])
    }
}
