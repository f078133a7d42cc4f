package import JobModel
import AgentMessages
package import ClusterState
import ControlMessages
import FoundationEssentials
import Methods
package import Peers
import Raft
package import Replication
import SwiftProtobuf
import TLS
import Transport
import Waiting

/// The purpose for which a checkpoint key is requested.
package enum KeyUse: Sendable {
    /// To write a checkpoint.
    case writing
    /// To restore or export a checkpoint.
    case reading(CheckpointGeneration)
    /// To verify, send or receive a copy of a checkpoint, which usually needs no key.
    case verifying(CheckpointGeneration)
}

/// Provides the secrets of jobs: a voter decrypts them itself, and any other node asks the leader.
///
/// Nothing is cached. Errors are `RPCFailure`, with the code `unavailable` if a retry may help.
package struct SecretManager: Sendable {
    let node: NodeID
    let keys: NodeKeyring
    let replica: Replica
    let link: any PeerLink
    private let directory: PeerDirectory

    /// The default time to wait for a leader, which is longer than an election takes.
    package static let defaultTimeout = Duration.seconds(15)

    package init(node: NodeID, keys: NodeKeyring, replica: Replica, link: any PeerLink, directory: PeerDirectory) {
        self.node = node
        self.keys = keys
        self.replica = replica
        self.link = link
        self.directory = directory
    }

    /// Encrypts a submission's environment values and other confidential fields (`sensitiveFields`) for the Raft log.
    package func encrypted(_ submission: Submission) async throws -> Submission {
        var secrets = JobSecrets(
            environment: submission.specification.environment.map(\.value),
            sensitiveFields: submission.specification.sensitiveFields
        )
        if JobSecrets.hasGangSeed(submission.specification) { secrets.gangSeed = try SecureRandom.bytes(32).base64 }
        guard !secrets.values.isEmpty else { return submission }
        let state = await replica.state
        if !state.encryptsSecrets { secrets.sensitiveFields = [] }
        let values = secrets.values
        guard !EncryptionPlan.isTooLong(values) else {
            throw RPCFailure(
                .invalid,
                "the values in env and the texts in files take more than "
                    + "\(ByteCount.bytes(Int64(EncryptionPlan.byteLimit))); "
                    + "move long values into a file, and name that in `files` with `from`"
            )
        }
        guard state.encryptsSecrets && !values.isEmpty || secrets.gangSeed != nil else { return submission }
        guard state.encryptsSecrets, let key = keys.decrypt(state.checkpointKeys.last) else {
            throw RPCFailure(.unavailable, "node \(node) has no encryption key yet; try again", isSafeToRetry: true)
        }
        var sealed = submission
        sealed.sealedEnvironment = try key.encrypt(
            values,
            of: submission.id,
            hasSensitiveFields: !secrets.sensitiveFields.isEmpty
        )
        // Agents of the last release would drop the names from their copy of the state.
        if state.hasNewestFormat, !secrets.sensitiveFields.isEmpty {
            sealed.sealedEnvironment?.layout = submission.specification.sensitiveLayout
        }
        sealed.specification = submission.specification.withoutValues(
            includingSensitiveFields: !secrets.sensitiveFields.isEmpty
        )
        return sealed
    }

    /// A job's specification with its environment values and other confidential fields decrypted.
    package func specification(
        of record: JobRecord,
        within timeout: Duration = defaultTimeout
    ) async throws -> JobSpecification {
        guard let sealed = record.sealedEnvironment else { return record.specification }
        let stored = try await values(of: record, under: sealed.key, within: timeout)
        let secrets = JobSecrets(values: stored, of: record.specification)
        var specification = record.specification
        let count = specification.environment.count
        guard secrets.environment.count == count,
            specification.setSensitiveFields(secrets.sensitiveFields, layout: sealed.layout(for: record.specification))
        else {
            throw RPCFailure(
                .internal,
                "the encrypted values do not match the job's environment variables; submit it again"
            )
        }
        for index in 0..<count { specification.environment[index].value = secrets.environment[index] }
        return specification
    }

    /// The secret that the members of a gang share during one attempt, derived from the gang's random seed.
    package func gangSecret(of record: JobRecord) async throws -> [UInt8] {
        guard let gang = record.parent, let member = record.member, let sealed = record.sealedEnvironment,
            case let stored = try await values(of: record, under: sealed.key, within: Self.defaultTimeout),
            let seed = JobSecrets(values: stored, of: record.specification).gangSeed
        else { throw RPCFailure(.notFound, "the job has no secret for its members; submit it again") }
        return try KeyDerivation.expand(
            [UInt8](base64: seed),
            info: Array("godwit gang \(gang) \(member.attempt)".utf8)
        )
    }

    private func values(of record: JobRecord, under key: UInt64, within timeout: Duration) async throws -> [String] {
        try await retrying(for: timeout) { limit in
            if let values = keys.decryptValues(of: record, in: await replica.state) { return values }
            let request = WireJobEnvironmentRequest.with { $0.job = record.id.rawValue }
            return try await link.call(.jobEnvironment, request, on: leader(toDecrypt: key), timeout: limit).values
        }
    }

    /// Returns a checkpoint key with its secret for one job; nil if `use` needs no key or the cluster has no such key.
    package func checkpointKey(of job: JobID, for use: KeyUse) async throws -> CheckpointKey? {
        let state = await replica.state
        let known =
            switch use {
            case .writing: state.checkpointKeys.last
            case .reading(let generation), .verifying(let generation):
                state.job(job)?.checkpoint(generation)?.seal.flatMap { state.checkpointKey($0.key) }
            }
        guard var key = known else { return nil }
        if case .verifying = use, key.isPerJob, !keys.canDecrypt(key) { return nil }
        key.secret = try await retrying(for: Self.defaultTimeout) { [number = key.number] limit in
            if let secret = try secret(number, of: job, in: await replica.state) { return secret }
            let request = WireCheckpointKeyRequest.with {
                $0.job = job.rawValue
                $0.number = number
            }
            let reply = try await link.call(.checkpointKey, request, on: leader(toDecrypt: number), timeout: limit)
            return SecretBytes([UInt8](reply.secret))
        }
        guard key.secret.bytes.count == CheckpointKeys.byteCount else {
            throw RPCFailure(.internal, "the leader's answer is not a checkpoint key; upgrade the older side")
        }
        return key
    }

    /// Sends this node's public key to the leader, unless the replicated state already contains it.
    func publishPublicKey() async throws {
        let state = await replica.state
        let member = replica.member.rawValue
        guard state.publicEncryptionKey(of: member) != keys.publicKey else { return }
        let request = WireSealingKeyRequest.with {
            $0.member = member
            $0.publicKey = keys.publicKey
        }
        if await replica.leadingTerm != nil { return try await registerKey(request, from: node) }
        _ = try await link.call(.sealingKey, request, on: remoteLeader(), timeout: .seconds(5))
    }

    /// The secret that encrypts a job's checkpoints; nil if this node cannot decrypt the key.
    func secret(_ number: UInt64, of job: JobID, in state: ClusterState) throws -> SecretBytes? {
        guard let key = state.checkpointKey(number), let open = keys.decrypt(key) else { return nil }
        return key.isPerJob ? try open.checkpointSecret(of: job) : open.secret
    }

    /// The leader to ask for a key that this node cannot decrypt; throws if this node is the leader.
    func leader(toDecrypt number: UInt64) async throws -> NodeID {
        if await replica.isUpToDate() { throw await failure(toDecrypt: number) }
        return try await remoteLeader()
    }

    private func remoteLeader() async throws -> NodeID {
        guard let leader = await replica.leader.flatMap(directory.node(of:)), leader != node else {
            throw RPCFailure(.unavailable, "node \(node) knows no leader to ask for secrets; see `godwit status`")
        }
        return leader
    }

    /// Retries `body` while no leader answers, passing it the timeout for one attempt.
    func retrying<Value>(for timeout: Duration, _ body: (Duration) async throws -> Value) async throws -> Value {
        func isTransient(_ error: any Error) -> Bool {
            guard let failure = error as? RPCFailure else { return false }
            return ![.forbidden, .notFound].contains(failure.code)
        }
        do {
            return try await withRetries(.constant(.milliseconds(100)), within: timeout, if: isTransient) {
                try await body(min(timeout, .seconds(3)))
            }
        } catch let failure as RPCFailure where isTransient(failure) {
            throw RPCFailure(.unavailable, failure.message)
        }
    }
}
