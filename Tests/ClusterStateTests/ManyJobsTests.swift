import JobModel
import ClusterState
import Testing

/// The structures that hold very many jobs, against obvious ones.
struct ManyJobsTests {
    @Test func `A sorted map is a dictionary in order, and knows how it differs from an older copy`() {
        var generator = SeededGenerator(seed: 1)
        var (map, plain) = (SortedMap<Int, Int>(), [Int: Int]())
        for round in 0..<40 {
            let (older, before) = (map, plain)
            // It grows to three levels, then shrinks; every other round touches hardly any node.
            for _ in 0..<(round.isMultiple(of: 2) ? 600 : 2) {
                let key = Int.random(in: 0..<1500, using: &generator)
                (map[key], plain[key]) = round < 12 ? (round, round) : (nil, nil)
            }
            let keys = plain.keys.sorted()
            #expect(map.map(\.key) == keys && map.count == keys.count && map.allSatisfy { plain[$0.key] == $0.value })
            #expect(map.entries { $0 >= 700 }.map(\.key) == keys.filter { $0 >= 700 } && map[700] == plain[700])
            #expect(map.reversed { $0 >= 700 }.map(\.key) == Array(keys.filter { $0 < 700 }.reversed()))
            #expect(map.keys(differingFrom: older, isSame: ==) == (0..<1500).filter { plain[$0] != before[$0] })
        }
    }

    @Test func `Jobs share a command only if its bytes are equal`() {
        var bench = Bench()
        for (number, word) in ["\u{e9}", "e\u{301}", "e\u{301}"].enumerated() {
            bench.submit(Bench.specification("j\(number)") { $0.command = [word] }, number: number)
        }
        let commands = bench.state.jobs.map(\.specification.command)
        #expect(commands.map { $0[0].utf8.count } == [2, 3, 3])
        let second = commands[1]
        let third = commands[2]
        let isShared = second.span.isIdentical(to: third.span)
        #expect(isShared)
    }

    @Test func `The totals of the active jobs follow their records`() {
        var bench = Bench.running()
        bench.submit(Bench.specification("waiting"), number: 2)
        bench.apply(.job(.allocate(changes: [AllocationChange(job: Bench.id(1), allocation: 0.3)], time: Bench.at(3))))
        #expect(bench.state.activeTotals.runningCount == 1)
        #expect(bench.state.activeTotals.allocation == 0.3)
        bench.exited(.exited(code: 0), at: 4)
        #expect(bench.state.activeTotals == ClusterState().activeTotals)
    }

    @Test func `No more is submitted than a snapshot can hold`() {
        var bench = Bench()
        bench.apply(.job(.archive))
        var specification = Bench.specification()
        specification.command = [String(repeating: "x", count: 1 << 20)]
        let refused = (0..<300).first { number in
            specification.name = "j\(number)"
            let job = Submission(
                id: Bench.id(number),
                specification: specification,
                submitter: Bench.user,
                time: .epoch
            )
            return bench.state.apply(.job(.submit(job))).refusal?.code == .exhausted
        }
        #expect(refused == 256)
    }
}
