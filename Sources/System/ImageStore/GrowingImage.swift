package import ClusterModel
internal import Synchronization

extension ImageStore {
    /// Returns a reader for a checkpoint that is still being written, if there is one.
    ///
    /// Unencrypted checkpoints have no reader, because they never leave their node.
    package func growing(_ job: JobID, _ generation: CheckpointGeneration) -> GrowingImage? {
        guard let place = try? place(job, generation) else { return nil }
        return growing.withLock { $0[place] }
    }

    /// Tells the readers of a growing checkpoint whether it was completed.
    func endGrowing(_ place: CheckpointLocation, isWhole: Bool) {
        growing.withLock { $0.removeValue(forKey: place) }?.end(isWhole: isWhole)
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
        var beyond: [UInt64: UInt64] = [:]
        /// Whether the checkpoint was completed; nil while it is being written.
        var isWhole: Bool?
        var waiting: [UInt64: AsyncStream<Void>.Continuation] = [:]
        var lastWaiter: UInt64 = 0
    }

    private let file: PositionedFile
    private let state = Mutex(State())

    init(_ file: PositionedFile) { self.file = file }

    /// Records a written range, and wakes the readers if the prefix has grown.
    func wrote(_ range: Range<UInt64>) {
        let waiting = state.withLock { state -> [AsyncStream<Void>.Continuation] in
            state.beyond[range.lowerBound] = range.upperBound
            let before = state.written
            while let end = state.beyond.removeValue(forKey: state.written) { state.written = end }
            return state.written > before ? Self.takeWaiting(&state) : []
        }
        for continuation in waiting { continuation.finish() }
    }

    func end(isWhole: Bool) {
        let waiting = state.withLock { state in
            state.isWhole = isWhole
            return Self.takeWaiting(&state)
        }
        for continuation in waiting { continuation.finish() }
    }

    private static func takeWaiting(_ state: inout State) -> [AsyncStream<Void>.Continuation] {
        defer { state.waiting = [:] }
        return Array(state.waiting.values)
    }

    /// Waits for data at `offset`, and returns up to `limit` bytes.
    ///
    /// The result is empty once the checkpoint is complete; the rest must then be read as an ordinary copy.
    ///
    /// - Throws: `ImageStoreError` with code `notFound` when no checkpoint comes of it; `CancellationError`.
    package func read(from offset: UInt64, limit: Int) async throws -> [UInt8] {
        while true {
            try Task.checkCancellation()
            let (wakes, waker) = AsyncStream<Void>.makeStream()
            let (written, isWhole, number) = state.withLock { state -> (UInt64, Bool?, UInt64) in
                state.lastWaiter += 1
                if state.written <= offset, state.isWhole == nil { state.waiting[state.lastWaiter] = waker }
                return (state.written, state.isWhole, state.lastWaiter)
            }
            if isWhole == true { return [] }
            if isWhole == false { throw ImageStoreError(.notFound, "That checkpoint was not stored.") }
            guard written <= offset else {
                let count = Int(min(UInt64(limit), written - offset))
                return try await WorkerThreads.run { [file] _ in
                    try unsafe [UInt8](unsafeUninitializedCapacity: count) { buffer, filled in
                        filled = try unsafe file.read(UnsafeMutableRawBufferPointer(buffer), at: offset)
                    }
                }
            }
            for await _ in wakes {}
            state.withLock { $0.waiting[number] = nil }
        }
    }
}
