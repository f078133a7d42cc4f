package import JobModel

// What a worker may read beyond its view.
extension ClusterState {
    /// The label with which an administrator lets a worker read all jobs, as a standby can.
    private static let readerLabel = Label(key: "reads-all-jobs", value: "yes")

    /// The command that lets a worker read all jobs, for messages.
    package static func commandToTrust(_ worker: NodeID) -> String {
        "godwit node label \(worker) \(readerLabel.key)=\(readerLabel.value)"
    }

    /// Whether a worker is believed when it names the user of an unsigned read.
    ///
    /// A permanent node that is allowed to vote can get the whole state anyway. `cluster.voter: never` does not prevent
    /// that, because the node sets that key itself.
    package func trustsReads(through worker: NodeID) -> Bool {
        guard !isView, let record = node(worker), record.owner == nil, record.state != .left else { return false }
        return hasReaderLabel(worker) || record.machineRank == nil && access.mayVote(worker)
    }

    /// What a worker sees with its own certificate.
    ///
    /// That must not depend on which nodes the cluster has chosen as standbys.
    package func viewer(ofWorker worker: NodeID) -> Viewer {
        guard trustsReads(through: worker) else { return .worker(worker) }
        return hasReaderLabel(worker) || node(worker)?.mayHoldLog == true ? .agent : .worker(worker)
    }

    /// Gives the label to the members that would lose a right by becoming workers, so that older clients keep working.
    ///
    /// They have stored the whole state until now. A node that already has a label with this key keeps its value.
    mutating func keepReadsOfMembers(at time: Timestamp, into acceptance: inout Acceptance) {
        var labelled: [NodeID] = []
        // One entry is written for all nodes, which could otherwise displace the rest of the audit log.
        var discardedEntries = AuditLog()
        for record in members where record.state != .left && !viewer(ofWorker: record.node).seesAll {
            let given = shares.labels(of: record.node)
            guard !given.contains(where: { $0.key == Self.readerLabel.key }) else { continue }
            let labels = (given + [Self.readerLabel]).sorted { $0.key < $1.key }
            let command = ShareCommand.labelNode(
                record.node,
                labels: labels,
                by: UserID(rawValue: "leader"),
                time: time
            )
            guard (try? shares.apply(command, usage: &jobTable.usage, audit: &discardedEntries)) != nil else {
                continue
            }
            _ = syncLabelsAndQueues(record.node)
            labelled.append(record.node)
        }
        guard !labelled.isEmpty else { return }
        acceptance.changedNodes = Set(acceptance.changedNodes + labelled).sorted()
        let rest = labelled.count > 20 ? " and \(labelled.count - 20) more" : ""
        auditLog.add(
            "After the upgrade, these nodes can still read all jobs, with the label \(Self.readerLabel.key)="
                + "\(Self.readerLabel.value): \(labelled.prefix(20).map(\.rawValue).joined(separator: ", "))\(rest).",
            by: "leader",
            at: time
        )
    }

    /// The labels of the node and of its machine class count, but not those that the node reports.
    private func hasReaderLabel(_ worker: NodeID) -> Bool {
        (shares.labels(of: worker) + (machines.settings(of: worker)?.labels ?? [])).contains(Self.readerLabel)
    }
}
