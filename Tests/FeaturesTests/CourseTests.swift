import ClusterState
import CourseRules
import Foundation
import JobModel
import Testing

@testable import ClusterStateTests

/// Ada attends the course `cloud`, which Tina teaches.
struct CourseTests {
    private static let cloud = AccountID(rawValue: "cloud")
    private static let tina = UserID(rawValue: "tina")
    private var bench = Bench(state: ClusterState(with: .courses))

    init() { set(teachers: [Self.tina]) }

    private mutating func set(teachers: [UserID]) {
        var account = ShareAccount(name: Self.cloud, members: [Bench.user])
        account.teachers = teachers
        bench.apply(.share(.setAccountShare(account, by: Self.tina, time: Bench.at(0))))
    }

    private static func request(_ action: Activity.Action? = nil) -> UserRequest {
        let origin = RequestOrigin(agent: Bench.node, address: "", isProved: true)
        var request = UserRequest(user: Bench.user, time: Bench.at(3), origin: origin)
        request.action = action
        return request
    }

    private mutating func ask(_ command: Command, as action: Activity.Action? = nil) {
        bench.apply(.attributed(.ofUser(act: Self.request(action), command: command)))
    }

    private static func submission(_ number: Int = 1, in account: AccountID? = cloud) -> Submission {
        let job = Bench.specification("job\(number)") { $0.scheduling.account = account }
        return Submission(id: Bench.id(number), specification: job, submitter: Bench.user, time: Bench.at(0))
    }

    private var activities: [Activity] { bench.state.audit.compactMap(\.activity) }

    @Test mutating func `Requests that share a reason code have different actions`() {
        ask(.job(.submit(Self.submission())))
        ask(.job(.submit(Self.submission(2))), as: .jobRestart)
        for verb in [JobControl.Verb.hold, .release] {
            ask(.steer(.steer(JobControl(verb, by: Bench.user, time: Bench.at(1)), jobs: [Bench.id(1)])))
        }
        bench.apply(.attributed(.handedOn(act: Self.request(.jobExec), subject: AuditSubject(bench.job), what: "Ran.")))
        #expect(activities.map(\.action) == [.jobSubmit, .jobRestart, .jobHold, .jobRelease, .jobExec])
        #expect(activities.last == Activity(.jobExec, "job1", account: "cloud"))
    }

    @Test func `An older state format stores no activity`() {
        var old = Bench()
        old.apply(.attributed(.ofUser(act: Self.request(), command: .job(.submit(Self.submission())))))
        #expect(old.state.audit.map(\.activity) == [nil])
    }

    @Test(arguments: [(true, Int32(0), [Activity.Action.jobComplete]), (true, 1, [.jobFail]), (false, 0, [])])
    mutating func `The end of a job is recorded only in a course`(
        isInCourse: Bool,
        code: Int32,
        expected: [Activity.Action]
    ) {
        bench.apply(.job(.submit(Self.submission(in: isInCourse ? Self.cloud : nil))))
        bench.begin()
        bench.started()
        bench.exited(.exited(code: code), at: 5)
        #expect(bench.job.state.isFinal)
        #expect(activities.map(\.action) == expected)
    }

    @Test mutating func `A teacher sees the course's work and no other, until removed`() {
        bench.apply(.access(.setGates([.privacy], closed: true, by: Self.tina, time: Bench.at(0))))
        bench.apply(.job(.submit(Self.submission())))
        bench.apply(.job(.submit(Self.submission(2, in: nil))))
        let teacher = Viewer(user: Self.tina, seesAll: false)
        let jobs = bench.state.jobs
        #expect(jobs.filter(bench.state.visibility(for: teacher).includes).map(\.id) == [Bench.id(1)])
        #expect(bench.state.runningWork(in: Self.cloud, of: [Bench.user]).map(\.id) == [Bench.id(1)])
        // A message of the course's job, which the teacher reads, must not name the other.
        #expect(!bench.state.mayDisclose(jobs[1], to: jobs[0]))
        set(teachers: [])
        #expect(jobs.filter(bench.state.visibility(for: teacher).includes).isEmpty)
    }

    @Test mutating func `Only the student and the teacher are told of a step, and nobody of other work`() {
        let bo = UserID(rawValue: "bo")
        var account = ShareAccount(name: Self.cloud, members: [Bench.user, bo].sorted())
        account.teachers = [Self.tina]
        bench.apply(.share(.setAccountShare(account, by: Self.tina, time: Bench.at(0))))
        let viewers = [Bench.user, Self.tina, bo].map { Viewer(user: $0, seesAll: false) }
        let before = bench.state.lastAudit
        for (number, expected) in [(1, [false, false, false]), (2, [true, true, false])] {
            ask(.job(.submit(Self.submission(number, in: number == 1 ? nil : Self.cloud))))
            let state = bench.state
            let told = viewers.map { state.changesCourses(of: $0, after: before, jobs: [Bench.id(number)]) }
            #expect(told == expected)
        }
    }

    @Test mutating func `A workflow is one piece of work unless its steps are in several accounts`() {
        for (number, other) in [(1, Optional(Self.cloud)), (4, nil)] {
            var workflow = Self.submission(number, in: nil)
            var steps = [Self.submission(number + 1), Self.submission(number + 2, in: other)]
            workflow.flow = Flow()
            workflow.flow?.steps = steps.map { WorkflowStep(job: $0.id, name: $0.specification.name) }
            for position in steps.indices {
                steps[position].flow = Flow()
                steps[position].flow?.parent = workflow.id
            }
            bench.apply(.flow(.submitTogether(first: workflow, others: steps)))
        }
        #expect(bench.state.runningWork(in: Self.cloud, of: [Bench.user]).map(\.id) == [Bench.id(1), Bench.id(5)])
    }

    @Test mutating func `Exercises need teachers, outlast them, and end with the account`() {
        let time = Bench.at(1)
        let other = Course(account: AccountID(rawValue: "other"))
        #expect(bench.refusal(Command(CourseCommand.setCourse(other, by: Self.tina, time: time)))?.code == .notFound)
        bench.apply(Command(CourseCommand.setCourse(Course(account: Self.cloud), by: Self.tina, time: time)))
        set(teachers: [])
        #expect(bench.state.shares.account(Self.cloud)?.teachers == [])
        bench.apply(.share(.removeAccountShare(Self.cloud, by: Self.tina, time: time)))
        #expect(bench.state[CourseTable.self].all.isEmpty)
    }

    @Test mutating func `Exercises are stored where the last release reads them`() throws {
        ask(Command(CourseCommand.setCourse(Course(account: Self.cloud), by: Self.tina, time: Bench.at(1))))
        #expect(activities.last == Activity(.courseSet, Self.cloud))
        let bytes = try JSONEncoder().encode(bench.state)
        let shares = (try JSONSerialization.jsonObject(with: bytes) as? [String: Any])?["shares"] as? [String: Any]
        #expect((shares?["courses"] as? [[String: Any]])?.map { $0["account"] as? String } == ["cloud"])
        #expect(try JSONDecoder(with: .courses).decode(ClusterState.self, from: bytes) == bench.state)
    }

    @Test mutating func `The account for everybody has no teachers`() {
        var account = ShareAccount(name: ShareAccount.defaultName)
        account.teachers = [Self.tina]
        #expect(bench.refusal(.share(.setAccountShare(account, by: Self.tina, time: Bench.at(1))))?.code == .invalid)
    }

    @Test mutating func `A node may report a read of logs, and no other activity`() {
        var note = AuditedRequest(.dataRead, user: Bench.user, address: "", what: "Read.", time: Bench.at(1))
        note.activity = Activity(.jobComplete, "job1", account: "cloud")
        #expect(bench.refusal(.user(.recordRequests([note], node: Bench.node)))?.code == .invalid)
        note.activity?.action = .jobLogs
        bench.apply(.user(.recordRequests([note], node: Bench.node)))
        #expect(activities.map(\.action) == [.jobLogs])
    }
}
