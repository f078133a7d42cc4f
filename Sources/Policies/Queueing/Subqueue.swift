import ClusterModel

/// The waiting jobs that share an account, a priority, a pool (set of eligible nodes) and a kind of request.
///
/// Fair share never reorders the jobs within a subqueue, so a pass sorts subqueues instead of jobs.
struct Subqueue: Sendable {
    struct Key: Hashable {
        var account: Int
        /// The priority, or `Int.max` for admitted deadlines.
        var priority: Int
        var pool: Int
        var licences: Int
        var holdsCPU: Bool
        var isExclusive: Bool
        var gang: QueueEntry.Gang?

        init(_ entry: QueueEntry) {
            account = entry.account
            pool = entry.pool
            licences = entry.licences
            holdsCPU = entry.holdsCPU
            priority = entry.hasAdmittedDeadline ? .max : entry.priority
            isExclusive = entry.isExclusive
            gang = entry.gang
        }

        func nodeAllocation(_ size: ResourceVector) -> ResourceVector {
            QueueEntry.nodeAllocation(size, holdsCPU: holdsCPU, isExclusive: isExclusive)
        }
    }

    let key: Key
    var buckets: [SizeBucket] = []
    var count = 0
    /// The expected usage of the jobs whose duration is known.
    private var knownWork = Usage()
    /// The usage per second of the jobs whose duration must be guessed.
    private var unknownWorkRate = Usage()

    init(key: Key) { self.key = key }

    /// Adds a job to the totals, or removes it if `times` is -1.
    mutating func updateTotals(_ entry: QueueEntry, times: Int) {
        count += times
        let usage = Usage(entry.totalResources, for: Double(times))
        if entry.expectedDuration == QueueEntry.unknownDuration {
            unknownWorkRate += usage
        } else {
            knownWork += usage * entry.expectedDuration
        }
    }

    func work(guessing seconds: Double) -> Usage { knownWork + unknownWorkRate * seconds }
}

/// The jobs of a subqueue that belong to one size class, sorted by rank.
///
/// The jobs are stored in chunks. The bucket and each chunk keep a lower bound on size and duration, so the backfill
/// search skips a whole chunk if even that bound does not fit.
struct SizeBucket: Sendable {
    /// The smallest amount of each resource, and the shortest duration, among some jobs.
    struct LowerBound: Equatable {
        var size = ResourceVector.unlimited
        var duration = Double.infinity

        mutating func add(_ size: ResourceVector, _ duration: Double) {
            self.size = self.size.elementwiseMin(size)
            if duration < self.duration { self.duration = duration }
        }
    }

    private struct Chunk {
        /// Sorted by rank, and never empty.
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
        let before = minimum
        minimum = LowerBound()
        for index in chunks.indices {
            minimum.add(chunks[index].minimum.size, chunks[index].minimum.duration)
            // A removal cannot lower the bound, so the other chunks cannot change it.
            if minimum == before { break }
        }
        return entry
    }

    subscript(rank: Rank) -> QueueEntry {
        let (chunk, index) = position(of: rank)
        return chunks[chunk].entries[index]
    }

    /// The rank of the first job before `limit` whose size and duration satisfy a predicate.
    ///
    /// The predicate must be monotonic: if it accepts a job, it accepts every smaller and shorter one.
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

/// The waiting jobs of one pool whose requests differ by less than a factor of two, and their candidate nodes.
struct SizeClass: Sendable {
    struct Key: Hashable {
        var pool: Int
        var magnitude: ResourceVector
        var isPreemptible: Bool
    }

    let key: Key
    var count = 0
    /// A lower bound on the requests of the waiting jobs.
    var minimum = ResourceVector.unlimited
    /// An upper bound on the requests of the waiting jobs.
    var maximum = ResourceVector()
    /// A lower bound on all requests ever seen, which keeps `candidateNodes` valid while the class is empty.
    var allTimeMinimum = ResourceVector.unlimited
    /// A superset of the pool's nodes that have capacity for `allTimeMinimum`.
    ///
    /// A node is added when a job ends there, and removed when a pass finds it too full.
    var candidateNodes = NodeSet()
}
