package import JobModel
package import ClusterState
package import Raft
package import Storage
package import Transport

/// Turns one node's log into a new single-node cluster after a permanent loss of quorum.
///
/// All entries are applied, whether or not they are known to be committed. Such an entry may have been committed and
/// acknowledged without this node's knowledge, so it must not be lost. If it was never acknowledged, applying it is
/// harmless.
package struct ClusterRecovery: Sendable {
    /// Explains to the administrator why a log cannot be recovered.
    struct Refusal: Error, CustomStringConvertible {
        var description: String
    }

    /// The node that the log belongs to.
    package let node: NodeID
    let membership: Raft.Membership
    let lastIndex: LogIndex
    /// The time of the newest timestamped command in the log; nil if there is none.
    let lastTime: Timestamp?
    /// The state after the whole log is applied.
    package let state: ClusterState

    private let member: RaftMemberID
    private let term: Term
    private let decisions: [NumberedDecision]
    private let prunedJobs: [JobID]
    private var archived: [ArchivedJob] = []
    /// The audit and usage records that replaying the log produces.
    ///
    /// Store them before the log is replaced.
    package private(set) var records = RecordPage()
    /// Whether the state is that of a backup.
    private var isRestore = false

    /// How many terms the recovered cluster skips, because the lost voters may have started later terms.
    ///
    /// This only keeps displayed terms rising, and is not needed for safety.
    private static let termGap: UInt64 = 1000

    /// Replays the snapshot and the log of a store.
    ///
    /// - Throws: ``Refusal`` when there is nothing to recover, `StorageError` when the log cannot be read.
    package init(_ stored: StoredState, with features: StateExtension) throws {
        let view = try ViewDisk.load(stored.view)
        if view.disk.hasState, stored.nextIndex <= view.disk.header.index {
            let replicas = view.disk.header.membership.members.filter { $0.rawValue != stored.member }
            let names = replicas.compactMap { view.state?.node(withMember: $0.rawValue)?.node.rawValue }.sorted()
            throw Refusal(
                description: "This node knows only its own work, and has no log to recover. Run `godwitd recover` on a "
                    + "voter or standby (\(names.joined(separator: ", "))), or restore a backup with `godwitd restore`."
            )
        }
        guard let number = stored.member, stored.hardState != nil else {
            throw Refusal(description: "This node has never been a member of a cluster: there is nothing to recover.")
        }
        member = RaftMemberID(rawValue: number)
        let persisted = try ReplicaDisk.persistedState(stored)
        var membership = persisted.snapshot.metadata.membership
        var state = try ClusterState(snapshot: persisted.snapshot.data, with: features)
        var (decisions, forgotten): ([NumberedDecision], [JobID]) = ([], [])
        var replayedRecords = ReplicaRecords()
        for entry in persisted.entries {
            var accepted: [Acceptance] = []
            defer {
                replayedRecords.add(accepted, audit: state.audit(after: replayedRecords.lastAudit), at: entry.index)
            }
            switch entry.payload {
            case .empty: break
            case .membership(let next, _): membership = next
            case .proposal(let bytes):
                for logged in try SharedEntry.commands(in: bytes, with: features) {
                    guard let acceptance = state.apply(logged.command).acceptance else { continue }
                    decisions += acceptance.decisions
                    accepted.append(acceptance)
                    forgotten += acceptance.pruned
                    archived += acceptance.archived.compactMap { ArchivedJob($0) { _ in [] } }
                }
            }
        }
        guard !membership.isEmpty else {
            throw Refusal(
                description:
                    "This node has not finished joining a cluster: its log is empty. Recover another node."
            )
        }
        guard membership.voters != [member] || membership.isJoint else {
            throw Refusal(
                description: membership.members == [member] && !state.hasWorkers(beside: member)
                    ? "This node is already a single-node cluster: nothing is lost. Start its agent."
                    : "This node is the only voter of its cluster, so no quorum can have been lost without "
                        + "it. Start its agent."
            )
        }
        guard let record = state.node(withMember: number) else {
            throw Refusal(
                description:
                    "The log does not say which node it belongs to: it ends before this node was a full member. Recover another node."
            )
        }
        node = record.node
        records = replayedRecords.buffer
        self.membership = membership
        self.state = state
        self.decisions = decisions
        self.prunedJobs = forgotten
        lastIndex = persisted.entries.last?.index ?? persisted.snapshot.metadata.index
        term = persisted.hardState.term
        lastTime =
            Self.newestTime(of: stored.entries, with: features)
            ?? Self.newestTime(of: stored.retainedEntries, with: features)
    }

    /// Prepares to restore a backup on `node`, which must be a member according to the backup's snapshot.
    package init(
        backup snapshot: [UInt8],
        with features: StateExtension,
        index: LogIndex,
        term: Term,
        time: Timestamp,
        on node: NodeID
    ) throws {
        do { state = try ClusterState(snapshot: snapshot, with: features) } catch {
            throw Refusal(
                description: "This godwitd cannot read the state in the backup (\(error)). Use the release that made "
                    + "the backup, or a newer one."
            )
        }
        let members = state.nodes.filter { $0.state != .left }
        guard let record = members.first(where: { $0.node == node }) else {
            let names = members.prefix(10).map(\.node.rawValue).joined(separator: ", ")
            throw Refusal(
                description: "Node \(node) is not in the backup. Give this machine the certificate of a node that "
                    + "is (\(names)): `godwit ca issue --node NAME --site SITE` makes one."
            )
        }
        self.node = node
        member = RaftMemberID(rawValue: record.member)
        isRestore = true
        membership = Raft.Membership()
        lastIndex = index
        self.term = term
        lastTime = time
        decisions = []
        prunedJobs = []
    }

    private static func newestTime(of entries: [LogEntry], with features: StateExtension) -> Timestamp? {
        for stored in entries.reversed() {
            guard let entry = try? Entry.decode(stored.command.span), case .proposal(let bytes) = entry.payload,
                let time = try? SharedEntry.commands(in: bytes, with: features).last?.command.time
            else { continue }
            return time
        }
        return nil
    }

    /// The other nodes that are members according to the log, with their addresses.
    package var otherMembers: [(node: NodeID, address: String)] {
        state.nodes.filter { $0.node != node && $0.state != .left }.map { ($0.node, $0.address) }
    }

    /// The longest partition timeout of any site, according to the log.
    package var siteTimeout: Duration { state.sites.longestPartitionTimeout }

    /// The active jobs that may have a container on another node, oldest first.
    var jobsElsewhere: [JobRecord] {
        state.activeJobs.filter { $0.state.mayHaveContainer && $0.node != node }
    }

    /// The store's new content: a new cluster history (lineage) whose only member is this node, with a new member ID.
    ///
    /// This fences off the old members: messages for the old member ID reach nobody, and other requests from the old
    /// lineage are rejected. Gossip gets a new key for the same reason.
    package func initialBatch(
        lineage: UInt64,
        member: RaftMemberID,
        keyring: GossipKeyring,
        now: Timestamp
    ) throws -> StateBatch {
        precondition(lineage != 0 && member != self.member)
        var state = state
        if isRestore, let lastTime {
            let what = "Node \(node) restored the backup of \(lastTime) (`godwitd restore`)."
            _ = state.apply(.trust(.auditEntry(by: "node:\(node)", what: what, time: now)))
        }
        state.begin(Recovery(lineage: lineage, node: node, time: now), member: member.rawValue)
        let stored = StoredKeyring(
            version: (state.keyring?.version ?? 0) + 1,
            secret: SecretBytes(keyring.encoded()),
            time: now
        )
        _ = state.apply(.trust(.setKeyring(stored)))
        let hardState = HardState(term: Term(rawValue: term.rawValue + Self.termGap), vote: nil, commit: lastIndex)
        let snapshot = Snapshot(
            metadata: SnapshotMetadata(
                index: lastIndex,
                term: hardState.term,
                membership: Raft.Membership(voters: [member])
            ),
            data: try StateCoding.encode(state)
        )
        var batch = StateBatch(
            member: member.rawValue,
            hardState: hardState.encoded(),
            snapshot: ReplicaDisk.storedSnapshot(snapshot),
            decisions: decisions,
            purgedJobs: prunedJobs
        )
        batch.archived = archived
        // A backup lacks the archive of ended jobs and no other node can supply it, so mark the archive as synced.
        if isRestore, state.lastArchived > 0 { batch.syncedRanges = [1..<state.lastArchived + 1] }
        return batch
    }

    // MARK: For the administrator

    /// Describes the log's contents, with one fact per line.
    package func summary(now: Timestamp) -> [String] {
        let jobs = state.jobs
        let counts: [(Int, String)] = [
            (jobs.count { $0.state.mayHaveContainer }, "with a container"),
            (jobs.count { $0.state == .queued }, "queued"),
            (jobs.count { $0.state == .suspended }, "suspended"), (jobs.count { $0.state.isFinal }, "ended"),
        ]
        let countsText = counts.filter { $0.0 > 0 }.map { "\($0.0) \($0.1)" }.joined(separator: ", ")
        var lines = isRestore ? [] : ["voters: \(names(of: membership.voters))"]
        if membership.isJoint { lines.append("voters before: \(names(of: membership.outgoingVoters))") }
        let ageText = lastTime.map { ", made \($0) (\(max(.zero, now - $0).text) ago)" } ?? ""
        lines.append("last entry: \(lastIndex)\(ageText)")
        lines.append("jobs: \(countsText.isEmpty ? "none" : countsText)")
        let elsewhere = jobsElsewhere
        if !elsewhere.isEmpty {
            let listedJobs = elsewhere.prefix(20).map { "\($0.specification.name) (\($0.node?.rawValue ?? "?"))" }
            let rest = elsewhere.count > 20 ? " and \(elsewhere.count - 20) more" : ""
            lines.append("on other nodes: \(listedJobs.joined(separator: ", "))\(rest)")
        }
        return lines
    }

    private func names(of members: [RaftMemberID]) -> String {
        members.map { state.node(withMember: $0.rawValue)?.node.rawValue ?? "member \($0)" }.sorted()
            .joined(separator: ", ")
    }
}
