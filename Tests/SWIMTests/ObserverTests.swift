import ClusterModel
import ClusterSim
import SWIM
import Testing

/// What a member does for its neighbours in the ring: little while all is well, and all at the first doubt.
struct ObserverTests {
    private static let count = 20
    private var bench: Bench
    /// Those whom node 0 observes, nearest first.
    private let subjects: [Int]

    init() throws {
        var configuration = MembershipConfiguration.lan
        configuration.roundRobinPeriod = .seconds(600)
        bench = try Bench(of: Self.count, configuration: configuration)
        subjects = bench.membership.members.subjects(of: key(0), count: 3).compactMap { subject in
            (0..<Self.count).first { key($0) == subject }
        }
    }

    /// Whom node 0 probes in that time; all answer but `silent`.
    private mutating func probed(within time: Duration, silent: Int? = nil) throws -> [Int] {
        var targets: [Int] = []
        let end = bench.now + time
        while bench.now < end {
            bench.wait(.milliseconds(10))
            for (to, messages) in try bench.sent() {
                guard let sequence = messages.compactMap(\.probeSequence).first else { continue }
                let target = try #require((0..<Self.count).first { endpoint($0) == to })
                targets.append(target)
                if target != silent { try bench.hear([.ack(sequence: sequence)], from: target) }
            }
        }
        return targets
    }

    @Test("while all is well only the nearest is probed, three times in two periods")
    mutating func nearest() throws {
        _ = try probed(within: .seconds(1))
        #expect(try probed(within: .seconds(10)) == Array(repeating: subjects[0], count: 15))
    }

    @Test("when an answer is late all subjects are probed, before anybody is suspected")
    mutating func lateAnswer() throws {
        let nearest = subjects[0]
        for _ in 0..<100 {
            guard try probed(within: .milliseconds(10), silent: nearest).isEmpty else { break }
        }
        #expect(Set(try probed(within: .milliseconds(510), silent: nearest)) == Set(subjects))
        #expect(bench.status(nearest) == .alive)
    }

    @Test("a suspicion of a farther subject is checked at once, and all are probed for twenty periods after its end")
    mutating func alert() throws {
        _ = try probed(within: .seconds(1))
        try bench.hear([.suspect(key(subjects[2]), incarnation(1), accusers: [key(subjects[1])])], from: subjects[1])
        #expect(Set(try probed(within: .milliseconds(100))).isSuperset(of: subjects))
        try bench.hear([alive(subjects[2], 2)], from: subjects[2])
        _ = try probed(within: .seconds(18))
        #expect(Set(try probed(within: .seconds(2))) == Set(subjects))
        #expect(Set(try probed(within: .seconds(5))) == [subjects[0]])
    }

    @Test("neighbours that crash together are known to all within 4 s", arguments: 1...3, 1...8 as ClosedRange<UInt64>)
    func neighbours(count: Int, seed: UInt64) throws {
        var pool = try SimulatedPool(seed: seed, settled: Self.count)
        pool.run(for: .seconds(3))
        let crashed = subjects.prefix(count)
        for index in crashed { pool.crash(index) }
        let took = pool.run(atMost: .seconds(20)) { pool in crashed.allSatisfy { pool.allDetectedDeparture(of: $0) } }
        #expect(try #require(took, "seed \(seed)") <= .seconds(4), "seed \(seed)")
    }

    @Test(
        "a crash is found within 4 s although its nearest observer is starved",
        arguments: 1...8 as ClosedRange<UInt64>
    )
    func starvedObserver(seed: UInt64) throws {
        var pool = try SimulatedPool(seed: seed, settled: Self.count)
        pool.starve(0, period: .milliseconds(2_000), share: .milliseconds(100))
        pool.run(for: .seconds(30))
        pool.crash(subjects[0])
        pool.run(for: .seconds(4))
        #expect(!pool.reports(.died, of: name(subjects[0])).isEmpty, "seed \(seed)")
    }

    @Test("a verdict is told first to the nearest subject that lives", arguments: [0, 1])
    mutating func verdict(place: Int) throws {
        let verdict = GossipMessage.dead(key(subjects[place]), incarnation(1), accuser: key(subjects[2]))
        try bench.hear([verdict], from: subjects[2])
        bench.wait(.milliseconds(20))
        #expect(try bench.sent().first { $0.messages == [verdict] }?.to == endpoint(subjects[1 - place]))
    }
}
