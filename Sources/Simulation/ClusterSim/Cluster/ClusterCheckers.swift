import JobModel
import ClusterState
import Raft

/// Checks the cluster's safety properties against the actions of all agents.
struct ClusterCheckers {
    private(set) var violations: [String] = []
    private var leaders: [Term: RaftMemberID] = [:]
    private struct EntryID: Hashable {
        let index: LogIndex
        let term: Term
    }
    /// Every entry ever appended to any log, with its predecessor's term unless that was compacted.
    private var appendedEntries: [EntryID: (previous: Term?, payload: Entry.Payload)] = [:]
    /// The last committed membership.
    private var membership: Membership
    /// The entries as first applied by any agent, from index 1; their outcomes and states are stored alongside.
    private(set) var committed: [Entry] = []
    private var outcomes: [Outcome?] = []
    private var states: [ClusterState] = []
    private var decisions: [NumberedDecision] = []
    private struct ActiveRun {
        let agent: Int
        let incarnation: Incarnation
        let container: UInt64
    }
    private var running: [JobID: ActiveRun] = [:]
    /// Whether running a job twice is a violation; it is not if clocks drift more than fencing tolerates.
    var forbidsDuplicateRuns = true
    var flows = FlowChecker()
    /// Set if the run has ``Workloads``, which are then checked in place of flows.
    var workloads: WorkloadChecker?
    /// The clients' operations in request order, by idempotency key.
    var histories: [String: [RegisterOperation]] = [:]
    private(set) var acknowledged: [String: JobID] = [:]
    private(set) var cancelled: Set<String> = []
    /// The number of histories whose linearizability search reached its limit.
    private(set) var undecidedHistoryCount = 0

    init(founding membership: Membership) { self.membership = membership }

    mutating func report(_ violation: String) {
        // Keep only the first few, since later violations mostly follow from them.
        if violations.count < 8 { violations.append(violation) }
    }

    // MARK: Raft's safety properties (figure 3 of the Raft paper)

    /// Election safety, and leader completeness: a leader has all that was committed in earlier terms.
    mutating func noteLeader(_ id: RaftMemberID, term: Term, log: @autoclosure () -> (base: LogIndex, entries: [Entry]))
    {
        if let other = leaders[term] {
            if other != id { report("one leader per term: \(other) and \(id) lead term \(term)") }
            return
        }
        leaders[term] = id
        let (base, entries) = log()
        guard base < LogIndex(committed.count) else { return }
        for entry in committed[Int(base)...] where entry.term < term {
            let position = Int(entry.index - base) - 1
            if !entries.indices.contains(position) || entries[position] != entry {
                return report("leader completeness: \(id) leads term \(term) without entry \(entry.index)")
            }
        }
    }

    /// Log matching: entries with the same index and term are identical, and their predecessors have the same term.
    mutating func noteAppended(
        _ new: [Entry],
        by id: RaftMemberID,
        term: (LogIndex) -> Term?
    ) {
        guard let first = new.first else { return }
        // The term of the preceding entry, if known.
        var previous = term(first.index - 1)
        for entry in new {
            let entryID = EntryID(index: entry.index, term: entry.term)
            if let known = appendedEntries[entryID] {
                let differs = known.previous.flatMap { one in previous.map { $0 != one } } ?? false
                if known.payload != entry.payload || differs {
                    report("log matching: entry \(entry.index) of term \(entry.term) differs at \(id)")
                }
            } else {
                appendedEntries[entryID] = (previous, entry.payload)
            }
            previous = entry.term
        }
    }

    /// Quorum overlap: any quorum of a membership intersects any quorum of the next.
    private mutating func noteMembership(_ next: Membership, at index: LogIndex) {
        defer { membership = next }
        let last = membership
        let overlap =
            switch (last.isJoint, next.isJoint) {
            case (false, false): Set(last.voters).symmetricDifference(next.voters).count <= 1
            case (false, true): next.outgoingVoters == last.voters
            case (true, false): next.voters == last.voters
            case (true, true): last == next
            }
        if !overlap { report("membership: \(next) at \(index) follows \(last)") }
    }

    /// Checks that a change of voters leaves a quorum of responsive voters.
    mutating func noteVoters(_ next: Membership, silent: Set<RaftMemberID>, by agent: Int) {
        // A joint membership needs a quorum in both halves.
        for voters in [next.voters, next.outgoingVoters] where !voters.isEmpty {
            let live = voters.count { !silent.contains($0) }
            if live <= voters.count / 2 {
                report("voters: agent \(agent) changes them so that only \(live) of \(voters.count) answer")
            }
        }
    }

    /// State machine safety: all agents apply the same entry at an index, with the same outcome and state.
    mutating func noteApplied(_ entry: Entry, outcome: Outcome?, state: ClusterState, by agent: Int) {
        let position = Int(entry.index) - 1
        if position < committed.count {
            if committed[position] != entry {
                return report("state machine safety: agent \(agent) applies a different entry at \(entry.index)")
            }
            if outcomes[position] != outcome {
                return report("equal states: entry \(entry.index) has a different outcome at agent \(agent)")
            }
            // Comparing whole states costs as much as comparing a hundred outcomes, so it is done every 32nd entry.
            if entry.index % 32 == 0 { compare(state, at: entry.index, of: agent) }
        } else if position == committed.count {
            committed.append(entry)
            if case .membership(let next, _) = entry.payload { noteMembership(next, at: entry.index) }
            outcomes.append(outcome)
            states.append(state)
            for job in outcome?.acceptance?.changed.compactMap(state.job) ?? [] {
                if let violation = workloads?.violation(in: job, state) { report(violation) }
                guard workloads == nil, job.flow != nil else { continue }
                if let violation = flows.violation(in: job, state) { report(violation) }
            }
            noteDecisions(outcome?.acceptance?.decisions ?? [])
            if state.lastDecision != UInt64(decisions.count) {
                report(
                    "decisions: after entry \(entry.index) the last is \(state.lastDecision), not \(decisions.count)"
                )
            }
        } else {
            report("state machine safety: agent \(agent) applies \(entry.index) before \(committed.count + 1)")
        }
    }

    private mutating func noteDecisions(_ new: [NumberedDecision]) {
        for decision in new {
            if decision.sequence != UInt64(decisions.count) + 1 {
                report("decisions: number \(decision.sequence) follows \(decisions.count)")
            }
            decisions.append(decision)
        }
    }

    mutating func compare(_ state: ClusterState, at index: LogIndex, of agent: Int) {
        let position = Int(index) - 1
        guard states.indices.contains(position) else { return }
        if states[position] != state { report("equal states: agent \(agent) has a different state after \(index)") }
    }

    /// Checks that a view has all jobs of its node, and that each of its jobs is as the log has it at that index.
    mutating func compare(view: ClusterState, at index: LogIndex, of node: NodeID) {
        let state = states[Int(index) - 1]
        for id in (state.activeJobs(on: node) + view.jobs).map(\.id) {
            let expected = state.job(id)
            let found = view.job(id)
            guard found?.state == expected?.state, found?.incarnation == expected?.incarnation,
                found?.node == expected?.node, found?.assignedNode == expected?.assignedNode
            else { return report("views: \(node) has a different job \(id) after \(index)") }
        }
        if view.node(node)?.state != state.node(node)?.state {
            report("views: \(node) has a different record of itself after \(index)")
        }
    }

    /// Checks that an agent stores each decision at most once, in order, and with the same content as other agents.
    ///
    /// Gaps are allowed, because an agent that installs a snapshot skips decisions.
    mutating func noteStored(_ decision: NumberedDecision, after last: UInt64, by agent: Int) {
        if decision.sequence <= last {
            report("decisions: agent \(agent) stores number \(decision.sequence) after \(last)")
        }
        let position = Int(decision.sequence) - 1
        if decisions.indices.contains(position), decisions[position] != decision {
            report("decisions: agent \(agent) stores a different decision \(decision.sequence)")
        }
    }

    // MARK: Containers

    mutating func noteCreating(_ job: JobRecord) {
        if let state = states.last, let violation = workloads?.violation(atStartOf: job, state) { report(violation) }
    }

    mutating func noteRunning(_ job: JobID, _ incarnation: Incarnation, on agent: Int, container: UInt64, at now: Int64)
    {
        if let other = running[job], forbidsDuplicateRuns {
            report(
                "two at once: job \(job) runs as incarnation \(incarnation) on agent \(agent) at \(now / 1_000_000) ms while incarnation"
                    + " \(other.incarnation) runs on agent \(other.agent)"
            )
        }
        running[job] = ActiveRun(agent: agent, incarnation: incarnation, container: container)
    }

    mutating func noteStopped(_ job: JobID, container: UInt64) {
        if running[job]?.container == container { running[job] = nil }
    }

    var runningCount: Int { running.count }

    // MARK: Clients

    mutating func noteAcknowledged(key: String, job: JobID) {
        if let other = acknowledged[key], other != job {
            report("submission \(key): acknowledged as job \(other) and as job \(job)")
        }
        acknowledged[key] = job
    }

    mutating func noteCancelled(key: String) { cancelled.insert(key) }

    /// Checks the final state, and the answers that clients received.
    mutating func finish(_ state: ClusterState, hasEnded: Bool) {
        var holders: [String: JobID] = [:]
        if hasEnded, let violation = workloads?.violationAtEnd { report(violation) }
        for job in state.jobs where workloads == nil || job.flow == nil {
            if let other = holders[job.specification.name] {
                report("submission \(job.specification.name): became job \(other) and job \(job.id)")
            }
            holders[job.specification.name] = job.id
            if hasEnded, let violation = flows.violation(atEndOf: job, state) { report(violation) }
            if hasEnded, !job.state.isFinal {
                report("progress: job \(job.id) is \(job.state.rawValue): \(job.message)")
            }
        }
        for (key, id) in acknowledged.sorted(by: { $0.key < $1.key }) {
            guard let job = state.job(id) else {
                report("acknowledged: job \(id) of submission \(key) is not there")
                continue
            }
            if hasEnded, cancelled.contains(key), job.state != .cancelled {
                report("acknowledged: the cancellation of job \(id) ended as \(job.state.rawValue)")
            }
        }
        for (key, history) in histories.sorted(by: { $0.key < $1.key }) {
            switch LinearizabilityChecker.verdict(history) {
            case .linearizable: continue
            case .unknown:
                undecidedHistoryCount += 1
                continue
            case .notLinearizable: break
            }
            let lines = history.map {
                "\($0.start / 1000)...\($0.end.map { "\($0 / 1000)" } ?? "?") us \($0.kind): \($0.result.map { "\($0)" } ?? "?")"
            }
            report("linearizability: submission \(key): \(lines.joined(separator: "; "))")
        }
    }
}
