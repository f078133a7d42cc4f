import Checkpointing
import ClusterModel
import CoreMetrics
import Peers
import Telemetry
import Transport

/// Fetches one copy of a checkpoint by driving the `CopyTransfer` state machine.
///
/// The state machine emits effects, which this actor executes in order and whose results it feeds back as events. A
/// copy is stored only if its index matches the catalog and every region (block) of its data matches that index.
actor CopyFetch {
    private var core: CopyTransfer
    private let sources: [NodeID]
    private let limits: CopyTransferLimits
    private let job: JobID
    private let generation: CheckpointGeneration
    /// The checkpoint's encryption key number and index digest, against which the copy is verified.
    private let seal: ImageEncryptionInfo
    /// An upper bound for the size of a valid index.
    private let indexLimit: UInt64
    private let isUrgent: Bool
    private let checkpointStore: any CheckpointStore
    private let metrics: CopyMetrics?
    private let link: any PeerLink
    private let onCorruptSource: @Sendable (NodeID, String) async -> Void
    private let wakeups = OperationEvents<Bool>()
    /// The transfer that began while the checkpoint was being written; nil once this fetch has taken it over.
    private var earlyTransfer: Task<EarlyCopy?, Never>?
    /// The bytes that the early transfer has written, until the index shows whether they are usable.
    private var earlyByteCount: UInt64 = 0

    private var incoming: (any IncomingCopy)?
    private var index: [UInt8] = []
    private var indexLength: UInt64 = 0
    private var offset: UInt64 = 0
    private var currentTask: Task<Void, Never>?
    /// Whether the copy reuses the data of earlier generations on this node.
    private var reusesLocalData = true
    private var outcome: CopyTransferOutcome?

    /// `raw` is the catalog's uncompressed size, and `onCorruptSource` is called for a holder that sends wrong data.
    init(
        job: JobID,
        generation: CheckpointGeneration,
        seal: ImageEncryptionInfo,
        raw: ByteCount,
        sources: [NodeID],
        earlyTransfer: Task<EarlyCopy?, Never>? = nil,
        isUrgent: Bool,
        limits: CopyTransferLimits,
        checkpointStore: any CheckpointStore,
        link: any PeerLink,
        metrics: CopyMetrics? = nil,
        onCorruptSource: @escaping @Sendable (NodeID, String) async -> Void
    ) {
        // The limit is doubled because the index file may also hold an outline: a second description of the data, with
        // which a node that lacks the encryption key can verify the copy.
        indexLimit = 2 * ImageIndex.encodedByteLimit(raw: raw)
        core = CopyTransfer(sources: sources, limits: limits, now: .now)
        self.sources = sources
        self.limits = limits
        self.earlyTransfer = earlyTransfer
        self.job = job
        self.generation = generation
        self.seal = seal
        self.isUrgent = isUrgent
        self.checkpointStore = checkpointStore
        self.link = link
        self.metrics = metrics
        self.onCorruptSource = onCorruptSource
    }

    /// Cancels the transfer, unless it has ended.
    func cancel() { receive(.cancelled) }

    /// Runs the transfer to its end.
    func run() async -> CopyTransferOutcome {
        await adoptEarlyTransfer()
        await withTaskCancellationHandler {
            await wakeups.drive(deadline: { await self.core.deadline }) { event in
                await self.advance(isTimer: event == nil)
            }
        } onCancel: {
            Task(name: "copy.cancel") { await self.cancel() }
        }
        return outcome ?? .failed(.cancelled)
    }

    /// Stops the early transfer, and continues from the data that it has received.
    private func adoptEarlyTransfer() async {
        guard let earlyTransfer else { return }
        self.earlyTransfer = nil
        earlyTransfer.cancel()
        guard let copy = await earlyTransfer.value, !core.isFinished else { return }
        incoming = copy.incoming
        earlyByteCount = copy.byteCount
        core = CopyTransfer(sources: sources, early: (copy.source, copy.byteCount), limits: limits, now: .now)
    }

    /// Passes an event to the state machine at once, so that none is lost, and wakes the loop that runs the effects.
    private func receive(_ event: CopyTransferEvent) {
        core.receive(event, now: .now)
        wakeups.send(true)
    }

    private func advance(isTimer: Bool) async -> Bool {
        if isTimer { core.tick(now: .now) }
        while true {
            let effects = core.drainEffects()
            if effects.isEmpty { return outcome != nil }
            for effect in effects { await perform(effect) }
        }
    }

    private func perform(_ effect: CopyTransferEffect) async {
        switch effect {
        case .request(let node, let offset, let number): sendRequest(node, from: offset, number)
        case .cancelRequest:
            currentTask?.cancel()
            await currentTask?.value
            currentTask = nil
        case .discard:
            incoming = nil
            offset = 0
            earlyByteCount = 0
        case .store: store()
        case .reportCorrupt(let node, let reason): await onCorruptSource(node, reason)
        case .finished(let end): outcome = end
        }
    }

    private func sendRequest(_ node: NodeID, from offset: UInt64, _ number: Int) {
        index = []
        indexLength = 0
        self.offset = offset
        var request = CopyRequest(
            job: job,
            generation: generation,
            digest: seal.digest,
            offset: offset,
            isUrgent: isUrgent
        )
        currentTask = Task(name: "copy.fetch") {
            do {
                request.receiverGenerations = try await openCopy().localGenerations
                try await link.fetchCopy(request, from: node) { piece in try await self.handleChunk(piece, number) }
                receive(.ended(number: number))
            } catch let failure as RPCFailure where failure.code == .notFound {
                receive(.corrupt(reason: failure.message, number: number))
            } catch CopyProblem.damaged(let reason) {
                receive(.corrupt(reason: reason, number: number))
            } catch let problem as CopyProblem {
                receive(.noSpace(reason: problem.description))
            } catch {
                receive(.failed(reason: "\(error)", number: number))
            }
        }
    }

    private func handleChunk(_ piece: CopyChunk, _ number: Int) async throws {
        try Task.checkCancellation()
        metrics?.received.increment(by: piece.index.count + piece.data.count)
        if !piece.index.isEmpty {
            if index.isEmpty { indexLength = piece.indexLength }
            guard indexLength <= indexLimit else {
                throw CopyProblem.damaged(
                    reason:
                        "its index has \(indexLength) bytes, more than the limit for a checkpoint of this size (\(indexLimit))"
                )
            }
            index += piece.index
            guard UInt64(index.count) <= indexLength else {
                throw CopyProblem.damaged(reason: "its index is longer than its declared length")
            }
            if UInt64(index.count) == indexLength {
                let copy = try await openCopy()
                let dataLength = try await copy.begin(index: index, seal: seal)
                metrics?.reused.increment(by: Int64(clamping: copy.reusedBytes))
                guard offset == 0 || earlyByteCount == 0 || copy.retainedBytes == earlyByteCount else {
                    receive(.prefixUnusable(number: number))
                    throw CancellationError()
                }
                earlyByteCount = 0
                receive(.begun(dataLength: dataLength, number: number))
            }
        }
        guard !piece.data.isEmpty else { return }
        guard let incoming else { throw CopyProblem.damaged(reason: "data came before the index") }
        try await incoming.write(piece.data, at: offset)
        offset += UInt64(piece.data.count)
        receive(.received(byteCount: piece.data.count, number: number))
    }

    private func openCopy() async throws -> any IncomingCopy {
        if let incoming { return incoming }
        let newCopy = try await checkpointStore.openIncoming(job: job, generation: generation, sharing: reusesLocalData)
        incoming = newCopy
        return newCopy
    }

    private func store() {
        currentTask = Task(name: "copy.store") {
            do {
                guard let incoming else { throw CopyProblem.unavailable(reason: "no data was received") }
                _ = try await incoming.finish()
                receive(.stored)
            } catch CopyProblem.damaged(let reason) {
                if reusesLocalData, incoming?.localGenerations.isEmpty == false {
                    reusesLocalData = false
                    return receive(.reusedDataCorrupt)
                }
                receive(.rejected(reason: reason))
            } catch {
                receive(.noSpace(reason: "\(error)"))
            }
        }
    }
}
