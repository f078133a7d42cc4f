import ClusterState
import ControlMessages
import JobModel
import Methods
import Replication
import Transport

/// Answers `cluster keyring`.
struct KeyringHandler: Sendable {
    let replica: Replica
    let now: @Sendable () -> Timestamp

    var routes: [Route] {
        [Route(.keyringList, keyringList), Route(.keyringRotate, keyringRotate)]
    }

    func keyringList(_ request: WireKeyringListRequest, _ call: RPCCall) async throws -> WireKeyringListReply {
        let state = await replica.state
        var reply = WireKeyringListReply()
        reply.nodeCount = UInt32(state.members.count(where: \.state.isLive))
        if let storedKeyring = state.keyring {
            let keyring = try GossipKeyring.decode(storedKeyring.secret.bytes.span)
            reply.keys = keyring.keyNumbers.sorted(by: >).map { number in
                var wire = WireGossipKey()
                wire.id = UInt32(number)
                wire.isPrimary = number == keyring.sendingNumber
                wire.createdUnixSeconds = number == keyring.keyNumbers.max() ? storedKeyring.time.seconds : 0
                return wire
            }
        }
        return reply
    }

    /// Adds a gossip key.
    ///
    /// The leader makes it the primary key once all agents have it, and then removes the older keys.
    func keyringRotate(_ request: WireKeyringRotateRequest, _ call: RPCCall) async throws -> WireKeyringRotateReply {
        guard let storedKeyring = await replica.state.keyring else {
            throw RPCFailure(.conflict, "there is no keyring yet: a cluster of one has no gossip to encrypt")
        }
        var keyring = try GossipKeyring.decode(storedKeyring.secret.bytes.span)
        guard keyring.keyNumbers.count == 1 else {
            throw RPCFailure(.conflict, "a rotation is under way; `godwit cluster keyring list` shows when it is over")
        }
        let number = try keyring.addRandomKey()
        let next = StoredKeyring(
            version: storedKeyring.version + 1,
            secret: SecretBytes(keyring.encoded()),
            by: call.user,
            time: now()
        )
        _ = try await replica.commit(.trust(.setKeyring(next)))
        var reply = WireKeyringRotateReply()
        reply.id = UInt32(number)
        reply.message =
            "Key \(number) is being distributed to all agents; it is used in about ten seconds, and the older key is removed ten seconds after that."
        return reply
    }
}
