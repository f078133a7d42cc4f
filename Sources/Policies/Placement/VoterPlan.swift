package import JobModel

/// A member of the Raft group or a candidate for it, as its leader knows it.
package struct VoterMember: Sendable, Equatable {
    /// A member's health, with durations measured on the leader's clock.
    package enum Health: Sendable, Equatable {
        /// The member has responded continuously for this long.
        case live(Duration)
        /// The member has not responded for this long.
        case silent(Duration)
        /// The member has left the cluster, or an administrator has removed it.
        case left
        /// The member's certificate is revoked or about to be, so its peers reject it.
        case revoked

        var isLive: Bool { if case .live = self { true } else { false } }
    }

    package var node: NodeID
    /// The Raft member ID.
    package var member: UInt64
    package var site: SiteID
    package var role: NodeRole
    /// Whether the member is a voter rather than a learner.
    package var isVoter: Bool
    package var health: Health
    /// Whether the member's log is close enough to the leader's log that it could help to commit entries at once.
    package var isCaughtUp: Bool
    /// Whether a departed or revoked member still responds, in which case its vote counts until it is demoted.
    package var isResponding: Bool
    /// Whether the node is eligible to be a voter.
    package var mayVote: Bool
    /// Whether the node is in the Raft group.
    package var hasLog = true
    /// Whether the node is eligible to be a full replica.
    package var mayHoldLog = true
    /// Whether the member has the whole archive and all records.
    package var hasHistory = true

    package init(
        node: NodeID,
        member: UInt64,
        site: SiteID,
        role: NodeRole,
        isVoter: Bool,
        health: Health,
        isCaughtUp: Bool = true,
        isResponding: Bool = false,
        mayVote: Bool = true
    ) {
        self.node = node
        self.member = member
        self.site = site
        self.role = role
        self.isVoter = isVoter
        self.health = health
        self.isCaughtUp = isCaughtUp
        self.isResponding = isResponding
        self.mayVote = mayVote
    }
}

/// One change of the Raft membership.
package enum VoterStep: Sendable, Equatable {
    /// Learners become voters, all in one change.
    case promote([UInt64])
    /// Voters become learners, all in one change.
    case demote([UInt64])
    /// A learner is removed from the group.
    case remove(UInt64)
}

/// The next membership change, with its reason.
package struct VoterRecommendation: Sendable, Equatable {
    /// The next change, or nil if none is due.
    package var step: VoterStep?
    /// A one-sentence explanation for the audit log and for `cluster voters`.
    package var reason: String
}

/// Chooses the Raft voters, like Nomad's autopilot: one, three or five stable nodes, spread over sites.
///
/// Each call advises one step from the current membership, so a new leader continues where the old one stopped. The
/// invariant is that the live voters form a quorum after every step.
///
/// The number of voters goes from one odd number to the next in a single joint-consensus change, since an even number
/// tolerates no additional failure. An even number occurs only temporarily, after a voter is lost or while one is
/// replaced.
package struct VoterPlan: Sendable, Equatable {
    /// How long a learner must have responded continuously before it may be promoted.
    package var stabilizationTime: Duration
    /// How long a voter may be silent before it is replaced.
    package var replaceAfter: Duration
    /// The number of full replicas beside the voters.
    package var standbys = 2

    package init(stabilizationTime: Duration = .seconds(60), replaceAfter: Duration = .seconds(300)) {
        self.stabilizationTime = stabilizationTime
        self.replaceAfter = replaceAfter
    }

    /// The desired number of voters, given the site of each stable member: 1, 3 or 5.
    ///
    /// An even number of voters tolerates no more failures than the next lower odd number, and more than five voters
    /// only slow down writes. With three or more sites, no single site may hold a quorum, even if that means three
    /// voters instead of five.
    package static func desiredVoterCount(at sites: [SiteID]) -> Int {
        guard sites.count >= 5 else { return sites.count >= 3 ? 3 : 1 }
        // A site may have at most two of five voters.
        let votersPerSite = Dictionary(sites.lazy.map { ($0, 1) }) { _, _ in 2 }
        return votersPerSite.count >= 3 && votersPerSite.values.reduce(0, +) < 5 ? 3 : 5
    }

    /// The size of a majority.
    package static func quorum(of voters: Int) -> Int { voters / 2 + 1 }

    /// Advises the next step, or explains why there is none; call it only while no membership change is in progress.
    ///
    /// `members` are all voters and learners. `leader` always counts as live and keeps its vote, so leadership must be
    /// transferred before it can be demoted.
    package func next(_ members: [VoterMember], leader: UInt64) -> VoterRecommendation {
        let members = members.sorted { $0.member < $1.member }
        let voters = members.filter(\.isVoter)
        let live = voters.count { isLive($0, leader) }
        guard live >= Self.quorum(of: voters.count) else {
            return VoterRecommendation(
                reason: "Only \(live) of \(voters.count) voters answer; nothing can be changed safely."
            )
        }
        let target = desiredVoters(members, leader: leader)
        return removal(members, leader) ?? replacement(voters, leader) ?? promotion(members, target, leader)
            ?? demotion(members, target, leader)
            ?? VoterRecommendation(reason: reasonForNoChange(members, voters, target, leader))
    }

    /// The member that should take over from a leader that may not vote, or nil if none can.
    ///
    /// A voter is preferred, since a learner must be promoted first.
    package func successor(among members: [VoterMember], leader: UInt64) -> VoterMember? {
        let eligibleMembers = members.filter { $0.member != leader && $0.mayVote && $0.health.isLive && $0.isCaughtUp }
            .sorted { $0.member < $1.member }
        return eligibleMembers.first(where: \.isVoter) ?? eligibleMembers.first { isStable($0, leader) }
    }

    // MARK: The desired voters

    private func isLive(_ member: VoterMember, _ leader: UInt64) -> Bool {
        member.member == leader || member.health.isLive
            || (member.health == .left || member.health == .revoked) && member.isResponding
    }

    /// Whether a member is reliable enough to vote.
    ///
    /// A silent voter stays stable until `replaceAfter`, so a brief outage changes nothing.
    func isStable(_ member: VoterMember, _ leader: UInt64) -> Bool {
        if member.member == leader { return true }
        return switch member.health {
        case .live(let time): member.isVoter || time >= stabilizationTime
        case .silent(let time): member.isVoter && time < replaceAfter
        case .left, .revoked: false
        }
    }

    private func desiredVoters(_ members: [VoterMember], leader: UInt64) -> Set<UInt64> {
        voters(among: members.filter { isStable($0, leader) }, leader: leader)
    }

    /// The best voters: the leader, and then repeatedly a member from the site that has the fewest so far.
    ///
    /// Ties go to gateways, then to current voters, then to learners.
    func voters(among members: [VoterMember], leader: UInt64) -> Set<UInt64> {
        var candidates = members.filter { $0.mayVote || $0.member == leader }
        var chosen: Set<UInt64> = []
        var sites: [SiteID: Int] = [:]
        let count = Self.desiredVoterCount(at: candidates.map(\.site))
        while chosen.count < count {
            let best = candidates.indices.min { left, right in
                sortKey(candidates[left], sites, leader) < sortKey(candidates[right], sites, leader)
            }
            guard let best else { break }
            let member = candidates.remove(at: best)
            chosen.insert(member.member)
            sites[member.site, default: 0] += 1
        }
        return chosen
    }

    private func sortKey(
        _ member: VoterMember,
        _ sites: [SiteID: Int],
        _ leader: UInt64
    ) -> (Int, Int, Int, Int, UInt64) {
        (
            member.member == leader ? 0 : 1,
            sites[member.site] ?? 0,
            member.role == .gateway ? 0 : 1,
            member.isVoter ? 0 : member.hasLog ? 1 : 2,
            member.member
        )
    }

    // MARK: Steps, in order of precedence

    /// Removes a member that has left, after demoting it if it is a voter.
    private func removal(_ members: [VoterMember], _ leader: UInt64) -> VoterRecommendation? {
        let departedMembers = members.filter { $0.health == .left && $0.member != leader }
        if let learner = departedMembers.first(where: { !$0.isVoter }) {
            return VoterRecommendation(step: .remove(learner.member), reason: "Node \(learner.node) left the cluster.")
        }
        return departedMembers.first.flatMap {
            demotion(of: $0, members.filter(\.isVoter), leader, because: "it left the cluster")
        }
    }

    /// Demotes a failed voter before a replacement is promoted, because a failed voter raises the quorum but never
    /// votes.
    private func replacement(_ voters: [VoterMember], _ leader: UInt64) -> VoterRecommendation? {
        let dead = voters.first {
            !isStable($0, leader) && (!isLive($0, leader) || $0.health == .revoked) && $0.member != leader
        }
        return dead.flatMap {
            switch $0.health {
            case .silent(let time): demotion(of: $0, voters, leader, because: "it has not answered for \(time.text)")
            case .revoked: demotion(of: $0, voters, leader, because: "its certificate is revoked")
            case .live, .left: nil
            }
        }
    }

    private func promotion(_ members: [VoterMember], _ target: Set<UInt64>, _ leader: UInt64) -> VoterRecommendation? {
        let voters = members.filter(\.isVoter)
        // The count may exceed the target by one, while a better placed member replaces a voter.
        guard voters.count <= target.count else { return nil }
        let waiting = members.filter {
            target.contains($0.member) && !$0.isVoter && $0.health.isLive && $0.isCaughtUp
        }
        let isGrowing = voters.count < target.count
        // Growing from an odd count takes two promotions. Growing from an even count, or swapping a voter, takes one.
        let count = isGrowing && !voters.count.isMultiple(of: 2) ? 2 : 1
        guard waiting.count >= count else { return nil }
        let chosen = waiting.prefix(count)
        let live = voters.count { isLive($0, leader) } + count
        guard live >= Self.quorum(of: voters.count + count) else { return nil }
        // Swap a voter for a better placed member only while all voters respond, because a silent voter may return.
        guard isGrowing || live == voters.count + 1 else { return nil }
        let subject = Self.names(Array(chosen))
        let verb = count == 1 ? "becomes a voter" : "become voters"
        let why =
            isGrowing
            ? "the cluster can use \(target.count) voters and has \(voters.count)"
            : "it spreads the voters better over sites, or is a gateway"
        return VoterRecommendation(step: .promote(chosen.map(\.member)), reason: "\(subject) \(verb): \(why).")
    }

    /// Demotes surplus voters once their replacements have been promoted.
    private func demotion(_ members: [VoterMember], _ target: Set<UInt64>, _ leader: UInt64) -> VoterRecommendation? {
        let voters = members.filter(\.isVoter)
        // Also count live members that are not stable yet. A new leader has not watched any learner for long enough,
        // and would otherwise reduce the number of voters.
        let potentialVoters = members.filter {
            (isStable($0, leader) || isLive($0, leader)) && ($0.mayVote || $0.member == leader)
        }
        guard voters.count > Self.desiredVoterCount(at: potentialVoters.map(\.site)) else { return nil }
        let surplus = voters.filter { !target.contains($0.member) && $0.member != leader }
        guard let chosen = surplus.first(where: { !isLive($0, leader) }) ?? surplus.last else { return nil }
        // Never go below the target, and never demote a live voter while another is silent.
        let areAllLive = voters.allSatisfy { isLive($0, leader) }
        guard voters.count > target.count, !isLive(chosen, leader) || areAllLive else { return nil }
        let why = "the cluster can use \(target.count) voters"
        if areAllLive, voters.count.isMultiple(of: 2) == false, surplus.count >= 2, voters.count - 2 >= target.count {
            return demotion(of: Array(surplus.suffix(2)), voters, leader, because: why)
        }
        return demotion(of: chosen, voters, leader, because: why)
    }

    private func demotion(
        of member: VoterMember,
        _ voters: [VoterMember],
        _ leader: UInt64,
        because why: String
    ) -> VoterRecommendation? { demotion(of: [member], voters, leader, because: why) }

    private func demotion(
        of members: [VoterMember],
        _ voters: [VoterMember],
        _ leader: UInt64,
        because why: String
    ) -> VoterRecommendation? {
        let remaining = voters.filter { !members.map(\.member).contains($0.member) }
        let live = remaining.count { isLive($0, leader) }
        guard !remaining.isEmpty, live >= Self.quorum(of: remaining.count) else { return nil }
        let verb = members.count == 1 ? "does not vote" : "do not vote"
        return VoterRecommendation(
            step: .demote(members.map(\.member)),
            reason: "\(Self.names(members)) \(verb) any more: \(why)."
        )
    }

    // MARK: Messages

    /// Names one or two nodes as the subject of a sentence.
    private static func names(_ members: [VoterMember]) -> String {
        (members.count == 1 ? "Node " : "Nodes ") + members.map(\.node.rawValue).joined(separator: " and ")
    }

    private func reasonForNoChange(
        _ members: [VoterMember],
        _ voters: [VoterMember],
        _ target: Set<UInt64>,
        _ leader: UInt64
    ) -> String {
        let silent = voters.filter { !isLive($0, leader) }
        if let first = silent.first {
            return "Node \(first.node) does not answer; it is replaced when that has lasted \(replaceAfter.text)."
        }
        if let behind = members.first(where: { target.contains($0.member) && !$0.isVoter && !$0.isCaughtUp }) {
            return "Node \(behind.node) becomes a voter as soon as its log has caught up."
        }
        let stabilizingCount = members.count { !$0.isVoter && $0.health.isLive && !isStable($0, leader) }
        if stabilizingCount > 0 {
            let subject = stabilizingCount == 1 ? "One node has" : "\(stabilizingCount) nodes have"
            return
                "\(subject) answered for less than \(stabilizationTime.text); a node may become a voter after that time."
        }
        return voters.count == 1
            ? "One voter is right for this cluster." : "\(voters.count) voters are right for this cluster."
    }
}
