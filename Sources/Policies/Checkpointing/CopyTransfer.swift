package import ClusterModel

/// The timeouts and retries of a checkpoint copy.
package struct CopyTransferLimits: Sendable, Equatable {
    /// An attempt fails if the source sends nothing for this long.
    package var stallTimeout: Duration = .seconds(30)
    /// The timeout for verifying every region and flushing the copy.
    package var storeTimeout: Duration = .seconds(600)
    /// The number of failures after which a source is no longer tried.
    package var attemptsPerSource = 3
    /// The delay before a source is retried.
    package var retryDelay: Duration = .seconds(1)
    package init() {}
}

/// An I/O step that the caller of a ``CopyTransfer`` must execute.
package enum CopyTransferEffect: Sendable, Equatable {
    /// Request the index, and the data from `offset` on.
    ///
    /// The answers `begun`, `received`, `ended` and `failed` carry the same request number.
    case request(NodeID, offset: UInt64, number: Int)
    /// Cancel the current request.
    case cancelRequest
    /// Discard the data received so far.
    case discard
    /// Verify every region, then flush the copy and move it into place; answered by `stored` or `rejected`.
    case store
    /// Report to the checkpoint catalog that the given source node's copy is corrupt.
    case reportCorrupt(NodeID, reason: String)
    /// The final effect, which reports the outcome.
    case finished(CopyTransferOutcome)
}

/// How a transfer ended.
package enum CopyTransferOutcome: Sendable, Equatable {
    /// The copy is verified and durable.
    case held(from: [NodeID])
    /// No copy was stored.
    case failed(CopyTransferFailure)
}

/// The reason why a transfer failed.
package enum CopyTransferFailure: Sendable, Equatable {
    /// Every source's copy is corrupt.
    case damaged(reason: String)
    /// No source delivered all the data; a later attempt may succeed.
    case unreachable(reason: String)
    /// This node cannot store the copy.
    case declined(reason: String)
    /// The copy is no longer needed.
    case cancelled

    /// The failure as a message.
    package var reason: String {
        switch self {
        case .damaged(let reason), .unreachable(let reason), .declined(let reason): reason
        case .cancelled: "it is no longer needed"
        }
    }
}

/// An input to a ``CopyTransfer``.
package enum CopyTransferEvent: Sendable, Equatable {
    /// The index has arrived, matches the catalog, and describes `dataLength` bytes.
    case begun(dataLength: UInt64, number: Int)
    /// A chunk of data was received and written.
    case received(byteCount: Int, number: Int)
    /// The source has ended the stream.
    case ended(number: Int)
    /// The source is unreachable or broke off; the data so far remains usable.
    case failed(reason: String, number: Int)
    /// The source sent something that does not match the catalog.
    case corrupt(reason: String, number: Int)
    /// The local disk is full or cannot be written.
    case noSpace(reason: String)
    case stored
    /// A region failed verification.
    case rejected(reason: String)
    /// A region failed verification and may lie in reused local data, so everything must be fetched.
    case reusedDataCorrupt
    /// The prefix that was streamed before the index arrived does not match the index, so all data must be fetched.
    case prefixUnusable(number: Int)
    /// The copy is no longer needed.
    case cancelled
}

/// The state machine that fetches a copy of a checkpoint from the nodes that hold it.
///
/// All copies are identical, so an interrupted transfer resumes from another source at the same offset. A prefix may
/// have been streamed while the checkpoint was still being written.
///
/// A copy is accepted only after every region is verified. If verification fails after several sources contributed, the
/// transfer restarts with one source at a time, so that only a corrupt source is blamed.
package struct CopyTransfer: Sendable {
    private enum State: Sendable, Equatable {
        case requesting(source: Int)
        case receiving(source: Int, length: UInt64)
        case waitingToRetry
        case storing
        case finished
    }

    /// When `tick` must be called next, or nil once the operation has finished.
    package private(set) var deadline: ContinuousClock.Instant?
    private let sources: [NodeID]
    private let limits: CopyTransferLimits
    private var state = State.waitingToRetry
    private var failures: [Int]
    private var isExcluded: [Bool]
    private var offset: UInt64 = 0
    /// The sources that supplied part of the received data.
    private var contributors: [Int] = []
    /// Whether a prefix was streamed while the checkpoint was being written.
    private var hasStreamedPrefix = false
    /// Whether only one source may contribute from now on.
    private var usesSingleSource = false
    private var nextSource = 0
    /// The sequence number of the current request.
    private var requestNumber = 0
    private var lastCorruption: String?
    private var lastError = "no active node has it"
    private var effects: [CopyTransferEffect] = []

    /// Starts a transfer from a list of distinct sources.
    ///
    /// `early` describes a prefix that was already streamed. It is kept only if its node is one of the sources.
    package init(
        sources: [NodeID],
        early: (source: NodeID, byteCount: UInt64)? = nil,
        limits: CopyTransferLimits = CopyTransferLimits(),
        now: ContinuousClock.Instant
    ) {
        self.sources = sources
        self.limits = limits
        failures = Array(repeating: 0, count: sources.count)
        isExcluded = Array(repeating: false, count: sources.count)
        if let early, early.byteCount > 0, let source = sources.firstIndex(of: early.source) {
            offset = early.byteCount
            contributors = [source]
            nextSource = source
            hasStreamedPrefix = true
        }
        request(now: now)
    }

    /// Whether the operation has reached a final state.
    package var isFinished: Bool { state == .finished }

    /// Removes and returns the pending effects, in the order in which to execute them.
    package mutating func drainEffects() -> [CopyTransferEffect] {
        defer { effects = [] }
        return effects
    }

    /// Advances the state machine with an event, and ignores answers to earlier requests.
    package mutating func receive(_ event: CopyTransferEvent, now: ContinuousClock.Instant) {
        guard !isFinished else { return }
        switch (state, event) {
        case (_, .cancelled): finish(.failed(.cancelled))
        case (_, .noSpace(let reason)): finish(.failed(.declined(reason: reason)))
        case (.requesting(let source), .begun(let length, self.requestNumber)):
            state = .receiving(source: source, length: length)
            deadline = now + limits.stallTimeout
            if offset == length { storeAll(now: now) }
        case (.receiving(let source, let length), .received(let count, self.requestNumber)):
            if !contributors.contains(source) { contributors.append(source) }
            offset += UInt64(count)
            deadline = now + limits.stallTimeout
            if offset >= length { storeAll(now: now) }
        case (.receiving(let source, _), .ended(self.requestNumber)):
            // The source's data file is shorter than the index says.
            sourceIsCorrupt(source, "it ends at byte \(offset) of its data", now: now)
        case (.requesting(let source), .ended(self.requestNumber)):
            sourceIsCorrupt(source, "it sent no index", now: now)
        case (.requesting(let source), .failed(let reason, self.requestNumber)),
            (.receiving(let source, _), .failed(let reason, self.requestNumber)):
            sourceFailed(source, reason, now: now)
        case (.requesting(let source), .corrupt(let reason, self.requestNumber)),
            (.receiving(let source, _), .corrupt(let reason, self.requestNumber)):
            sourceIsCorrupt(source, reason, now: now)
        case (.storing, .stored): finish(.held(from: contributors.map { sources[$0] }))
        case (.storing, .rejected(let reason)): handleRejection(reason, now: now)
        case (.storing, .reusedDataCorrupt):
            discardReceivedData()
            request(now: now)
        case (.requesting, .prefixUnusable(self.requestNumber)):
            effects.append(.cancelRequest)
            discardReceivedData()
            request(now: now)
        default: break
        }
    }

    /// Handles the current phase's timeout, if it has expired.
    package mutating func tick(now: ContinuousClock.Instant) {
        guard let deadline, now >= deadline else { return }
        switch state {
        case .requesting(let source), .receiving(let source, _):
            effects.append(.cancelRequest)
            sourceFailed(source, "node \(sources[source]) sent nothing for \(limits.stallTimeout.text)", now: now)
        case .waitingToRetry: request(now: now)
        case .storing:
            finish(.failed(.declined(reason: "writing the copy took longer than \(limits.storeTimeout.text)")))
        case .finished: self.deadline = nil
        }
    }

    private mutating func storeAll(now: ContinuousClock.Instant) {
        state = .storing
        deadline = now + limits.storeTimeout
        effects += [.cancelRequest, .store]
    }

    private mutating func handleRejection(_ reason: String, now: ContinuousClock.Instant) {
        // A streamed prefix may differ from the source's final data, so refetch all data before blaming the source.
        if !hasStreamedPrefix, contributors.count == 1, let only = contributors.first {
            return sourceIsCorrupt(only, reason, now: now)
        }
        if contributors.count > 1 { usesSingleSource = true }
        discardReceivedData()
        request(now: now)
    }

    private mutating func sourceFailed(_ source: Int, _ reason: String, now: ContinuousClock.Instant) {
        lastError = reason
        failures[source] += 1
        nextSource = source + 1
        if usesSingleSource, offset > 0 { discardReceivedData() }
        retry(now: now)
    }

    private mutating func sourceIsCorrupt(_ source: Int, _ reason: String, now: ContinuousClock.Instant) {
        isExcluded[source] = true
        lastCorruption = "the copy on node \(sources[source]): \(reason)"
        effects += [.cancelRequest, .reportCorrupt(sources[source], reason: reason)]
        discardReceivedData()
        nextSource = source + 1
        request(now: now)
    }

    private mutating func discardReceivedData() {
        effects.append(.discard)
        offset = 0
        contributors = []
        hasStreamedPrefix = false
    }

    private mutating func retry(now: ContinuousClock.Instant) {
        // Try a source that has not failed yet at once, but wait before retrying a source that has failed.
        if let source = candidate(), failures[source] == 0 { return request(now: now) }
        state = .waitingToRetry
        deadline = now + limits.retryDelay
    }

    /// The usable source with the fewest failures, in round-robin order.
    private func candidate() -> Int? {
        sources.indices.map { (nextSource + $0) % sources.count }.filter { source in
            !isExcluded[source] && failures[source] < limits.attemptsPerSource
        }.min { failures[$0] < failures[$1] }
    }

    private mutating func request(now: ContinuousClock.Instant) {
        guard let source = candidate() else {
            let areAllCorrupt = !sources.isEmpty && isExcluded.allSatisfy { $0 }
            return finish(
                .failed(areAllCorrupt ? .damaged(reason: lastCorruption ?? lastError) : .unreachable(reason: lastError))
            )
        }
        requestNumber += 1
        state = .requesting(source: source)
        deadline = now + limits.stallTimeout
        effects.append(.request(sources[source], offset: offset, number: requestNumber))
    }

    private mutating func finish(_ outcome: CopyTransferOutcome) {
        state = .finished
        deadline = nil
        if case .failed = outcome { effects += [.cancelRequest, .discard] }
        effects.append(.finished(outcome))
    }
}
