package import ClusterState
import ControlMessages
package import JobModel
package import Replication
package import Secrets
package import TLS

/// Encrypts a job's environment values and private files, and decides who may see them.
package struct JobSecrets: Sendable {
    let replica: Replica
    let secretManager: SecretManager?

    package init(replica: Replica, secretManager: SecretManager?) {
        self.replica = replica
        self.secretManager = secretManager
    }

    /// The placeholder for a value that the caller may not see.
    static let hiddenValue = "(hidden)"
    /// The placeholder for a value that cannot be decrypted because no voter answers.
    static let encryptedValue = "(sealed)"

    /// Whether the caller is the job's owner or an administrator; a node never sees the values.
    package static func showsSecrets(of record: JobRecord?, to caller: PeerIdentity) -> Bool {
        guard case .user(_, let user, let right) = caller else { return false }
        return right == .admin || right == .submit && user == record?.submitter
    }

    /// The submission with its sensitive fields encrypted.
    package func encrypted(_ submission: Submission) async throws -> Submission {
        try await secretManager?.encrypted(submission) ?? submission
    }

    /// The job's complete specification.
    package func decrypted(_ record: JobRecord) async throws -> JobSpecification {
        try await secretManager?.specification(of: record, within: .seconds(2)) ?? record.specification
    }

    /// Decrypts a user's secret on the leader; nil if this agent has no `SecretManager`.
    func secret(_ name: String, of owner: UserID) async throws -> [UInt8]? {
        try await secretManager?.secret(name, of: owner)
    }

    /// A job's specification as a caller may see it.
    func specification(of record: JobRecord, for caller: PeerIdentity) async -> JobSpecification {
        guard Self.showsSecrets(of: record, to: caller) else {
            return record.specification.withoutValues(Self.hiddenValue)
        }
        return (try? await decrypted(record))
            ?? record.specification.withoutValues(
                Self.encryptedValue,
                includingSensitiveFields: record.hasEncryptedFields
            )
    }

    /// Refuses a repeated submission whose private values differ.
    ///
    /// The state machine cannot check this, because it sees those values only in encrypted form.
    func requireSameValues(_ specification: JobSpecification, as job: JobID) async throws {
        guard let record = await replica.state.job(job) else { return }
        let storedSpecification = try await decrypted(record)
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
