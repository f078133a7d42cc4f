/// The key and digest of an encrypted checkpoint, by which its copies are verified.
package struct ImageSeal: Sendable, Codable, Hashable {
    /// The number of the cluster's checkpoint key that they are encrypted with.
    package var key: UInt64
    /// SHA-256 of the index as it lies on the disk, in lower-case hexadecimal digits: 64 characters.
    ///
    /// The index is encrypted as one message and says where each encrypted region lies, so that copies with the same
    /// digest are the same.
    package var digest: String

    package init(key: UInt64, digest: String) {
        self.key = key
        self.digest = digest
    }

    /// Whether the digest is well-formed and the key number is set.
    package var isPlausible: Bool {
        key != 0 && digest.utf8.count == 64
            && digest.utf8.allSatisfy {
                switch $0 {
                case UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "a")...UInt8(ascii: "f"): true
                default: false
                }
            }
    }
}
