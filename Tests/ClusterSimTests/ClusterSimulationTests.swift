import ClusterSim
import Foundation
import Testing

/// Whole clusters under faults; `godwit-sim cluster --seeds SEED` repeats a failure, and `GODWIT_SEEDS` asks for more
/// seeds.
struct ClusterSimulationTests {
    static let origin = ContinuousClock().systemEpoch

    @Test(arguments: Seeds.range(count: 3))
    func `Every invariant holds under every kind of fault`(seed: UInt64) {
        let report = ClusterSimulation(seed: seed, origin: Self.origin).run()
        #expect(report.violations == [], "\(report.profile)")
    }

    @Test func `The runs have work and every kind of fault`() {
        let count = 12
        var total = ClusterStatistics()
        for seed in 0..<UInt64(count) {
            let report = ClusterSimulation(seed: seed, origin: Self.origin).run()
            #expect(report.violations == [], "seed \(seed), \(report.profile)")
            total.jobs += report.statistics.jobs
            total.containers += report.statistics.containers
            total.fencedContainers += report.statistics.fencedContainers
            total.thawedContainers += report.statistics.thawedContainers
            total.nodeLosses += report.statistics.nodeLosses
            total.terms += report.statistics.terms
            total.crashes += report.statistics.crashes
            total.snapshots += report.statistics.snapshots
            total.reads += report.statistics.reads
        }
        #expect(total.jobs > 5 * count)
        #expect(total.reads > 10 * count)
        #expect(total.terms > count)
        #expect(total.containers > total.jobs)
        #expect(total.fencedContainers > 0)
        #expect(total.thawedContainers > 0)
        #expect(total.nodeLosses > 0)
        #expect(total.crashes > 0)
        #expect(total.snapshots > 0)
    }

    /// A node that one leader declared lost keeps running under the next, whether or not that leader has the entry.
    @Test func `A leader's decision about a node does no harm in the next term`() {
        var options = ClusterSimulation.Options()
        options.profile = .reigns
        var lost = 0
        let count: UInt64 = Seeds.isThorough ? 25 : 6
        for seed in 0..<count {
            let report = ClusterSimulation(seed: seed, options: options, origin: Self.origin).run()
            #expect(report.violations == [], "seed \(seed)")
            lost += report.statistics.nodeLosses
        }
        #expect(lost > count * 2 / 5)
    }

    @Test(arguments: ([(nil, 0..<6), (100, 3..<4)] as [(Int?, Range<UInt64>)]).prefix(Seeds.isThorough ? 2 : 1))
    func `No job runs twice while sites are partitioned and their timeouts change`(agents: Int?, seeds: Range<UInt64>) {
        var options = ClusterSimulation.Options()
        options.profile = .sites
        options.agents = agents
        let reports = seeds.map { ClusterSimulation(seed: $0, options: options, origin: Self.origin).run() }
        for report in reports { #expect(report.violations == [], "seed \(report.seed)") }
        #expect(
            reports.map(\.statistics).contains { $0.sitePartitions > 0 && $0.nodeLosses > 0 && $0.fencedContainers > 0 }
        )
        // A raise waits for all nodes, and a hundred sites are seldom all there in one short run.
        if agents == nil { #expect(reports.contains { $0.statistics.timeoutChanges > 0 }) }
    }

    /// A commit index on disk that was ahead of a torn write.
    @Test(arguments: [(600_270, ClusterProfile.Name.storm, 5)] as [(UInt64, ClusterProfile.Name, Int)])
    func `Seeds that failed once`(seed: UInt64, profile: ClusterProfile.Name, agents: Int) {
        var options = ClusterSimulation.Options()
        options.profile = profile
        options.agents = agents
        #expect(ClusterSimulation(seed: seed, options: options, origin: Self.origin).run().violations == [])
    }

    @Test func `Two processes run a seed alike`() throws {
        let seeds: ClosedRange<UInt64> = 0...(Seeds.isThorough ? 5 : 1)
        let others = try OtherProcess.digests(of: seeds)
        for seed in seeds {
            let digest = ClusterSimulation(seed: seed, origin: Self.origin).run().digest
            #expect(others[seed] == digest, "seed \(seed)")
        }
    }
}

/// What runs in the second process.
struct OtherProcessTests {
    /// A test only in the process that ``ClusterSimulationTests`` starts.
    @Test(.enabled(if: OtherProcess.order != nil, "runs in the second process"))
    func `Writes down digests`() throws {
        let order = try #require(OtherProcess.order)
        let lines = order.seeds.map { seed in
            "\(seed) \(ClusterSimulation(seed: seed, origin: ClusterSimulationTests.origin).run().digest)\n"
        }
        try Data(lines.joined().utf8).write(to: URL(filePath: order.file))
    }
}

/// This program again, told by its environment what to do.
enum OtherProcess {
    private static let key = "GODWIT_SIM_DIGESTS"

    static var order: (seeds: ClosedRange<UInt64>, file: String)? {
        guard let words = ProcessInfo.processInfo.environment[key]?.split(separator: " ", maxSplits: 2),
            words.count == 3, let first = UInt64(words[0]), let last = UInt64(words[1]), first <= last
        else { return nil }
        return (first...last, String(words[2]))
    }

    /// Runs the seeds in another process.
    static func digests(of seeds: ClosedRange<UInt64>) throws -> [UInt64: UInt64] {
        let file = FileManager.default.temporaryDirectory.appending(path: "godwit-digests-\(UUID())")
        defer { try? FileManager.default.removeItem(at: file) }
        let process = Process()
        process.executableURL = URL(filePath: "/proc/self/exe").resolvingSymlinksInPath()
        process.arguments = ["--testing-library", "swift-testing", "--filter", "OtherProcessTests"]
        process.environment = ProcessInfo.processInfo.environment
            .merging([key: "\(seeds.lowerBound) \(seeds.upperBound) \(file.path)"]) { $1 }
        process.standardOutput = FileHandle.nullDevice
        process.standardError = FileHandle.nullDevice
        try process.run()
        process.waitUntilExit()
        var digests: [UInt64: UInt64] = [:]
        for line in try String(contentsOf: file, encoding: .utf8).split(separator: "\n") {
            let words = line.split(separator: " ").compactMap { UInt64($0) }
            if words.count == 2 { digests[words[0]] = words[1] }
        }
        return digests
    }
}
