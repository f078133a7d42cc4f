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

    /// Only an administrator's labels count, and not those that the node reports.
    private func hasReaderLabel(_ worker: NodeID) -> Bool { shares.labels(of: worker).contains(Self.readerLabel) }
}
