package import ClusterModel
internal import Synchronization

extension ImageStore {
    /// Returns a reader for a checkpoint that is still being written, if there is one.
    ///
    /// Unencrypted checkpoints have no reader, because they never leave their node.
    package func growingImage(_ job: JobID, _ generation: CheckpointGeneration) -> GrowingImage? {
        guard let location = try? location(job, generation) else { return nil }
        return growingImages.withLock { $0[location] }
    }

    /// Tells the readers of a growing checkpoint whether it was completed.
    func endGrowing(_ location: CheckpointLocation, isComplete: Bool) {
        growingImages.withLock { $0.removeValue(forKey: location) }?.end(isComplete: isComplete)
    }
}

/// The data file of a checkpoint that is being written, which another node can copy at the same time.
///
/// Writer threads finish out of order, so only the prefix without gaps is readable. The data is encrypted.
package final class GrowingImage: Sendable {
    private struct State {
        /// The length of the prefix without gaps.
        var written: UInt64 = 0
        /// The ranges written after a gap, as a map from start to end.
        var pendingRanges: [UInt64: UInt64] = [:]
        /// Whether the checkpoint was completed; nil while it is being written.
        var isComplete: Bool?
        var waiters: [UInt64: AsyncStream<Void>.Continuation] = [:]
        var lastWaiterID: UInt64 = 0
    }

    private let file: PositionedFile
    private let state = Mutex(State())

    init(_ file: PositionedFile) { self.file = file }

    /// Records a written range, and wakes the readers if the prefix has grown.
    func didWrite(_ range: Range<UInt64>) {
        let waiters = state.withLock { state -> [AsyncStream<Void>.Continuation] in
            state.pendingRanges[range.lowerBound] = range.upperBound
            let before = state.written
            while let end = state.pendingRanges.removeValue(forKey: state.written) { state.written = end }
            return state.written > before ? Self.takeWaiters(&state) : []
        }
        for continuation in waiters { continuation.finish() }
    }

    func end(isComplete: Bool) {
        let waiters = state.withLock { state in
            state.isComplete = isComplete
            return Self.takeWaiters(&state)
        }
        for continuation in waiters { continuation.finish() }
    }

    private static func takeWaiters(_ state: inout State) -> [AsyncStream<Void>.Continuation] {
        defer { state.waiters = [:] }
        return Array(state.waiters.values)
    }

    /// Waits for data at `offset`, and returns up to `limit` bytes.
    ///
    /// The result is empty once the checkpoint is complete; the rest must then be read from the finished checkpoint,
    /// through ``OutgoingImage``.
    ///
    /// - Throws: `ImageStoreError` with code `notFound` if storing the checkpoint fails; `CancellationError`.
    package func read(from offset: UInt64, limit: Int) async throws -> [UInt8] {
        while true {
            try Task.checkCancellation()
            let (wakeUps, waker) = AsyncStream<Void>.makeStream()
            let (written, isComplete, waiterID) = state.withLock { state -> (UInt64, Bool?, UInt64) in
                state.lastWaiterID += 1
                if state.written <= offset, state.isComplete == nil { state.waiters[state.lastWaiterID] = waker }
                return (state.written, state.isComplete, state.lastWaiterID)
            }
            if isComplete == true { return [] }
            if isComplete == false { throw ImageStoreError(.notFound, "That checkpoint was not stored.") }
            guard written <= offset else {
                let count = Int(min(UInt64(limit), written - offset))
                return try await WorkerThreads.run { [file] _ in
                    try unsafe [UInt8](unsafeUninitializedCapacity: count) { buffer, filled in
                        filled = try unsafe file.read(UnsafeMutableRawBufferPointer(buffer), at: offset)
                    }
                }
            }
            for await _ in wakeUps {}
            state.withLock { $0.waiters[waiterID] = nil }
        }
    }
}
