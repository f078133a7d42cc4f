import Checkpointing
import ClusterModel
import CoreMetrics
import Synchronization
package import Telemetry
import Transport

/// Another node's request for a copy.
struct CopyRequest: Sendable, Equatable {
    var job: JobID
    var generation: CheckpointGeneration
    /// The digest of the index, according to the catalog.
    var digest: String
    /// The bytes of data that the receiver already has.
    var offset: UInt64
    /// Whether a restore waits for the copy.
    var isUrgent: Bool
    /// The job's generations that the receiver already has.
    var receiverGenerations: [CheckpointGeneration] = []
    /// Whether the checkpoint is still being written, and therefore has no digest yet.
    var isGrowing = false
}

/// One message of a transfer.
///
/// The first message carries the lengths, and the index is sent before the data.
struct CopyChunk: Sendable, Equatable {
    var indexLength: UInt64 = 0
    var dataLength: UInt64 = 0
    var index: [UInt8] = []
    var data: [UInt8] = []
}

/// Sends this node's checkpoints to other nodes within a common rate limit.
///
/// Among several transfers of one checkpoint, the most advanced has priority, because the first complete copy is what
/// protects the job. The other transfers use the remaining bandwidth.
package final class CopySender: Sendable {
    /// A running transfer, numbered in the order of the requests.
    private struct Transfer: Sendable {
        var number: UInt64
        var job: JobID
        var generation: CheckpointGeneration
        /// The bytes of data that the receiver has.
        var offset: UInt64

        /// Whether this transfer has priority over another.
        func ranks(before other: Transfer) -> Bool {
            job == other.job && generation == other.generation
                && (offset > other.offset || offset == other.offset && number < other.number)
        }
    }

    private let checkpointStore: any CheckpointStore
    private let rate: Mutex<ByteRateLimiter>
    private let active = Mutex<(next: UInt64, transfers: [Transfer])>((0, []))
    private let metrics: CopyMetrics?
    private let now: @Sendable () -> ContinuousClock.Instant
    private let sleep: @Sendable (Duration) async throws -> Void

    /// The most concurrent transfers.
    ///
    /// Further requests are refused and must be retried.
    static let limit = 8
    /// The size of a message; a few of them fill a stream's flow control window.
    private static let chunkByteCount = 256 << 10
    /// Bandwidth that has been unused for this long goes to transfers of lower priority.
    private static let idleTime: Duration = .milliseconds(10)
    /// How long a transfer may delay one message in favor of other transfers, so that its receiver does not time out.
    private static let maximumYield: Duration = .seconds(2)

    /// `bytesPerSecond` limits all background transfers together; 0 means unlimited.
    package init(
        checkpointStore: any CheckpointStore,
        bytesPerSecond: Int64,
        metrics: CopyMetrics? = nil,
        now: @escaping @Sendable () -> ContinuousClock.Instant = { .now },
        sleep: @escaping @Sendable (Duration) async throws -> Void = { try await Task.sleep(for: $0) }
    ) {
        self.checkpointStore = checkpointStore
        self.metrics = metrics
        self.now = now
        self.sleep = sleep
        rate = Mutex(ByteRateLimiter(bytesPerSecond: bytesPerSecond))
    }

    /// Sends the index and then the data of a checkpoint.
    ///
    /// - Throws: `RPCFailure`; `notFound` if this node does not have the requested checkpoint.
    func send(_ request: CopyRequest, _ sink: (CopyChunk) async throws -> Void) async throws {
        let transfer = active.withLock { active -> Transfer? in
            guard active.transfers.count < Self.limit else { return nil }
            active.next += 1
            let transfer = Transfer(
                number: active.next,
                job: request.job,
                generation: request.generation,
                offset: request.offset
            )
            active.transfers.append(transfer)
            return transfer
        }
        guard let transfer else {
            throw RPCFailure(
                .exhausted,
                "\(Self.limit) checkpoints are being sent already; try again",
                isSafeToRetry: true
            )
        }
        defer { active.withLock { $0.transfers.removeAll { $0.number == transfer.number } } }
        if request.isGrowing { return try await sendGrowing(request, transfer, sink) }
        let copy: any OutgoingCopy
        do {
            copy = try await checkpointStore.openOutgoing(
                job: request.job,
                generation: request.generation,
                held: request.receiverGenerations
            )
        } catch let problem
            as CopyProblem
        {
            switch problem {
            case .unavailable(let reason): throw RPCFailure(.unavailable, reason)
            case .notFound, .damaged, .isHere: throw RPCFailure(.notFound, problem.description)
            }
        }
        guard copy.seal.digest == request.digest else {
            throw RPCFailure(
                .notFound,
                "this node's copy of checkpoint \(request.generation) of job \(request.job) does not match the catalog"
            )
        }
        let size = Self.chunkByteCount
        for start in stride(from: 0, to: copy.index.count, by: size) {
            var piece = CopyChunk()
            if start == 0 {
                piece.indexLength = UInt64(copy.index.count)
                piece.dataLength = copy.dataLength
            }
            piece.index = Array(copy.index[start..<min(start + size, copy.index.count)])
            try await send(piece, request, sink)
        }
        try await sendData(of: copy, until: copy.dataLength, request, transfer, sink)
    }

    /// Sends the data of a checkpoint as it is written, until the checkpoint is complete.
    private func sendGrowing(
        _ request: CopyRequest,
        _ transfer: Transfer,
        _ sink: (CopyChunk) async throws -> Void
    ) async throws {
        guard let copy = checkpointStore.openGrowing(job: request.job, generation: request.generation) else {
            throw RPCFailure(
                .notFound,
                "no checkpoint \(request.generation) of job \(request.job) is being written here"
            )
        }
        try await sendData(of: copy, until: .max, request, transfer, sink)
    }

    private func sendData(
        of copy: any CopyData,
        until end: UInt64,
        _ request: CopyRequest,
        _ transfer: Transfer,
        _ sink: (CopyChunk) async throws -> Void
    ) async throws {
        var offset = request.offset
        while offset < end {
            let bytes = try await copy.read(from: offset, limit: Self.chunkByteCount)
            if bytes.isEmpty { break }
            offset += UInt64(bytes.count)
            if !request.isUrgent { try await yieldBandwidth(of: transfer.number) }
            try await send(CopyChunk(data: bytes), request, sink)
            recordProgress(offset, of: transfer.number)
        }
    }

    private func recordProgress(_ offset: UInt64, of number: UInt64) {
        active.withLock { active in
            guard let index = active.transfers.firstIndex(where: { $0.number == number }) else { return }
            active.transfers[index].offset = offset
        }
    }

    /// Waits while a more advanced transfer of the same checkpoint uses the bandwidth.
    private func yieldBandwidth(of number: UInt64) async throws {
        let end = now() + Self.maximumYield
        while now() < end {
            let isFirst = active.withLock { active in
                guard let thisTransfer = active.transfers.first(where: { $0.number == number }) else { return true }
                return !active.transfers.contains { $0.ranks(before: thisTransfer) }
            }
            if isFirst { return }
            let pause = rate.withLock { $0.timeUntilIdle(for: Self.idleTime, now: now()) }
            if pause == .zero { return }
            try await sleep(pause)
        }
    }

    private func send(
        _ piece: CopyChunk,
        _ request: CopyRequest,
        _ sink: (CopyChunk) async throws -> Void
    ) async throws {
        try await sink(piece)
        metrics?.sent.increment(by: piece.index.count + piece.data.count)
        guard !request.isUrgent else { return }
        let pause = rate.withLock { $0.delay(after: piece.index.count + piece.data.count, now: now()) }
        if pause > .zero { try await sleep(pause) }
    }
}
