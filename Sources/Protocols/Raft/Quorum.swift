/// The outcome of a vote so far.
package enum VoteResult: Sendable, Equatable {
    case pending, won, lost
}

/// Majority calculations over one set of voters.
///
/// An empty set never blocks a decision, so the joint consensus rules also work when there are no outgoing voters.
package enum Quorum {
    /// The largest value that a majority of the voters has reached; nil when there are no voters.
    package static func quorumValue<Value: Comparable>(
        of voters: [RaftMemberID],
        _ value: (RaftMemberID) -> Value
    ) -> Value? {
        guard !voters.isEmpty else { return nil }
        // Insertion into a short sorted array: voters are few, and this runs for every acknowledgement.
        var sorted: [Value] = []
        sorted.reserveCapacity(voters.count)
        for voter in voters {
            let next = value(voter)
            var insertionIndex = sorted.count
            while insertionIndex > 0, sorted[insertionIndex - 1] > next { insertionIndex -= 1 }
            sorted.insert(next, at: insertionIndex)
        }
        return sorted[(voters.count - 1) / 2]
    }

    /// Tallies a vote.
    ///
    /// `vote` returns nil for a voter that has not answered.
    package static func result(of voters: [RaftMemberID], _ vote: (RaftMemberID) -> Bool?) -> VoteResult {
        guard !voters.isEmpty else { return .won }
        let needed = voters.count / 2 + 1
        let votes = voters.map(vote)
        let granted = votes.count { $0 == true }
        if granted >= needed { return .won }
        return granted + votes.count { $0 == nil } >= needed ? .pending : .lost
    }
}

extension Membership {
    /// The largest value that a quorum has reached: in a joint membership a majority of both sets (thesis, section
    /// 4.3).
    ///
    /// - Returns: nil when there are no voters.
    package func quorumValue<Value: Comparable>(_ value: (RaftMemberID) -> Value) -> Value? {
        let incoming = Quorum.quorumValue(of: voters, value)
        guard isJoint, let outgoing = Quorum.quorumValue(of: outgoingVoters, value) else { return incoming }
        return incoming.map { min($0, outgoing) } ?? outgoing
    }

    /// Tallies a vote.
    ///
    /// During joint consensus, winning needs both majorities, and losing either one loses the vote.
    package func result(_ vote: (RaftMemberID) -> Bool?) -> VoteResult {
        let results = (Quorum.result(of: voters, vote), Quorum.result(of: outgoingVoters, vote))
        switch results {
        case (.lost, _), (_, .lost): return .lost
        case (.won, .won): return .won
        default: return .pending
        }
    }
}
