package import ControlMessages
import FoundationEssentials
package import JobClient
import Methods
import SwiftProtobuf
import TLS
import Transport

extension WireClusterBackup {
    /// Fetches the cluster state from the leader, which encrypts the state's keys for a key pair generated here.
    package init(fetchingFrom agent: any AgentConnection, withRecords: Bool) async throws {
        let secret = try SecureRandom.bytes(EncryptionKeyPair.byteCount)
        let publicKey = try EncryptionKeyPair(secret: secret).publicKey
        var first: WireClusterBackupReply?
        var state = Data()
        var pages = [Data]()
        var pageBytes = 0
        let request = WireClusterBackupRequest.with {
            $0.publicKey = Data(publicKey)
            $0.withRecords = withRecords
        }
        try await agent.follow(.clusterBackup, request) { reply in
            pages += reply.recordPages
            pageBytes += reply.recordPages.reduce(0) { $0 + $1.count }
            first = first ?? reply
            state += reply.state
            return state.count <= first?.stateBytes ?? 0 && pageBytes <= BackupEnvelope.byteLimit
        }
        guard pageBytes <= BackupEnvelope.byteLimit else { throw Self.tooLargeError }
        guard let first, !state.isEmpty, state.count == first.stateBytes else {
            throw RPCFailure(.internal, "the agent sent an incomplete backup; nothing was written, try again")
        }
        self.init()
        privateKey = Data(secret)
        content = first
        content.state = state
        content.recordPages = pages
    }

    /// The content of a backup file.
    package func file(passphrase: [UInt8]?) throws -> [UInt8] {
        let bytes = try BackupEnvelope.wrap(serializedBytes(), passphrase: passphrase)
        guard bytes.count <= BackupEnvelope.byteLimit else { throw Self.tooLargeError }
        return bytes
    }

    private static let tooLargeError = RPCFailure(
        .conflict,
        "the backup is larger than 1 GiB and could not be restored; nothing was written. Give --without-records, "
            + "and save the audit log with 'godwit audit export'"
    )
}
