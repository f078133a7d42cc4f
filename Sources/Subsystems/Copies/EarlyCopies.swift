import ClusterModel
import CoreMetrics
import Logging
import Peers
import Synchronization
import Telemetry

/// The part of a checkpoint that was received while another node was writing it.
struct EarlyCopy: Sendable {
    var incoming: any IncomingCopy
    /// The node that writes the checkpoint.
    var source: NodeID
    /// The number of bytes received, from the start of the data.
    var byteCount: UInt64
}

/// Receives checkpoints that other nodes are still writing, until a ``CopyFetch`` claims them or they expire.
final class EarlyCopies: Sendable {
    private struct Transfer {
        let task: Task<EarlyCopy?, Never>
        /// When the data is deleted unless it has been claimed.
        var expiry: ContinuousClock.Instant
    }

    private let checkpointStore: any CheckpointStore
    private let link: any PeerLink
    private let limit: Int
    private let receiveTimeout: Duration
    private let timeout: Duration
    private let clock: @Sendable () -> ContinuousClock.Instant
    private let metrics: CopyMetrics?
    private let logger: Logger
    private let transfers = Mutex<[JobGeneration: Transfer]>([:])

    /// At most `limit` early copies exist at once.
    ///
    /// Each may receive for `receiveTimeout`, and then waits for `timeout` to be claimed.
    init(
        checkpointStore: any CheckpointStore,
        link: any PeerLink,
        limit: Int,
        receiveTimeout: Duration,
        timeout: Duration,
        clock: @escaping @Sendable () -> ContinuousClock.Instant,
        metrics: CopyMetrics?,
        logger: Logger
    ) {
        self.checkpointStore = checkpointStore
        self.link = link
        self.limit = limit
        self.receiveTimeout = receiveTimeout
        self.timeout = timeout
        self.clock = clock
        self.metrics = metrics
        self.logger = logger
    }

    /// Starts receiving a checkpoint, unless it is being received already or the limit is reached.
    func begin(_ key: JobGeneration, from source: NodeID) {
        transfers.withLock { transfers in
            guard transfers[key] == nil, transfers.count < limit else { return }
            transfers[key] = Transfer(
                task: Task(name: "copy.early") {
                    let copy = await receive(key, from: source)
                    let end = clock() + timeout
                    self.transfers.withLock { $0[key]?.expiry = end }
                    return copy
                },
                expiry: clock() + receiveTimeout
            )
        }
    }

    /// Hands a transfer to the caller; when its task is cancelled, it returns the data received so far.
    func claim(_ key: JobGeneration) -> Task<EarlyCopy?, Never>? {
        transfers.withLock { $0.removeValue(forKey: key)?.task }
    }

    /// Deletes the early copies that were not claimed in time.
    func dropUnclaimed(except wanted: Set<JobGeneration>) {
        let now = clock()
        let expiredTransfers = transfers.withLock { transfers in
            let expiredTransfers = transfers.filter { !wanted.contains($0.key) && $0.value.expiry <= now }
            for key in expiredTransfers.keys { transfers[key] = nil }
            return expiredTransfers
        }
        // An expired transfer may still be running if its sender has stopped responding.
        for transfer in expiredTransfers.values { transfer.task.cancel() }
    }

    /// Cancels all transfers.
    func cancelAll() {
        for transfer in transfers.withLock({ $0.values.map(\.task) }) { transfer.cancel() }
    }

    /// Receives until the checkpoint is complete or the connection breaks; nil if nothing could be stored.
    private func receive(_ key: JobGeneration, from source: NodeID) async -> EarlyCopy? {
        let received = Mutex(UInt64(0))
        do {
            let incoming = try await checkpointStore.openIncoming(
                job: key.job,
                generation: key.generation,
                sharing: true
            )
            let request = CopyRequest(
                job: key.job,
                generation: key.generation,
                digest: "",
                offset: 0,
                isUrgent: false,
                isGrowing: true
            )
            do {
                try await link.fetchCopy(request, from: source) { [metrics] piece in
                    try Task.checkCancellation()
                    try await incoming.write(piece.data, at: received.withLock { $0 })
                    received.withLock { $0 += UInt64(piece.data.count) }
                    metrics?.received.increment(by: piece.data.count)
                }
            } catch let problem as CopyProblem {
                throw problem
            } catch {
                logger.debug("checkpoint.early.ended", metadata: ["job": "\(key.job)", "reason": "\(error)"])
            }
            let count = received.withLock { $0 }
            logger.debug(
                "checkpoint.early",
                metadata: [
                    "job": "\(key.job)", "generation": "\(key.generation)", "from": "\(source)", "bytes": "\(count)",
                ]
            )
            return count == 0 ? nil : EarlyCopy(incoming: incoming, source: source, byteCount: count)
        } catch {
            logger.debug("checkpoint.early.declined", metadata: ["job": "\(key.job)", "reason": "\(error)"])
            return nil
        }
    }
}
