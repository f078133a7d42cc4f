import ClusterState
import Containers
import Glibc
import JobModel
import LinuxSystem
import ResourceSamples
import Testing

@testable import AgentTestSupport
@testable import Jobs
@testable import Replication

@Suite(.timeLimit(.minutes(5)))
struct MeasuringTests {
    @Test func aHungFileDelaysNeitherOtherJobsNorItsOwnEnd() async throws {
        let mount = try SimulatedContainerHost.hungMount.get()
        defer { mount.signal() }
        let bench = try await Bench.started()
        func start(_ name: String) async throws -> JobID {
            try await bench.running(
                Bench.specification {
                    $0.name = name
                    $0.extraKeys["progress.file"] = ExtraKey("/\(name)", version: 11, isPrivate: false)
                }
            )
        }
        let hung = try await start("hung")
        let other = try await start("other")
        try await Bench.wait {
            await bench.advance(1)
            return await bench.replica.state.job(other)?.progress.reported?.fraction == 0.75
        }
        bench.host.end(bench.key(hung), .exited(code: 0))
        let record = try await bench.until(hung, "it completed") { $0.state == .completed }
        #expect(record.progress.reported == nil)
        #expect(record.resources.peakUsage?.memory == .mebibytes(100))
        await bench.stop()
    }

    private func sample(at second: Double, memory: Int64 = 0, cache: Int64 = 0, peak: Int64 = 0) -> CgroupSample {
        var sample = CgroupSample(time: Timestamp(seconds: second), cpuTime: .seconds(second))
        sample.memory = .bytes(memory)
        sample.memoryCache = .bytes(cache)
        sample.memoryPeak = .bytes(peak)
        return sample
    }

    @Test func thePeakHasShortSpikesButNoFileCache() {
        var status = ContainerStatus(
            key: ContainerKey(job: JobID(rawValue: "a"), incarnation: .init(rawValue: 1)),
            allocation: 1
        )
        status.addSample(sample(at: 0, memory: 900, cache: 850, peak: 900))
        status.addSample(sample(at: 1, memory: 40, peak: 900))
        status.addSample(sample(at: 2, memory: 40, peak: 900))
        #expect(status.peak.memory == .bytes(50))
        status.addSample(sample(at: 3, memory: 40, peak: 1000))
        #expect(status.peak.memory == .bytes(1000))
    }

    @Test(arguments: [false, true])
    func lackOfCPUIsNotIdleness(hasSpareCPU: Bool) {
        var later = sample(at: 10)
        later.cpuTime = .seconds(2)
        var meter = IdleMeter()
        meter.add(later, after: sample(at: 0), available: hasSpareCPU ? 2 : 0.2)
        #expect(meter.idleness?.fraction == (hasSpareCPU ? 0.8 : 0))
    }

    @Test(arguments: [false, true])
    func parallelismIsKnownOnlyWithSpareCPU(hasSpareCPU: Bool) {
        var peak = PeakUsage()
        peak.addCPU(of: sample(at: 1), after: sample(at: 0), available: hasSpareCPU ? 2 : 1)
        #expect(peak.vcpus == 1)
        #expect((peak.parallelism != nil) == hasSpareCPU)
    }

    @Test(arguments: [false, true])
    func `Without PSI, runnable threads tell a starved job from one that waits for a disk`(isStarved: Bool) throws {
        var meter = RunQueueMeter()
        for second in 0..<20 {
            meter.add(usage: 0.2, allocation: 1, spare: 0) { isStarved || second.isMultiple(of: 5) ? 1 : 0 }
        }
        let pressure = try #require(meter.pressure)
        #expect(abs(pressure - (isStarved ? 0.8 : 0)) < 0.1)
        var later = sample(at: 10)
        later.cpuTime = .seconds(2)
        var idleMeter = IdleMeter()
        idleMeter.add(later, after: sample(at: 0), available: 1, pressure: pressure)
        #expect(idleMeter.idleness?.fraction == (isStarved ? 0 : 0.8))
        meter.add(usage: 0.2, allocation: 1, spare: 1) { 1 }
        #expect(meter.pressure == nil)
    }

    @Test(arguments: [false, true])
    func onlyABusyProcessIsRunnable(isBusy: Bool) async throws {
        let command = ProgramCommand("/bin/sh", ["-c", isBusy ? "while :; do :; done" : "exec sleep 300"])
        let process = try ProcessRunner.spawn(command)
        defer {
            kill(process, SIGKILL)
            waitpid(process, nil, 0)
        }
        try await Bench.wait { RunQueueMeter.runnableThreads(of: [process]) == (isBusy ? 1 : 0) }
    }
}
