import JobModel
package import ClusterState
import FoundationEssentials
import LinuxSystem
import TLS

/// This node's X25519 sealing keys, which decrypt its wrapped copies of the cluster's keys.
///
/// A share is a copy of a cluster key that is encrypted for one node. The sealing keys are independent of the node's
/// certificate, so renewing the certificate does not affect them.
package struct NodeKeyring: Sendable {
    /// The file of the node's own key in its state folder.
    package static let fileName = "sealing.key"

    /// The node's public key in base64, as the replicated state stores it.
    package let publicKey: String
    private let keys: [String: EncryptionKeyPair]

    /// Reads or generates the node's key, and reads any keys of lost voters from the files `sealing-NODE.key`.
    package init(folder: String) throws {
        let path = "\(folder)/\(Self.fileName)"
        if !FileSystem.exists(path) {
            try SecretStore.replace(path, with: SecureRandom.bytes(EncryptionKeyPair.byteCount))
        }
        let others = try FileSystem.list(folder).filter { $0.hasPrefix("sealing-") && $0.hasSuffix(".key") }
        self.init(try Self.read(path), others: try others.map { try Self.read("\(folder)/\($0)") })
    }

    /// Stores the key of a backup where ``init(folder:)`` finds it.
    package static func save(backupKey: [UInt8], in folder: String) throws {
        _ = try EncryptionKeyPair(secret: backupKey)
        try SecretStore.replace("\(folder)/sealing-backup.key", with: backupKey)
    }

    init(_ own: EncryptionKeyPair, others: [EncryptionKeyPair] = []) {
        publicKey = own.publicKey.base64
        keys = Dictionary(([own] + others).map { ($0.publicKey.base64, $0) }) { first, _ in first }
    }

    private static func read(_ path: String) throws -> EncryptionKeyPair {
        let remedy =
            "restore it from a backup, or delete it; the other voters then encrypt the secrets for this node again"
        let secret = try SecretStore.read(path, missingHint: remedy)
        guard secret.count == EncryptionKeyPair.byteCount else {
            throw Refusal(.invalid, "\(path) is damaged: \(remedy)")
        }
        return try EncryptionKeyPair(secret: secret)
    }

    /// Whether a key is unencrypted, or has a share for this node.
    func canDecrypt(_ key: CheckpointKey) -> Bool { key.shares?.contains { keys[$0.recipient] != nil } ?? true }

    /// Decrypts a key; nil if it has no share for this node.
    func decrypt(_ key: CheckpointKey?) -> DecryptedKey? {
        guard let key else { return nil }
        guard let shares = key.shares else { return DecryptedKey(number: key.number, secret: key.secret) }
        for share in shares {
            let secret = keys[share.recipient]?.decrypt(
                [UInt8](base64: share.box),
                purpose: DecryptedKey.encryptionContext(key.number)
            )
            if let secret { return DecryptedKey(number: key.number, secret: SecretBytes(secret)) }
        }
        return nil
    }

    /// A job's environment values, followed by any encrypted private fields, or nil if this node cannot decrypt them.
    func decryptValues(of record: JobRecord, in state: ClusterState) -> [String]? {
        guard let sealed = record.sealedEnvironment else { return record.specification.environment.map(\.value) }
        return decrypt(state.checkpointKey(sealed.key))?.decryptValues(in: sealed, of: sealed.job ?? record.id)
    }

    /// A message that names the live jobs whose secrets this node cannot decrypt, or nil if there are none.
    package func undecryptableJobsMessage(in state: ClusterState) -> String? {
        undecryptableJobsMessage(of: state.checkpointKeys.filter { !canDecrypt($0) }, in: state)
    }

    func undecryptableJobsMessage(of undecryptable: [CheckpointKey], in state: ClusterState) -> String? {
        guard let newest = undecryptable.last else { return nil }
        let numbers = Set(undecryptable.map(\.number))
        let names = state.jobs(in: .live).filter { job in
            !numbers.isDisjoint(
                with: [job.sealedEnvironment?.key, job.checkpoints.newestGood?.seal?.key].compactMap(\.self)
            )
        }.map(\.specification.name)
        guard !names.isEmpty else { return nil }
        let jobList =
            names.prefix(20).joined(separator: ", ") + (names.count > 20 ? " and \(names.count - 20) more" : "")
        return
            "The environment or checkpoints of \(jobList) cannot be decrypted: \(Self.remedy(for: newest, in: state))."
    }

    /// The advice to show when no voter can decrypt a key.
    static func remedy(for key: CheckpointKey, in state: ClusterState) -> String {
        let names = state.keyHolders(of: key).map(\.rawValue).joined(separator: " or ")
        return
            "decryption needs the file \(fileName) of \(names.isEmpty ? "an earlier voter" : "node \(names)"). Copy it from "
            + "its disk or backup into the leader's state folder as sealing-old.key, and restart that agent; "
            + "without it, cancel the jobs and submit them again"
    }
}
