import JobModel
import ClusterState
import Placement
import Raft

/// The leader's controllers in a simulated agent.
extension SimulatedAgent {
    /// Declares silent nodes lost, places jobs and adjusts the voters.
    func runLeaderPass() {
        guard let raft, raft.isLeader, let liveness, liveness.term == raft.term else { return }
        if world.profile.siteCount > 1 {
            // As in the real agent, wait until every committed entry is applied, so that the sites' partition timeouts
            // are current.
            guard machine.applied >= raft.commitIndex, raft.snapshotMetadata(at: machine.applied)?.term == raft.term
            else { return }
            reconcileSites(liveness, voters: raft.membership.voters)
        }
        let suspects = suspects(by: liveness)
        for record in machine.state.nodes where record.state.isLive && mayDeclareLost(record, by: liveness) {
            world.statistics.nodeLosses += 1
            proposeLocally(
                .node(.nodeLost(node: record.node, reason: "It did not answer.", time: wallTime)),
                as: "lost \(record.node)"
            )
            world.noteDeclaringLost(record.node, by: number)
        }
        if world.options.hasFlows {
            let isNewLeadership = world.flowTerm.map { $0 < raft.term } ?? true
            if isNewLeadership { world.flowTerm = raft.term }
            for (key, command) in flowCommands(isNewLeadership: isNewLeadership) { proposeLocally(command, as: key) }
        }
        if world.options.hasWorkloads { runWorkloadPass(suspects: suspects) }
        if bugs.contains(.takesJobsOfSilentNode) { reassignJobs(of: suspects) }
        for command in Placement.plan(machine.state, suspects: suspects, now: wallTime) {
            switch command {
            case .job(.assign(let job, _, _, _, _)): proposeLocally(command, as: "\(job) assign")
            case .job(.unassign(let job, _, _, _)): proposeLocally(command, as: "\(job) unassign")
            case .job(.waiting(let job, _, _, _)): proposeLocally(command, as: "\(job) waiting")
            case .gang: proposeLocally(command, as: "gang assign")
            default: world.checkers.report("placement: proposes \(command)")
            }
        }
        adjustVoters(liveness)
    }

    /// The nodes that have been silent for longer than `silenceLimit`, on which no new jobs are placed.
    func suspects(by liveness: NodeLiveness) -> Set<NodeID> {
        Set(machine.state.nodes.map(\.node).filter { liveness.silence(of: $0, at: now) > world.silenceLimit })
    }

    private func reassignJobs(of silent: Set<NodeID>) {
        for job in machine.state.activeJobs where job.state.mayHaveContainer && job.node.map(silent.contains) ?? false {
            let command = Command.job(
                .exited(
                    job: job.id,
                    incarnation: job.incarnation,
                    exit: .lost,
                    consumed: nil,
                    time: wallTime
                )
            )
            proposeLocally(command, as: "\(job.id) \(job.incarnation) taken")
        }
    }

    private func reconcileSites(_ liveness: NodeLiveness, voters: [RaftMemberID]) {
        let voters = voters.map(\.rawValue)
        for command in sitePlan.commands(machine.state, liveness: liveness, voters: voters, at: now, now: wallTime) {
            switch command {
            case .site(.setCutOff(let site, let since, _)):
                if since != nil { world.statistics.sitePartitions += 1 }
                proposeLocally(command, as: "\(site) cut off")
            case .site(.settlePartitionTimeout(let site, _)):
                world.statistics.timeoutChanges += 1
                proposeLocally(command, as: "\(site) settled")
            case .site: proposeLocally(command, as: "timing settled")
            default: proposeLocally(command, as: "note")
            }
        }
    }

    private func mayDeclareLost(_ record: NodeRecord, by liveness: NodeLiveness) -> Bool {
        let node = record.node
        var timeout = bugs.contains(.ignoresSiteTimeout) ? .zero : machine.state.partitionTimeout(assumedFor: record)
        if bugs.contains(.lowersTimeoutUnconfirmed) {
            timeout = machine.state.sites[record.site].partitionTimeout.shorter
        }
        if bugs.contains(.declaresLostEarly) {
            return now - world.fencing.partitionTimeout / 2 >= liveness.lastContact(with: node)
        }
        return liveness.mayBeDeclaredLost(node, siteTimeout: timeout, at: now)
    }

    /// Proposes to the local log only, because a leader's decisions are valid only in its own term.
    func proposeLocally(_ command: Command, as key: String, every pause: Duration = .milliseconds(700)) {
        guard raft?.isLeader == true else { return }
        propose(command, as: key, every: pause, isForwardedIfStale: bugs.contains(.forwardsStaleDecisions))
    }

    /// Forwards the decisions that were not appended, which is the bug ``ClusterBugs/forwardsStaleDecisions``.
    func forwardStaleDecisions() {
        let decisions = staleDecisions
        staleDecisions = []
        for decision in decisions where now < decision.until {
            propose(decision.bytes, for: .decision(decision.bytes, until: decision.until))
        }
    }

    // MARK: Voters

    /// Records a node's lease request, so that the choice of voters can consider how long the node has been responsive.
    func recordResponsiveNode(_ node: NodeID) {
        let silence = liveness?.silence(of: node, at: now) ?? .zero
        if responsiveSince[node] == nil || silence > world.silenceLimit { responsiveSince[node] = now }
    }

    private func adjustVoters(_ liveness: NodeLiveness) {
        guard let raft, raft.isMembershipCommitted, !raft.membership.isJoint else { return }
        let membership = raft.membership
        let matches = Dictionary(uniqueKeysWithValues: raft.peers.map { ($0.id, $0.match) })
        var silent: Set<RaftMemberID> = []
        let members = membership.members.map { id in
            let other = world.agents[Int(id.rawValue) - 1]
            let silence = liveness.silence(of: other.node, at: now)
            let isBeingRevoked = id == memberBeingRevoked || machine.state.isRevoked(other.identity)
            if silence > world.silenceLimit || isBeingRevoked, id != member { silent.insert(id) }
            let observedHealth: VoterMember.Health =
                isBeingRevoked
                ? .revoked
                : silence > world.silenceLimit
                    ? .silent(silence) : .live((responsiveSince[other.node] ?? now).duration(to: now))
            return VoterMember(
                node: other.node,
                member: id.rawValue,
                site: other.site,
                role: .worker,
                isVoter: membership.isVoter(id),
                health: bugs.contains(.choosesVotersBlindly) ? .live(.seconds(60)) : observedHealth,
                isCaughtUp: matches[id].map { $0 + 20 >= raft.lastIndex } ?? true
            )
        }
        let step = world.voterPlan.next(members, leader: member.rawValue).step
        if adjustStandbys(members, liveness, isVoterChangeDue: step != nil) { return }
        let distantMembers = ElectionTimeoutPlan.remoteVoters(members, from: member.rawValue, after: step)
        let roundTrips =
            distantMembers.isEmpty ? [] : raft.peers.filter { distantMembers.contains($0.id.rawValue) }.map(\.roundTrip)
        if let command = timing.command(machine.state, roundTrips: roundTrips, at: now, now: wallTime) {
            return proposeLocally(command, as: "timing")
        }
        let steps: [MembershipChange.Step]
        switch step {
        case .promote(let ids)?: steps = ids.map { .voter(RaftMemberID(rawValue: $0)) }
        case .demote(let ids)?: steps = ids.map { .learner(RaftMemberID(rawValue: $0)) }
        case .remove(let id)?: steps = [.remove(RaftMemberID(rawValue: id))]
        case nil: return
        }
        if (try? self.raft?.changeMembership(MembershipChange(steps), now: now)) != nil {
            world.statistics.voterChanges += 1
            if let membership = self.raft?.membership {
                world.checkers.noteVoters(membership, silent: silent, by: number)
            }
        }
    }
}
