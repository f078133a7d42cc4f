import ControlMessages
import FoundationEssentials
import JobModel

/// Merges several logs by time.
///
/// Each source waits until its batch of lines has been merged, so memory use does not grow with the logs.
actor LogMerger {
    private struct Source {
        var lines: ArraySlice<WireLogLine> = []
        var isOpen = true
        var drained: AsyncStream<Void>.Continuation?
    }

    /// The size of one message, well below the RPC frame limit.
    private static let batchBytes = 128 << 10

    private let tail: Int
    private let send: @Sendable ([WireLogLine]) async throws -> Void
    private var sources: [Source]
    private var mergedLines: [WireLogLine] = []

    /// A positive `tail` sends only that many of the last lines.
    init(sources count: Int, tail: Int, send: @escaping @Sendable ([WireLogLine]) async throws -> Void) {
        sources = Array(repeating: Source(), count: count)
        self.tail = tail
        self.send = send
    }

    /// Adds a source's next lines, which must not be empty, and waits until they are merged.
    func add(_ lines: [WireLogLine], from source: Int) async throws {
        let (signal, drained) = AsyncStream.makeStream(of: Void.self)
        sources[source].lines = lines[...]
        sources[source].drained = drained
        try await merge()
        for await _ in signal {}
        try Task.checkCancellation()
    }

    func close(_ source: Int) async throws {
        sources[source].isOpen = false
        try await merge()
    }

    /// Sends the remaining merged lines.
    ///
    /// Call it after all sources are closed.
    func finish() async throws {
        var unsentLines = mergedLines[...]
        mergedLines = []
        while !unsentLines.isEmpty {
            var bytes = 0
            let batch = unsentLines.prefix { line in
                defer { bytes += line.text.count + 32 }
                return bytes < Self.batchBytes
            }
            unsentLines.removeFirst(batch.count)
            try await send(Array(batch))
        }
    }

    /// Merges lines while every open source has some, because only then is the earliest line known.
    ///
    /// All sources are waiting in `add` at that point, so sends cannot overlap.
    private func merge() async throws {
        guard !sources.contains(where: { $0.isOpen && $0.lines.isEmpty }) else { return }
        let nonEmptySources = sources.indices.filter { !sources[$0].lines.isEmpty }
        func time(_ source: Int) -> Double { sources[source].lines.first?.timeUnixSeconds ?? 0 }
        while let next = nonEmptySources.min(by: { time($0) < time($1) }) {
            mergedLines.append(sources[next].lines.removeFirst())
            guard sources[next].lines.isEmpty else { continue }
            defer { sources[next].drained.take()?.finish() }
            guard tail > 0 else { return try await finish() }
            mergedLines = Array(mergedLines.suffix(wholeLines: tail, isPartial: \.isPartial))
            return
        }
    }
}
