import ClusterState
import ControlMessages
import FoundationEssentials
import JobModel
import Methods
import Peers
import Raft
import Replication
import Storage
import SwiftProtobuf
import TLS
import Transport

// Answers `godwit cluster backup`.
extension SecretManager {
    /// The size of one chunk of the backup, which fits into an RPC frame.
    private static let backupChunkBytes = 256 << 10

    /// Streams the cluster state, with a copy of each key encrypted for the caller's public key.
    ///
    /// An agent that forwards the call learns no secret, and the backup cannot decrypt keys that are created later.
    func backUp(
        _ request: WireClusterBackupRequest,
        _ replies: Replies<WireClusterBackupReply>,
        at time: Timestamp
    )
        async throws
    {
        let recipient = [UInt8](request.publicKey)
        guard (try? EncryptionKeyPair.encrypt([], for: recipient, purpose: "")) != nil else {
            throw RPCFailure(.invalid, "public_key is not an X25519 public key")
        }
        try await recordBackup(by: replies.call.peer.commonName, at: time)
        _ = try await linearizableState()
        // Usage records are numbered by log index, so the index must be exactly that of the state.
        var (state, index) = await replica.indexedState
        let status = await replica.status
        for command in try keys.commands(sharingWith: [recipient.base64], in: state) {
            if let refusal = state.apply(command).refusal { throw RPCFailure(refusal) }
        }
        let bytes = try await state.snapshot()
        var first = WireClusterBackupReply()
        first.cluster = replies.call.peer.cluster.rawValue
        first.leader = node.rawValue
        first.version = productVersion
        first.timeUnixSeconds = time.seconds
        first.index = index
        first.term = status.term.rawValue
        first.stateBytes = UInt64(bytes.count)
        first.warning = keys.undecryptableJobsMessage(in: state) ?? ""
        try await replies.send(first)
        for start in stride(from: 0, to: bytes.count, by: Self.backupChunkBytes) {
            try await replies.send(.with { $0.state = Data(bytes[start...].prefix(Self.backupChunkBytes)) })
        }
        guard request.withRecords else { return }
        let records = await replica.recordStore()
        for series in RecordSeries.allCases {
            var rest = RecordPage.numbers(of: series, throughIndex: index, audit: state.lastAudit)
            while let page = try await records.page(of: series, in: rest),
                let beyond = page.numbers(of: series).ranges.last?.upperBound
            {
                try await replies.send(.with { $0.recordPages = [Data(try page.packed())] })
                rest = beyond..<rest.upperBound
            }
        }
    }

    /// Writes the audit entry, which must be committed before any key leaves the leader.
    private func recordBackup(by user: String, at time: Timestamp) async throws {
        let what = "Asked for a backup of the cluster's state and keys."
        let command: Command =
            if let act = AuditedOperation.currentRequest {
                .attributed(.handedOn(act: act, subject: .node(name: node), what: what))
            } else {
                .trust(.auditEntry(by: user, what: what, time: time))
            }
        if let refusal = try await replica.propose(command).refusal { throw RPCFailure(refusal) }
    }
}
