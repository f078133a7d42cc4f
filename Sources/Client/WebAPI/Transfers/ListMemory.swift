import NIOHTTP1
import Synchronization

/// One request's share of the memory for lists of files, which it keeps as long as this object exists.
final class ListMemory: Sendable {
    /// Enough for two lists of the most entries that a version can have.
    private static let limitBytes = 1 << 30
    private static let bytesPerEntry = 512
    private static let usedBytes = Mutex(0)

    private let ownBytes = Mutex(0)

    deinit { Self.usedBytes.withLock { used in used -= ownBytes.withLock { $0 } } }

    func reserve(forEntries count: Int) throws { try reserve(bytes: min(count, 1 << 20) * Self.bytesPerEntry) }

    func reserve(bytes count: Int) throws {
        try Self.usedBytes.withLock { used in
            guard used + count <= Self.limitBytes else {
                throw APIError(.tooManyRequests, "the server is busy with other large datasets; try again later")
            }
            used += count
            ownBytes.withLock { $0 += count }
        }
    }
}
