import JobModel
import ClusterState
import LinuxSystem
import Synchronization
import Testing

@testable import Agent
@testable import AgentTestSupport
@testable import Replication

/// Of a job that is forgotten nothing stays on the disk, whatever went wrong in between.
@Suite(.timeLimit(.minutes(5)))
struct MaintenanceServiceTests {
    private func service(_ bench: Bench) -> MaintenanceService {
        let time = bench.time
        return MaintenanceService(
            replica: bench.replica,
            store: bench.store,
            host: bench.host,
            logger: bench.logger,
            now: { time.now }
        )
    }

    /// A job that has ended, and another one that runs.
    private func ended(_ bench: Bench) async throws -> (ended: JobID, running: JobID) {
        let ended = try await bench.running(Bench.specification("ended"))
        bench.host.end(bench.key(ended), .exited(code: 0))
        try await bench.until(ended, "it completed") { $0.state == .completed }
        await bench.gone(ended)
        let running = try await bench.running(Bench.specification("running"))
        bench.host.plantOutput(of: running)
        return (ended, running)
    }

    @Test(arguments: [true, false])
    func `A worker deletes only the data of jobs that the leader lacks`(hasLeader: Bool) async throws {
        try await ClusterBench.with(["a"]) { bench, agents in
            let worker = try await bench.worker("w", seeds: ["a"])
            let foreign = try await agents[0].submit("foreign", on: agents[0].node)
            let purged = JobID(rawValue: "purgedaaaaaa")
            for job in [foreign, purged] { worker.host.plantOutput(of: job) }
            worker.host.imageHolders.withLock { $0 = [foreign] }
            if !hasLeader { await agents[0].kill() }
            let service = MaintenanceService(
                replica: worker.replica,
                store: worker.store,
                host: worker.host,
                logger: worker.base.logger,
                now: { WallClock.now() }
            )
            await service.runPass()
            #expect(worker.host.forgottenJobs == (hasLeader ? [purged] : []))
            #expect(worker.host.jobsWithImages() == [foreign])
        }
    }

    @Test func `A pass with nothing to forget writes no entry`() async throws {
        let bench = try await Bench.started()
        let before = await bench.replica.lastIndex
        bench.time.advance(.seconds(60))
        await service(bench).runPass()
        #expect(await bench.replica.lastIndex == before)
        await bench.stop()
    }

    @Test func `Only jobs that are known to have ended release their images`() async throws {
        let bench = try await Bench.started()
        let (ended, running) = try await ended(bench)
        let unheardOf = JobID(rawValue: "strangeraaaa")
        for command in [nil, Command.job(.archive)] {
            if let command {
                var limits = await bench.replica.state.limits
                limits.endedJobs = 0
                try await bench.replica.propose(.job(.configure(limits)))
                try await bench.replica.propose(command)
                #expect(await bench.replica.state.job(ended) == nil)
            }
            bench.host.imageHolders.withLock { $0 = [ended, running, unheardOf] }
            await service(bench).runPass(sweeps: false)
            #expect(Set(bench.host.jobsWithImages()) == [running, unheardOf])
        }
        await bench.stop()
    }

    @Test func theOutputOfAJobThatIsForgottenGoesWithIt() async throws {
        let bench = try await Bench.started()
        let (ended, running) = try await ended(bench)
        await service(bench).runPass()
        #expect(bench.host.forgottenJobs == [], "its time is not over")
        bench.time.advance(.seconds(30 * 86400))
        await service(bench).runPass()
        #expect(bench.host.forgottenJobs == [ended])
        #expect(try await bench.host.archivedJobs() == [running])
        await bench.stop()
    }

    @Test(arguments: [nil, [JobID(rawValue: "strangeraaaa")]] as [Set<JobID>?])
    func `Logs stay if their job is unknown, or while that cannot be told`(unknown: Set<JobID>?) async throws {
        let bench = try await Bench.started()
        bench.host.plantOutput(of: JobID(rawValue: "strangeraaaa"))
        var service = service(bench)
        service.unknownJobs = { unknown }
        await service.runPass()
        #expect(bench.host.forgottenJobs == [])
        await bench.stop()
    }

    @Test func leftoversAreDeletedLater() async throws {
        let bench = try await Bench.started()
        let (ended, running) = try await ended(bench)
        let stranger = JobID(rawValue: "strangeraaaa")
        bench.host.plantOutput(of: stranger)
        bench.host.failAlways(.forget, "read-only file system")
        bench.time.advance(.seconds(30 * 86400))
        await service(bench).runPass()
        #expect(await bench.replica.state.job(ended) == nil)
        #expect(bench.log.text.contains("job.forget.failed"))
        #expect(bench.log.text.contains("read-only file system"))
        bench.host.heal(.forget)
        await service(bench).runPass()
        #expect(bench.host.forgottenJobs.sorted() == [ended, stranger])
        #expect(try await bench.host.archivedJobs() == [running])
        await bench.stop()
    }
}
