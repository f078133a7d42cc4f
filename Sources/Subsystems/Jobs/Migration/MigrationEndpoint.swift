import Checkpointing
package import JobModel
import ClusterState
package import struct Containers.BufferedFrames
package import struct Containers.PinnedImage
package import ImageStore
import LinuxSystem
import Synchronization
import Transport

/// The client with which the destination of a migration fetches a job from the source.
package protocol MigrationLink: Sendable {
    /// Fetches the dump, waiting for `receive` to handle each part before the next.
    ///
    /// The link itself throws only `RPCFailure`.
    func fetchMigration(
        _ request: MigrationRequest,
        from node: NodeID,
        receiving receive: @escaping @Sendable (MigrationPart) async throws -> Void
    ) async throws

    /// Fetches, part by part, the network frames that the source has buffered since the freeze.
    func fetchFrames(
        _ request: MigrationRequest,
        from node: NodeID,
        receiving receive: @escaping @Sendable (BufferedFrames) async throws -> Void
    ) async throws

    /// Fetches pages of a job that was dumped without them.
    func fetchPages(_ request: PagesRequest, from node: NodeID) async throws -> [DumpPiece]
}

/// The link of an agent without peers, which refuses every request.
package struct NoMigrationLink: MigrationLink {
    package func fetchMigration(
        _ request: MigrationRequest,
        from node: NodeID,
        receiving receive: @escaping @Sendable (MigrationPart) async throws -> Void
    ) async throws {
        throw RPCFailure(.unimplemented, "this agent accepts no migrations")
    }

    package func fetchFrames(
        _ request: MigrationRequest,
        from node: NodeID,
        receiving receive: @escaping @Sendable (BufferedFrames) async throws -> Void
    ) async throws {
        throw RPCFailure(.unimplemented, "this agent accepts no migrations")
    }

    package func fetchPages(_ request: PagesRequest, from node: NodeID) async throws -> [DumpPiece] {
        throw RPCFailure(.unimplemented, "this agent accepts no migrations")
    }
}

/// The source's description of a container, which the destination gets before the dump.
package struct MigrationFacts: Sendable, Equatable {
    /// The container's image; nil if it is unknown.
    var image: PinnedImage?
    /// The container's current memory usage.
    var memory: ByteCount
    /// Whether the memory is transferred by post-copy.
    var isLazy: Bool
    /// The vCPUs that the job can keep busy in the long run, estimated from its usage; nil if unknown.
    var usableVCPUs: VCPUCount?

    package init(
        image: PinnedImage? = nil,
        memory: ByteCount = .zero,
        isLazy: Bool = false,
        usableVCPUs: VCPUCount? = nil
    ) {
        self.image = image
        self.memory = memory
        self.isLazy = isLazy
        self.usableVCPUs = usableVCPUs
    }

    /// The minimum memory for post-copy, in which the job resumes first and its memory is fetched afterwards.
    ///
    /// A smaller amount is sent during the freeze, which is just as quick and frees the source at once.
    private static let lazyMinimum = ByteCount.mebibytes(32)

    /// Whether to use post-copy; `blocker` is the reason why this node does not support it.
    static func isLazy(_ memory: ByteCount, blocker: String?) -> Bool { memory >= lazyMinimum && blocker == nil }

    /// The space that the dump needs in the destination's tmpfs.
    ///
    /// For a lazy (post-copy) dump this is an estimate. Such a dump holds only shared memory, files and file-backed
    /// pages, which are usually small.
    var requiredSpace: ByteCount { (isLazy ? min(memory, Self.lazyMinimum) : memory) + .mebibytes(16) }
}

/// Serves the dumps and memory pages of outgoing migrations, within a bandwidth limit.
///
/// A request waits until the local state shows the migration and the dump exists. Only the destination that the state
/// names is served, because a dump contains the job's raw memory.
package final class MigrationEndpoint: Sendable {
    /// Identifies an outgoing migration.
    struct Key: Hashable, Sendable {
        var job: JobID
        var number: UInt64
    }

    private struct Outgoing {
        enum Stage {
            /// The dump is not complete yet.
            case pending
            /// The dump is being served; after a lazy dump, so is the container's memory.
            case open(DumpReader, memory: (any FrozenPageSource)?)
            /// The dump was withdrawn.
            case withdrawn
        }

        let number: UInt64
        /// The destination node; nil until the local state shows the migration.
        ///
        /// The dump may be offered before that.
        var destination: NodeID?
        /// The vCPUs that the job can keep busy; see ``MigrationFacts``.
        var usableVCPUs: VCPUCount?
        var destinationSupportsPostCopy = false
        var preCopy: PreCopySender?
        var stage = Stage.pending
        var whenSent: (@Sendable () async -> Bool)?
    }

    /// Serves the buffered network frames of the same migrations.
    let frames = FrameEndpoint()
    private let migrations = Mutex<[JobID: Outgoing]>([:])
    /// The requests that wait for the state to show a migration, or for its dump.
    private let waiters: KeyedWaiters<Key>
    private let stateLagTimeout: Duration
    private let rate: Mutex<ByteRateLimiter>
    private let processes: @Sendable (JobID) -> [Int32]
    private let facts: @Sendable (JobID) -> MigrationFacts

    /// The number of dump regions per message, chosen to fit into an RPC frame.
    private static let regionCount = 3

    /// Creates an endpoint.
    ///
    /// `bytesPerSecond` limits all migrations together (0 is unlimited). `stateLagTimeout` is how far the local state
    /// may lag behind a destination's. `facts` describes a job's container, and `processes` lists its processes.
    package init(
        bytesPerSecond: Int64,
        dumpTimeout: Duration = .seconds(30),
        stateLagTimeout: Duration = .seconds(5),
        facts: @escaping @Sendable (JobID) -> MigrationFacts,
        processes: @escaping @Sendable (JobID) -> [Int32] = { _ in [] }
    ) {
        waiters = KeyedWaiters(timeout: dumpTimeout)
        self.stateLagTimeout = stateLagTimeout
        rate = Mutex(ByteRateLimiter(bytesPerSecond: bytesPerSecond))
        self.facts = facts
        self.processes = processes
    }

    /// The number of waiting requests.
    var waitingCount: Int { waiters.count }

    /// Records a job's outgoing migration from the state, or nil for none; `usableVCPUs` goes to the destination.
    func update(_ migration: Migration?, of job: JobID, usableVCPUs: VCPUCount? = nil) {
        let (previousNumber, isNew) = migrations.withLock { migrations -> (UInt64?, Bool) in
            let existing = migrations[job]
            guard let migration else {
                // Keep an offer that the state has not confirmed yet. `MigrationSourceShell` withdraws it.
                if existing?.destination != nil { migrations[job] = nil }
                return (existing?.number, false)
            }
            if existing?.number == migration.number {
                migrations[job]?.destination = migration.destination
                migrations[job]?.usableVCPUs = usableVCPUs
                return (nil, existing?.destination == nil)
            }
            migrations[job] = Outgoing(
                number: migration.number,
                destination: migration.destination,
                usableVCPUs: usableVCPUs
            )
            return (existing?.number, true)
        }
        if let previousNumber { waiters.wake(Key(job: job, number: previousNumber)) }
        if isNew, let migration { waiters.wake(Key(job: job, number: migration.number)) }
    }

    /// Whether the destination has said that it supports post-copy.
    func supportsPostCopy(_ key: Key) -> Bool { outgoing(key)?.destinationSupportsPostCopy ?? false }

    /// Starts serving a dump, and the memory that it omits.
    ///
    /// The destination restores when the stream ends. `whenSent` runs just before, and can make the stream fail.
    func offer(
        _ dump: DumpReader,
        memory: (any FrozenPageSource)?,
        _ key: Key,
        whenSent: (@Sendable () async -> Bool)? = nil
    ) {
        migrations.withLock { migrations in
            let number = migrations[key.job]?.number ?? 0
            guard number <= key.number else { return }
            if number < key.number { migrations[key.job] = Outgoing(number: key.number) }
            migrations[key.job]?.stage = .open(dump, memory: memory)
            migrations[key.job]?.whenSent = whenSent
        }
        waiters.wake(key)
    }

    /// Stops serving a dump.
    func withdraw(_ key: Key) {
        migrations.withLock { migrations in
            guard let outgoing = migrations[key.job], outgoing.number == key.number else { return }
            if outgoing.destination == nil {
                migrations[key.job] = nil
            } else {
                migrations[key.job]?.stage = .withdrawn
            }
        }
        waiters.wake(key)
    }

    /// Sends a dump in parts.
    ///
    /// - Throws: `RPCFailure`; `notFound` for an unknown migration, `unavailable` if the dump is not ready in time.
    func send(_ request: MigrationRequest, to node: NodeID, _ sink: (MigrationPart) async throws -> Void) async throws {
        let key = Key(job: request.job, number: request.number)
        try await waiters.wait(for: key, within: stateLagTimeout) { mayBecomeKnown(key) }
        try check(key, node)
        if request.preCopyLimit > 0 { return try await sendPreCopy(key, byteLimit: request.preCopyLimit, sink) }
        if request.isInquiry {
            if request.supportsPostCopy { recordPostCopySupport(for: key) }
            var facts = facts(request.job)
            facts.isLazy = facts.isLazy && request.supportsPostCopy
            facts.usableVCPUs = outgoing(key)?.usableVCPUs
            return try await sink(MigrationPart(facts: facts))
        }
        let dump = try await dump(key)
        let whenSent = outgoing(key)?.whenSent
        let preCopy = outgoing(key)?.preCopy?.delivered(count: request.preCopiedPages)
        var part = MigrationPart(facts: facts(request.job), files: dump.files, next: request.skip)
        try await sink(part)
        var nextRegion = max(0, request.skip)
        while nextRegion < dump.regionCount {
            let pieces: [DumpPiece]
            do { pieces = try await dump.pieces(from: nextRegion, count: Self.regionCount, omitting: preCopy) } catch {
                throw RPCFailure(.unavailable, "the dump of job \(request.job) cannot be read: \(error)")
            }
            nextRegion = min(nextRegion + Self.regionCount, dump.regionCount)
            part = MigrationPart(pieces: pieces, next: nextRegion)
            guard case .open? = outgoing(key)?.stage else { throw Self.dumpNotFound(key) }
            try await sink(part)
            try await throttle(after: part.pieces)
        }
        if await whenSent?() == false { throw Self.dumpNotFound(key) }
    }

    /// Sends the job's memory while the job still runs (pre-copy).
    ///
    /// This happens only once per migration, because the dump refers to pre-copied pages by their sequence numbers.
    private func sendPreCopy(_ key: Key, byteLimit: Int, _ sink: (MigrationPart) async throws -> Void) async throws {
        let sender = PreCopySender { [processes] in processes(key.job) }
        migrations.withLock { migrations in
            guard migrations[key.job]?.number == key.number, migrations[key.job]?.preCopy == nil else { return }
            migrations[key.job]?.preCopy = sender
        }
        let end = ContinuousClock.now + PreCopy.timeLimit
        let lastBatchOffset = min(byteLimit, Int(PreCopy.maximum.rawValue)) - Self.regionCount * ImageIndex.regionBytes
        while outgoing(key)?.preCopy === sender, sender.byteCount <= lastBatchOffset, ContinuousClock.now < end {
            guard let pieces = try await sender.nextPieces(count: Self.regionCount) else { return }
            try await sink(MigrationPart(pieces: pieces))
            try await throttle(after: pieces)
        }
    }

    private func throttle(after pieces: [DumpPiece]) async throws {
        let count = pieces.reduce(0) { $0 + $1.stored.count }
        let pause = rate.withLock { $0.delay(after: count, now: .now) }
        if pause > .zero { try await Task.sleep(for: pause) }
    }

    /// Reads pages from the frozen container.
    ///
    /// The caller already has the dump, so this never waits for the dump to be written.
    ///
    /// - Throws: `RPCFailure`; `notFound` if this node does not have the memory or cannot read it.
    func pages(_ request: PagesRequest, to node: NodeID) async throws -> [DumpPiece] {
        let key = Key(job: request.job, number: request.number)
        try check(key, node)
        guard case .open(_, let memory?)? = outgoing(key)?.stage else {
            throw RPCFailure(
                .notFound,
                "this node has no memory of job \(request.job) for its migration \(request.number)"
            )
        }
        let pieces: [DumpPiece]
        do {
            pieces = try await PagePieces.encode {
                var bytes: [UInt8] = []
                for run in request.runs { try memory.read(run, of: request.process, into: &bytes) }
                return bytes
            }
        } catch {
            throw RPCFailure(.notFound, "the memory of job \(request.job) cannot be read: \(error)")
        }
        let count = pieces.reduce(0) { $0 + $1.stored.count }
        let pause = rate.withLock { $0.delay(after: count, now: .now) }
        if pause > .zero, !request.isUrgent { try await Task.sleep(for: pause) }
        return pieces
    }

    /// Looks up a migration; nil if it is unknown or was superseded.
    private func outgoing(_ key: Key) -> Outgoing? {
        migrations.withLock { migrations in migrations[key.job].flatMap { $0.number == key.number ? $0 : nil } }
    }

    /// Whether the migration may still appear in the local state; false if it or a later migration is already there.
    private func mayBecomeKnown(_ key: Key) -> Bool {
        migrations.withLock { migrations in
            migrations[key.job].map { $0.number < key.number || ($0.number == key.number && $0.destination == nil) }
                ?? true
        }
    }

    private func check(_ key: Key, _ node: NodeID) throws(RPCFailure) {
        guard outgoing(key)?.destination == node else {
            throw RPCFailure(.notFound, "job \(key.job) does not migrate from here to node \(node)")
        }
    }

    private func recordPostCopySupport(for key: Key) {
        migrations.withLock { migrations in
            if migrations[key.job]?.number == key.number { migrations[key.job]?.destinationSupportsPostCopy = true }
        }
    }

    private func dump(_ key: Key) async throws(RPCFailure) -> DumpReader {
        try await waiters.wait(for: key) { if case .pending? = outgoing(key)?.stage { true } else { false } }
        switch outgoing(key)?.stage {
        case .open(let dump, _): return dump
        case .pending:
            throw RPCFailure(.unavailable, "job \(key.job) is still being dumped for its migration \(key.number)")
        // In a post-copy migration, the destination treats this error as final.
        case .withdrawn, nil: throw Self.dumpNotFound(key)
        }
    }

    private static func dumpNotFound(_ key: Key) -> RPCFailure {
        RPCFailure(.notFound, "this node has no dump of job \(key.job) for its migration \(key.number)")
    }
}

extension FrozenPageSource {
    /// Appends a whole run of pages.
    fileprivate func read(_ run: PageRun, of process: UInt64, into output: inout [UInt8]) throws {
        var address = run.address
        var remainingPages = run.pageCount
        while remainingPages > 0 {
            let count = try read(process: process, address: address, pageCount: remainingPages, into: &output)
            guard count > 0, UInt64(count) <= remainingPages else {
                throw RPCFailure(.notFound, "it gives \(count) pages where \(remainingPages) were asked for")
            }
            address += UInt64(count * Machine.pageBytes)
            remainingPages -= UInt64(count)
        }
    }
}
