import ClusterModel
import ClusterState
import Logging
import Replication
import ServiceLifecycle
import SubsystemCore
import Transport

/// On the leader, expires the memberships of users who have not logged in recently, and submits set-up jobs.
///
/// A set-up job is defined by an administrator, and runs once for each new user.
struct MembershipService: Service {
    let store: UserStore
    let setup: SetupJobs
    let logger: Logger

    func run() async throws {
        await repeatUntilShutdown(every: .seconds(1), unless: store.replica.idleBackoff) {
            do { try await reconcile() } catch {
                logger.warning("users.reconcile.failed", metadata: ["error": "\(error)"])
            }
            return .cluster
        }
    }

    func reconcile() async throws {
        let users = await store.replica.users
        guard !users.records.isEmpty, await store.replica.leadingTerm != nil else { return }
        if !users.usersWithExpiredMembership(at: store.now()).isEmpty {
            try await store.commit(.lapseMemberships(time: store.now()))
        }
        for user in users.records.values where user.membership?.setup == .pending {
            let result = try await runSetup(for: user, in: users)
            try await store.commit(.finishSetup(user.name, result: result, time: store.now()))
        }
    }

    /// Submits a user's set-up job, and throws only for errors that the next pass should retry.
    private func runSetup(for user: UserRecord, in users: UserTable) async throws -> LoginMembership.Setup {
        guard let job = users.provider(issuer: user.membership?.issuer ?? "")?.setupJob else {
            return .refused("The provider has no set-up job any more.")
        }
        guard users[job.owner]?.isDisabled != true else {
            return .refused("The administrator who set the set-up job is disabled; another one must set it again.")
        }
        do {
            let unixUser = await store.replica.state.access.unixUser(of: user.name)
            return .submitted(try await setup.submit(job, for: user, unixUser: unixUser))
        } catch let failure as RPCFailure where [.invalid, .conflict, .forbidden, .notFound].contains(failure.code) {
            logger.warning("users.setup.refused", metadata: ["user": "\(user.name)", "reason": "\(failure)"])
            return .refused("Refused: \(failure.message.prefix(300))")
        }
    }
}
