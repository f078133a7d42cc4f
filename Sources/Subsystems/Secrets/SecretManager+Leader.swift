import JobModel
import AgentMessages
import ClusterState
import ControlMessages
import FoundationEssentials
import Peers
import Raft
import Replication
import SwiftProtobuf
import TLS
import Transport

// Answers nodes that ask the leader for secrets. Requests carry no user identity, and are authorized only by the job
// assignments in the state.
extension SecretManager {
    func registerKey(_ request: WireSealingKeyRequest, from caller: NodeID) async throws {
        let state = try await linearizableState()
        guard caller == node || state.node(withMember: request.member)?.node == caller else {
            throw RPCFailure(
                .forbidden,
                "node \(caller) is not member \(request.member), and may publish only its own sealing key; join first"
            )
        }
        // Validate the public key. Cluster keys are encrypted for all voters in one step, which an invalid key would
        // make fail.
        let key = [UInt8](base64: request.publicKey)
        guard key.base64 == request.publicKey, (try? EncryptionKeyPair.encrypt([], for: key, purpose: "")) != nil else {
            throw RPCFailure(.invalid, "this is not an X25519 public key")
        }
        let command = SealingCommand.publishSealingKey(node: caller, member: request.member, publicKey: key.base64)
        if let refusal = try await replica.propose(.sealing(command)).refusal { throw RPCFailure(refusal) }
    }

    func jobEnvironmentReply(
        _ request: WireJobEnvironmentRequest,
        of caller: NodeID
    ) async throws -> WireJobEnvironmentReply {
        let state = try await linearizableState()
        // The destination of a migration also gets the secrets, because it fetches the job's files itself.
        guard let record = state.job(JobID(rawValue: request.job)),
            record.runs(on: caller) || record.lease?.node == caller
                || record.hasEncryptedFields && record.needsSecretsAndFiles(on: caller)
        else {
            throw Self.denialError(of: caller)
        }
        guard let values = keys.decryptValues(of: record, in: state) else {
            throw await failure(toDecrypt: record.sealedEnvironment?.key ?? 0)
        }
        return .with { $0.values = values }
    }

    func checkpointKeyReply(
        _ request: WireCheckpointKeyRequest,
        of caller: NodeID
    ) async throws -> WireCheckpointKeyReply {
        let state = try await linearizableState()
        guard let record = state.job(JobID(rawValue: request.job)), let key = state.checkpointKey(request.number),
            record.entitles(caller, to: key)
                || state.activeJobs(on: caller).contains(where: {
                    $0.runs(on: caller) && state.cloneSource(for: $0)?.job == record.id
                })
        else { throw Self.denialError(of: caller) }
        // Restrict user-owned nodes: a legacy key decrypts every job's checkpoints, and even a per-job key lets the
        // node's owner forge a checkpoint.
        if let owned = state.node(caller), owned.owner != nil,
            !key.isPerJob || !owned.mayHoldCheckpoints(of: record)
        {
            throw Self.denialError(of: caller)
        }
        guard let secret = try secret(key.number, of: record.id, in: state) else {
            throw await failure(toDecrypt: key.number)
        }
        return .with { $0.secret = Data(secret.bytes) }
    }

    /// The error for a key that this leader cannot decrypt; it is permanent unless another voter can.
    func failure(toDecrypt number: UInt64) async -> RPCFailure {
        let state = await replica.state
        guard let key = state.checkpointKey(number) else {
            return RPCFailure(.notFound, "checkpoint key \(number) is destroyed; submit the job again")
        }
        guard await voters(ableToDecrypt: key).isEmpty else {
            return RPCFailure(
                .unavailable,
                "node \(node) cannot decrypt the job's secrets, but another voter can; try again"
            )
        }
        return RPCFailure(
            .notFound,
            "no voter can decrypt the job's secrets: \(NodeKeyring.remedy(for: key, in: state))"
        )
    }

    func voters(ableToDecrypt key: CheckpointKey) async -> [RaftMemberID] {
        let state = await replica.state
        return await replica.status.membership.voters.filter {
            state.publicEncryptionKey(of: $0.rawValue).map(key.recipients.contains) ?? false
        }
    }

    /// Confirms leadership and returns the state; stale state could give secrets to a node that no longer runs the job.
    func linearizableState() async throws -> ClusterState {
        guard await replica.isUpToDate() else {
            throw RPCFailure(.unavailable, "node \(node) is not the leader; try again", isSafeToRetry: true)
        }
        return await replica.state
    }

    private static func denialError(of caller: NodeID) -> RPCFailure {
        RPCFailure(
            .forbidden,
            "node \(caller) does not run this job, and only the node that does is given its secrets; its owner or an "
                + "administrator reads them with `godwit job show` and `godwit checkpoint export`"
        )
    }
}

extension JobRecord {
    fileprivate func runs(on caller: NodeID) -> Bool { node == caller && state.mayHaveContainer }

    /// Whether a node is given a key for this job.
    ///
    /// A checkpoint from before state format 8 cannot be verified without its key, so nodes that store a copy get the
    /// key too.
    func entitles(_ caller: NodeID, to key: CheckpointKey) -> Bool {
        if key.isPerJob { return runs(on: caller) }
        return checkpoints.catalog.contains { entry in
            entry.seal?.key == key.number
                && (runs(on: caller) || entry.holders.contains(caller) || entry.wantedCopies.contains(caller))
        }
    }
}
