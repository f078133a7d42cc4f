package import JobModel
package import ClusterState
import CoreMetrics
import Metrics
import Raft
import Storage
import Telemetry

// Proposing commands, forwarding them to the leader, and waiting for their outcomes.
extension Replica {
    /// Proposes one command, and returns its outcome once it is committed and applied here.
    @discardableResult
    package func propose(_ command: Command, in term: Term? = nil) async throws -> Outcome {
        try await propose([command], in: term)[0]
    }

    /// Proposes commands that are carried out together, in order; each is accepted or refused on its own.
    ///
    /// - Parameters:
    ///   - commands: the commands to apply.
    ///   - samples: this node's resource samples, which are stored locally and not replicated.
    ///   - term: if set, the commands are appended only while this member leads that term, and are never forwarded to
    ///     a later leader.
    /// - Returns: the outcome of each command, once it is committed and applied here.
    /// - Throws: `StorageError` if this node's disk failed and nothing was changed; ``ReplicationError`` if no quorum
    ///   was reachable, or the outcome is unknown.
    @discardableResult
    package func propose(
        _ commands: [Command],
        samples: [JobSample] = [],
        in term: Term? = nil
    ) async throws -> [Outcome] {
        assert(
            term != nil || !commands.contains(where: \.isBoundToTerm),
            "this command must name the term that decided it"
        )
        history.add(samples)
        guard !commands.isEmpty else {
            try await history.write()
            return []
        }
        if term == nil, let source = followedSource { return try await propose(commands, through: source) }
        // The leases that are granted meanwhile would not wait for this entry; see `leaseIndex`.
        if stalledLogEnd != nil, commands.contains(where: \.isBoundToTerm) {
            throw ReplicationError(isOutcomeUnknown: false, description: "The leader cannot write its log.")
        }
        // An older member would halt at an entry that it cannot read, so such commands are refused.
        let refusals = commands.map(state.versionRefusal(to:))
        let admitted = zip(commands, refusals).filter { $0.1 == nil }.map(\.0)
        var outcomes = admitted.isEmpty ? [] : try await commitToLog(admitted, in: term)[...]
        return refusals.map { $0.map(Outcome.refused) ?? outcomes.removeFirst() }
    }

    private func commitToLog(_ commands: [Command], in term: Term?) async throws -> [Outcome] {
        guard proposalCount < queueLimit else {
            throw StorageError(.failed, "\(queueLimit) changes are waiting for the disk; try again later.")
        }
        proposalCount += 1
        defer { proposalCount -= 1 }
        let began = clock()
        defer { metrics.commit.record(duration: began.duration(to: clock())) }
        let numbers = proposals.allocateNumbers(commands.count)
        let encoded = try zip(numbers, commands).map { number, command in
            try entry(of: AuditedOperation.current?.attributed(command) ?? command, number: number)
        }
        let outcomes = try await replicate(encoded, numbers: numbers, began: began, in: term)
        guard outcomes.count < commands.count else { return outcomes }
        return try await outcomes + propose(Array(commands.dropFirst(outcomes.count)))
    }

    /// Throws a `Refusal` if the command, with room for a user's signature, is too large for a log entry.
    package func requireFitsInEntry(for command: Command) throws {
        _ = try entry(of: command, number: 0, reservedBytes: 16 << 10)
    }

    private func entry(of command: Command, number: UInt64, reservedBytes: Int = 0) throws -> [UInt8] {
        let logged = LoggedCommand(proposer: member, number: number, command: command)
        let bytes = try logged.encoded(reservedBytes: reservedBytes)
        guard bytes.count + reservedBytes > raft.proposalByteLimit else { return bytes }
        throw Refusal(
            .invalid,
            "The request is too large for one entry of the cluster's log, which holds 4 MiB, and 1 MiB when "
                + "compressed. Put long scripts and texts into files that `files` names with `from`, make similar jobs "
                + "an array, or split the workflow."
        )
    }

    /// Gets proposals into the leader's log and waits until they are applied here.
    ///
    /// A proposal is retried only when it is certainly not in the log, so no command is applied twice. If this node
    /// gets a view meanwhile, the result lacks the outcomes of the commands that are not in the log.
    private func replicate(
        _ encoded: [[UInt8]],
        numbers: Range<UInt64>,
        began: ContinuousClock.Instant,
        in term: Term?
    ) async throws -> [Outcome] {
        var done: [Outcome] = []
        while true {
            let remainingCommands = encoded.dropFirst(done.count).map { $0 }
            let remainingNumbers = numbers.dropFirst(done.count)
            if let haltReason { throw ReplicationError(isOutcomeUnknown: false, description: haltReason) }
            if isClosed {
                throw ReplicationError(isOutcomeUnknown: false, description: "This agent has stopped; ask another one.")
            }
            if let term, leadingTerm != term {
                throw ReplicationError(
                    isOutcomeUnknown: false,
                    description:
                        "The change was not made: it was decided in term \(term), and this agent is no longer "
                        + "that term's leader."
                )
            }
            if followedSource != nil { return done }
            if !node.isLeader, isWholeGroup {
                node.tick(now: clock())
                drainReadies()
                await waitForPendingWork()
                if !node.isLeader, let lastFailure { throw lastFailure }
            }
            if node.isLeader {
                do {
                    return try await done + append(remainingCommands, remainingNumbers, deadline(of: began))
                } catch let lost as LostProposal {
                    done += lost.outcomes
                } catch let error as ProposalError {
                    try await waitForLeader(until: deadline(of: began), else: "\(error)")
                }
            } else if let leader = node.leader, !awaitsView {
                do {
                    return try await done
                        + forward(remainingCommands, remainingNumbers, to: leader, deadline(of: began))
                } catch let lost as LostProposal {
                    done += lost.outcomes
                } catch ForwardingError.notAppended(let reason) {
                    try await waitForLeader(until: deadline(of: began), else: reason)
                }
            } else {
                try await waitForLeader(until: deadline(of: began), else: "no leader is known")
            }
        }
    }

    /// Packs several commands into shared log entries.
    private func entries(of commands: [[UInt8]]) -> [[UInt8]] {
        commands.count > 1 ? SharedEntry.pack(commands) : commands
    }

    private func append(
        _ encoded: [[UInt8]],
        _ numbers: Range<UInt64>,
        _ deadline: ContinuousClock.Instant
    ) async throws -> [Outcome] {
        let receipt = try node.propose(entries(of: encoded), now: clock())
        guard case .appended(let term, let range) = receipt else { throw LostProposal(outcomes: []) }
        return try await waitForOutcomes(numbers, deadline) { waiter in
            waiter.position = RaftLogPosition(term: term.rawValue, lastIndex: range.upperBound - 1)
            drainReadiesUnlessWriting()
        }
    }

    private func forward(
        _ encoded: [[UInt8]],
        _ numbers: Range<UInt64>,
        to leader: RaftMemberID,
        _ deadline: ContinuousClock.Instant
    ) async throws -> [Outcome] {
        // Register the waiter first, because the entries may be applied here before the leader's reply arrives.
        try await waitForOutcomes(numbers, deadline) { waiter in
            proposals.enqueue((encoded, waiter), for: leader)
            forwardNextBatch(to: leader)
        }
    }

    private func forwardNextBatch(to leader: RaftMemberID) {
        let batch = proposals.takeBatch(for: leader)
        guard !batch.isEmpty else { return }
        Task(name: "replica.forward") {
            do throws(ForwardingError) {
                let position = try await link.propose(batch.flatMap(\.encoded), to: leader)
                for (_, waiter) in batch { waiter.position = position }
                proposals.failOverwritten(appliedThrough: applied)
            } catch {
                if case .notAppended = error {
                    for (_, waiter) in batch { proposals.complete(waiter, with: .failure(error)) }
                }
            }
            proposals.callEnded(leader)
            forwardNextBatch(to: leader)
        }
    }

    /// Waits for the commands' outcomes; throws ``LostProposal`` if another leader has overwritten some of them.
    private func waitForOutcomes(
        _ numbers: Range<UInt64>,
        _ deadline: ContinuousClock.Instant,
        _ start: (ProposalWaiter) -> Void
    ) async throws -> [Outcome] {
        try await withCheckedThrowingContinuation { continuation in
            let waiter = ProposalWaiter(numbers, deadline: deadline, continuation)
            proposals.add(waiter)
            rescheduleTimer()
            start(waiter)
        }
    }

    /// Answers a forwarded proposal: appends it when this member leads.
    package func appendForwarded(_ proposals: [[UInt8]]) throws(ForwardingError) -> RaftLogPosition {
        do {
            guard case .appended(let term, let range) = try node.propose(entries(of: proposals), now: clock()) else {
                throw ForwardingError.notAppended("this agent does not lead")
            }
            drainReadiesUnlessWriting()
            return RaftLogPosition(term: term.rawValue, lastIndex: range.upperBound - 1)
        } catch let error as ForwardingError {
            throw error
        } catch {
            throw .notAppended("\(error)")
        }
    }

    /// Limits pending and future proposals to one second, because this agent is stopping and may be unreachable.
    package func shortenTimeouts() {
        guard !isWholeGroup, shutdownStart == nil else { return }
        shutdownStart = clock()
        proposals.shortenTimeouts(until: clock() + shutdownTimeout)
        rescheduleTimer()
    }

    /// The deadline of a proposal that started at this time.
    func deadline(of began: ContinuousClock.Instant) -> ContinuousClock.Instant {
        guard let shutdownStart else { return began + proposalTimeout }
        return min(began + proposalTimeout, max(began, shutdownStart) + shutdownTimeout)
    }

    /// Waits for news from a leader, or for a pause that grows with the time since `began`.
    func waitForLeader(
        until deadline: ContinuousClock.Instant,
        since began: ContinuousClock.Instant? = nil,
        else reason: String
    ) async throws {
        let now = clock()
        guard now < deadline else {
            throw ReplicationError(
                isOutcomeUnknown: false,
                description:
                    "The change was not made: \(reason). Look at `godwit status`: a quorum of voters must answer."
            )
        }
        nextLeaderWaiter += 1
        let number = nextLeaderWaiter
        let waited = began?.duration(to: now) ?? .zero
        let pause = min(now.duration(to: deadline), max(.milliseconds(100), waited / 2), .seconds(1))
        await withCheckedContinuation { continuation in
            leaderWaiters[number] = continuation
            Task(name: "replica.wait") {
                try? await Task.sleep(for: pause)
                endLeaderWait(number)
            }
        }
    }

    private func endLeaderWait(_ number: UInt64) { leaderWaiters.removeValue(forKey: number)?.resume() }
}

extension Command {
    /// Whether the command is valid only in the term that decided it.
    ///
    /// In a later term it could run a job twice, because the next leader may have renewed the node's lease.
    fileprivate var isBoundToTerm: Bool { if case .node(.nodeLost) = self { true } else { false } }
}
