package import JobModel
package import ClusterState
import ControlMessages
import FoundationEssentials
import Methods
import Peers
import Replication
import SwiftProtobuf
import TLS
import Transport

// Users' secrets. The leader stores them, and gives them only to the node of a job that names them.
extension SecretManager {
    /// Returns the values of a job's secrets, and throws if one of `names` is missing.
    ///
    /// Secrets of the job that are not in `names` may have been deleted, which is not an error.
    package func secrets(_ names: [String], of record: JobRecord) async throws -> [String: [UInt8]] {
        let values = try await retrying(for: Self.defaultTimeout) { limit in
            if let values = decrypt(secretsOf: record, in: await replica.state), names.allSatisfy({ values[$0] != nil })
            {
                return values
            }
            if await replica.isUpToDate(), let values = decrypt(secretsOf: record, in: await replica.state) {
                return values
            }
            let request = WireJobSecretsRequest.with { $0.job = record.id.rawValue }
            let leader = try await leader(toDecrypt: replica.state.checkpointKeys.last?.number ?? 0)
            return try await link.call(.jobSecrets, request, on: leader, timeout: limit).values.mapValues(Array.init)
        }
        guard let missingName = names.first(where: { values[$0] == nil }) else { return values }
        throw RPCFailure(.notFound, SecretTable.missingSecretMessage(for: missingName, owner: record.submitter))
    }

    /// Decrypts a user's secret on the leader, for work that the leader does on that user's behalf.
    package func secret(_ name: String, of owner: UserID) async throws -> [UInt8] {
        let state = try await linearizableState()
        guard let secret = state.secrets.secret(name, of: owner) else {
            throw RPCFailure(.notFound, SecretTable.missingSecretMessage(for: name, owner: owner))
        }
        guard let value = keys.decryptValue(of: secret, in: state) else { throw await failure(toDecrypt: secret.key) }
        return value
    }

    /// Decrypts a stored secret with this node's own keys; nil if it lacks the key.
    package func decryptHere(_ secret: StoredSecret) async -> [UInt8]? {
        keys.decryptValue(of: secret, in: await replica.state)
    }

    /// Encrypts a value with the newest key, which only a voter can.
    package func encrypt(
        _ value: [UInt8],
        as name: String,
        of owner: UserID,
        at time: Timestamp
    ) async throws -> StoredSecret {
        let state = await replica.state
        guard state.encryptsSecrets, let key = keys.decrypt(state.checkpointKeys.last) else {
            throw RPCFailure(.unavailable, "node \(node) has no encryption key yet; try again", isSafeToRetry: true)
        }
        return try key.encrypt(value, as: name, of: owner, at: time)
    }

    func jobSecretsReply(_ request: WireJobSecretsRequest, of caller: NodeID) async throws -> WireJobSecretsReply {
        let state = try await linearizableState()
        guard let record = state.job(JobID(rawValue: request.job)), record.needsSecretsAndFiles(on: caller) else {
            throw RPCFailure(
                .forbidden,
                "node \(caller) does not run this job, and only the node that does is given its secrets"
            )
        }
        guard let values = decrypt(secretsOf: record, in: state) else {
            throw await failure(toDecrypt: state.checkpointKeys.last?.number ?? 0)
        }
        return .with { $0.values = values.mapValues { Data($0) } }
    }

    /// Decrypts a job's secrets; nil if this node lacks a key.
    private func decrypt(secretsOf record: JobRecord, in state: ClusterState) -> [String: [UInt8]]? {
        var values: [String: [UInt8]] = [:]
        for name in record.specification.files.secretNames {
            guard let secret = state.secrets.secret(name, of: record.submitter) else { continue }
            guard let value = keys.decryptValue(of: secret, in: state) else { return nil }
            values[name] = value
        }
        return values
    }

    // MARK: User requests

    func set(_ request: WireSecretSetRequest, _ call: RPCCall, at time: Timestamp) async throws -> WireSecretListReply {
        let owner = try Self.owner("", call)
        guard SecretUse.isValidName(request.name) else {
            throw RPCFailure(
                .invalid,
                "a secret's name has up to 128 letters, digits and -_., and begins with a letter or digit"
            )
        }
        guard request.value.count <= SecretUse.byteLimit else {
            throw RPCFailure(.invalid, "a secret may have at most 64 KiB; encrypt a larger file and store its key")
        }
        let secret = try await encrypt(Array(request.value), as: request.name, of: owner, at: time)
        if let former = try await linearizableState().secrets.secret(request.name, of: owner) {
            // Each apply of a Compose file sets its secrets, which must not push other values out of the trash.
            if await decryptHere(former) == Array(request.value) { return await list(of: owner) }
        }
        return try await change(.setSecret(secret), of: owner)
    }

    func remove(
        _ request: WireSecretRemoveRequest,
        _ call: RPCCall,
        at time: Timestamp
    ) async throws -> WireSecretListReply {
        let owner = try Self.owner(request.user, call)
        if !request.force, let user = await replica.state.recurringJob(ofSecret: request.name, of: owner) {
            throw RPCFailure(
                .conflict,
                "the secret '\(request.name)' is in use by '\(user.specification.name)'; change or remove that first, "
                    + "or add --force"
            )
        }
        let reference = LoginProvider.ClientSecret(name: request.name, owner: owner)
        if !request.force, let provider = await replica.users.providers.first(where: { $0.clientSecret == reference }) {
            throw RPCFailure(
                .conflict,
                "logins at '\(provider.name)' need this secret; change the provider's --client-secret first, or add --force"
            )
        }
        return try await change(
            .removeSecret(request.name, owner: owner, by: Self.owner("", call), time: time),
            of: owner
        )
    }

    func list(_ request: WireSecretListRequest, _ call: RPCCall) async throws -> WireSecretListReply {
        if request.allUsers { try call.require(.admin) }
        return await list(of: request.allUsers ? nil : try Self.owner(request.user, call))
    }

    private func change(_ command: SecretCommand, of owner: UserID) async throws -> WireSecretListReply {
        if let refusal = try await replica.propose(.secret(command)).refusal { throw refusal }
        return await list(of: owner)
    }

    private func list(of owner: UserID?) async -> WireSecretListReply {
        let secrets = await replica.state.secrets.all.filter { $0.owner == owner ?? $0.owner }
        return .with {
            $0.secrets = secrets.map { secret in
                .with {
                    $0.name = secret.name
                    $0.user = secret.owner.rawValue
                    $0.setUnixSeconds = secret.time.seconds
                }
            }
        }
    }

    private static func owner(_ named: String, _ call: RPCCall) throws -> UserID {
        if named.isEmpty || named == call.peer.commonName { return UserID(rawValue: call.peer.commonName) }
        try call.require(.admin)
        return UserID(rawValue: named)
    }
}

extension ClusterState {
    /// A service, function or schedule that will need a stored secret again.
    fileprivate func recurringJob(ofSecret name: String, of owner: UserID) -> JobRecord? {
        guard secrets.secret(name, of: owner) != nil else { return nil }
        func needsSecret(_ job: JobRecord) -> Bool {
            job.submitter == owner && job.specification.neededSecrets.contains(name)
        }
        for service in services where !service.isRemoving {
            // A failed update rolls back to the stable version, so that version's secrets are needed too.
            let stable = service.status.stable.flatMap { template(of: service, version: $0) }
            if needsSecret(service.record) || stable.map(needsSecret) == true { return service.record }
        }
        return jobs(in: .live).first { job in
            job.request == nil && job.role.startsJobsRepeatedly && needsSecret(job)
        }
    }
}

extension JobRecord {
    /// Whether a node needs the job's secrets and files, because it runs the job or is about to start or receive it.
    package func needsSecretsAndFiles(on other: NodeID) -> Bool {
        state.mayHaveContainer && (node == other || migrations.current?.destination == other) || lease?.node == other
    }
}

extension DecryptedKey {
    func encrypt(_ value: [UInt8], as name: String, of owner: UserID, at time: Timestamp) throws -> StoredSecret {
        let box = try SymmetricEncryption.encrypt(
            value,
            under: secret.bytes,
            purpose: Self.encryptionContext(name, owner)
        )
        return StoredSecret(owner: owner, name: name, key: number, box: box.base64, time: time)
    }

    /// Binds a ciphertext to the secret's name and owner.
    fileprivate static func encryptionContext(_ name: String, _ owner: UserID) -> String {
        "godwit secret \(owner) \(name)"
    }
}

extension NodeKeyring {
    func decryptValue(of stored: StoredSecret, in state: ClusterState) -> [UInt8]? {
        decrypt(state.checkpointKey(stored.key)).flatMap {
            SymmetricEncryption.decrypt(
                [UInt8](base64: stored.box),
                under: $0.secret.bytes,
                purpose: DecryptedKey.encryptionContext(stored.name, stored.owner)
            )
        }
    }
}

extension EncryptionPlan {
    /// Re-encrypts the next batch of secrets with the newest key, so that a former voter cannot decrypt them.
    func secretCommands(_ state: ClusterState) throws -> [SecretCommand] {
        guard let newest = state.checkpointKeys.last else { return [] }
        let older = state.secrets.all.filter { $0.key != newest.number }
        guard !older.isEmpty, let key = keys.decrypt(newest) else { return [] }
        var commands: [SecretCommand] = []
        for secret in older where commands.count < 50 {
            guard let value = keys.decryptValue(of: secret, in: state) else { continue }
            commands.append(.resealSecret(try key.encrypt(value, as: secret.name, of: secret.owner, at: secret.time)))
        }
        return commands
    }

    /// Does the same for the secrets in the trash.
    func trashCommands(_ state: ClusterState) throws -> [TrashCommand] {
        guard let newest = state.checkpointKeys.last else { return [] }
        let older = state.trash.secrets.filter { $0.secret.key != newest.number }
        guard !older.isEmpty, let key = keys.decrypt(newest) else { return [] }
        var commands: [TrashCommand] = []
        for (item, secret) in older where commands.count < 50 {
            guard let value = keys.decryptValue(of: secret, in: state) else { continue }
            let resealed = try key.encrypt(value, as: secret.name, of: secret.owner, at: secret.time)
            commands.append(.resealTrashedSecret(item: item, secret: resealed))
        }
        return commands
    }
}
