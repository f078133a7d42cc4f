import ClusterState
import Control
import DeliveryRules
import JobModel
import LinuxSystem
import Raft
import Replication
import ServiceLifecycle
import SubsystemCore

/// Follows the git branches of services and functions while this agent is the leader.
///
/// All progress is in the replicated state, so a new leader continues with a listing. Each user has one loop, which
/// bounds the number of `git` processes, and keeps a slow server from delaying other users.
actor DeliveryService: Service, ImageDelivery {
    /// What this leader knows about one branch.
    struct Report {
        fileprivate var revision: Int?
        /// When the last listing began, or the last pass failed.
        fileprivate var attempted: ContinuousClock.Instant?
        fileprivate var hasEvent = false
        var lastListing: Timestamp?
        /// Why the last pass failed.
        var error: String?
    }

    private struct Slot {
        let loop: WakeableLoop
        let task: Task<Void, Never>
    }

    /// The shortest time between two listings of a branch, however many events arrive.
    private static let eventSpacing = Duration.seconds(1)
    /// The longest wait after a failure, and between two looks at a build whose end has not led to a delivery.
    private static let retryDelay = Duration.seconds(10)

    private let builds: DeliveryBuilds
    private let replica: Replica
    private let hub: ChangeHub
    private let now: @Sendable () -> Timestamp
    private var slots: [UserID: Slot] = [:]
    private var reports: [JobID: Report] = [:]
    private var term: Term?

    init(_ builds: DeliveryBuilds, replica: Replica, hub: ChangeHub, now: @escaping @Sendable () -> Timestamp) {
        self.builds = builds
        self.replica = replica
        self.hub = hub
        self.now = now
    }

    nonisolated func run() async throws {
        let reconciling = WakeableLoop()
        await cancelWhenGracefulShutdown { [self] in
            async let loop: Void = reconciling.run {
                await self.reconcile()
                return nil
            }
            await hub.follow("delivery", changed: { if await self.isAffected(by: $0) { reconciling.wake() } }) {
                if await self.isAffected(by: []) { reconciling.wake() }
                try? await self.replica.idleBackoff.wait(.milliseconds(500), wakingOn: .cluster)
            }
            await loop
        }
        await stopLoops(except: [])
    }

    /// Nil unless this agent is the leader.
    func report(of parent: JobID) -> Report? { reports[parent] }

    nonisolated func settings(of parent: JobRecord) -> DeliverySettings? { parent.delivery?.settings }

    nonisolated func withImage(
        _ file: JobSpecification,
        replacing existing: JobRecord?,
        in state: ClusterState
    ) -> JobSpecification {
        state.withDeliveredImage(file, replacing: existing)
    }

    nonisolated func check(
        _ file: JobSpecification,
        replacing existing: JobRecord?,
        of owner: UserID,
        allowsInfeasible: Bool
    ) async throws -> [String] {
        try await builds.check(file, replacing: existing, of: owner, allowsInfeasible: allowsInfeasible)
    }

    func requestListing(_ parent: JobRecord) {
        reports[parent.id]?.hasEvent = true
        slots[parent.submitter]?.loop.wake()
    }

    private func isAffected(by changed: [JobID]) async -> Bool {
        guard await replica.leadingTerm == term else { return true }
        guard term != nil, !changed.isEmpty else { return false }
        let state = await replica.state
        return changed.contains { id in
            let job = state.job(id)
            return job?.delivery?.revision != reports[id]?.revision
                || !slots.isEmpty && job?.specification.build != nil && job?.state.isFinal == true
        }
    }

    private func reconcile() async {
        let leadingTerm = await replica.leadingTerm
        let parents = leadingTerm == nil ? [] : await replica.state.deliveries
        let owners = Set(parents.map(\.submitter))
        stopLoops(except: leadingTerm == term ? owners : [])
        let known = leadingTerm == term ? reports : [:]
        reports = Dictionary(uniqueKeysWithValues: parents.map { ($0.id, known[$0.id] ?? Report()) })
        term = leadingTerm
        guard let leadingTerm else { return }
        for owner in owners {
            slots[owner]?.loop.wake()
            guard slots[owner] == nil else { continue }
            let loop = WakeableLoop()
            let task = Task(name: "delivery") { await loop.run { await self.pass(for: owner, in: leadingTerm) } }
            slots[owner] = Slot(loop: loop, task: task)
        }
    }

    private func stopLoops(except kept: Set<UserID>) {
        for owner in Set(slots.keys).subtracting(kept) { slots.removeValue(forKey: owner)?.task.cancel() }
    }

    /// Advances each of a user's deliveries, and returns the time until the next is due.
    private func pass(for owner: UserID, in term: Term) async -> Duration? {
        var due: [ContinuousClock.Instant] = []
        for id in await replica.state.deliveries.filter({ $0.submitter == owner }).map(\.id) {
            guard !Task.isCancelled, let parent = await replica.state.job(id), let status = parent.delivery else {
                continue
            }
            if reports[id]?.revision != status.revision {
                // The branch may be another one now, or have moved during a build.
                reports[id]?.revision = status.revision
                reports[id]?.hasEvent = true
            }
            var problem: String?
            do {
                if parent.blockers.lock == nil, try await !advance(parent, status, in: term) {
                    problem = reports[id]?.error
                }
            } catch let refusal as Refusal where refusal.code == .stale {
            } catch {
                guard !Task.isCancelled else { return nil }
                problem = String("\(error)".prefix(600))
                // The next attempt waits, even if this one has failed before its listing.
                reports[id]?.attempted = .now
            }
            reports[id]?.error = problem
            // Nothing announces the end of a lock or scan, or a new image rule.
            if parent.blockers.lock != nil || status.build?.phase ?? .delivered != .delivered {
                due.append(.now + Self.retryDelay)
            }
            if parent.blockers.lock == nil, status.build?.phase != .running, let next = nextListing(of: id, status) {
                due.append(next)
            }
        }
        return due.min().map { max(.milliseconds(50), ContinuousClock.now.duration(to: $0)) }
    }

    private func nextListing(of id: JobID, _ status: DeliveryStatus) -> ContinuousClock.Instant? {
        guard let report = reports[id] else { return nil }
        let interval = report.error == nil ? status.settings.interval : min(status.settings.interval, Self.retryDelay)
        return report.attempted.map { $0 + (report.hasEvent ? Self.eventSpacing : interval) } ?? .now
    }

    /// Delivers or fails a build that has ended, or lists the branch and builds a new commit.
    ///
    /// - Returns: false if nothing was due.
    private func advance(_ parent: JobRecord, _ status: DeliveryStatus, in term: Term) async throws -> Bool {
        if let build = status.build, build.phase != .delivered {
            let job = try await replica.job(build.job)
            var state = await replica.state
            let time = now()
            if var outcome = state.outcomeOfBuild(for: parent, job: job, at: time) {
                // An image that cannot be rolled out must not keep later commits from being built.
                let refusal = state.apply(Command(outcome)).refusal
                if let reason = refusal?.message {
                    outcome = .failBuild(parent: parent.id, revision: status.revision, reason: reason, time: time)
                }
                if refusal == nil || build.phase == .running {
                    try await propose(outcome, term)
                    return true
                }
            }
        }
        guard status.build?.phase != .running, let due = nextListing(of: parent.id, status), due <= .now else {
            return false
        }
        reports[parent.id]?.hasEvent = false
        reports[parent.id]?.attempted = .now
        let base = await replica.state.deliveryBase(of: parent).specification
        let commit = try await builds.head(of: status.settings, for: base, of: parent.submitter)
        reports[parent.id]?.lastListing = now()
        guard status.needsBuild(of: commit) else { return true }
        let build = try await builds.submission(of: status.settings, at: commit, for: base, of: parent.submitter)
        try await propose(.beginBuild(parent: parent.id, revision: status.revision, commit: commit, build: build), term)
        return true
    }

    private func propose(_ command: DeliveryCommand, _ term: Term) async throws {
        if let refusal = try await replica.propose(Command(command), in: term).refusal { throw refusal }
    }
}
