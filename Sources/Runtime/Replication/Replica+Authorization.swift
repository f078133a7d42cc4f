package import JobModel
package import ClusterState
package import Raft

// Authorization of other members. Voters are fully trusted, since Raft lets them write any entry; learners are not.
extension Replica {
    /// Whether a node has a vote, as far as this member knows.
    package func isVoter(_ other: NodeID) -> Bool {
        guard let record = state.node(other), record.owner == nil else { return false }
        return membership.isVoter(RaftMemberID(rawValue: record.member))
    }

    /// Whether a node gets the whole log, as far as this member knows.
    package func isFullReplica(_ other: NodeID) -> Bool {
        let record = state.node(other)
        guard record?.owner == nil else { return false }
        return record.map { membership.contains(RaftMemberID(rawValue: $0.member)) } ?? false
    }

    /// Whether every node runs this release, checked without copying the state.
    ///
    /// A caller that held a copy would force copy-on-write of the tables at the next change.
    package var hasNewestFormat: Bool { state.hasNewestFormat }

    /// Refuses an operation whose signature was already used, without copying the state.
    package func requireNotReplayed(_ request: UserRequest) throws(Refusal) { try state.requireNotReplayed(request) }

    /// Appends another node's proposals, given the `site` and `role` from its certificate.
    ///
    /// - Returns: nil when this member does not lead.
    /// - Throws: a `Refusal` if that node may not propose one of them, in which case none is appended.
    package func appendForwarded(
        _ proposals: [[UInt8]],
        of other: NodeID,
        site: SiteID,
        role: NodeRole
    ) throws(Refusal) -> RaftLogPosition? {
        guard node.isLeader, !isView else { return nil }
        let isTrusted = !state.attributesCommands || isVoter(other)
        let admitted = isTrusted ? proposals : try attributed(proposals, to: other, site, role)
        return try? appendForwarded(admitted)
    }

    private func attributed(
        _ proposals: [[UInt8]],
        to other: NodeID,
        _ site: SiteID,
        _ role: NodeRole
    ) throws(Refusal) -> [[UInt8]] {
        try proposals.map { (bytes) throws(Refusal) in
            // Every member would halt at an entry that it cannot read.
            let unreadable = Refusal(
                .invalid,
                "node \(other) proposed a command that the leader cannot read; upgrade the older one"
            )
            guard var logged = try? LoggedCommand(decoding: bytes, with: features) else { throw unreadable }
            let member = logged.proposer.rawValue
            if let refusal = state.refusal(of: logged.command, from: other, member: member, site: site, role: role) {
                throw refusal
            }
            logged.command = .attributed(.ofNode(node: other, command: logged.command))
            guard let encoded = try? logged.encoded() else { throw unreadable }
            return encoded
        }
    }

    /// Receives one member's Raft messages, and drops leader or candidate messages unless the sender is a voter.
    ///
    /// `isConfirmedVoter` means that other nodes confirm the sender as a voter, which a lagging log may not show.
    ///
    /// - Returns: whether all were accepted.
    package func receive(_ messages: [Raft.Message], isConfirmedVoter: Bool) -> Bool {
        let acceptedMessages = isConfirmedVoter ? messages : messages.filter(isTrusted)
        receive(acceptedMessages)
        return acceptedMessages.count == messages.count
    }

    private func isTrusted(_ message: Raft.Message) -> Bool {
        if membership.isVoter(message.from) { return true }
        switch message.body {
        case .appendResponse, .heartbeatResponse, .snapshotResponse, .voteResponse:
            // A former voter may be a few terms ahead and must be able to report that. The bound of 1000 terms keeps an
            // untrusted node from exhausting the term numbers.
            return message.term <= node.term || message.term.rawValue - node.term.rawValue <= 1000
        case .append, .heartbeat, .quiescentHeartbeat, .snapshotChunk, .timeoutNow:
            // A leader that demotes itself leads until that is committed (Raft thesis, section 4.2.2).
            return message.from == node.leader && message.term == node.term
        case .voteRequest, .proposals: return false
        }
    }
}
