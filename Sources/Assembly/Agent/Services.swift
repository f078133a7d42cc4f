import AgentConfiguration
import JobModel
import ClusterState
import Jobs
import LinuxSystem
import Logging
import Raft
import Replication
import ServiceLifecycle
import Storage
import Transport

/// Transfers leadership before this agent stops, which avoids an election.
///
/// It stops before the other network services, because the next leader replies through this agent's server.
struct LeadershipService: Service {
    let replica: Replica

    func run() async throws {
        try? await gracefulShutdown()
        await replica.transferLeadership()
    }
}

/// Serves the control plane until the agent stops, then lets open calls finish.
struct ControlServerService: Service {
    let server: RPCServer
    let grace: Duration
    let replica: Replica

    func run() async throws {
        try? await gracefulShutdown()
        await server.shutdown(grace: grace)
        // No replies from other members arrive any more, so the services that stop next must not wait long for them.
        await replica.shortenTimeouts()
    }
}

/// Periodically deletes expired jobs and old history, and writes a final snapshot when the agent stops.
struct MaintenanceService: Service {
    let replica: Replica
    let store: any StateStoring
    let host: any ContainerHost
    let logger: Logger
    let now: @Sendable () -> Timestamp
    /// The maximum number of jobs in the archive.
    var archivedJobs = Int.max
    /// Returns the jobs that have files here but are missing from the state, as after a recovery.
    ///
    /// Their logs are kept. The result is nil until these jobs have been determined.
    var unknownJobs: @Sendable () async -> Set<JobID>? = { [] }
    /// Moves the small logs of ended containers into a database.
    var packLogs: @Sendable () async throws -> Void = {}

    func run() async throws {
        await cancelWhenGracefulShutdown {
            // Wait until startup has finished, and then release the memory that only startup needed.
            try? await Task.sleep(for: .seconds(2))
            ProcessMemory.releaseStartupPages()
            for minute in 0... {
                try? await Task.sleep(for: .seconds(60))
                if Task.isCancelled { return }
                // A sweep for leftover output checks every job, so do it only hourly once 1,000 jobs have been
                // archived.
                let isSmall = await replica.isView ? false : replica.state.lastArchived < 1000
                await runPass(sweeps: isSmall || minute.isMultiple(of: 60))
            }
        }
        await replica.saveShutdownSnapshot()
    }

    /// Deletes expired jobs with their remaining data, and thins the history.
    func runPass(sweeps: Bool = true) async {
        do {
            if await replica.status.isLeader, await mayPrune() {
                let outcome = try await replica.propose(.job(.prune(time: now())))
                for job in outcome.acceptance?.pruned ?? [] { await deleteData(job) }
            }
            await replica.replaceOversizedSnapshot()
            await releaseImages()
            host.abilities.fileRollback?.sweepJournals(at: now()) { await hasEnded($0) }
            try await expire()
            if sweeps { try await sweep() }
            try await store.maintain(now: now())
        } catch {
            logger.warning("maintenance.failed", metadata: ["error": "\(error)"])
        }
        do { try await packLogs() } catch { logger.warning("maintenance.failed", metadata: ["error": "\(error)"]) }
    }

    /// Whether pruning could change anything; proposing a useless log entry would wake an idle cluster.
    private func mayPrune() async -> Bool {
        let state = await replica.state
        guard state.count(of: .live) == 0 else { return true }
        var pruned = state
        _ = pruned.apply(.job(.prune(time: now())))
        return pruned != state
    }

    /// Lets the image cache remove the images of ended jobs.
    private func releaseImages() async {
        let unknown = await unknownJobs()
        let holders = host.jobsWithImages().filter { unknown?.contains($0) != true }
        let state = await replica.state
        let fates = (try? await replica.fates(of: holders)) ?? [:]
        // A full replica that lacks a job may be lagging, whereas a worker has asked the leader.
        let releasesMissing = state.isWorkerView && unknown != nil
        await host.releaseImages(
            of: holders.filter {
                state.job($0).map { $0.state.isFinal && !$0.keepsCheckpoint }
                    ?? (fates[$0] == .ended || releasesMissing && fates[$0] == .missing)
            }
        )
    }

    /// Whether a job has ended; false for a job that this replica does not know yet.
    private func hasEnded(_ job: JobID) async -> Bool {
        (try? await replica.fates(of: [job]))?[job] == .ended
    }

    /// Deletes expired jobs from the archive in small batches, because each write delays writes to the Raft log.
    private func expire() async throws {
        let state = await replica.state
        let oldest = state.lastArchived + 1 - min(state.lastArchived, UInt64(archivedJobs))
        while state.lastArchived > 0, !Task.isCancelled {
            let expiredJobs = try await replica.archive().expired(
                endedBy: now() - state.limits.endedRetention,
                orBelow: oldest,
                limit: 100
            )
            guard !expiredJobs.isEmpty else { return }
            try await store.commit(StateBatch(purgedJobs: expiredJobs))
            for job in expiredJobs { await deleteData(job) }
        }
    }

    /// Deletes leftover output of deleted jobs, which remains if another agent pruned them or a deletion did not
    /// finish.
    private func sweep() async throws {
        guard let unknown = await unknownJobs() else { return }
        // List the output before reading the state, so that a job submitted in between is not mistaken for a deleted
        // one.
        let jobsWithOutput = try await host.archivedJobs().filter { !unknown.contains($0) }
        let fates = try await replica.fates(of: jobsWithOutput)
        let deletedJobs = jobsWithOutput.filter { fates[$0] == .missing }
        // A node with a view has no archive whose expiry would delete the samples.
        if await replica.isView, !deletedJobs.isEmpty { try await store.commit(StateBatch(purgedJobs: deletedJobs)) }
        for job in deletedJobs { await deleteData(job) }
    }

    private func deleteData(_ job: JobID) async {
        do {
            try await host.deleteJobData(job)
            // A full replica deletes a job's samples together with its archived record.
            if await replica.isView { try await store.commit(StateBatch(purgedJobs: [job])) }
        } catch {
            logger.warning("job.forget.failed", metadata: ["job": "\(job)", "error": "\(error)"])
        }
    }
}

/// Sends readiness, watchdog, status and stopping notifications to systemd.
struct NotifierService: Service {
    /// Sends a message to systemd; nil if no service manager is listening.
    private let send: (@Sendable (ServiceNotifier.Message) -> Void)?
    private let watchdogInterval: Duration?
    private let status: @Sendable () async -> String
    /// How often the status line is refreshed.
    private let period: Duration

    init(_ notifier: ServiceNotifier?, logger: Logger, status: @escaping @Sendable () async -> String) {
        let send = notifier.map { notifier in
            { @Sendable (message: ServiceNotifier.Message) in
                do { try notifier.send(message) } catch {
                    logger.warning("service.notify.failed", metadata: ["error": "\(error)"])
                }
            }
        }
        self.init(send, watchdogInterval: notifier?.watchdogInterval, status: status)
    }

    init(
        _ send: (@Sendable (ServiceNotifier.Message) -> Void)?,
        watchdogInterval: Duration? = nil,
        period: Duration = .seconds(5),
        status: @escaping @Sendable () async -> String
    ) {
        self.send = send
        self.watchdogInterval = watchdogInterval
        self.status = status
        self.period = period
    }

    func run() async throws {
        guard let send else {
            try? await gracefulShutdown()
            return
        }
        await cancelWhenGracefulShutdown { await reportStatus() }
        send(.stopping)
    }

    /// Reports to systemd while the agent looks for its cluster, until cancelled.
    ///
    /// It reports readiness after one `period` even without a cluster, because `systemctl start` must not block on
    /// other machines. It does not report earlier, so that in a rolling restart this node can rejoin before the next
    /// node stops.
    func reportWaiting() async {
        send?(.status(await status()))
        try? await Task.sleep(for: period)
        if !Task.isCancelled { await reportStatus() }
    }

    private func reportStatus() async {
        guard let send else { return }
        var lastStatus = await status()
        send(.ready(status: lastStatus))
        while !Task.isCancelled {
            try? await Task.sleep(for: min(period, watchdogInterval ?? period))
            if watchdogInterval != nil { send(.watchdog) }
            let now = await status()
            guard now != lastStatus, !Task.isCancelled else { continue }
            send(.status(now))
            lastStatus = now
        }
    }
}

extension ReplicaStatus {
    /// The text that completes the status "waits for ..."; nil once the agent has joined and knows a leader.
    func waitDescription(from seeds: [PeerAddress]) -> String? {
        if membership.isEmpty {
            return "the cluster to let it join, through \(seeds.map { $0.text() }.joined(separator: " or "))"
        }
        return leader == nil ? "a quorum of the cluster's voters to answer" : nil
    }
}
