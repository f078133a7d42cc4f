import ClusterState
import JobModel
import Testing

/// The roles of records whose kinds combine.
struct JobRoleTests {
    private var flows = FlowTests()

    @Test mutating func `A scheduled array of gangs has a different role at each level`() throws {
        let submission = try flows.submission("solve") {
            $0.schedule = .init(when: "0 * * * *")
            $0.array = .init(indices: TaskIndices(index: 3))
            $0.gang = GangSettings(count: 2)
        }
        flows.submit(submission)
        flows.bench.apply(.flow(.trigger(job: submission.id, by: Bench.user, time: Bench.start)))
        let run = try #require(flows.bench.state.job(submission.id.child(1)))
        let task = try #require(run.task(at: 0))
        let member = task.newMember(1)
        #expect(flows.bench.state.job(submission.id)?.role == .schedule)
        #expect(run.role == .array)
        #expect(task.role == .gangTask)
        #expect(task.arrayID == run.id)
        #expect(member.role == .member)
        #expect(member.gangID == task.id)
        #expect(member.arrayID == nil)
    }

    @Test mutating func `A run of a schedule is no task, whatever its own environment says`() throws {
        let submission = try flows.submission("nightly") {
            $0.schedule = .init(when: "0 * * * *")
            $0.environment = [.init(name: "GODWIT_TASK_INDEX", value: "1")]
        }
        flows.submit(submission)
        flows.bench.apply(.flow(.trigger(job: submission.id, by: Bench.user, time: Bench.start)))
        #expect(flows.bench.state.job(submission.id.child(1))?.role == .job)
    }

    @Test mutating func `A template is neither a gang nor a service`() throws {
        var step = try flows.submission("step") { $0.gang = GangSettings(count: 2) }
        #expect(JobRecord(step).role == .gang)
        step.flow?.isTemplate = true
        #expect(JobRecord(step).role == .stepTemplate)

        var version = try flows.submission("shop") { $0.service = ServiceSettings() }
        version.flow?.isTemplate = true
        #expect(JobRecord(version).role == .serviceVersion)
    }
}
