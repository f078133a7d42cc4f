import LinuxSystem
package import SubsystemCore
package import JobModel
package import ClusterState
package import Replication
import ServiceLifecycle

extension Subsystem {
    /// Sends webhooks and mails when jobs end.
    package static func notifications(_ service: NotificationService) -> Subsystem {
        Subsystem("notifications", services: [service])
    }
}

/// On the leader, sends pending notifications and retries those that fail.
package actor NotificationService: Service {
    private enum Stage {
        case sending
        case waiting(attempts: Int, until: ContinuousClock.Instant)
        /// Delivery is over, and this command records the outcome.
        case finished(Command)
    }

    /// The most notifications in flight, in total and per user, and the most jobs in one pass.
    ///
    /// The limit per user keeps one user's unresponsive server from delaying the others.
    private static let limits = (sending: 32, ofUser: 8, jobs: 10_000)
    /// The age at which an undelivered notification is dropped, so that its job can be archived.
    private static let ageLimit = Duration.seconds(6 * 3600)

    private let replica: Replica
    private let notifier: Notifier
    private let retryDelays: [Duration]
    private let decryptedSpecification: @Sendable (JobRecord) async throws -> JobSpecification
    private let now: @Sendable () -> Timestamp
    private var stages: [JobNotification: Stage] = [:]
    /// The owner of each notification in flight.
    private var inFlightOwners: [JobNotification: UserID] = [:]

    /// A notification is retried after each of the given delays, and is dropped when the last retry fails.
    package init(
        replica: Replica,
        notifier: Notifier,
        retryDelays: [Duration] = [2, 10, 60, 300, 900, 3600].map { .seconds($0) },
        decryptedSpecification: @escaping @Sendable (JobRecord) async throws -> JobSpecification = { $0.specification },
        now: @escaping @Sendable () -> Timestamp
    ) {
        self.decryptedSpecification = decryptedSpecification
        self.replica = replica
        self.notifier = notifier
        self.retryDelays = retryDelays
        self.now = now
    }

    package nonisolated func run() async throws {
        await cancelWhenGracefulShutdown { [self] in
            await withDiscardingTaskGroup { group in
                while !Task.isCancelled {
                    for (job, notification, attempts) in await takeDueNotifications() {
                        group.addTask(name: "notification.send") {
                            await self.send(notification, of: job, after: attempts)
                        }
                    }
                    // Poll rarely if notifications are disabled, because the only work is then to record them as
                    // refused.
                    try? await Ticker.wait(.seconds(notifier.isInUse ? 0.5 : 10))
                }
            }
        }
    }

    /// Returns the notifications that are due, and marks them as in flight.
    private func takeDueNotifications() async -> [(job: JobRecord, notification: JobNotification, attempts: Int)] {
        guard await replica.state.count(of: .withPendingNotifications) > 0 || !stages.isEmpty else { return [] }
        // Record outcomes even after losing leadership, or the new leader would send the notifications again. Errors
        // are ignored, because `send` has logged the first one and each pass retries.
        for case .finished(let command) in stages.values { _ = try? await replica.propose(command) }
        // Outcomes that the previous leader recorded may not be applied here yet.
        let isLeader = await replica.isUpToDate()
        let state = await replica.state
        stages = stages.filter { state.job($0.key.job)?.pendingNotifications.contains($0.key) == true }
        guard isLeader else { return [] }
        var due: [(JobRecord, JobNotification, Int)] = []
        for job in state.jobs(in: .withPendingNotifications).prefix(Self.limits.jobs) {
            for notification in job.pendingNotifications where inFlightOwners.count < Self.limits.sending {
                guard
                    case .waiting(let attempts, let until) = stages[notification] ?? .waiting(attempts: 0, until: .now),
                    until <= .now, inFlightOwners.values.count(where: { $0 == job.submitter }) < Self.limits.ofUser
                else { continue }
                stages[notification] = .sending
                inFlightOwners[notification] = job.submitter
                due.append((job, notification, attempts))
            }
        }
        return due
    }

    private func deliver(_ notification: JobNotification, of job: JobRecord) async -> Notifier.Outcome {
        guard notification.channel == .url, job.hasEncryptedFields else {
            return await notifier.deliver(notification, of: job)
        }
        do {
            return await notifier.deliver(notification, of: job, to: try await decryptedSpecification(job).notify)
        } catch {
            return .failed("its URL cannot be decrypted: \(error)")
        }
    }

    private func send(_ notification: JobNotification, of job: JobRecord, after attempts: Int) async {
        let isStale = now() - notification.end > Self.ageLimit
        let outcome =
            isStale ? .refused("it has waited for \(Self.ageLimit.text)") : await deliver(notification, of: job)
        inFlightOwners[notification] = nil
        guard outcome == .sent || !Task.isCancelled else { return }
        let event: JobEvent
        switch outcome {
        case .failed(let reason) where attempts < retryDelays.count:
            stages[notification] = .waiting(attempts: attempts + 1, until: .now + retryDelays[attempts])
            guard attempts == 0 else { return }
            let warning = JobEvent.notificationFailed(notification, reason, retries: retryDelays.count).decision(
                for: job.id,
                at: now()
            )
            await bestEffort("record a failed notification", of: job.id) {
                try await replica.propose(.job(.note([warning])))
            }
            return
        case .sent: event = .notified(notification)
        case .failed(let reason), .refused(let reason): event = .notificationFailed(notification, reason, retries: 0)
        }
        let command = Command.flow(
            .finishNotification(notification, isSent: outcome == .sent, sentence: event.message, time: now())
        )
        await bestEffort("record a notification", of: job.id) { try await replica.propose(command) }
        stages[notification] = .finished(command)
    }
}
