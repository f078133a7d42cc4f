import ClusterModel
import ClusterState
import Logging
import Notifications
import Replication
import ServiceLifecycle
import SubsystemCore

/// Emails users when data that they have used is withdrawn.
///
/// It runs on the leader, and uses the email address from each user's login.
actor WithdrawalMailer: Service {
    private static let retryDelay = Duration.seconds(60)
    private static let ageLimit = Duration.seconds(6 * 3600)

    private let replica: Replica
    private let notifier: Notifier
    private let logger: Logger
    private let now: @Sendable () -> Timestamp
    private var retries: [UserID: Timestamp] = [:]

    init(replica: Replica, notifier: Notifier, logger: Logger, now: @escaping @Sendable () -> Timestamp) {
        self.replica = replica
        self.notifier = notifier
        self.logger = logger
        self.now = now
    }

    func run() async throws {
        await repeatUntilShutdown(every: .seconds(2), unless: replica.idleBackoff) {
            await self.sendPending()
            return .cluster
        }
    }

    func sendPending() async {
        guard await !replica.state.datasets.pendingMails.isEmpty, await replica.isUpToDate() else { return }
        let state = await replica.state
        for mail in state.datasets.pendingMails where retries[mail.user] ?? .epoch <= now() && !Task.isCancelled {
            retries[mail.user] = now() + Self.retryDelay
            switch await send(mail, state) {
            case .sent: break
            case .failed where now() < mail.time + Self.ageLimit: continue
            case .failed(let why), .refused(let why):
                logger.warning("dataset.mail.failed", metadata: ["user": "\(mail.user)", "reason": "\(why)"])
            }
            guard (try? await replica.propose(.dataset(.finishWithdrawalMail(mail)))) != nil else { return }
            retries[mail.user] = nil
        }
    }

    private func send(_ mail: WithdrawalMail, _ state: ClusterState) async -> Notifier.Outcome {
        let notices = state.datasets.notices(for: mail.user, at: mail.time)
        guard !notices.isEmpty else { return .sent }
        return await notifier.mail(
            to: state.users[mail.user]?.membership?.email ?? "",
            subject: "Data that you have used was withdrawn",
            key: "withdrawal.\(mail.user).\(mail.time.rawValue)",
            paragraphs: notices
        )
    }
}
