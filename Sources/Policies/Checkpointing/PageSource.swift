package import ClusterModel

/// Supplies memory pages for a lazy restore, from the image store or from a frozen container on another node.
///
/// It is called from a single thread, and may block.
package protocol PageSource: Sendable {
    /// The total size of the pages.
    var byteCount: ByteCount { get }
    /// Appends between one and `pageCount` pages of a process, starting at `address`, and returns their number.
    ///
    /// Throwing an error kills the container, which must never continue with incorrect memory contents.
    func read(process: UInt64, address: UInt64, pageCount: UInt64, into output: inout [UInt8]) throws -> Int
    /// Hints that this address will be read soon.
    func prefetch(process: UInt64, address: UInt64)
    /// Releases all resources once no more pages are needed; idempotent.
    func close()
}
