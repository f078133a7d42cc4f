import JobModel
import ClusterState
import Storage
import Testing

@testable import AgentTestSupport
@testable import Jobs
@testable import Replication
@testable import Telemetry

/// Changes of the CPU and memory limits of a running job.
extension NodeControllerTests {
    @Test func resizingIsNothingButAWriteToTheCgroup() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(Bench.specification { $0.resources.cpus = 2 })
        await bench.quiet()
        bench.host.forgetJournal()
        try await bench.propose(
            .job(.requestResize(Resize(job: id, allocation: .pin(0.5), by: Bench.user, time: bench.time.now)))
        )
        _ = await bench.controller.applyNow(id)
        #expect(bench.host.container(bench.key(id))?.weight == 0.5)
        #expect(bench.host.journal == ["setAllocation \(bench.key(id)) 0.50"])
        #expect(try await bench.job(id).resources.allocation == 0.5)

        // A pass of the policy does not take it back.
        await bench.advance(3)
        #expect(bench.host.container(bench.key(id))?.weight == 0.5)

        bench.host.forgetJournal()
        try await bench.propose(
            .job(.requestResize(Resize(job: id, allocation: .release, by: Bench.user, time: bench.time.now)))
        )
        _ = await bench.controller.applyNow(id)
        let weight = try #require(bench.host.container(bench.key(id))?.weight)
        #expect(weight > 0.5, "the only job of the node gets what the node has")
        #expect(bench.host.journal.allSatisfy { $0.hasPrefix("setAllocation") })
        await bench.stop()
    }

    @Test func limitsAreWrittenAtOnceAndKept() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(Bench.specification { $0.resources.memory = .gibibytes(1) })
        await bench.quiet()
        try await bench.propose(
            .job(
                .requestResize(
                    Resize(job: id, cpuLimit: .limit(0.75), memory: .gibibytes(2), by: Bench.user, time: bench.time.now)
                )
            )
        )
        _ = await bench.controller.applyNow(id)
        #expect(bench.host.container(bench.key(id))?.quota == 0.75)
        #expect(bench.host.container(bench.key(id))?.memoryLimit == .gibibytes(2))
        // The promise to the job grows with its limit.
        #expect(await bench.controller.runners[id]?.claim?.memory == .gibibytes(2))
        try await bench.restart()
        #expect(bench.host.container(bench.key(id))?.quota == 0.75)
        await bench.stop()
    }

    @Test func `A limit that cannot be written is reported`() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running()
        await bench.quiet()
        bench.host.failAlways(.setCPULimit, "cpu.max: permission denied")
        try await bench.propose(
            .job(.requestResize(Resize(job: id, cpuLimit: .limit(0.75), by: Bench.user, time: bench.time.now)))
        )
        try await bench.untilTold(id, .warned)
        #expect(
            try await bench.sentences(id, .warned).first
                == "A new limit could not be written to its cgroup: cpu.max: permission denied"
        )
        #expect(try await bench.job(id).state == .running)
        await bench.stop()
    }

    /// A limit that stayed in the books would end the job at its next start.
    @Test(arguments: [ByteCount.gibibytes(1), nil])
    func `A memory limit below the job's usage is reverted`(before: ByteCount?) async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(Bench.specification { $0.resources.memory = before })
        await bench.quiet()
        bench.host.failAlways(.setMemoryLimit, "more is in use")
        for _ in 1...2 {
            let resize = Resize(job: id, memory: .mebibytes(50), by: Bench.user, time: bench.time.now)
            try await bench.propose(.job(.requestResize(resize)))
            _ = await bench.controller.applyNow(id)
            try await bench.until(id, "it has the limit from before") { $0.memoryLimit == before }
        }
        #expect(bench.host.container(bench.key(id))?.memoryLimit == before)
        #expect(try await bench.job(id).state == .running)
        let kept = before == nil ? "It still has no memory limit" : "It keeps its memory limit of 1 GiB"
        #expect(try await bench.sentences(id, .warned).last == "\(kept): more is in use.")
        await bench.stop()
    }

    @Test func `A memory limit is reverted even if the CPU limit fails too`() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(Bench.specification { $0.resources.memory = .gibibytes(1) })
        await bench.quiet()
        bench.host.failAlways(.setCPULimit, "the parent has less")
        var resize = Resize(job: id, by: Bench.user, time: bench.time.now)
        resize.cpuLimit = .limit(1.5)
        try await bench.propose(.job(.requestResize(resize)))
        _ = await bench.controller.applyNow(id)
        bench.host.failAlways(.setMemoryLimit, "more is in use")
        try await bench.propose(
            .job(.requestResize(Resize(job: id, memory: .mebibytes(50), by: Bench.user, time: bench.time.now)))
        )
        _ = await bench.controller.applyNow(id)
        try await bench.until(id, "it has the limit from before") { $0.memoryLimit == .gibibytes(1) }
        await bench.stop()
    }

    @Test func aRestoredJobThatDoesNotFitIntoItsNewLimitKeepsTheOneOfItsFile() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(Bench.specification { $0.resources.memory = .gibibytes(1) })
        try await bench.checkpoint(id, stops: true)
        try await bench.propose(
            .job(.requestResize(Resize(job: id, memory: .mebibytes(50), by: Bench.user, time: bench.time.now)))
        )
        bench.host.fail(.setMemoryLimit, "more is in use")
        try await bench.propose(
            .checkpoint(.requestRestore(job: id, generation: nil, by: Bench.user, time: bench.time.now))
        )
        try await bench.until(id, "it runs with its own limit") {
            $0.state == .running && $0.memoryLimit == .gibibytes(1)
        }
        await bench.stop()
    }
}
