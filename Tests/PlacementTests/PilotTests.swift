import JobModel
import ClusterState
import Placement
import Testing

/// Pilots: machines that wait in a queue, and end with their allocations.
struct PilotTests {
    private var cloud = Cloud()
    private let first = NodeID(rawValue: "a-1")

    /// Allocations last 600 s, and are drained 100 s before their ends.
    init() {
        let secret = SecretBytes([UInt8](repeating: 7, count: 32))
        cloud.bench.apply(.trust(.addCheckpointKey(.init(number: 1, secret: secret, gossipKey: 1, time: cloud.time))))
        cloud.set { ($0.timeLimit, $0.drainTime, $0.price) = (.seconds(600), .seconds(100), 4) }
        cloud.length = 1e6
    }

    @discardableResult
    private mutating func submitEndless() -> JobID { cloud.submit { $0.scheduling.timeLimit = nil } }

    @Test(arguments: [(500.0, true), (590, false), (nil, false)])
    mutating func aJobThatCannotBeCheckpointedStartsAPilotOnlyIfItFits(seconds: Double?, fits: Bool) {
        let job = cloud.submit {
            ($0.scheduling.timeLimit, $0.checkpoint.recovery) = (seconds.map { .seconds($0) }, .fail)
        }
        cloud.run(100, fits ? "a-1 on" : "")
        #expect((cloud.state.job(job)?.state == .running) == fits)
        #expect(cloud.state.job(job)?.message.contains("may end before the job") == !fits)
    }

    @Test mutating func aJobThatNoLongerFitsGetsTheNextPilot() {
        cloud.submit(runs: 300) { $0.checkpoint.recovery = .fail }
        cloud.run(360, "a-1 on")
        let second = cloud.submit(runs: 400) { $0.checkpoint.recovery = .fail }
        cloud.run(100)
        #expect(cloud.state.job(second)?.node?.rawValue == "a-2", "\(cloud.decisions)")
    }

    @Test mutating func theNextPilotIsThereWhenAJobHasToLeave() {
        let job = submitEndless()
        cloud.run(400, "a-1 on")
        cloud.run(140)
        #expect(cloud.count("outlasts the allocation of a-1") == 1)
        cloud.run(60, "a-2 on")
        #expect(cloud.state.job(job)?.state == .running && cloud.state.job(job)?.node?.rawValue == "a-2")
    }

    @Test mutating func withOnePilotAtATimeTheJobWaitsAsACheckpoint() {
        cloud.set { $0.maximum = 1 }
        let job = submitEndless()
        cloud.run(1500)
        #expect(cloud.state.job(job)?.incarnation.rawValue == 3, "\(cloud.decisions)")
        #expect(cloud.state.job(job)?.checkpoints.newestGood?.holders.contains(Bench.node(1)) == true)
    }

    @Test mutating func aPreemptedPilotIsDrained() {
        let job = submitEndless()
        cloud.run(100, "a-1 on")
        cloud.preempt(first)
        cloud.run(100)
        #expect(cloud.state.job(job)?.state == .running && cloud.state.job(job)?.incarnation.rawValue == 2)
    }

    @Test mutating func theWaitInTheQueueIsLearnedAndCostsNothing() {
        cloud.boot = 3000
        cloud.submit(runs: 100)
        cloud.run(2900, "a-1 booting")
        #expect(cloud.state.spendings(at: cloud.time)["a"]?.month == 0)
        cloud.run(400, "")
        #expect(cloud.state.machines.histories["a"]?.boot == 1020)
        #expect((0.1...0.3).contains(cloud.state.spendings(at: cloud.time)["a"]?.month ?? 0))
    }

    @Test mutating func aQueuedPilotIsCancelledWhenNoJobNeedsIt() {
        cloud.boot = 3000
        let job = cloud.submit(runs: 100)
        cloud.run(200, "a-1 booting")
        cloud.bench.apply(.steer(.steer(JobControl(.hold, by: Bench.user, time: cloud.time), jobs: [job])))
        cloud.run(100, "")
        #expect(cloud.count("no job needs it any more") == 1)
    }

    /// `Cloud` records an issue when an allocation ends with a job on it.
    @Test(arguments: 1...4 as ClosedRange<UInt64>)
    mutating func noAllocationEndsWithAJob(seed: UInt64) throws {
        var generator = SeededGenerator(seed: seed)
        let endless = submitEndless()
        for _ in 0..<250 {
            cloud.boot = Double(Int.random(in: 10...400, using: &generator))
            switch Int.random(in: 0..<40, using: &generator) {
            case 0:
                let seconds = Double(Int.random(in: 1...45, using: &generator) * 10)
                cloud.submit(runs: seconds) { $0.checkpoint.recovery = .fail }
            case 1: cloud.preempt(NodeID(rawValue: "a-\(Int.random(in: 1...3, using: &generator))"))
            case 2: try cloud.elect()
            default: break
            }
            cloud.run()
        }
        let job = try #require(cloud.state.job(endless))
        #expect(!job.state.isFinal && job.incarnation.rawValue >= 3, "\(cloud.decisions)")
        #expect(!cloud.state.jobs.contains { $0.state == .failed })
    }
}
