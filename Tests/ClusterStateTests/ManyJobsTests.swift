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
            // It grows beyond several chunks, then shrinks; every other round touches hardly any.
            for _ in 0..<(round.isMultiple(of: 2) ? 600 : 2) {
                let key = Int.random(in: 0..<1500, using: &generator)
                (map[key], plain[key]) = round < 12 ? (round, round) : (nil, nil)
            }
            let keys = plain.keys.sorted()
            #expect(map.map(\.key) == keys && map.count == keys.count && map.allSatisfy { plain[$0.key] == $0.value })
            #expect(map.entries { $0 >= 700 }.map(\.key) == keys.filter { $0 >= 700 } && map[700] == plain[700])
            #expect(map.keys(differingFrom: older, isSame: ==) == (0..<1500).filter { plain[$0] != before[$0] })
        }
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
