package import SubsystemCore
package import JobModel
package import ClusterState
package import Replication
import ServiceLifecycle

extension Subsystem {
    /// Tells of the ends of jobs.
    package static func notifications(_ service: NotificationService) -> Subsystem {
        Subsystem("notifications", services: [service])
    }
}

/// Sends the notifications that are owed while this agent leads, and tries again what fails.
package actor NotificationService: Service {
    private enum Stage {
        case sending
        case resting(tries: Int, until: ContinuousClock.Instant)
        /// The state does not know yet what came of it.
        case over(Command)
    }

    /// Notifications on their way at one time, so that one user's silent server holds up no other, and jobs that one
    /// pass goes through.
    private static let limits = (sending: 32, ofUser: 8, jobs: 10_000)
    /// No record stays longer in the state for a notification.
    private static let ageLimit = Duration.seconds(6 * 3600)

    private let replica: Replica
    private let notifier: Notifier
    private let pauses: [Duration]
    private let unsealed: @Sendable (JobRecord) async throws -> JobSpecification
    private let now: @Sendable () -> Timestamp
    private var stages: [JobNotification: Stage] = [:]
    /// The owners of those that are on their way.
    private var senders: [JobNotification: UserID] = [:]

    /// `pauses` lie between the tries of one notification; after the last try it is given up.
    package init(
        replica: Replica,
        notifier: Notifier,
        pauses: [Duration] = [2, 10, 60, 300, 900, 3600].map { .seconds($0) },
        unsealed: @escaping @Sendable (JobRecord) async throws -> JobSpecification = { $0.specification },
        now: @escaping @Sendable () -> Timestamp
    ) {
        self.unsealed = unsealed
        (self.replica, self.notifier, self.pauses, self.now) = (replica, notifier, pauses, now)
    }

    package nonisolated func run() async throws {
        await cancelWhenGracefulShutdown { [self] in
            await withDiscardingTaskGroup { group in
                while !Task.isCancelled {
                    for (job, notification, tries) in await due() {
                        group.addTask(name: "notification.send") {
                            await self.send(notification, of: job, after: tries)
                        }
                    }
                    // An agent that allows none has only to say so.
                    try? await Ticker.wait(.seconds(notifier.isInUse ? 0.5 : 10))
                }
            }
        }
    }

    /// The notifications whose try has come, which count as being sent from now on.
    private func due() async -> [(job: JobRecord, notification: JobNotification, tries: Int)] {
        guard await replica.state.count(of: .withPendingNotifications) > 0 || !stages.isEmpty else { return [] }
        // Also when another agent leads by now, who would send them again.
        for case .over(let command) in stages.values { _ = try? await replica.propose(command) }
        // What the leader before has settled may not be applied here yet.
        let leads = await replica.isUpToDate()
        let state = await replica.state
        stages = stages.filter { state.job($0.key.job)?.pendingNotifications.contains($0.key) == true }
        guard leads else { return [] }
        var due: [(JobRecord, JobNotification, Int)] = []
        for job in state.jobs(in: .withPendingNotifications).prefix(Self.limits.jobs) {
            for notification in job.pendingNotifications where senders.count < Self.limits.sending {
                guard case .resting(let tries, let until) = stages[notification] ?? .resting(tries: 0, until: .now),
                    until <= .now, senders.values.count(where: { $0 == job.submitter }) < Self.limits.ofUser
                else { continue }
                stages[notification] = .sending
                senders[notification] = job.submitter
                due.append((job, notification, tries))
            }
        }
        return due
    }

    private func deliver(_ notification: JobNotification, of job: JobRecord) async -> Notifier.Outcome {
        guard notification.channel == .url, job.hasSealedParts else { return await notifier.deliver(notification, of: job) }
        do { return await notifier.deliver(notification, of: job, to: try await unsealed(job).notify) } catch {
            return .failed("its URL cannot be decrypted: \(error)")
        }
    }

    private func send(_ notification: JobNotification, of job: JobRecord, after tries: Int) async {
        let isStale = now() - notification.end > Self.ageLimit
        let outcome =
            isStale ? .refused("it has waited for \(Self.ageLimit.text)") : await deliver(notification, of: job)
        senders[notification] = nil
        guard outcome == .sent || !Task.isCancelled else { return }
        let event: JobEvent
        switch outcome {
        case .failed(let why) where tries < pauses.count:
            stages[notification] = .resting(tries: tries + 1, until: .now + pauses[tries])
            guard tries == 0 else { return }
            let warning = JobEvent.notificationFailed(notification, why, retries: pauses.count).decision(
                for: job.id,
                at: now()
            )
            _ = try? await replica.propose(.job(.note([warning])))
            return
        case .sent: event = .notified(notification)
        case .failed(let why), .refused(let why): event = .notificationFailed(notification, why, retries: 0)
        }
        let command = Command.flow(
            .settleNotification(notification, isSent: outcome == .sent, sentence: event.sentence, time: now())
        )
        _ = try? await replica.propose(command)
        stages[notification] = .over(command)
    }
}
