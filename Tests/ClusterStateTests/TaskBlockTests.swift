import JobModel
import ClusterState
import Foundation
import Testing

struct TaskBlockTests {
    private var bench = Bench()
    private let time = Bench.at(1)

    init() {
        for number in 1...3 { register(number) }
        bench.submit(Bench.specification("a") { $0.array = .init(indices: .init(count: 100), atOnce: 3) })
    }

    private mutating func register(_ number: Int) {
        bench.apply(.node(.registerNode(Bench.registration(number) { $0.speaks = 10 })))
    }

    /// Begins a block on a node, and returns what the node would report of it.
    private mutating func lease(_ count: Int, on node: NodeID, at time: Timestamp) -> [TaskRun] {
        let state = bench.state
        guard
            let first = state.liveJobs.first(where: {
                $0.state == .queued && !$0.isGated && $0.attempts.notBefore ?? time <= time
            })
        else { return [] }
        bench.apply(.job(.assign(job: first.id, node: node, reason: "It fits.", time: time)))
        bench.apply(.job(.begin(job: first.id, node: node, time: time)))
        _ = bench.state.apply(.flow(.leaseTasks(after: first.id, count: count, node: node, time: time)))
        if bench.state.count(of: .blockHolder(first.id)) == 0 {
            let next = Incarnation(rawValue: first.incarnation.rawValue + 1)
            bench.apply(
                .job(.exited(job: first.id, incarnation: next, exit: .exited(code: 0), consumed: nil, time: time))
            )
            return []
        }
        let end = TaskRun.End(.exited(code: 0), at: time + .seconds(1), consumed: .seconds(1))
        return [JobGroup.blockHolder(first.id), .blockQueue(first.id)].flatMap { bench.state.jobs(in: $0) }
            .compactMap { task in
                task.flow?.block.map { TaskRun(job: task.id, incarnation: $0.incarnation, started: time, end: end) }
            }
    }

    @Test(arguments: [false, true])
    mutating func `A lost node may have run the waiting tasks of its block only if they have no journal`(reuses: Bool) {
        bench = Bench()
        bench.apply(.node(.registerNode(Bench.registration(1) { $0.speaks = 12 })))
        bench.apply(.node(.registerNode(Bench.registration(2) { $0.speaks = 12 })))
        bench.submit(
            Bench.specification("a") {
                $0.array = .init(indices: .init(count: 100), atOnce: 3)
                $0.reusesContainer = reuses
                $0.mounts = [.init(source: "/d", target: "/d", isReadOnly: false)]
            }
        )
        let runs = lease(4, on: Bench.node, at: time)
        bench.lose(1, at: 70)
        #expect(runs.map { bench.state.job($0.job)?.wasInterrupted } == [true] + Array(repeating: reuses, count: 4))
    }

    @Test mutating func `One report ends tasks with their own exits and usage, and begins the next`() throws {
        var runs = lease(4, on: Bench.node, at: time)
        runs[1].end?.exit = .exited(code: 3)
        let other = Bench.nodeID(2)
        #expect(bench.apply(.flow(.reportTasks(runs, node: other, time: Bench.at(5))))?.changed == [])
        let report = Command.flow(.reportTasks(Array(runs[..<3]), node: Bench.node, time: Bench.at(5)))
        #expect(!report.mayBeSent(from: other))
        #expect(bench.apply(.attributed(.ofNode(node: Bench.node, command: report)))?.usage.count == 3)
        let tasks = runs.compactMap { bench.state.job($0.job) }
        #expect(tasks.map(\.state) == [.completed, .failed, .completed, .starting, .queued])
        let remembered = runs.map { bench.state.endedTask($0.job)?.state }
        #expect(remembered == [.completed, .failed, .completed, nil, nil])
        #expect(tasks[1].lastExit == .exited(code: 3) && tasks[2].runTime(at: Bench.at(9)) == .seconds(1))
        #expect(bench.apply(report)?.changed == [])
        #expect(try JSONDecoder().decode(ClusterState.self, from: JSONEncoder().encode(bench.state)) == bench.state)
    }

    @Test mutating func `A task that ended before a drain and is reported after it does not run again`() {
        let runs = lease(2, on: Bench.node, at: time)
        bench.apply(.node(.drain(node: Bench.node, restartsJobs: true, by: Bench.user, time: Bench.at(3))))
        bench.apply(.flow(.reportTasks(runs, node: Bench.node, time: Bench.at(4))))
        let states = runs.compactMap { bench.state.job($0.job)?.state }
        #expect(states == [.completed, .completed, .completed])
    }

    @Test(arguments: 1...10 as ClosedRange<UInt64>)
    mutating func `No task is lost or leased twice when nodes are lost and messages come again`(seed: UInt64) {
        var chance = SeededGenerator(seed: seed)
        var blocks: [Int: (first: JobID, rest: [TaskRun])] = [:]
        var (sent, started) = ([Command](), Set<String>())
        for step in 1...3000 where !bench.job.state.isFinal {
            let (number, now) = (Int.random(in: 1...3, using: &chance), Bench.at(Double(step) * 10))
            let node = Bench.nodeID(number)
            guard let (first, rest) = blocks[number], !rest.isEmpty else {
                let runs = lease(.random(in: 1...12, using: &chance), on: node, at: now)
                blocks[number] = runs.first.map { ($0.job, runs) }
                continue
            }
            let runs = Array(rest.prefix(.random(in: 1...4, using: &chance)))
            for run in runs { #expect(started.insert("\(run.job) \(run.incarnation)").inserted) }
            let left = Array(rest.dropFirst(runs.count))
            var commands: [Command] = [.flow(.reportTasks(runs, node: node, time: now))]
            let fate = Int.random(in: 0..<6, using: &chance)
            blocks[number] = fate < 2 ? nil : (first, left)
            if fate == 0 {
                bench.lose(number, at: Double(step) * 10)
                register(number)
            } else if fate == 1 {
                commands.insert(.flow(.returnTasks(left.map(\.job), block: first, node: node, time: now)), at: 0)
            }
            for command in commands { bench.apply(command) }
            #expect(runs.allSatisfy { bench.state.job($0.job)?.state == (fate == 0 ? .queued : .completed) })
            sent += commands
            if let old = sent.randomElement(using: &chance) { #expect(bench.apply(old)?.changed == []) }
            #expect(bench.state.liveJobs.count { !$0.isGated } <= 3)
        }
        #expect(bench.job.counts?.done == 100)
    }
}
