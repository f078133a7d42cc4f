import Checkpointing
package import JobModel
import ClusterState
package import struct Containers.HeldFrames
package import struct Containers.PinnedImage
package import ImageStore
import LinuxSystem
import Synchronization
import Transport

/// Brings here what another node has of a job that moves here.
package protocol MigrationLink: Sendable {
    /// Fetches it part by part; the next part comes when `receive` has returned. What is thrown by the link is an
    /// `RPCFailure`.
    func fetchMigration(
        _ request: MigrationRequest,
        from node: NodeID,
        receiving receive: @escaping @Sendable (MigrationPart) async throws -> Void
    ) async throws

    /// Brings what arrived at the source for the address of a job that runs here now; as `fetchMigration`.
    func fetchFrames(
        _ request: MigrationRequest,
        from node: NodeID,
        receiving receive: @escaping @Sendable (HeldFrames) async throws -> Void
    ) async throws

    /// Fetches pages of a job that was dumped without them.
    func fetchPages(_ request: PagesRequest, from node: NodeID) async throws -> [DumpPiece]
}

/// The link of an agent that is alone.
package struct NoMigrations: MigrationLink {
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
        receiving receive: @escaping @Sendable (HeldFrames) async throws -> Void
    ) async throws {
        throw RPCFailure(.unimplemented, "this agent accepts no migrations")
    }

    package func fetchPages(_ request: PagesRequest, from node: NodeID) async throws -> [DumpPiece] {
        throw RPCFailure(.unimplemented, "this agent accepts no migrations")
    }
}

/// What is known of a job's container before it is dumped.
package struct MigrationFacts: Sendable, Equatable {
    /// The image that it was made from; nil when that is not known.
    var image: PinnedImage?
    /// What its memory takes now.
    var memory: ByteCount
    /// Whether its memory stays where it is until the destination runs it.
    var isLazy: Bool
    /// vCPUs that the job can use over the long run, as far as its usage has shown; nil when that is not known.
    var width: VCPUCount?

    package init(image: PinnedImage? = nil, memory: ByteCount = .zero, isLazy: Bool = false, width: VCPUCount? = nil) {
        self.image = image
        self.memory = memory
        self.isLazy = isLazy
        self.width = width
    }

    /// Below this all memory goes across while the container stands still, which is as quick, and the source can go at
    /// once.
    private static let lazyMinimum = ByteCount.mebibytes(32)

    /// Whether so much memory stays where it is until the destination runs the job, where this node has no obstacle to
    /// that.
    static func isLazy(_ memory: ByteCount, obstacle: String?) -> Bool { memory >= lazyMinimum && obstacle == nil }

    /// What the dump may take in the destination's memory; of a lazy one that is not known, and seldom much: shared
    /// memory, files and pages of files.
    var requiredSpace: ByteCount { (isLazy ? min(memory, Self.lazyMinimum) : memory) + .mebibytes(16) }
}

/// Gives the destinations of moves what this node has of jobs that leave it, so fast as it may.
///
/// The controller tells it of every move from here as soon as the state names one; who asks before that, or before
/// there is a dump, waits. Only the destination that the state names gets anything: what is given is the job's memory
/// as it is.
package final class MigrationEndpoint: Sendable {
    /// A move that this node is the source of.
    struct Key: Hashable, Sendable {
        var job: JobID
        var number: UInt64
    }

    /// What is here of a job that leaves.
    private struct Outgoing {
        enum Stage {
            /// Its dump is to come, begun or not.
            case pending
            /// With what is left in a container that was dumped without its memory.
            case open(DumpReader, memory: (any HeldMemory)?)
            /// Nothing is given any more.
            case over
        }

        let number: UInt64
        /// nil until the state has named it: whoever holds the container may know of the move first.
        var destination: NodeID?
        /// As in ``MigrationFacts``.
        var width: VCPUCount?
        /// Whether the destination can run the job before its memory is there.
        var destinationSupportsPostCopy = false
        var stage = Stage.pending
        var whenSent: (@Sendable () async -> Bool)?
    }

    /// What is here for the addresses of those jobs.
    let frames = FrameEndpoint()
    private let migrations = Mutex<[JobID: Outgoing]>([:])
    /// Who asks waits here, for the state to name the move and then for its dump.
    private let waiting: KeyedWaiters<Key>
    private let knownWithin: Duration
    private let rate: Mutex<ByteRate>
    private let facts: @Sendable (JobID) -> MigrationFacts

    /// Regions of one message, which must fit a frame.
    private static let regionCount = 3

    /// `bytesPerSecond` bounds what is given in all, 0 means no bound; `facts` says what a destination asks before
    /// there is a dump.
    ///
    /// `dumpTimeout` bounds the wait for a dump; `knownWithin` is how far this node's state may be behind that of a
    /// destination.
    package init(
        bytesPerSecond: Int64,
        dumpTimeout: Duration = .seconds(30),
        knownWithin: Duration = .seconds(5),
        facts: @escaping @Sendable (JobID) -> MigrationFacts
    ) {
        waiting = KeyedWaiters(timeout: dumpTimeout)
        self.knownWithin = knownWithin
        rate = Mutex(ByteRate(bytesPerSecond: bytesPerSecond))
        self.facts = facts
    }

    /// How many wait now.
    var waitingCount: Int { waiting.count }

    /// Takes note of what the state says of a job: its move from here, or nil when it does not leave; `width` is for
    /// its destination.
    func learn(_ migration: Migration?, of job: JobID, width: VCPUCount? = nil) {
        let (earlier, isNew) = migrations.withLock { migrations -> (UInt64?, Bool) in
            let known = migrations[job]
            guard let migration else {
                // What the state has not named yet, whoever holds the container takes back.
                if known?.destination != nil { migrations[job] = nil }
                return (known?.number, false)
            }
            if known?.number == migration.number {
                migrations[job]?.destination = migration.destination
                migrations[job]?.width = width
                return (nil, known?.destination == nil)
            }
            migrations[job] = Outgoing(number: migration.number, destination: migration.destination, width: width)
            return (known?.number, true)
        }
        if let earlier { waiting.wake(Key(job: job, number: earlier)) }
        if isNew, let migration { waiting.wake(Key(job: job, number: migration.number)) }
    }

    /// Whether the destination of a move has said that it can run the job before its memory is there.
    func takesLazily(_ key: Key) -> Bool { outgoing(key)?.destinationSupportsPostCopy ?? false }

    /// Gives a dump from now on, and pages of the memory that is not in it.
    ///
    /// The destination restores when the stream ends. `whenSent` runs just before, and can make the stream fail.
    func offer(_ dump: DumpReader, memory: (any HeldMemory)?, _ key: Key, whenSent: (@Sendable () async -> Bool)? = nil)
    {
        migrations.withLock { migrations in
            let number = migrations[key.job]?.number ?? 0
            guard number <= key.number else { return }
            if number < key.number { migrations[key.job] = Outgoing(number: key.number) }
            migrations[key.job]?.stage = .open(dump, memory: memory)
            migrations[key.job]?.whenSent = whenSent
        }
        waiting.wake(key)
    }

    /// Gives it no more.
    func withdraw(_ key: Key) {
        migrations.withLock { migrations in
            guard let outgoing = migrations[key.job], outgoing.number == key.number else { return }
            if outgoing.destination == nil { migrations[key.job] = nil } else { migrations[key.job]?.stage = .over }
        }
        waiting.wake(key)
    }

    /// Sends a dump part by part.
    ///
    /// - Throws: `RPCFailure`; `notFound` when this node does not hold the job for that move, `unavailable` when its
    ///   dump takes longer than who asks waits.
    func send(_ request: MigrationRequest, to node: NodeID, _ sink: (MigrationPart) async throws -> Void) async throws {
        let key = Key(job: request.job, number: request.number)
        try await waiting.wait(for: key, within: knownWithin) { mayBecomeKnown(key) }
        try check(key, node)
        if request.isInquiry {
            if request.takesLazily { note(lazyTaker: key) }
            var facts = facts(request.job)
            facts.isLazy = facts.isLazy && request.takesLazily
            facts.width = outgoing(key)?.width
            return try await sink(MigrationPart(facts: facts))
        }
        let dump = try await dump(key)
        let whenSent = outgoing(key)?.whenSent
        var part = MigrationPart(facts: facts(request.job), files: dump.files, next: request.skip)
        try await sink(part)
        var at = max(0, request.skip)
        while at < dump.regionCount {
            let pieces: [DumpPiece]
            do { pieces = try await dump.pieces(from: at, count: Self.regionCount) } catch {
                throw RPCFailure(.unavailable, "the dump of job \(request.job) cannot be read: \(error)")
            }
            at = min(at + Self.regionCount, dump.regionCount)
            part = MigrationPart(pieces: pieces, next: at)
            guard case .open? = outgoing(key)?.stage else { throw Self.notHere(key) }
            try await sink(part)
            let count = pieces.reduce(0) { $0 + $1.stored.count }
            let pause = rate.withLock { $0.pause(after: count, now: .now) }
            if pause > .zero { try await Task.sleep(for: pause) }
        }
        if await whenSent?() == false { throw Self.notHere(key) }
    }

    /// Gives pages of a container that stands still until all of them are elsewhere.
    ///
    /// Who asks for them had the dump before, so nobody waits here.
    ///
    /// - Throws: `RPCFailure`; `notFound` when this node does not hold that memory, or cannot get at it any more.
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
        let pause = rate.withLock { $0.pause(after: count, now: .now) }
        if pause > .zero, !request.isUrgent { try await Task.sleep(for: pause) }
        return pieces
    }

    /// nil when there is no such move, or a later one.
    private func outgoing(_ key: Key) -> Outgoing? {
        migrations.withLock { migrations in migrations[key.job].flatMap { $0.number == key.number ? $0 : nil } }
    }

    /// Whether the state may name the move yet; not when it names a later one.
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

    private func note(lazyTaker key: Key) {
        migrations.withLock { migrations in
            if migrations[key.job]?.number == key.number { migrations[key.job]?.destinationSupportsPostCopy = true }
        }
    }

    private func dump(_ key: Key) async throws(RPCFailure) -> DumpReader {
        try await waiting.wait(for: key) { if case .pending? = outgoing(key)?.stage { true } else { false } }
        switch outgoing(key)?.stage {
        case .open(let dump, _): return dump
        case .pending:
            throw RPCFailure(.unavailable, "job \(key.job) is still being dumped for its migration \(key.number)")
        // To a destination that takes memory later, a dump that is not here is gone for good.
        case .over, nil: throw Self.notHere(key)
        }
    }

    private static func notHere(_ key: Key) -> RPCFailure {
        RPCFailure(.notFound, "this node has no dump of job \(key.job) for its migration \(key.number)")
    }
}

extension HeldMemory {
    /// Appends a whole run of pages.
    fileprivate func read(_ run: PageRun, of process: UInt64, into output: inout [UInt8]) throws {
        var address = run.address
        var left = run.pageCount
        while left > 0 {
            let count = try read(process: process, address: address, pageCount: left, into: &output)
            guard count > 0, UInt64(count) <= left else {
                throw RPCFailure(.notFound, "it gives \(count) pages where \(left) were asked for")
            }
            address += UInt64(count * Machine.pageBytes)
            left -= UInt64(count)
        }
    }
}
