import ClusterState
import JobModel
import Placement
import Testing

struct MountFaultTests {
    @Test func onlyJobsBelowAnUnavailableMountAvoidItsNode() {
        var bench = Bench()
        bench.node(1)
        for (number, path) in [(1, "/nfs//a/"), (2, "/nfs2")] {
            bench.job(number) { $0.mounts = [.init(source: path, target: "/a", isReadOnly: true)] }
        }
        var scheduler = Scheduler()
        scheduler.sync(to: bench.state, now: Bench.at(1))
        func plan(unavailable keys: [MountKey]) {
            bench.node(1) { $0.labels = MountKey.labels(for: keys) }
            scheduler.sync(to: bench.state, now: Bench.at(1))
            for command in scheduler.plan() { bench.apply(command) }
        }
        plan(unavailable: [.path("/nfs")])
        #expect(bench.state.job(Bench.id(1))?.message.contains("cannot reach /nfs//a/") == true)
        #expect(bench.state.job(Bench.id(1))?.message.contains("If a path is mistyped, cancel the job") == true)
        #expect(bench.place(of: 2) == Bench.node(1))
        plan(unavailable: [])
        #expect(bench.place(of: 1) == Bench.node(1))
    }

    @Test(arguments: [true, false]) func aFaultBelowAMountHoldsUpNoOtherJobOfTheUser(isMention: Bool) {
        var bench = Bench()
        let key: MountKey = isMention ? .mentions(of: Bench.id(1)) : .path("/nfs/1")
        bench.node(1) { $0.labels = MountKey.labels(for: [key]) }
        for number in [1, 2] {
            bench.job(number) { job in
                job.mounts = [.init(source: "/nfs", target: "/a", isReadOnly: true)]
                job.workingDirectory = "/a/\(number)/run"
            }
        }
        var scheduler = Scheduler()
        scheduler.sync(to: bench.state, now: Bench.at(1))
        for command in scheduler.plan() { bench.apply(command) }
        #expect(bench.place(of: 1) == nil)
        #expect(bench.place(of: 2) == Bench.node(1))
    }

    @Test func jobsAvoidANodeAtALimitOfItsKernel() {
        var bench = Bench()
        bench.node(1) { $0.labels = [UnschedulableReason.kernelLimitLabel] }
        bench.job(1) { _ in }
        var scheduler = Scheduler()
        scheduler.sync(to: bench.state, now: Bench.at(1))
        for command in scheduler.plan() { bench.apply(command) }
        #expect(bench.place(of: 1) == nil)
        #expect(bench.state.job(Bench.id(1))?.message.contains("kernel") == true)
    }

    @Test func aFullShareHoldsUpOnlyItsUsersJobs() {
        var bench = Bench()
        bench.node(1) { $0.labels = MountKey.labels(forFullSharesOf: [Bench.user]) }
        bench.job(1)
        var scheduler = Scheduler()
        scheduler.sync(to: bench.state, now: Bench.at(1))
        for command in scheduler.plan() { bench.apply(command) }
        #expect(bench.place(of: 1) == nil)
        #expect(bench.state.job(Bench.id(1))?.message.contains("`godwit output remove --all`") == true)
        bench.node(1) { $0.labels = MountKey.labels(forFullSharesOf: [UserID(rawValue: "other")]) }
        scheduler.sync(to: bench.state, now: Bench.at(1))
        for command in scheduler.plan() { bench.apply(command) }
        #expect(bench.place(of: 1) == Bench.node(1))
    }

    @Test func theMostKeysFitIntoALabel() {
        var bench = Bench()
        bench.node(1) { $0.labels = MountKey.labels(for: (1...MountKey.limit).map { .path("/\($0)") }) }
        #expect(MountKey.unavailable(by: bench.state.nodes[0].labels).count == MountKey.limit)
    }
}
