/// The key and digest of an encrypted checkpoint, by which its copies are verified.
package struct ImageEncryptionInfo: Sendable, Codable, Hashable {
    /// The number of the cluster key that encrypts the checkpoint.
    package var key: UInt64
    /// The SHA-256 of the checkpoint's index as stored on disk, as 64 lower-case hexadecimal digits.
    ///
    /// The index is encrypted as one message and lists the location of each encrypted region. Copies with the same
    /// index digest are therefore copies of the same checkpoint.
    package var digest: String

    package init(key: UInt64, digest: String) {
        self.key = key
        self.digest = digest
    }

    /// Whether the digest is well-formed and the key number is set.
    package var isWellFormed: Bool {
        key != 0 && digest.utf8.count == 64
            && digest.utf8.allSatisfy {
                switch $0 {
                case UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "a")...UInt8(ascii: "f"): true
                default: false
                }
            }
    }
}
