import JobModel
import ClusterState
import Foundation
import Testing

// The rules and commands of version 10.
extension FlowTests {
    private mutating func takeRuns(at seconds: Double = 0) {
        while let run = bench.state.dueRuns(at: Bench.at(seconds)).first, bench.apply(run) != nil {}
    }

    /// Submits `w` with jobs that each wait for the one before as the conditions say.
    private mutating func submitChain(_ conditions: [JobSpecification.Dependency.Condition]) throws {
        var workflow = try submission("w")
        workflow.flow?.steps = (0...conditions.count).map { .init(job: Bench.id($0 + 2), name: "w.j\($0)") }
        submit(workflow)
        for number in 0...conditions.count {
            var job = try submission(
                "w.j\(number)",
                after: number == 0 ? [] : [("w.j\(number - 1)", conditions[number - 1])]
            )
            job.specification.notify = .init(mail: "ada@example.org")
            job.specification.notify?.on = .failure
            job.flow?.parent = workflow.id
            submit(job)
        }
    }

    @Test(arguments: [true, false]) mutating func aSkippedJobHasNotFailed(isUpgraded: Bool) throws {
        if isUpgraded { bench.apply(.flow(.raiseVersion)) }
        try submitChain([.failure, .failure, .end])
        try run("w.j0")
        try expect(ready: isUpgraded ? "w.j3" : "w.j2", "w", says: isUpgraded ? "2 skipped" : "1 skipped")
        #expect(bench.state.count(of: .withPendingNotifications) == (isUpgraded ? 0 : 1))
    }

    @Test mutating func aFailureOutsideIsPassedOn() throws {
        bench.apply(.flow(.raiseVersion))
        submit(try submission("a"))
        submit(try submission("b", after: [("a", .success)]))
        submit(try submission("alarm", after: [("b", .failure)]))
        try run("a", code: 1)
        try expect(ready: "alarm", "b", says: "cancelled")
    }

    @Test mutating func aJobThatHasNotBegunWaitsForARestartedOneAgain() throws {
        bench.apply(.flow(.raiseVersion))
        try submitChain([.end])
        try run("w.j0", code: 1)
        var again = try submission("w.j0")
        again.flow?.parent = Bench.id(1)
        submit(again)
        try expect(ready: "w.j0", "w.j1", says: "Waits for the end of 'w.j0'")
    }

    @Test mutating func noDestinationGetsARunNumberTwice() throws {
        let folders = ["old": "/results", "new": "/results/", "other": "/elsewhere"]
        for name in ["old", "new", "other"] {
            try bench.submitSchedule(name, .init(when: "R//PT1H")) {
                $0.files.output = .init(.folder(path: folders[name] ?? ""))
            }
            takeRuns()
            if name == "old" {
                try cancel("old")
                bench.apply(.job(.prune(time: time + .seconds(30 * 86400))))
                #expect(bench.state.jobCount == 0)
            }
        }
        try expect(ready: "new[2] other[1]", "new", says: "1 left")
    }

    @Test(arguments: [(nil, 15, "15 times in 10"), (10, 4, "4 times in 14")] as [(Int?, Int, String)])
    mutating func aJobThatCannotStartAgainFailsAndFreesItsSchedule(limit: Int?, tries: Int, words: String) throws {
        try bench.submitSchedule("s", .init(when: "R//PT1H")) {
            ($0.retries.limit, $0.scheduling.timeLimit) = (1, limit.map { .seconds($0) })
            $0.notify = .init(mail: "ada@example.org")
        }
        takeRuns()
        let id = try self["s[1]"].id
        for attempt in 0...tries {
            let now = try self["s[1]"].attempts.notBefore ?? time
            bench.apply(.job(.begin(job: id, node: Bench.node, time: now)))
            let incarnation = try self["s[1]"].incarnation
            if attempt == 0 { bench.apply(.job(.started(job: id, incarnation: incarnation, time: now))) }
            let exit: ContainerExit = attempt == 0 ? .exited(code: 1) : .notStarted(reason: "no secret")
            bench.apply(.job(.exited(job: id, incarnation: incarnation, exit: exit, consumed: nil, time: now)))
        }
        #expect(try self["s[1]"].state == .failed && self["s[1]"].pendingNotifications.count == 1)
        takeRuns(at: 3600)
        try expect(ready: "s[2]", "s[1]", says: "failed to start \(words)")
    }

    @Test mutating func theBacklogOfMissedRunsIsBounded() throws {
        var schedule = JobSpecification.Schedule(when: "R//PT1S")
        schedule.missed = .all
        try bench.submitSchedule("s", schedule)
        takeRuns(at: 1_000_000)
        #expect(try self["s"].counts?.left == 1001)
        try cancel("s")
        try expect(ready: "", "s", says: "cancelled: Cancelled by ada")
    }

    @Test(arguments: ["skip|s[1]|overlap: skip", "wait|s[1]|has not begun", "allow|s[1] s[2] s[3]|", "replace|s[3]|"])
    mutating func aManualRunObeysOverlap(line: String) throws {
        let parts = line.components(separatedBy: "|")
        var schedule = JobSpecification.Schedule(when: "R//PT1H")
        schedule.overlap = try #require(.init(rawValue: parts[0]))
        let trigger = Command.flow(.trigger(job: try bench.submitSchedule("s", schedule), by: Bench.user, time: time))
        let refusal = (0..<3).map { _ in bench.state.apply(trigger).refusal?.message ?? "" }[2]
        #expect(parts[2].isEmpty ? refusal.isEmpty : refusal.contains(parts[2]))
        try expect(ready: parts[1], "s", says: "The next is at \(time.secondsText)")
    }

    @Test mutating func eachRunOfAScheduledWorkflowHasAllItsJobs() throws {
        var schedule = JobSpecification.Schedule(when: "R2//PT1M")
        schedule.overlap = .wait
        var all = [try submission("w") { $0.schedule = schedule }]
        all.append(try submission("w.part") { $0.array = .init(indices: .init(count: 2)) })
        all.append(try submission("w.sum") { $0.after = [.init(job: "w.part[1]")] })
        all[0].flow?.templates = [Bench.id(2), Bench.id(3)]
        all[2].flow?.awaited = [DependencyStatus(job: Bench.id(2), name: "w.part", index: 1, on: .success)]
        for position in 1...2 {
            all[position].flow?.parent = Bench.id(1)
            all[position].flow?.isTemplate = true
        }
        let command = Command.flow(.submitTogether(first: all[0], others: Array(all.dropFirst())))
        #expect(command.requiredVersion == 10)
        bench.apply(command)
        #expect(bench.refusal(.job(.requestCancel(job: all[1].id, grace: nil, by: Bench.user, time: time))) != nil)
        takeRuns(at: 60)
        try expect(ready: "w.part[1][0] w.part[1][1]", "w[2]", says: "Waits for the end of the run before")
        try run("w.part[1][1]")
        try expect(ready: "w.part[1][0] w.sum[1]", "w[1]", says: "2 left")
        for name in ["w.sum[1]", "w.part[1][0]", "w.part[2][0]"] { try run(name) }
        try expect(ready: "w.part[2][1]", "w.sum[2]", says: "Waits for the success of 'w.part[2][1]'")
        try run("w.part[2][1]", code: 1)
        try expect(ready: "", "w", says: "failed: Runs: 1 done, 1 failed")
        #expect(bench.state.liveJobCount == 0)
    }

    @Test mutating func atOnceChangesWhileAnArrayRuns() throws {
        submit(try submission("a") { $0.array = .init(indices: .init(count: 9), atOnce: 3) })
        try run("a[0]", code: nil)
        for (limit, ready) in [(1, ""), (2, "a[1]"), (0, "a[1] a[2] a[3] a[4]")] {
            var update = JobControl(.update, by: Bench.user, time: time)
            update.atOnce = limit
            bench.apply(.steer(.steer(update, jobs: [Bench.id(1)])))
            try expect(ready: ready, "a[0]", says: "starting")
        }
    }

    @Test mutating func aRangeOfTasksIsCancelledAndRestarted() throws {
        submit(try submission("a") { $0.array = .init(indices: (try? .init(text: "0-9998:2")) ?? .init(count: 1)) })
        submit(try submission("b", after: [("a[500]", .end)]))
        let (id, most, some) = (Bench.id(1), try TaskIndices(text: "1-9997"), try TaskIndices(text: "3-6"))
        bench.apply(.flow(.cancelRange(job: id, range: most, grace: nil, by: Bench.user, time: time)))
        try expect(ready: "a[0] a[9998] b", "a", says: "4998 failed, 2 left")
        bench.apply(
            .flow(.restartTasks(job: id, index: nil, onlyFailed: true, by: Bench.user, time: time, range: some))
        )
        try expect(ready: "a[0] a[4] a[6] a[9998] b", "a", says: "4 left")
        #expect(throws: Refusal.self) { try self["a[2-4]"] }
    }
}
