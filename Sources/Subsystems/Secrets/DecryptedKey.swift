import JobModel
import ClusterState
import FoundationEssentials
import TLS

/// A decrypted checkpoint key, which only voters have, and the keys that are derived from it.
struct DecryptedKey: Sendable {
    let number: UInt64
    let secret: SecretBytes

    /// The context string that binds a share (a copy of the key encrypted for one node) to the key's number.
    static func encryptionContext(_ number: UInt64) -> String { "godwit key \(number)" }

    /// The secret, encrypted for each of these public keys.
    func shares(for recipients: Set<String>) throws -> [KeyShare] {
        try recipients.sorted().map { recipient in
            let box = try EncryptionKeyPair.encrypt(
                secret.bytes,
                for: [UInt8](base64: recipient),
                purpose: Self.encryptionContext(number)
            )
            return KeyShare(recipient: recipient, box: box.base64)
        }
    }

    /// Derives the key for one job's checkpoints, which reveals nothing about the keys of other jobs.
    func checkpointSecret(of job: JobID) throws -> SecretBytes {
        SecretBytes(try KeyDerivation.expand(secret.bytes, info: Array("godwit checkpoints \(job)".utf8)))
    }

    /// Encrypts values and binds them to a job's ID.
    func encrypt(_ values: [String], of job: JobID, hasSensitiveFields: Bool = false) throws -> SealedEnvironment {
        let text = Array(values.map { Array($0.utf8) }.joined(separator: [Self.separator]))
        let box = try SymmetricEncryption.encrypt(text, under: secret.bytes, purpose: "godwit environment \(job)")
        return SealedEnvironment(key: number, box: box.base64, hasSensitiveFields: hasSensitiveFields)
    }

    func decryptValues(in sealed: SealedEnvironment, of job: JobID) -> [String]? {
        SymmetricEncryption.decrypt(
            [UInt8](base64: sealed.box),
            under: secret.bytes,
            purpose: "godwit environment \(job)"
        )?
        .split(separator: Self.separator, omittingEmptySubsequences: false)
        .map { String(decoding: $0, as: UTF8.self) }
    }

    /// The separator between values, a byte that never occurs in UTF-8.
    private static let separator: UInt8 = 0xFF
}

extension [UInt8] {
    /// Decodes Base64, giving an empty array for invalid input.
    init(base64 text: String) { self.init(Data(base64Encoded: text) ?? Data()) }

    var base64: String { Data(self).base64EncodedString() }
}
