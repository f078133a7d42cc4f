import JobModel
import ClusterState
import struct Containers.ContainerAlarm
import struct Containers.PreparedImage
import ResourceSamples
import Testing

@testable import AgentTestSupport
@testable import Jobs

/// A host without checkpoints, migration and network runs jobs, and says why it refuses the rest.
@Suite(.timeLimit(.minutes(5)))
struct HostAbilityTests {
    @Test func `A checkpoint is refused with the reason, and the job runs to its end`() async throws {
        let bench = Bench()
        try await bench.start(host: BareHost(bench.host))
        let id = try await bench.running()
        try await bench.propose(
            .checkpoint(.requestCheckpoint(job: id, stops: true, by: Bench.user, time: bench.time.now))
        )
        try await bench.until(id, "the request is answered") { $0.state == .running && $0.request == nil }
        #expect(
            try await bench.sentences(id, .warned)
                == ["Checkpoint 1 failed: this node's container runtime does not support checkpoints"]
        )
        bench.host.end(bench.key(id), .exited(code: 0))
        try await bench.until(id, "it completed") { $0.state == .completed }
        await bench.stop()
    }

    @Test func `A job that cannot be restored here keeps its checkpoint`() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running()
        try await bench.checkpoint(id, stops: true)
        await bench.gone(id)
        await bench.stop()
        try await bench.start(host: BareHost(bench.host))
        try await bench.propose(
            .checkpoint(.requestRestore(job: id, generation: nil, by: Bench.user, time: bench.time.now))
        )
        let record = try await bench.until(id, "it waits") { $0.checkpoints.restoreRetry != nil }
        #expect(record.checkpoints.restoreRetry?.reason.contains("does not support checkpoints") == true)
        #expect(record.checkpoints.catalog.map(\.state) == [.complete])
        await bench.stop()
    }
}

/// A host with only what every host can do.
struct BareHost: ContainerHost {
    private let base: any ContainerHost
    let abilities = HostAbilities()

    init(_ base: any ContainerHost) { self.base = base }

    func adopt() async throws -> [FoundContainer] { try await base.adopt() }
    func firstMissingPath(of paths: [String]) async -> String? { await base.firstMissingPath(of: paths) }
    func image(for plan: ContainerPlan) async throws -> PreparedImage? { try await base.image(for: plan) }
    func fetchInputs(for plan: ContainerPlan) async throws -> ContainerInputs { try await base.fetchInputs(for: plan) }
    func start(_ plan: ContainerPlan) async throws { try await base.start(plan) }
    func exit(of key: ContainerKey) async -> ContainerExit { await base.exit(of: key) }
    func stop(_ key: ContainerKey, grace: Duration) async throws { try await base.stop(key, grace: grace) }
    func storeOutput(
        of key: ContainerKey,
        for job: JobRecord,
        hasFinished: Bool,
        under securityContext: SecurityContext?
    ) async -> OutputReport {
        await base.storeOutput(of: key, for: job, hasFinished: hasFinished, under: securityContext)
    }
    func remove(_ key: ContainerKey) async throws { try await base.remove(key) }
    func deleteJobData(_ job: JobID) async throws { try await base.deleteJobData(job) }
    func jobsWithImages() -> [JobID] { base.jobsWithImages() }
    func releaseImages(of jobs: [JobID]) async { await base.releaseImages(of: jobs) }
    func archivedJobs() async throws -> [JobID] { try await base.archivedJobs() }
    func sample(_ key: ContainerKey) -> CgroupSample? { base.sample(key) }
    func setAllocation(_ allocation: VCPUCount, of key: ContainerKey) throws {
        try base.setAllocation(allocation, of: key)
    }
    func setCPULimit(_ limit: VCPUCount?, of key: ContainerKey) throws { try base.setCPULimit(limit, of: key) }
    func setMemoryLimit(_ limit: ByteCount?, of key: ContainerKey) throws { try base.setMemoryLimit(limit, of: key) }
    func setAlarm(_ alarm: ContainerAlarm?, of key: ContainerKey) throws { try base.setAlarm(alarm, of: key) }
    func setPaused(_ isPaused: Bool, of key: ContainerKey) async throws { try await base.setPaused(isPaused, of: key) }
    func isPaused(_ key: ContainerKey) -> Bool { base.isPaused(key) }
    func freezeForLease(_ key: ContainerKey) throws { try base.freezeForLease(key) }
    func frozenForLease() -> [ContainerKey] { base.frozenForLease() }
    func thawAfterLease(_ key: ContainerKey) throws { try base.thawAfterLease(key) }
}
