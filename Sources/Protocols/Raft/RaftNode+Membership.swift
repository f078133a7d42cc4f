internal import ClusterModel

/// Membership changes (thesis, chapter 4) and leadership transfer (thesis, section 3.10).
extension RaftNode {
    /// Starts a membership change, which takes effect at once and becomes permanent when its entry is committed.
    ///
    /// - Parameters:
    ///   - change: the members to add, promote, demote or remove.
    ///   - context: opaque data that every member receives with the membership entry in `Ready.committed`; at most
    ///     `Message.contextByteLimit`.
    ///   - now: the current time.
    /// - Returns: the index of the membership entry.
    /// - Throws: `MembershipError` if the change is refused; the log is then unchanged.
    @discardableResult
    package mutating func changeMembership(
        _ change: MembershipChange,
        context: [UInt8] = [],
        now: Instant
    ) throws(MembershipError) -> LogIndex {
        self.now = max(self.now, now)
        guard isLeader else { throw .notLeader(leader) }
        guard asLeader.transfer == nil else { throw .transferring }
        guard context.count <= Message.contextByteLimit else { throw .contextTooLong(count: context.count) }
        // The leader must first commit an entry of its own term (the 2015 correction to the thesis). Otherwise
        // concurrent changes by two leaders could create majorities that do not overlap.
        guard
            isMembershipCommitted && commitIndex >= asLeader.firstIndex || plantedBugs.contains(.overlapsChanges)
        else { throw .changeInProgress }
        let next = try membership.applying(change)
        enter(next, context: context)
        return log.lastIndex
    }

    private mutating func enter(_ next: Membership, context: [UInt8]) {
        let entry = Entry(term: term, index: log.lastIndex + 1, payload: .membership(next, context: context))
        appendToLog(entry)
        asLeader.uncommittedByteCount += entry.byteCount
        var progress = asLeader.progress
        for position in progress.indices {
            let member = progress[position].id
            let isVoter = next.isVoter(progress[position].id)
            if isVoter, !progress[position].isVoter { progress[position].quorumMemberSince = now }
            progress[position].isVoter = isVoter
            if isVoter || next.contains(member) {
                progress[position].removedBy = nil
            } else if progress[position].removedBy == nil {
                progress[position].removedBy = entry.index
            }
        }
        let known = Set(progress.map(\.id))
        for member in next.members where member != id && !known.contains(member) {
            progress.append(
                Progress(id: member, isVoter: next.isVoter(member), next: entry.index, lastContact: now)
            )
        }
        progress.sort { $0.id < $1.id }
        asLeader.progress = progress
        // The new membership may have a smaller quorum, which could commit pending entries.
        advanceLeaderCommit()
    }

    /// Leaves a joint membership, or steps down after removal, once the membership is committed.
    mutating func handleCommittedMembership() {
        guard isMembershipCommitted, asLeader.handledMembershipIndex < membershipIndex else { return }
        asLeader.handledMembershipIndex = membershipIndex
        if membership.isJoint {
            guard membership.leavesAutomatically, let next = try? membership.leavingJoint() else { return }
            enter(next, context: [])
        } else if !membership.isVoter(id) {
            // "Once Cnew is committed, the leader steps down" (thesis, section 4.2.2). Send the new commit index to the
            // others first.
            flushAppends()
            let best = asLeader.progress.filter { membership.voters.contains($0.id) }.max { $0.match < $1.match }
            if let best { sendImmediately(.timeoutNow, to: best.id) }
            becomeFollower(term: term, leader: nil)
        }
    }

    /// Stops tracking removed members that have learned of their removal or no longer answer.
    mutating func forgetRemovedMembers() {
        let commit = commitIndex
        let now = now
        let silenceLimit = configuration.electionTimeout * 4
        asLeader.progress.removeAll { progress in
            guard let removal = progress.removedBy, removal <= commit else { return false }
            return (progress.match >= removal && progress.sentCommit >= removal)
                || progress.lastContact + silenceLimit <= now
        }
    }

    // MARK: Leadership transfer

    /// Transfers leadership to another voter.
    ///
    /// Proposals are refused until that voter leads or an election timeout has passed.
    ///
    /// - Parameters:
    ///   - target: the new leader; nil selects the voter with the longest log.
    ///   - now: the current time.
    /// - Throws: `TransferError` if the transfer cannot start. If it fails later, this member remains the leader.
    package mutating func transferLeadership(to target: RaftMemberID? = nil, now: Instant) throws(TransferError) {
        self.now = max(self.now, now)
        guard isLeader else { throw .notLeader(leader) }
        guard asLeader.transfer == nil else { throw .inProgress }
        let candidates = asLeader.progress.filter { membership.voters.contains($0.id) }
        let chosen = target ?? candidates.max { $0.match < $1.match }?.id
        guard let chosen, candidates.contains(where: { $0.id == chosen }) else { throw .notVoter(target ?? id) }
        asLeader.transfer = Transfer(target: chosen, deadline: self.now + configuration.electionTimeout)
        continueTransfer()
    }

    /// Sends TimeoutNow as soon as the target has the whole log.
    mutating func continueTransfer() {
        guard let transfer = asLeader.transfer, !transfer.hasSentTimeoutNow,
            let target = asLeader.progress(of: transfer.target), target.match == log.lastIndex
        else { return }
        asLeader.transfer?.hasSentTimeoutNow = true
        // Give up the lease for the rest of this term: TimeoutNow may arrive at any later time and get the target
        // elected.
        asLeader.hasForfeitedLease = true
        sendImmediately(.timeoutNow, to: target.id)
    }
}

/// Why a leadership transfer is refused.
package enum TransferError: Error, Sendable, Equatable, CustomStringConvertible {
    /// This member is not the leader; the payload names the leader if it is known.
    case notLeader(RaftMemberID?)
    /// The target is not a voter, or is the leader itself.
    case notVoter(RaftMemberID)
    /// A leadership transfer has begun already.
    case inProgress

    package var description: String {
        switch self {
        case .notLeader(let leader?): "member \(leader) is the leader: ask it"
        case .notLeader(nil): "no leader is known: try again"
        case .notVoter(let target): "member \(target) cannot take over: choose a voter other than the leader"
        case .inProgress: "leadership is being handed over already: wait for the outcome"
        }
    }
}
