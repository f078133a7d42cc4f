import ClusterModel

/// The waiting jobs whose order among each other never changes: those of one account, priority, pool and gang size.
struct Subqueue: Sendable {
    struct Key: Hashable {
        var account: Int
        /// `Int.max` for promises.
        var priority: Int
        var pool: Int
        var holdsCPU: Bool
        var isExclusive: Bool
        var gang: QueueEntry.Gang?

        init(_ entry: QueueEntry) {
            account = entry.account
            pool = entry.pool
            holdsCPU = entry.holdsCPU
            priority = entry.hasAdmittedDeadline ? .max : entry.priority
            isExclusive = entry.isExclusive
            gang = entry.gang
        }

        func need(_ size: ResourceVector) -> ResourceVector { QueueEntry.need(size, holdsCPU: holdsCPU, isExclusive: isExclusive) }
    }

    let key: Key
    var buckets: [SizeBucket] = []
    var count = 0
    /// What its jobs are expected to use, and what those that do not say use in a second.
    private var knownWork = Usage()
    private var unknownWorkRate = Usage()

    init(key: Key) { self.key = key }

    mutating func tally(_ entry: QueueEntry, times: Int) {
        count += times
        let usage = Usage(entry.load, for: Double(times))
        if entry.expectedDuration == QueueEntry.unknownDuration { unknownWorkRate += usage } else { knownWork += usage * entry.expectedDuration }
    }

    func work(guessing seconds: Double) -> Usage { knownWork + unknownWorkRate * seconds }
}

/// The jobs of a lane that are of about one size, by rank.
///
/// It and each of its pieces know the least that any of their jobs asks for, so a search passes over most of them.
struct SizeBucket: Sendable {
    /// No job asks for less.
    struct LowerBound {
        var size = ResourceVector.unlimited
        var duration = Double.infinity

        mutating func add(_ size: ResourceVector, _ duration: Double) {
            self.size = self.size.elementwiseMin(size)
            if duration < self.duration { self.duration = duration }
        }
    }

    private struct Chunk {
        /// Never empty.
        var entries: [QueueEntry]
        var minimum = LowerBound()

        init(_ entries: [QueueEntry]) {
            self.entries = entries
            updateMinimum()
        }

        mutating func updateMinimum() {
            minimum = LowerBound()
            for index in entries.indices { minimum.add(entries[index].size, entries[index].duration) }
        }
    }

    private static let chunkLimit = 64

    let sizeClass: Int
    private(set) var minimum = LowerBound()
    private var chunks: [Chunk] = []

    init(sizeClass: Int) { self.sizeClass = sizeClass }

    var entries: [QueueEntry] { chunks.flatMap(\.entries) }

    mutating func insert(_ entry: QueueEntry) {
        minimum.add(entry.size, entry.duration)
        guard !chunks.isEmpty else { return chunks.append(Chunk([entry])) }
        let (chunk, index) = position(of: entry.rank)
        chunks[chunk].entries.insert(entry, at: index)
        chunks[chunk].minimum.add(entry.size, entry.duration)
        guard chunks[chunk].entries.count >= Self.chunkLimit else { return }
        let all = chunks[chunk].entries
        let half = Self.chunkLimit / 2
        chunks[chunk...chunk] = [Chunk(Array(all[..<half])), Chunk(Array(all[half...]))]
    }

    mutating func remove(_ rank: Rank) -> QueueEntry {
        let (chunk, index) = position(of: rank)
        let entry = chunks[chunk].entries.remove(at: index)
        if chunks[chunk].entries.isEmpty { chunks.remove(at: chunk) } else { chunks[chunk].updateMinimum() }
        minimum = LowerBound()
        for index in chunks.indices { minimum.add(chunks[index].minimum.size, chunks[index].minimum.duration) }
        return entry
    }

    subscript(rank: Rank) -> QueueEntry {
        let (chunk, index) = position(of: rank)
        return chunks[chunk].entries[index]
    }

    /// The first job before `limit` that passes a test of size and length, which all smaller ones must pass too.
    func first(before limit: Rank?, where passes: (ResourceVector, Double) -> Bool) -> Rank? {
        for chunk in chunks.indices {
            if let limit, limit < chunks[chunk].entries[0].rank { return nil }
            guard passes(chunks[chunk].minimum.size, chunks[chunk].minimum.duration) else { continue }
            let entries = chunks[chunk].entries
            for index in entries.indices {
                if let limit, limit < entries[index].rank { return nil }
                if passes(entries[index].size, entries[index].duration) { return entries[index].rank }
            }
        }
        return nil
    }

    private func position(of rank: Rank) -> (chunk: Int, index: Int) {
        let chunk = max(0, chunks.firstSortedIndex(where: { rank < $0.entries[0].rank }) - 1)
        return (chunk, chunks[chunk].entries.firstSortedIndex(where: { $0.rank >= rank }))
    }
}

/// The jobs of all lanes that are of about one size and one pool, with the nodes that may have room for one.
struct SizeClass: Sendable {
    struct Key: Hashable {
        var pool: Int
        var magnitude: ResourceVector
        var isPreemptible: Bool
    }

    let key: Key
    var count = 0
    /// None needs less.
    var minimum = ResourceVector.unlimited
    /// None needs more.
    var maximum = ResourceVector()
    /// None has ever needed less; so what is known of the nodes still holds after a time in which no job waited.
    var allTimeMinimum = ResourceVector.unlimited
    /// A node enters when an end leaves room there for the floor, and leaves when a pass finds it too full for that.
    var candidateNodes = NodeSet()
}
