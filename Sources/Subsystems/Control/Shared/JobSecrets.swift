import ClusterState
import ControlMessages
import JobModel
package import Replication
package import Secrets
import TLS

/// Encrypts a job's environment values and private files, and decides who may see them.
package struct JobSecrets: Sendable {
    let replica: Replica
    let keeper: SecretKeeper?

    package init(replica: Replica, keeper: SecretKeeper?) {
        self.replica = replica
        self.keeper = keeper
    }

    /// The placeholder for a value that the caller may not see.
    static let hiddenValue = "(hidden)"
    /// The placeholder for a value that cannot be decrypted because no voter answers.
    static let sealedValue = "(sealed)"

    /// Whether the caller is the job's owner or an administrator; a node never sees the values.
    static func showsSecrets(of record: JobRecord?, to caller: PeerIdentity) -> Bool {
        guard case .user(_, let user, let right) = caller else { return false }
        return right == .admin || right == .submit && user == record?.submitter
    }

    func sealed(_ submission: Submission) async throws -> Submission {
        try await keeper?.sealed(submission) ?? submission
    }

    func unsealed(_ record: JobRecord) async throws -> JobSpecification {
        try await keeper?.specification(of: record, within: .seconds(2)) ?? record.specification
    }

    /// Decrypts a user's secret on the leader; nil if this agent has no `SecretKeeper`.
    func secret(_ name: String, of owner: UserID) async throws -> [UInt8]? { try await keeper?.secret(name, of: owner) }

    /// A job's specification as a caller may see it.
    func specification(of record: JobRecord, for caller: PeerIdentity) async -> JobSpecification {
        guard Self.showsSecrets(of: record, to: caller) else {
            return record.specification.withoutValues(Self.hiddenValue)
        }
        return (try? await unsealed(record))
            ?? record.specification.withoutValues(Self.sealedValue, includingSensitiveFields: record.hasEncryptedFields)
    }

    /// Refuses a repeated submission whose private values differ.
    ///
    /// The state machine cannot check this, because it sees those values only in encrypted form.
    func requireSameValues(_ specification: JobSpecification, as job: JobID) async throws {
        guard let record = await replica.state.job(job) else { return }
        let storedSpecification = try await unsealed(record)
        if storedSpecification.environment == specification.environment,
            storedSpecification.sensitiveFields == specification.sensitiveFields
        {
            return
        }
        throw Refusal(
            .conflict,
            "The idempotency key '\(record.idempotencyKey ?? "")' was used for job '\(specification.name)' with another "
                + "specification. Use a new key for a new job."
        )
    }
}
