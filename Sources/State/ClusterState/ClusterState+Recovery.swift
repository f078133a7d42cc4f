package import JobModel

/// That the cluster began again from the log of one node, after a majority of its voters was lost for good.
package struct Recovery: Sendable, Codable, Equatable {
    /// Names the history from here on; never 0.
    package var lineage: UInt64
    /// Whose log it was.
    package var node: NodeID
    package var time: Timestamp
    /// The numbers of the other nodes that were there, sorted; they never speak again.
    package internal(set) var formerMembers: [UInt64] = []

    /// Takes the values as they are.
    package init(lineage: UInt64, node: NodeID, time: Timestamp) {
        self.lineage = lineage
        self.node = node
        self.time = time
    }
}

extension ClusterState {
    /// Names the history that this state belongs to: 0 from the founding on, another number from each recovery on.
    ///
    /// Members of two histories must not hear each other: each side has acknowledged what the other does not know.
    package var lineage: UInt64 { recovery?.lineage ?? 0 }

    /// Nodes of before the recovery that have not been declared lost since, by name: their right to run containers may
    /// go on.
    ///
    /// While there is one, nobody may start a container: what the log of the one node says about where jobs are may be
    /// out of date.
    package var unsettledNodes: [NodeID] { nodes.filter(isUnsettled).map(\.node) }

    /// Whether the right of a node of before the recovery may go on.
    package var isSettling: Bool { recovery != nil && nodeTable.all.contains(where: isUnsettled) }

    func isUnsettled(_ record: NodeRecord) -> Bool {
        guard let recovery, record.state.isLive, recovery.formerMembers.contains(record.member) else { return false }
        // An owned node has no log to discard, and comes back under its old number.
        return record.owner == nil || record.since <= recovery.time
    }

    /// Begins a new history in which only one node is there, with a new number.
    ///
    /// No command, since nobody else is to apply it: it is done to the state that the new history begins with. The
    /// other nodes stay as they are, until the leader has waited for as long as for any node that does not answer, and
    /// declares them lost.
    package mutating func begin(_ recovery: Recovery, member: UInt64) {
        var recovery = recovery
        recovery.formerMembers = nodes.filter { $0.node != recovery.node && $0.state.isLive }.map(\.member).sorted()
        self.recovery = recovery
        // Their uses and revocations may be among the writes that are lost.
        invitations = InvitationTable()
        users.removeKeys { _ in true }
        // Forgotten jobs have left files with their numbers in the names, such as slurm-N.out.
        jobTable.lastNumber += 1_000_000
        volumes.skipNumbers(1_000_000)
        // From version 11 a job waits for the adoption of its newer checkpoints.
        if setsOwnVersion, count(of: .checkpointed) > 0 {
            version = max(version, StateFeature.checkpointAdoption.version)
        }
        nodeTable.renumber(recovery.node, as: member)
        auditLog.add(
            "The cluster was recovered from the log of node \(recovery.node) (`godwitd recover`). Writes that are "
                + "missing from that log are lost.",
            reason: Reason(.clusterRecovered, node: recovery.node),
            by: "node:\(recovery.node)",
            at: recovery.time
        )
    }
}
