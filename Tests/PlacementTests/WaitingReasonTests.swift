import JobModel
import ClusterState
import Placement
import Testing

/// A job that waits says why, with the numbers that decide, and says it once.
struct WaitingReasonTests {
    private static func messages(_ commands: [Command]) -> [String] {
        commands.compactMap { if case .job(.waiting(_, let reason, _, _)) = $0 { reason } else { nil } }
    }

    @Test func aJobThatIsTooLargeNamesTheLargestNode() {
        var bench = Bench()
        bench.node(1)
        bench.node(2) { $0.memory = .mebibytes(24_064) }
        bench.job(1) { $0.resources.memory = .gibibytes(100) }
        #expect(
            Self.messages(bench.plan()) == [
                "Waits for memory: it needs 100 GiB; the largest node, node2, has 23.5 GiB. Ask for less, or add a node that has more."
            ]
        )
        bench.job(2) { $0.resources.gpus = 1 }
        #expect(
            Self.messages(bench.plan(at: 2))
                == ["Waits for GPUs: it needs 1; no node has any. Ask for less, or add a node that has more."]
        )
        #expect(bench.plan(at: 3) == [])
    }

    @Test func anUnknownNodeNameGetsASuggestion() {
        var bench = Bench()
        bench.node(1)
        bench.node(2)
        bench.job(1) { $0.constraints.nodes = [NodeID(rawValue: "nod2")] }
        #expect(
            Self.messages(bench.plan()) == [
                "Waits for a node: it names no node of this cluster. There is no node 'nod2'; did you mean 'node2'?"
            ]
        )
        #expect(bench.plan(at: 3) == [])
    }

    @Test func aChangeInFreeCapacityIsNotANewReason() {
        var bench = Bench()
        bench.node(1)
        bench.node(2)
        for number in 1...14 { bench.job(number) { $0.resources.memory = .gibibytes(1) } }
        bench.plan()
        for number in 1...14 { bench.run(number) }
        bench.job(15, at: 3) { $0.resources.memory = .gibibytes(8) }
        let first = "Waits for memory: it needs 8 GiB; node1 has the most free, 1 GiB of 8 GiB."
        #expect(Self.messages(bench.plan(at: 3)) == [first])
        // Other jobs end one by one, and a suspect node has no more capacity than before.
        let places = (1...14).map { bench.place(of: $0) }
        for node in [Bench.node(1), Bench.node(2)] {
            for number in (1...14).filter({ places[$0 - 1] == node }).prefix(3) {
                bench.apply(
                    .job(
                        .exited(
                            job: Bench.id(number),
                            incarnation: Incarnation(rawValue: 1),
                            exit: .exited(code: 0),
                            consumed: nil,
                            time: Bench.at(4)
                        )
                    )
                )
                #expect(bench.plan(at: 4) == [])
                #expect(bench.plan(suspects: [Bench.node(1)], at: 4) == [])
            }
        }
        // The leader does not overwrite a reason that the node reported.
        let own = "Waits for memory: it asks for 8 GiB, and 4 GiB of 8 GiB are reserved for other jobs."
        let cause = Reason(.insufficientMemory, numbers: ["neededBytes": 0x1p33])
        bench.apply(.job(.waiting(job: Bench.id(15), reason: own, time: Bench.at(5), cause: cause)))
        #expect(bench.plan(at: 6) == [])
        // Another reason is told, once.
        for number in 1...2 { bench.apply(.node(.cordon(node: Bench.node(number), by: Bench.user, time: Bench.at(7)))) }
        #expect(Self.messages(bench.plan(at: 8)).first?.hasPrefix("Waits for a node: all 2 are cordoned.") == true)
        #expect(bench.plan(at: 9) == [])
    }

    @Test func theRecordKeepsTheCodeUntilItsMessageChanges() {
        var bench = Bench()
        bench.node(1)
        bench.job(1) { $0.resources.memory = .gibibytes(16) }
        #expect(bench.state.job(Bench.id(1))?.waitReason == Reason(.queued))
        bench.plan()
        let amounts = ["neededBytes": 0x1p34, "freeBytes": 0x1p33, "totalBytes": 0x1p33]
        #expect(
            bench.state.job(Bench.id(1))?.waitReason == Reason(.nodesTooSmall, node: Bench.node(1), numbers: amounts)
        )
        let resize = Resize(job: Bench.id(1), memory: .gibibytes(12), by: Bench.user, time: Bench.at(2))
        bench.apply(.job(.requestResize(resize)))
        #expect(Self.messages(bench.plan(at: 3)).count == 1, "another request is another reason")
        bench.node(2) { $0.memory = .gibibytes(32) }
        bench.plan(at: 4)
        #expect(bench.state.job(Bench.id(1))?.waitReason == Reason(.queued, node: Bench.node(2)))
    }

    @Test func besideAnOlderNodeOnlyTheSentenceIsStoredAndCompared() {
        var bench = Bench()
        bench.node(1) { $0.speaks = 9 }
        bench.job(1) { $0.resources.memory = .gibibytes(16) }
        #expect(Self.messages(bench.plan()).count == 1)
        #expect(bench.state.job(Bench.id(1))?.reportedWait == nil, "a replica of 0.4.0 has none")
        bench.node(1) { ($0.speaks, $0.memory) = (9, .mebibytes(512)) }
        #expect(bench.plan(at: 2) == [])
        bench.node(1) { ($0.speaks, $0.takesJobs) = (9, false) }
        #expect(Self.messages(bench.plan(at: 3)).count == 1)
    }

    @Test func anArrayHasTheReasonOfItsFirstWaitingTask() {
        var cloud = Cloud(vcpus: 4)
        var scheduler = Scheduler()
        let array = cloud.submit { ($0.array, $0.resources.memory) = (.init(indices: .init(count: 3)), .gibibytes(16)) }
        scheduler.sync(to: cloud.state, now: cloud.time)
        #expect(scheduler.waitReasons(for: [array]).map { $0?.reason.code } == [.nodesTooSmall])
    }

    @Test func pinnedVCPUsMustFitTheNode() {
        var bench = Bench()
        bench.node(1)
        bench.job(1)
        bench.apply(
            .job(.requestResize(Resize(job: Bench.id(1), allocation: .pin(64), by: Bench.user, time: Bench.at(0))))
        )
        #expect(
            Self.messages(bench.plan())
                == ["Waits for vCPUs: it needs 64.00; node1 has 4.00. Ask for less, or add a node that has more."]
        )
        bench.node(2) { $0.vcpus = 64 }
        bench.plan(at: 2)
        #expect(bench.place(of: 1) == Bench.node(2))
    }

    @Test func aDryRunReportsThatNoNodeCanRunTheJob() {
        var bench = Bench()
        bench.node(1)
        func refusal(_ change: (inout JobSpecification) -> Void) -> String? {
            var (job, scheduler) = (
                JobSpecification(name: "new", kind: .batch, image: .rootFolder(path: "/r")), Scheduler()
            )
            change(&job)
            scheduler.sync(to: bench.state, now: Bench.at(1))
            let dryRun = scheduler.dryRun(of: job, by: Bench.user, limit: 0)
            #expect(dryRun.eventualNode == nil)
            return dryRun.reason?.refusalMessage
        }
        #expect(
            refusal { $0.constraints.nodes = [Bench.node(9)] }
                == "No node can run it: node1 is not among the nodes that the job names. There is no node 'node9'; did you mean 'node1'?"
        )
        #expect(
            refusal { $0.resources.memory = .gibibytes(9) }
                == "No node has enough memory for it: it needs 9 GiB; node1 has 8 GiB. Ask for less, or add a node that has more."
        )
    }
}
