import ClusterState
import Testing

@testable import Jobs

struct LedgerScheduleTests {
    @Test(arguments: [(0, 1, 5), (50, 1, 5), (200, 4, 20), (600, 5, 60), (10_000, 5, 300)])
    func `Periods grow with the cluster`(nodes: Int, lease: Int, ledger: Int) {
        let scale = ClusterScale(nodeCount: nodes)
        #expect(scale.leasePeriod(FencingConfiguration()) == .seconds(lease))
        #expect(scale.leasePeriod(FencingConfiguration(partitionTimeout: .seconds(3))) <= .milliseconds(500))
        #expect(scale.ledgerPeriod == .seconds(ledger))
    }

    @Test func `A large cluster logs ledgers seldom, except near a deadline`() {
        let start = ContinuousClock.now
        func isDue(after age: Int, nodes: Int = 10_000, left: [Duration] = []) -> Bool {
            LedgerSchedule(lastWrite: start)
                .isDue(at: start + .seconds(age), scale: ClusterScale(nodeCount: nodes), timesLeft: left)
        }
        #expect(isDue(after: 5, nodes: 50))
        #expect(!isDue(after: 295))
        #expect(isDue(after: 300))
        #expect(isDue(after: 5, left: [.seconds(200)]))
        #expect(!isDue(after: 5, left: [.seconds(3600), .seconds(-3600)]))
        #expect(isDue(after: 75, left: [.seconds(3600)]))
    }
}
