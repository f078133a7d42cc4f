import ClusterState
import Containers
import JobModel
import LinuxSystem
import Replication
import Synchronization
import Testing

@testable import AgentTestSupport
@testable import Jobs

@Suite(.timeLimit(.minutes(5)))
struct NodeFaultTests {
    @Test func aHungMountCostsNoRetryAndHeals() async throws {
        let hangs = Mutex(true)
        let monitor = MountMonitor { path in
            path == "/nfs/a" && hangs.withLock { $0 } ? .unresponsive(place: "/nfs") : .present
        }
        let bench = try await Bench.started { $0.mounts = monitor }
        let job = Bench.specification { job in
            job.mounts = [.init(source: "/nfs/a", target: "/a", isReadOnly: true)]
            job.checkpoint.recovery = .fail
        }
        let id = try await bench.submit(job)
        try await bench.until(id, "it is handed back") { $0.waitReason?.code == .mountUnavailable }
        #expect(monitor.labels == MountKey.labels(for: [.path("/nfs")]))
        #expect(monitor.problems(on: Bench.node).map(\.reason.code) == [.mountUnavailable])
        _ = try await bench.running(Bench.specification("other"))
        hangs.withLock { $0 = false }
        try await Bench.wait {
            await bench.advance(1)
            return try await bench.job(id).state == .running && !monitor.hasFaults
        }
        #expect(try await bench.job(id).attempts.retriesUsed == 0)
        await bench.stop()
    }

    @Test(arguments: [Duration.zero, .seconds(3600)]) func aLimitOfTheKernelCostsNoRetry(pause: Duration) async throws {
        let monitor = KernelLimitMonitor(pause: pause)
        let bench = try await Bench.started { $0.kernelLimits = monitor }
        bench.host.fail(.start, with: ContainerError(.kernelLimit, "No more keyrings.", remedy: ""))
        let id = try await bench.submit()
        let record = try await bench.until(id, "it is handed back") { $0.waitReason?.code == .kernelLimit }
        #expect(record.message.contains("No more keyrings"))
        #expect(monitor.labels.isEmpty == (pause == .zero))
        #expect(monitor.problems(on: Bench.node).isEmpty == (pause == .zero))
        try await Bench.wait {
            await bench.advance(1)
            return try await bench.job(id).state == (pause == .zero ? .running : .queued)
        }
        #expect(try await bench.job(id).attempts.retriesUsed == 0)
        await bench.stop()
    }

    @Test func aJobWaitsForTheAutomountOfItsWorkingDirectory() async throws {
        let fails = Mutex(true)
        let monitor = MountMonitor { path in
            path == "/home/ada/run" && fails.withLock { $0 } ? .automountFailed(place: "/home/ada") : .present
        }
        let bench = try await Bench.started { $0.mounts = monitor }
        let job = Bench.specification { job in
            job.mounts = [.init(source: "/home", target: "/a", isReadOnly: true)]
            job.workingDirectory = "/a/ada/run"
        }
        let id = try await bench.submit(job)
        try await bench.until(id, "it is handed back") { $0.waitReason?.code == .mountMissing }
        #expect(monitor.labels == MountKey.labels(for: [.path("/home/ada")]))
        fails.withLock { $0 = false }
        try await Bench.wait {
            await bench.advance(1)
            return try await bench.job(id).state == .running && !monitor.hasFaults
        }
        #expect(try await bench.job(id).attempts.retriesUsed == 0)
        await bench.stop()
    }

    @Test func aJobWithoutALimitKeepsOutOfReservedMemory() async throws {
        let bench = try await Bench.started { $0.physicalMemory = .gibibytes(20) }
        let id = try await bench.running()
        _ = try await bench.running(Bench.specification("other") { $0.resources.memory = .gibibytes(3) })
        try await Bench.wait {
            await bench.advance(1)
            return bench.host.container(bench.key(id))?.memoryLimit == .gibibytes(16)
        }
        #expect(NodeController.memoryShare(of: .gibibytes(20), reserved: .gibibytes(20)) == .gibibytes(5))
        await bench.stop()
    }

    @Test func onlyAJobThatTwoCrashesNameIsHeld() async throws {
        let path = "/tmp/godwit-crashes-\(UInt64.random(in: 0 ... .max))"
        defer { try? FileSystem.removeAll(path) }
        try FileSystem.replace(path, with: "\n\njob1aaaaaaaa\njob2aaaaaaaa\njob1aaaaaaaa\n")
        let bench = try await Bench.started { $0.crashes = CrashLog(path: path) }
        let guilty = try await bench.running()
        let other = try await bench.running(Bench.specification("other"))
        try await bench.restart()
        #expect(try await bench.job(guilty).state == .queued)
        #expect(bench.host.container(bench.key(guilty)) == nil)
        #expect(await bench.replica.state.crashProblems.map(\.reason.job) == [guilty])
        #expect(try await bench.job(other).state == .running)
        #expect(CrashLog(path: path).isEmpty)
        await bench.stop()
    }

    @Test func aDiskIsFullBelowItsReserve() {
        let reserve = DiskUse(bytes: 2 << 30, files: 0)
        let disk = StateDisk(folder: "/state", reserve: reserve, available: { _ in .gibibytes(1) })
        #expect(disk.problem()?.contains("is full") == true)
    }

    @Test func aLackOfInodesIsNamed() {
        let disk = StateDisk(folder: "/state", available: { _ in .gibibytes(1) }, freeInodes: { _ in 3 })
        #expect(disk.problem()?.contains("out of inodes (3 free") == true)
    }
}
