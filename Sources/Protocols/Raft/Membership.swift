internal import ClusterModel

/// The voters and learners of a Raft group (Ongaro's thesis, chapter 4).
///
/// All lists are sorted, free of duplicates and disjoint, except that an outgoing voter may also be in `voters` or
/// `nextLearners`.
package struct Membership: Sendable, Equatable {
    /// The voters, or during joint consensus the incoming voters (C-new).
    package internal(set) var voters: [RaftMemberID]
    /// The outgoing voters (C-old) during joint consensus; otherwise empty.
    package internal(set) var outgoingVoters: [RaftMemberID]
    /// Members that receive the log but do not vote (thesis, section 4.2.1).
    package internal(set) var learners: [RaftMemberID]
    /// Outgoing voters that become learners when the joint membership is left.
    package internal(set) var nextLearners: [RaftMemberID]
    /// Whether the leader leaves the joint membership by itself as soon as it is committed.
    package internal(set) var leavesAutomatically: Bool

    /// The maximum number of members.
    ///
    /// Each member stores the whole log and state, and the leader sends every entry to every member.
    package static let memberLimit = 1024
    /// The limit on the total length of all lists, with slack for members listed twice during joint consensus.
    package static let listEntryLimit = memberLimit + 32

    /// Creates a membership with sorted lists.
    ///
    /// A member that is in both lists becomes a voter.
    package init(voters: [RaftMemberID] = [], learners: [RaftMemberID] = []) {
        self.voters = Set(voters).sorted()
        self.learners = Set(learners).subtracting(voters).sorted()
        outgoingVoters = []
        nextLearners = []
        leavesAutomatically = false
    }

    /// Whether two majorities are needed (thesis, section 4.3).
    package var isJoint: Bool { !outgoingVoters.isEmpty }

    /// Whether the member's vote counts now.
    package func isVoter(_ id: RaftMemberID) -> Bool { voters.contains(id) || outgoingVoters.contains(id) }

    /// Whether the member receives the log.
    package func contains(_ id: RaftMemberID) -> Bool { isVoter(id) || learners.containsSorted(id) }

    /// Whether there are no members, which is the case while the log is still empty.
    package var isEmpty: Bool { voters.isEmpty && learners.isEmpty && outgoingVoters.isEmpty }

    /// Whether `id` is the only member of the group.
    package func isSoleMember(_ id: RaftMemberID) -> Bool { !isJoint && learners.isEmpty && voters == [id] }

    /// All voters and learners, sorted.
    package var members: [RaftMemberID] { Set(voters).union(outgoingVoters).union(learners).sorted() }

    var totalListCount: Int { voters.count + outgoingVoters.count + learners.count + nextLearners.count }
}

/// A change of the voters and learners.
package struct MembershipChange: Sendable, Equatable {
    /// The change to one member.
    package enum Step: Sendable, Equatable {
        /// Adds a voter, or promotes a learner.
        case voter(RaftMemberID)
        /// Adds a learner, or demotes a voter.
        case learner(RaftMemberID)
        /// Removes the member.
        case remove(RaftMemberID)
    }

    /// How the change is carried out.
    package enum Transition: Sendable, Equatable {
        /// Uses a single entry if at most one voter changes, and otherwise joint consensus that ends automatically.
        case automatic
        /// Always uses joint consensus, which ends automatically or with `leave`.
        case joint(leavesAutomatically: Bool)
        /// Leaves a joint membership; the change has no steps.
        case leave
    }

    package var steps: [Step]
    package var transition: Transition

    package init(_ steps: [Step], transition: Transition = .automatic) {
        self.steps = steps
        self.transition = transition
    }

    /// Ends a joint membership that is not left automatically.
    package static let leave = MembershipChange([], transition: .leave)
}

/// Why a change of the membership is refused.
package enum MembershipError: Error, Sendable, Equatable, CustomStringConvertible {
    /// This member is not the leader; the payload names the leader if it is known.
    case notLeader(RaftMemberID?)
    /// An earlier change, or the first entry of this term, is not committed yet; ask again when it is.
    case changeInProgress
    /// Leadership is being handed over.
    case transferring
    case alreadyJoint, notJoint
    /// More than one voter would change at once without a joint membership.
    case manyVoters
    case noVoters
    case tooManyMembers(count: Int)
    /// The context is longer than `Message.contextByteLimit`.
    case contextTooLong(count: Int)

    package var description: String {
        switch self {
        case .notLeader(let leader?): "member \(leader) is the leader: ask it"
        case .notLeader(nil): "no leader is known: ask again"
        case .changeInProgress: "an earlier change is not committed yet: ask again when it is"
        case .transferring: "leadership is being handed over: ask the new leader"
        case .alreadyJoint: "the membership is joint: leave it first"
        case .notJoint: "the membership is not joint: there is nothing to leave"
        case .manyVoters: "more than one voter would change at once: use a joint membership"
        case .noVoters: "no voter would be left"
        case .tooManyMembers(let count): "\(count) members are more than \(Membership.memberLimit)"
        case .contextTooLong(let count): "a context of \(count) bytes is more than \(Message.contextByteLimit)"
        }
    }
}

extension Membership {
    /// The membership after a change (thesis, sections 4.1 and 4.3); the leader decides when it may begin.
    package func applying(_ change: MembershipChange) throws(MembershipError) -> Membership {
        let next: Membership
        switch change.transition {
        case .leave: next = try leavingJoint()
        case .joint(let leavesAutomatically):
            next = try enteringJoint(change.steps, leavesAutomatically: leavesAutomatically)
        case .automatic:
            guard !isJoint else { throw .alreadyJoint }
            do {
                next = try changingOneVoter(change.steps)
            } catch .manyVoters {
                next = try enteringJoint(change.steps, leavesAutomatically: true)
            }
        }
        let count = next.members.count
        guard count <= Self.memberLimit, next.totalListCount <= Self.listEntryLimit else {
            throw .tooManyMembers(count: count)
        }
        return next
    }

    /// Changes one voter at most, and any number of learners, in one entry (thesis, section 4.1).
    package func changingOneVoter(_ steps: [MembershipChange.Step]) throws(MembershipError) -> Membership {
        guard !isJoint else { throw .alreadyJoint }
        let next = try applyingSteps(steps)
        guard Set(voters).symmetricDifference(next.voters).count <= 1 else { throw .manyVoters }
        return next
    }

    /// Enters joint consensus, the first step of an arbitrary change (thesis, section 4.3).
    package func enteringJoint(
        _ steps: [MembershipChange.Step],
        leavesAutomatically: Bool
    ) throws(MembershipError) -> Membership {
        guard !isJoint else { throw .alreadyJoint }
        guard !voters.isEmpty else { throw .noVoters }
        var joint = self
        joint.outgoingVoters = voters
        joint.leavesAutomatically = leavesAutomatically
        return try joint.applyingSteps(steps)
    }

    /// Leaves joint consensus, which completes the change.
    package func leavingJoint() throws(MembershipError) -> Membership {
        guard isJoint else { throw .notJoint }
        return Membership(voters: voters, learners: learners + nextLearners)
    }

    private func applyingSteps(_ steps: [MembershipChange.Step]) throws(MembershipError) -> Membership {
        var next = self
        for step in steps {
            switch step {
            case .voter(let id) where id.rawValue != 0:
                next.remove(id)
                next.voters.insertSorted(id)
            case .learner(let id) where id.rawValue != 0:
                next.remove(id)
                // An outgoing voter still counts; it becomes a learner when the joint membership is left.
                if next.outgoingVoters.contains(id) {
                    next.nextLearners.insertSorted(id)
                } else {
                    next.learners.insertSorted(id)
                }
            case .remove(let id): next.remove(id)
            case .voter, .learner: break
            }
        }
        guard !next.voters.isEmpty else { throw .noVoters }
        return next
    }

    private mutating func remove(_ id: RaftMemberID) {
        voters.removeAll { $0 == id }
        learners.removeAll { $0 == id }
        nextLearners.removeAll { $0 == id }
    }
}

extension [RaftMemberID] {
    /// The index of `id` in this sorted list, or its insertion point.
    private func insertionIndex(of id: RaftMemberID) -> Int { firstSortedIndex { $0 >= id } }

    fileprivate func containsSorted(_ id: RaftMemberID) -> Bool {
        let insertionIndex = insertionIndex(of: id)
        return insertionIndex < endIndex && self[insertionIndex] == id
    }

    fileprivate mutating func insertSorted(_ id: RaftMemberID) {
        let insertionIndex = insertionIndex(of: id)
        if insertionIndex == endIndex || self[insertionIndex] != id { insert(id, at: insertionIndex) }
    }
}
