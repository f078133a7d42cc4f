import JobModel
import ClusterState
import Foundation
import Testing

/// Every pair of `missed` and `overlap` against a model that goes second by second, with holds and absent leaders.
struct ScheduleModelTests {
    private typealias Schedule = JobSpecification.Schedule

    private static let period = 3
    /// A run is missed when it is later than this.
    private static let lateness = 4

    /// What the manual says, with plain lists.
    private struct Model {
        let schedule: Schedule
        var times = Array(stride(from: 0, to: 300, by: period))
        var waiting: [Int] = []
        var running: [(due: Int, end: Int)] = []
        var starts: [String] = []

        var liveCount: Int { waiting.count + running.count }

        mutating func look(at now: Int) {
            let isMissed = { (due: Int) in now - due > lateness }
            // Under `wait`, a run stays due until at most one is ahead of it.
            while times[0] <= now, schedule.overlap != .wait || liveCount < 2 {
                let due = times.filter { $0 <= now }
                if schedule.missed == .skip, isMissed(due[0]) {
                    times.removeAll(where: isMissed)
                } else if schedule.missed == .all, schedule.overlap != .wait {
                    times.removeFirst(due.count)
                    add(due, ignoringOverlap: schedule.overlap == .skip && isMissed(due[0]))
                } else {
                    times.removeFirst(schedule.missed == .once && isMissed(due[0]) ? due.count : 1)
                    add([due[0]], ignoringOverlap: false)
                }
            }
        }

        private mutating func add(_ runs: [Int], ignoringOverlap: Bool) {
            if schedule.overlap == .replace { (waiting, running) = ([], []) }
            if schedule.overlap != .skip || liveCount == 0 || ignoringOverlap { waiting += runs }
        }

        mutating func start(at now: Int, length: (Int) -> Int) {
            while !waiting.isEmpty, running.isEmpty || schedule.overlap == .allow {
                let due = waiting.removeFirst()
                running.append((due, now + length(due)))
                starts.append("\(due) at \(now)")
            }
        }
    }

    @Test(
        arguments: JobSpecification.Schedule.MissedRunPolicy.allCases,
        JobSpecification.Schedule.OverlapPolicy.allCases
    )
    func runsStartWhenTheModelSays(
        missed: JobSpecification.Schedule.MissedRunPolicy,
        overlap: JobSpecification.Schedule.OverlapPolicy
    ) throws {
        var schedule = Schedule(when: "R//PT\(Self.period)S")
        (schedule.missed, schedule.overlap) = (missed, overlap)
        schedule.missedAfter = .seconds(Self.lateness) + .milliseconds(500)
        for seed in UInt64(1)...6 { try compare(schedule, seed: seed) }
    }

    private func compare(_ schedule: Schedule, seed: UInt64) throws {
        var generator = SeededGenerator(seed: seed)
        // Shorter than the period, about as long, and so long that only `replace` ends a run.
        let range = [1...2, 1...8, 500...500][Int(seed % 3)]
        let lengths = (0..<100).map { _ in Int.random(in: range, using: &generator) }
        let gaps = [5, 35, 60].map { $0..<($0 + Int.random(in: 2...16, using: &generator)) }
        let holds = seed.isMultiple(of: 2)
        var (bench, model) = (Bench(), Model(schedule: schedule))
        var (starts, ends) = ([String](), [JobID: Int]())
        let id = try bench.submitSchedule("s", schedule)
        for now in 0..<90 {
            let (time, isGap) = (Bench.at(Double(now)), gaps.contains { $0.contains(now) })
            func endRuns() {
                for job in bench.state.activeJobs where job.state == .stopping || ends[job.id] == now {
                    let exit = ContainerExit.exited(code: 0)
                    bench.apply(
                        .job(.exited(job: job.id, incarnation: job.incarnation, exit: exit, consumed: nil, time: time))
                    )
                }
            }
            if holds {
                bench.apply(
                    .steer(.steer(JobControl(isGap ? .hold : .release, by: Bench.user, time: time), jobs: [id]))
                )
            }
            endRuns()
            while !isGap, let command = bench.state.dueRuns(at: time).first {
                try #require(bench.apply(command) != nil)
                endRuns()
            }
            for job in bench.state.waitingJobs where !job.isGated && !job.isOnHold {
                let text = try #require(job.flow?.variables?.last?.value)
                let due = try Int((#require(Timestamp(text: text)) - Bench.start).inSeconds)
                bench.apply(.job(.begin(job: job.id, node: Bench.node, time: time)))
                ends[job.id] = now + lengths[due / Self.period]
                starts.append("\(due) at \(now)")
            }
            model.running.removeAll { $0.end == now }
            if !isGap { model.look(at: now) }
            if !isGap || !holds { model.start(at: now) { lengths[$0 / Self.period] } }
            try #require(bench.state.job(id)?.counts?.left == model.liveCount, "seed \(seed), second \(now)")
            // A new leader has only the stored form.
            if now == gaps[1].upperBound {
                bench.state = try JSONDecoder().decode(ClusterState.self, from: JSONEncoder().encode(bench.state))
            }
        }
        #expect(starts.sorted() == model.starts.sorted() && !starts.isEmpty, "seed \(seed)")
    }
}

extension Bench {
    /// Submits a schedule under the rules of version 10; its first run is due at once.
    @discardableResult
    mutating func submitSchedule(
        _ name: String,
        _ schedule: JobSpecification.Schedule,
        _ change: (inout JobSpecification) -> Void = { _ in }
    ) throws -> JobID {
        apply(.flow(.raiseVersion))
        var job = Self.specification(name, change)
        job.schedule = schedule
        var submission = Submission(
            id: Self.id(state.jobCount + 100),
            specification: job,
            submitter: Self.user,
            time: Self.start
        )
        submission.flow = Flow()
        submission.flow?.schedule = ScheduleStatus(due: Self.start, zone: nil)
        return try #require(apply(.flow(.submitTogether(first: submission, others: [])))?.submitted)
    }
}
