import JobModel
import ClusterState
import Foundation
import Testing

struct FlowTests {
    var bench = Bench()
    private var count = 0
    let time = Bench.start

    mutating func submission(
        _ name: String,
        after: [(String, JobSpecification.Dependency.Condition)] = [],
        _ change: (inout JobSpecification) -> Void = { _ in }
    ) throws -> Submission {
        count += 1
        var job = Submission(
            id: Bench.id(count),
            specification: Bench.specification(name, change),
            submitter: Bench.user,
            time: time
        )
        job.flow = Flow()
        if job.specification.schedule != nil { job.flow?.schedule = ScheduleStatus(due: time, zone: nil) }
        guard !after.isEmpty else { return job }
        job.specification.after = after.map { .init(job: $0, on: $1) }
        job.flow?.awaited = try after.map { reference, condition in
            let other = try self[splitIndex(reference)?.parent ?? reference]
            return DependencyStatus(
                job: other.id,
                name: other.specification.name,
                index: splitIndex(reference)?.index,
                on: condition
            )
        }
        return job
    }

    subscript(name: String) -> JobRecord { get throws { try bench.state.resolve(name) } }

    mutating func submit(_ job: Submission) { bench.apply(.flow(.submitTogether(first: job, others: []))) }

    /// Begins a job unless it runs, and ends it unless the code is nil.
    mutating func run(_ name: String, code: Int32? = 0) throws {
        let id = try self[name].id
        if try self[name].state == .queued { bench.apply(.job(.begin(job: id, node: Bench.node, time: time))) }
        guard let code else { return }
        let incarnation = try self[name].incarnation
        bench.apply(
            .job(.exited(job: id, incarnation: incarnation, exit: .exited(code: code), consumed: nil, time: time))
        )
    }

    mutating func cancel(_ name: String) throws {
        bench.apply(.job(.requestCancel(job: try self[name].id, grace: .zero, by: Bench.user, time: time)))
    }

    /// Checks which jobs may begin, one job's message, and that the state survives a snapshot.
    func expect(
        ready: String,
        _ name: String,
        says words: String,
        at place: SourceLocation = #_sourceLocation
    ) throws {
        let names = bench.state.liveJobs.filter { $0.state == .queued && !$0.isGated }.map(\.specification.name)
        let said = try "\(self[name].state): \(self[name].message)"
        #expect(
            names.joined(separator: " ") == ready && said.contains(words),
            "\(names) \(said)",
            sourceLocation: place
        )
        let isKept = try JSONDecoder().decode(ClusterState.self, from: JSONEncoder().encode(bench.state)) == bench.state
        #expect(isKept, sourceLocation: place)
    }

    @Test mutating func aLargeArrayHasFewRecords() throws {
        submit(try submission("a") { $0.array = .init(indices: .init(count: 100_000)) })
        try run("a[0]")
        try cancel("a[99999]")
        try expect(ready: "a[1] a[2] a[3] a[4]", "a", says: "1 done, 1 failed, 99998 left")
        #expect(try JSONEncoder().encode(bench.state).count < 20_000)
        #expect(try bench.state.upcomingTasks(of: Bench.id(1), limit: 2) == [self["a[5]"].id, self["a[6]"].id])
    }

    @Test mutating func failedTasksAloneRunAgain() throws {
        submit(
            try submission("a") {
                $0.array = .init(indices: .init(count: 4), atOnce: 2)
                ($0.retries.limit, $0.retries.backoff, $0.retries.finalExitCodes) = (5, .zero, [3])
            }
        )
        submit(try submission("b", after: [("a[1]", .success)]) { $0.ifNever = .wait })
        _ = bench.refusal(.job(.begin(job: try self["a[2]"].id, node: Bench.node, time: time)))
        try run("a[1]", code: 1)
        try expect(ready: "a[0] a[1]", "a[1]", says: "Retry 1")
        try run("a[1]", code: 3)
        try run("a[0]")
        try expect(ready: "a[2] a[3]", "b", says: "waits for `godwit job restart 'a[1]' --failed`")
        bench.apply(.flow(.restartTasks(job: Bench.id(1), index: nil, onlyFailed: true, by: Bench.user, time: time)))
        try run("a[2]")
        try expect(ready: "a[1] a[3]", "b", says: "Waits for the success of 'a[1]'")
        for task in ["a[1]", "a[3]"] { try run(task) }
        try expect(ready: "b", "a", says: "completed: Tasks: 4 done")
    }

    @Test mutating func aCancelledArrayEndsAfterItsContainers() throws {
        submit(try submission("a") { $0.array = .init(indices: .init(count: 300)) })
        submit(try submission("b", after: [("a[299]", .failure)]))
        try run("a[0]", code: nil)
        try cancel("a")
        try expect(ready: "", "a", says: "Is being stopped")
        try run("a[0]")
        try expect(ready: "b", "a", says: "cancelled: Cancelled by ada. Tasks: 0 done, 300 failed")
    }

    @Test(arguments: [(0, "success end", "queued"), (1, "failure end", "cancelled")])
    mutating func dependentsFollowTheEnd(code: Int, ready: String, last: String) throws {
        submit(try submission("a"))
        let early = try submission("ready", after: [("a", .ready)])
        #expect(bench.refusal(.job(.submit(early)))?.message.contains("is not a service") == true)
        for on in JobSpecification.Dependency.Condition.allCases where on != .ready && on != .start {
            submit(try submission("\(on)", after: [("a", on)]))
        }
        submit(try submission("last", after: [("success", .success), ("a", .end)]))
        try expect(ready: "a", "last", says: "and 1 more")
        try run("a", code: Int32(code))
        try expect(ready: ready, "last", says: last + ":")
    }

    @Test mutating func aSuccessorOfTheSameOwnerCountsUnlessItMakesACycle() throws {
        submit(try submission("a"))
        submit(try submission("b", after: [("a", .success)]) { $0.ifNever = .wait })
        try run("a", code: 1)
        let (first, cyclic) = (try submission("fine"), try submission("a", after: [("b", .end)]))
        let refusal = bench.refusal(.flow(.submitTogether(first: first, others: [cyclic])))
        #expect(refusal?.message.contains("cycle") == true)
        for (owner, ready, words) in [("eve", "", "which has failed"), ("ada", "b", "has happened")] {
            var again = try submission("a")
            again.submitter = UserID(rawValue: owner)
            submit(again)
            try run("a")
            try expect(ready: ready, "b", says: words)
        }
    }

    /// A run is due every ten minutes, and the first is still queued when the leader next checks the schedule.
    @Test(arguments: [
        "once skip 600|s[1]|1 skipped, 1 left", "once wait 600|s[1]|failed, 2 left", "once allow 600|s[1] s[2]|2 left",
        "once replace 600|s[2]|1 failed, 1 left", "skip allow 2000|s[1]|1 skipped", "once allow 2000|s[1] s[2]|2 left",
        "all allow 2000|s[1] s[2] s[3] s[4]|4 left", "all skip 2000|s[1]|failed, 2 left",
        "skip allow 1810|s[1] s[2]|1 skipped",
    ])
    mutating func lateAndOverlappingRunsFollowTheirPolicies(line: String) throws {
        let parts = line.components(separatedBy: "|")
        let words = parts[0].components(separatedBy: " ")
        var schedule = JobSpecification.Schedule(when: "R//PT10M")
        (schedule.missed, schedule.overlap) = (.init(rawValue: words[0]) ?? .once, .init(rawValue: words[1]) ?? .skip)
        submit(try submission("s") { $0.schedule = schedule })
        for seconds in [0] + [Double](repeating: Double(words[2]) ?? 0, count: 5) {
            for turn in bench.state.dueRuns(at: Bench.at(seconds)) {
                bench.apply(turn)
                // The same from the next leader.
                _ = bench.refusal(turn)
            }
        }
        try expect(ready: parts[1], "s", says: parts[2])
    }

    @Test mutating func restartingAFailedJobDoesNotCompleteAWorkflowWithSkippedDependents() throws {
        var workflow = try submission("w")
        workflow.flow?.steps = [.init(job: Bench.id(2), name: "a"), .init(job: Bench.id(3), name: "b")]
        submit(workflow)
        for name in ["a", "b"] {
            var job = try submission(name, after: name == "b" ? [("a[0]", .success)] : [])
            job.specification.array = .init(indices: .init(count: 2))
            job.flow?.parent = workflow.id
            submit(job)
        }
        try run("a[0]", code: 1)
        try expect(ready: "a[1]", "w", says: "1 skipped")
        bench.apply(.flow(.restartTasks(job: Bench.id(2), index: 0, onlyFailed: true, by: Bench.user, time: time)))
        for task in ["a[0]", "a[1]"] { try run(task) }
        try expect(ready: "", "w", says: "failed: Jobs: 1 done, 1 failed")
    }

    @Test mutating func aScheduledRunMayBeAnArray() throws {
        submit(
            try submission("s") { ($0.schedule, $0.array) = (.init(when: "R1//P1D"), .init(indices: .init(count: 2))) }
        )
        for turn in bench.state.dueRuns(at: time) { bench.apply(turn) }
        try run("s[1][0]")
        try expect(ready: "s[1][1]", "s[1]", says: "1 done")
        try run("s[1][1]")
        try expect(ready: "", "s", says: "completed: Runs: 1 done")
    }

    @Test mutating func aFailureOutsideFailsAWorkflow() throws {
        submit(try submission("x"))
        var workflow = try submission("w")
        workflow.flow?.steps = [.init(job: Bench.id(3), name: "a")]
        submit(workflow)
        var job = try submission("a", after: [("x", .success)])
        job.flow?.parent = workflow.id
        submit(job)
        try run("x", code: 1)
        try expect(ready: "", "w", says: "failed: Jobs: 0 done, 1 failed")
    }

    @Test mutating func namedTasksCountAgainstTheLimit() throws {
        submit(try submission("a") { $0.array = .init(indices: .init(count: 100)) })
        var limits = StateLimits()
        limits.liveJobs = 5
        bench.apply(.job(.configure(limits)))
        let hold = JobControl(.hold, by: Bench.user, time: time)
        #expect(bench.refusal(.steer(.steer(hold, jobs: [try self["a[50]"].id])))?.code == .exhausted)
        bench.apply(.steer(.steer(hold, jobs: [Bench.id(1)])))
    }

    @Test mutating func aHeldArrayRetriesNoTask() throws {
        submit(
            try submission("a") {
                ($0.array, $0.retries.limit, $0.retries.backoff) = (.init(indices: .init(count: 2)), 1, .zero)
            }
        )
        try run("a[0]", code: nil)
        bench.apply(.steer(.steer(JobControl(.hold, by: Bench.user, time: time), jobs: [Bench.id(1)])))
        try run("a[0]", code: 1)
        #expect(try self["a[0]"].isOnHold)
        bench.apply(.steer(.steer(JobControl(.release, by: Bench.user, time: time), jobs: [Bench.id(1)])))
        try expect(ready: "a[0] a[1]", "a", says: "2 left")
    }

    @Test(arguments: [(JobSpecification.Dependency.Condition.end, true), (.failure, true), (.success, false)])
    mutating func anArrayIsNotArchivedBeforeItsSingleNotification(
        on: JobSpecification.Dependency.Condition,
        isOwed: Bool
    ) throws {
        let job = try submission("sweep") {
            ($0.array, $0.notify) = (.init(indices: .init(count: 2)), .init(mail: "ada@example.org"))
            $0.notify?.on = on
        }
        submit(job)
        try run("sweep[0]")
        try run("sweep[1]", code: 1)
        let owed = bench.state.jobs(in: .withPendingNotifications).flatMap(\.pendingNotifications)
        #expect(owed.map(\.job) == (isOwed ? [job.id] : []))
        #expect(bench.state.count(of: .archivable) == (isOwed ? 0 : 1))
        for notification in owed {
            let settle = Command.flow(.finishNotification(notification, isSent: true, sentence: "Sent.", time: time))
            bench.apply(settle)
            #expect(bench.state.apply(settle).refusal?.code == .stale)
        }
        #expect(bench.state.count(of: .archivable) == 1)
    }
}
