import Testing

@testable import Jobs

struct ProcessorSharesTests {
    private typealias Share = ProcessorShares.Share

    @Test func `Nobody is restricted while the node has enough`() {
        #expect(ProcessorShares.plan([(0.01, 3), (1, 1)], processors: 4) == [Share(), Share()])
        #expect(ProcessorShares.plan([(1, 64)], processors: 4) == [Share()])
    }

    @Test func `A job with many threads leaves whole CPUs to one with a larger weight`() {
        let plan = ProcessorShares.plan([(0.25, 32), (2, 1)], processors: 4)
        #expect(plan == [Share(limit: 3, processors: 0..<3), Share()])
    }

    @Test func `Greedy jobs share by weight, and a CPU only where their shares meet`() {
        let plan = ProcessorShares.plan([(3, 8), (5, 8)], processors: 4)
        #expect(plan == [Share(limit: 1.5, processors: 0..<2), Share(limit: 2.5, processors: 1..<4)])
    }
}
