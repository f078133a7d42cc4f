import JobModel
import ClusterState
import Testing

/// One log entry does work for the jobs that it concerns, not for all of them or for each pair.
struct CommandCostTests {
    private var bench = Bench()

    /// Submits job `number` as `jNUMBER`.
    private mutating func submit(
        _ number: Int,
        after: [Int] = [],
        on condition: JobSpecification.Dependency.Condition = .success
    ) {
        var job = Submission(
            id: Bench.id(number),
            specification: Bench.specification("j\(number)"),
            submitter: Bench.user,
            time: Bench.start
        )
        job.flow = Flow()
        if !after.isEmpty {
            job.specification.after = after.map { .init(job: "j\($0)", on: condition) }
            job.flow?.awaited = after.map { DependencyStatus(job: Bench.id($0), name: "j\($0)", on: condition) }
        }
        bench.apply(.flow(.submitTogether(first: job, others: [])))
    }

    private mutating func cancel(_ number: Int) {
        bench.apply(.job(.requestCancel(job: Bench.id(number), grace: .zero, by: Bench.user, time: Bench.at(1))))
    }

    /// Version 9 decides once for each end, and a mixed cluster must go on doing so.
    @Test(arguments: [(9, 40), (10, 1)], [false, true])
    mutating func `A cascade of ends updates a wide dependent once`(cluster: (Int, Int), isChain: Bool) {
        bench.apply(.node(.registerNode(Bench.registration(1) { $0.speaks = cluster.0 })))
        submit(0)
        for number in 1...40 { submit(number, after: [isChain ? number - 1 : 0]) }
        submit(99, after: Array(1...40), on: .end)
        bench.decisions = []
        cancel(0)
        #expect(bench.decisions.count { $0.job == Bench.id(99) } == cluster.1)
        #expect(bench.state.liveJobs.map(\.message) == ["All that it waited for has happened."])
    }

    @Test(arguments: 0..<5 as Range<UInt64>)
    mutating func `The index of dependents agrees with the records`(seed: UInt64) {
        var generator = SeededGenerator(seed: seed)
        bench.register(1)
        for number in 0..<60 {
            let live = (0..<number).filter { bench.state.job(Bench.id($0))?.state.isFinal == false }
            // With repetitions: two dependencies may name one job.
            let after = (0..<3).compactMap { _ in live.randomElement(using: &generator) }
            submit(number, after: after, on: number.isMultiple(of: 4) ? .success : .end)
            if number.isMultiple(of: 3), let victim = live.randomElement(using: &generator) { cancel(victim) }
            let jobs = bench.state.liveJobs
            for name in (0...number).map({ "j\($0)" }) {
                let waiting = jobs.filter { $0.flow?.awaited?.contains { $0.name == name && !$0.isMet } == true }
                #expect(Array(bench.state.jobs(in: .after(name))) == waiting)
                #expect(waiting.isEmpty || (try? bench.state.resolve(name))?.state.isFinal == false)
            }
        }
    }

    @Test func `Checkpoints are found by the node that holds them`() {
        var bench = Bench.onNodeOne()
        bench.checkpoint(on: 1, consumed: .seconds(5), at: 10)
        #expect((1...3).map { bench.state.count(of: .checkpointOn(Bench.nodeID($0))) } == [1, 0, 0])
    }

    @Test(arguments: [(9, nil), (10, 256)] as [(Int, Int?)])
    mutating func `Inline files count towards the size of the state`(version: Int, accepted: Int?) {
        bench.apply(.node(.registerNode(Bench.registration(1) { $0.speaks = version })))
        var specification = Bench.specification()
        let text = String(repeating: "x", count: InputFile.textLimit)
        specification.files.inputs = (0..<16).map { InputFile(.text(text), target: "/\($0)") }
        let refused = (0..<300).first { number in
            specification.name = "j\(number)"
            let job = Submission(
                id: Bench.id(number),
                specification: specification,
                submitter: Bench.user,
                time: .epoch
            )
            return bench.state.apply(.job(.submit(job))).refusal?.message.contains("inline files") == true
        }
        #expect(refused == accepted)
    }
}
