import Synchronization

/// The last lines of the agent's log, in a ring of bounded size.
///
/// Writing never waits for a reader. A reader that is too slow is told how many lines it has missed.
package final class RecentLines: Sendable {
    /// Consecutive lines, oldest first.
    package struct Batch: Sendable, Equatable {
        /// The lines, without line endings.
        package var lines: [String]
        /// The number of preceding lines that were overwritten before they could be read.
        package var missedCount: Int
    }

    private struct State {
        var ring: [String] = []
        /// Numbers of the lines that are kept, counted from the agent's start.
        var retainedRange = 0..<0
        var byteCount = 0
        var readers: [Int: AsyncStream<Void>.Continuation] = [:]
        var nextReader = 0
    }

    /// A longer line is cut, and ends in three dots.
    static let lineByteLimit = 8 << 10
    /// A batch ends with the line that brings it to this size.
    static let batchByteLimit = 32 << 10
    private let lineLimit: Int
    private let byteLimit: Int
    private let state = Mutex(State())

    /// Creates a buffer for the newest lines that fit both limits.
    ///
    /// The last line is always kept.
    package init(lineLimit: Int = 5000, byteLimit: Int = 1 << 20) {
        self.lineLimit = lineLimit
        self.byteLimit = byteLimit
    }

    func append(_ fullLine: Substring) {
        let start = fullLine.utf8.prefix(Self.lineByteLimit)
        let line = String(decoding: start, as: UTF8.self) + (start.count < fullLine.utf8.count ? "..." : "")
        let readers = state.withLock { state in
            state.byteCount += line.utf8.count
            while state.retainedRange.count == lineLimit || state.byteCount > byteLimit,
                let oldest = state.retainedRange.popFirst()
            {
                state.byteCount -= state.ring[oldest % lineLimit].utf8.count
                state.ring[oldest % lineLimit] = ""
            }
            if state.ring.count < lineLimit { state.ring.append("") }
            state.ring[state.retainedRange.upperBound % lineLimit] = line
            state.retainedRange = state.retainedRange.lowerBound..<state.retainedRange.upperBound + 1
            return state.readers
        }
        for reader in readers.values { reader.yield() }
    }

    /// Emits the `last` lines, or all kept lines; with `follows` also new ones, until the task is cancelled.
    package func read(last: Int?, follows: Bool, _ emit: (Batch) async throws -> Void) async throws {
        let (changes, changed) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
        let (reader, first) = state.withLock { state in
            state.nextReader += 1
            state.readers[state.nextReader] = changed
            return (state.nextReader, state.retainedRange.suffix(last ?? lineLimit))
        }
        defer { state.withLock { $0.readers[reader] = nil } }
        var pendingRange = follows ? first.lowerBound..<Int.max : first
        changed.yield()
        for await _ in changes {
            while let batch = take(&pendingRange) { try await emit(batch) }
            if pendingRange.isEmpty { return }
        }
        throw CancellationError()
    }

    /// Takes lines off the front of `pendingRange`; nil when none of them has been written yet.
    private func take(_ pendingRange: inout Range<Int>) -> Batch? {
        state.withLock { state in
            guard let first = pendingRange.first, first < state.retainedRange.upperBound else { return nil }
            var batch = Batch(
                lines: [],
                missedCount: pendingRange.clamped(to: 0..<state.retainedRange.lowerBound).count
            )
            var byteCount = 0
            for number in pendingRange.clamped(to: state.retainedRange) {
                let line = state.ring[number % lineLimit]
                batch.lines.append(line)
                byteCount += line.utf8.count
                if byteCount >= Self.batchByteLimit { break }
            }
            pendingRange = first + batch.missedCount + batch.lines.count..<pendingRange.upperBound
            return batch
        }
    }
}
