import JobModel
import ClusterState
import Foundation
import Placement
import Testing

/// A gang from its placement to its end.
struct GangLifeTests {
    var bench = Bench()
    var gang: JobRecord? { bench.state.job(Bench.id(1)) }
    var states: [JobState] { bench.members(of: 1).map(\.state) }

    init() { for number in 1...3 { bench.node(number) } }

    private mutating func run(_ change: (inout JobSpecification) -> Void = { _ in }) {
        bench.gang(1, of: 2, change)
        bench.runGang(1)
    }

    @Test(arguments: [2, 3])
    mutating func `A member that migrates to a full node is warned`(count: Int) {
        bench.gang(1, of: count)
        bench.runGang(1)
        let nodes = NodeView.all(of: bench.state, suspects: [], now: Bench.at(3))
        let choice = MigrationPlan().choose(bench.members(of: 1)[0], among: nodes, now: Bench.at(3))
        #expect(choice.destination != nil)
        #expect(choice.reason.contains("too few vCPUs") == (count == 3))
    }

    @Test mutating func `One bad node refuses the whole assignment`() {
        bench.gang(1, of: 2)
        let before = bench.state
        let nodes = [Bench.node(1), Bench.node(9)]
        let outcome = bench.state.apply(
            .gang(.assignGang(job: Bench.id(1), nodes: nodes, reason: "", time: Bench.at(1)))
        )
        #expect(outcome.refusal != nil && bench.state == before)
    }

    @Test mutating func `The barrier holds until its timeout, which names the late member`() {
        bench.gang(1, of: 2)
        bench.plan()
        bench.makeReady(bench.members(of: 1)[0])
        #expect(bench.members(of: 1)[0].member?.isReleased == false)
        #expect(bench.state.expiredStarts(at: Bench.at(1800)).isEmpty)
        for command in bench.state.expiredStarts(at: Bench.at(1801)) { bench.apply(command) }
        bench.endMember(0, .lost, at: 1802)
        #expect(gang?.state == .failed && gang?.message.hasPrefix("Member 1 on node node2") == true)
    }

    @Test mutating func `It completes with its last member, and is accounted as one job`() throws {
        run()
        #expect(try JSONDecoder().decode(ClusterState.self, from: JSONEncoder().encode(bench.state)) == bench.state)
        #expect(bench.state.usage.held(by: AccountID(rawValue: "ada")) == Amounts(vcpus: 8, jobs: 1))
        var usage = bench.endMember(0, .exited(code: 0), at: 3602)?.usage ?? []
        #expect(gang?.state == .running)
        usage += bench.endMember(1, .exited(code: 0), at: 3602)?.usage ?? []
        #expect(
            gang?.state == .completed && gang?.progress.ledger.total == .seconds(2)
                && states == [.completed, .completed]
        )
        #expect(usage.map(\.amounts.jobs).reduce(0, +) == 1)
        #expect(usage.map(\.amounts.cpuHours).reduce(0, +) == 8)
    }

    @Test mutating func `With mpi the first member ends it`() {
        run { $0.gang?.launch = .mpi }
        bench.endMember(0, .exited(code: 0), at: 10)
        #expect(states[1] == .stopping)
        bench.endMember(1, at: 11)
        #expect(gang?.state == .completed)
    }

    @Test mutating func `The earliest failure is the cause, and two use one retry`() {
        run { $0.retries.limit = 3 }
        bench.endMember(0, .exited(code: 1), at: 10)
        #expect(bench.plan(at: 50).isEmpty)
        bench.endMember(1, .exited(code: 7), at: 9)
        #expect(gang?.attempts.retriesUsed == 1 && gang?.lastExit == .exited(code: 7))
        bench.runGang(1, at: 60)
        #expect(gang?.state == .running && gang?.runTime(at: Bench.at(70)) == .seconds(10))
    }

    @Test(arguments: [false, true])
    mutating func `A loss that is reported after its effect uses no retry`(ofNode: Bool) {
        run()
        bench.endMember(0, .exited(code: 1), at: 10)
        if ofNode {
            bench.apply(.node(.nodeLost(node: Bench.node(2), reason: "silent", time: Bench.at(70))))
        } else {
            bench.endMember(1, .signalled(number: 9, isOutOfMemory: false), at: 10.2)
        }
        #expect(gang?.state == .queued && gang?.attempts.retriesUsed == 0)
    }

    @Test mutating func `A kill after the grace is neither a loss nor a timeout`() {
        run { $0.scheduling.timeLimit = .seconds(15) }
        bench.endMember(0, .exited(code: 1), at: 10)
        bench.endMember(1, .signalled(number: 9, isOutOfMemory: false), at: 20)
        #expect(gang?.state == .failed && gang?.message.contains("exit code 1") == true)
    }

    @Test mutating func `A start that is broken off is no loss`() {
        bench.gang(1, of: 2)
        bench.plan()
        for member in bench.members(of: 1) { bench.makeReady(member) }
        bench.endMember(0, .exited(code: 7), at: 3)
        bench.endMember(1, .signalled(number: 9, isOutOfMemory: false), at: 3.1)
        #expect(gang?.state == .failed)
    }

    @Test mutating func `A gang of 256 members starts and ends`() {
        for number in 4...256 { bench.node(number) }
        bench.gang(1, of: 256)
        bench.runGang(1)
        #expect(gang?.state == .running)
        for member in bench.members(of: 1) {
            bench.apply(
                .job(
                    .exited(
                        job: member.id,
                        incarnation: member.incarnation,
                        exit: .exited(code: 0),
                        consumed: nil,
                        time: Bench.at(9)
                    )
                )
            )
        }
        #expect(gang?.state == .completed)
    }

    @Test mutating func `The time limit ends it without a retry`() {
        run { ($0.scheduling.timeLimit, $0.retries.limit) = (.seconds(15), 1) }
        for member in 0...1 { bench.endMember(member, .signalled(number: 9, isOutOfMemory: false), at: 17) }
        #expect(gang?.state == .failed && gang?.message.contains("time limit") == true)
    }

    @Test mutating func `A drain before the start frees all nodes`() {
        bench.gang(1, of: 2)
        bench.plan()
        bench.apply(.node(.drain(node: Bench.node(1), restartsJobs: false, by: Bench.user, time: Bench.at(2))))
        #expect(gang?.state == .queued && bench.nodes(ofGang: 1).isEmpty)
        bench.plan(at: 3)
        #expect(bench.nodes(ofGang: 1) == [2, 3])
        bench.apply(.job(.requestCancel(job: Bench.id(1), grace: nil, by: Bench.user, time: Bench.at(4))))
        #expect(bench.state.liveJobCount == 0)
    }
}
