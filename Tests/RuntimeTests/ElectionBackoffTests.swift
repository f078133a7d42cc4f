import JobModel
import Testing

@testable import Replication

/// Leaders that follow each other quickly get more time, and only those.
struct ElectionBackoffTests {
    private let start = ContinuousClock.now
    private var electionBackoff = ElectionBackoff()
    private var term: UInt64 = 0

    /// The factor after an election at so many seconds; its leader is seen twice.
    private mutating func elect(at seconds: Int) -> Int {
        let (now, before) = (start + .seconds(seconds), electionBackoff.factor(at: start + .seconds(seconds)))
        term += 1
        let news = (0..<2).map { _ in electionBackoff.recordLeader(in: Term(rawValue: term), at: now) }
        #expect(news == [electionBackoff.factor(at: now) > before, false])
        return electionBackoff.factor(at: now)
    }

    @Test mutating func `Each short reign doubles the timeout up to a bound, for a minute`() {
        #expect([0, 5, 6, 7, 8, 30].map { elect(at: $0) } == [1, 1, 2, 4, 4, 4])
        #expect([67, 68].map { electionBackoff.factor(at: start + .seconds($0)) } == [4, 1])
        #expect([70, 71].map { elect(at: $0) } == [1, 2])
    }

    @Test mutating func `A leader whose agent has ended changes nothing`() {
        for seconds in 0..<4 {
            #expect(elect(at: seconds) == 1)
            electionBackoff.recordLeaderDisconnect()
        }
    }

    @Test func `A large cluster waits longer for a leader whose connection is open`() {
        var limit = LeaderSilenceLimit()
        let first = Term(rawValue: 1)
        #expect(limit.timeout(nodeCount: 50, in: first, at: start) == .zero)
        #expect(limit.timeout(nodeCount: 10_000, in: first, at: start) == .seconds(2))
        limit.recordDisconnect(in: first, at: start)
        #expect(limit.timeout(nodeCount: 100, in: first, at: start) == .zero)
        #expect(limit.timeout(nodeCount: 100, in: first, at: start + .seconds(5)) == .seconds(1))
        #expect(limit.timeout(nodeCount: 100, in: Term(rawValue: 2), at: start) == .seconds(1))
    }
}
