import ClusterState
import JobModel
import Jobs
import LinuxSystem
import ResourceSamples
import Synchronization

import struct Containers.BufferedFrames
import struct Containers.ContainerAlarm
import struct Containers.PreparedImage

/// The containers of a hollow worker: each is a timer for as many seconds as the last word of its command says.
///
/// Every start, freeze, thaw and end is printed as `NANOSECONDS NODE EVENT JOB INCARNATION NAME`.
final class TimerHost: NetworkHost {
    private struct Container {
        var name: String
        var isFenced: Bool
        var timer: Task<ContainerExit, Never>
        var startedAt = ContinuousClock.now
        var isFrozen = false
        var hasEnded = false
    }

    var abilities: HostAbilities {
        var abilities = HostAbilities()
        abilities.network = self
        return abilities
    }

    /// The vCPUs that a container seems to use, so that its CPU time is reported as a real job's is.
    private static let usage = 0.5

    private let node: NodeID
    private let containers = Mutex<[ContainerKey: Container]>([:])

    init(node: NodeID) { self.node = node }

    private func record(_ event: String, _ key: ContainerKey, _ container: Container) {
        say("\(MonotonicClock.nanoseconds()) \(node) \(event) \(key.job) \(key.incarnation) \(container.name)\n")
    }

    func start(_ plan: ContainerPlan) {
        let key = plan.key
        let seconds = plan.specification.command.last.flatMap { Double($0) } ?? 0
        containers.withLock { containers in
            let timer = Task(name: "hollow.container") { await self.run(key, for: .seconds(seconds)) }
            let container = Container(name: "\(plan.specification.name)", isFenced: plan.isFenced, timer: timer)
            containers[key] = container
            record("start", key, container)
        }
    }

    private func run(_ key: ContainerKey, for duration: Duration) async -> ContainerExit {
        try? await Task.sleep(for: duration)
        while !Task.isCancelled, containers.withLock({ $0[key]?.isFrozen == true }) {
            try? await Task.sleep(for: .seconds(1))
        }
        containers.withLock { containers in
            containers[key]?.hasEnded = true
            if let container = containers[key] { record("end", key, container) }
        }
        return Task.isCancelled ? .signalled(number: 9, isOutOfMemory: false) : .exited(code: 0)
    }

    func exit(of key: ContainerKey) async -> ContainerExit {
        await containers.withLock { $0[key]?.timer }?.value ?? .lost
    }

    func stop(_ key: ContainerKey, grace: Duration) async {
        containers.withLock { $0[key]?.timer }?.cancel()
        _ = await exit(of: key)
    }

    func remove(_ key: ContainerKey) async {
        await stop(key, grace: .zero)
        containers.withLock { $0[key] = nil }
    }

    func sample(_ key: ContainerKey) -> CgroupSample? {
        containers.withLock { $0[key]?.startedAt }.map {
            CgroupSample(time: WallClock.now(), cpuTime: $0.duration(to: .now) * Self.usage, memory: .mebibytes(1))
        }
    }

    // MARK: The lease

    /// Does what the shims of a real node do when its lease has expired.
    func freezeAll() {
        for key in containers.withLock({ $0.filter(\.value.isFenced).keys }) { freezeForLease(key) }
    }

    func freezeForLease(_ key: ContainerKey) { setFrozen(true, key) }
    func thawAfterLease(_ key: ContainerKey) { setFrozen(false, key) }
    func frozenForLease() -> [ContainerKey] { containers.withLock { $0.filter(\.value.isFrozen).keys.sorted() } }

    private func setFrozen(_ isFrozen: Bool, _ key: ContainerKey) {
        containers.withLock { containers in
            guard let container = containers[key], !container.hasEnded, container.isFrozen != isFrozen else { return }
            containers[key]?.isFrozen = isFrozen
            record(isFrozen ? "freeze" : "thaw", key, container)
        }
    }

    // MARK: Files, limits and networks, which a timer does not have

    func adopt() -> [FoundContainer] { [] }
    func firstMissingPath(of paths: [String]) -> String? { nil }
    func image(for plan: ContainerPlan) -> PreparedImage? { nil }
    func fetchInputs(for plan: ContainerPlan) -> ContainerInputs { ([], plan.specification.environment) }
    func storeOutput(
        of key: ContainerKey,
        for job: JobRecord,
        hasFinished: Bool,
        under: SecurityContext?
    ) -> OutputReport { .init() }
    func deleteJobData(_ job: JobID) {}
    func jobsWithImages() -> [JobID] { [] }
    func releaseImages(of jobs: [JobID]) {}
    func archivedJobs() -> [JobID] { [] }
    func setAllocation(_ allocation: VCPUCount, of key: ContainerKey) {}
    func setCPULimit(_ limit: VCPUCount?, of key: ContainerKey) {}
    func setMemoryLimit(_ limit: ByteCount?, of key: ContainerKey) {}
    func setAlarm(_ alarm: ContainerAlarm?, of key: ContainerKey) {}
    func setPaused(_ isPaused: Bool, of key: ContainerKey) {}
    func isPaused(_ key: ContainerKey) -> Bool { false }
    func containerAddresses() -> Set<IPv4Address> { [] }
    func lockNetwork(_ key: ContainerKey) {}
    func handOverNetwork(_ key: ContainerKey) -> BufferedFrames { BufferedFrames() }
    func forgetTranslations(_ key: ContainerKey) async {}
    func dropOutgoingFrames(_ key: ContainerKey) {}
    func inject(_ held: BufferedFrames, into key: ContainerKey) {}
    func announce(_ key: ContainerKey) {}
    func unlockNetwork(_ key: ContainerKey) {}
}
