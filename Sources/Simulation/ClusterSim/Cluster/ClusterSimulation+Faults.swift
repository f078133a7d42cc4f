import JobModel
import ClusterState
import Placement
import Raft

/// Fault injection and repair.
extension ClusterSimulation {
    private var millisecond: Int64 { 1_000_000 }

    private func randomLeader() -> Int? {
        let leaders = agents.indices.filter { agents[$0].raft?.isLeader == true }
        return leaders.isEmpty ? nil : leaders[randomInt(0..<leaders.count)]
    }

    private func randomAgent() -> Int { randomInt(0..<agents.count) }

    /// An agent whose node runs a container.
    private func randomBusyAgent() -> Int {
        let busy = agents.indices.filter { agents[$0].containers.contains { !$0.isGone } }
        return busy.isEmpty ? randomAgent() : busy[randomInt(0..<busy.count)]
    }

    func injectFault() {
        guard now >= quietUntil else { return }
        // The idle profile injects faults only into a quiescent group. Until then it heals partitions, because a group
        // with a partitioned voter never becomes quiescent.
        let awaitsQuiescence = profile.name == .rest && !agents.contains { $0.raft?.isQuiescent == true }
        let fault = awaitsQuiescence ? .mend : profile.faults[randomInt(0..<profile.faults.count)]
        statistics.faults[fault.rawValue, default: 0] += 1
        // About half of the partitions last long enough for a node to be declared lost.
        if profile.name == .rest, !awaitsQuiescence { quietUntil = now + Int64(randomInt(0..<80_000)) * millisecond }
        switch fault {
        case .killAgent:
            crash(
                randomInt(0..<2) == 0 ? randomLeader() ?? randomAgent() : randomBusyAgent(),
                losesPower: false,
                down: 1..<6000
            )
        case .crashMachine:
            crash(
                randomInt(0..<2) == 0 ? randomLeader() ?? randomAgent() : randomBusyAgent(),
                losesPower: true,
                down: 50..<6000
            )
        case .powerFailure:
            // A power failure hits all agents at once, so three of four are skipped.
            guard randomInt(0..<4) == 0 else { return }
            for number in agents.indices { crash(number, losesPower: true, down: 50..<2000) }
        case .cutHalves:
            let side = agents.indices.map { _ in randomInt(0..<2) }
            partitionLinks(isSymmetric: randomInt(0..<3) > 0) { side[$0] == 0 && side[$1] == 1 }
        case .cutOne:
            let isolatedAgent = randomAgent()
            partitionLinks(isSymmetric: randomInt(0..<3) > 0) { from, _ in from == isolatedAgent }
        case .cutBusyNode:
            let isolatedAgent = randomBusyAgent()
            switch randomInt(0..<3) {
            case 0: partitionLinks(isSymmetric: false) { from, _ in from == isolatedAgent }
            case 1: partitionLinks(isSymmetric: false) { _, to in to == isolatedAgent }
            default: partitionLinks(isSymmetric: true) { from, _ in from == isolatedAgent }
            }
        case .isolateLeader:
            guard let leader = randomLeader() else { return }
            // Often leave one follower connected to the leader.
            let companion = randomInt(0..<2) == 0 ? randomAgent() : leader
            partitionLinks(isSymmetric: randomInt(0..<2) == 0) { from, to in
                (from == leader || from == companion) && to != leader && to != companion
            }
        case .cutLinks:
            partitionedLinks = []
            for from in agents.indices {
                for to in agents.indices where from != to && randomInt(0..<4) == 0 {
                    partitionedLinks.insert([from, to])
                }
            }
        case .mend: partitionedLinks = []
        case .pauseAgent: pause(randomInt(0..<2) == 0 ? randomLeader() ?? randomAgent() : randomAgent(), for: 50..<1500)
        case .pauseBusyNode: pause(randomBusyAgent(), for: 1500..<7000)
        case .pauseLeader:
            guard let leader = randomLeader() else { return }
            // Usually partition it too, so that only its clock has changed when it resumes.
            if randomInt(0..<4) > 0 { partitionLinks(isSymmetric: true) { from, _ in from == leader } }
            pause(leader, for: 800..<1900)
            quietUntil = now + 2000 * millisecond
        case .pauseLeaderWithFriend:
            guard let leader = randomLeader() else { return }
            let companion = randomBusyAgent()
            partitionLinks(isSymmetric: true) { from, to in
                (from == leader || from == companion) && to != leader && to != companion
            }
            pause(leader, for: 1400..<1950)
            quietUntil = now + 3500 * millisecond
        case .pauseAndMute: armedFault = .pauseAndMute(randomBusyAgent())
        case .crashAtCreation: armedFault = .crashAtCreation
        case .pauseLong: pause(randomLeader() ?? randomAgent(), for: 1500..<7000)
        case .transfer:
            guard let leader = randomLeader(), agents[leader].busyUntil <= now else { return }
            let target = agents[randomAgent()].member
            try? agents[leader].raft?.transferLeadership(to: target, now: agents[leader].now)
            agents[leader].drainReadies()
        case .changeVoters: changeVoters()
        case .starveAgent:
            let number = randomInt(0..<2) == 0 ? randomLeader() ?? randomAgent() : randomAgent()
            let period = Int64(randomInt(50..<600)) * millisecond
            agents[number].starvation = SimulatedAgent.Starvation(
                until: now + Int64(randomInt(500..<6000)) * millisecond,
                period: period,
                share: period * Int64(randomInt(3..<40)) / 100
            )
        case .revokeNode: revokeNode()
        case .cutSites:
            let count = randomInt(2..<4)
            let group = (0..<profile.siteCount).map { _ in randomInt(0..<count) }
            partitionLinks(isSymmetric: randomInt(0..<4) > 0) { group[$0 % group.count] < group[$1 % group.count] }
        case .cutBusySite: partitionSite(of: randomBusyAgent())
        case .cutLeadersSite: partitionSite(of: randomLeader() ?? randomAgent())
        case .raiseTimes:
            partitionedLinks = []
            for site in Set(agents.filter { !$0.containers.isEmpty }.map(\.site)).sorted() {
                setPartitionTimeout(of: site, to: .seconds(randomInt(4..<12)))
            }
            quietUntil = now + 2000 * millisecond
        case .lowerAndCut:
            let number = randomBusyAgent()
            setPartitionTimeout(of: agents[number].site, to: .zero)
            schedule(.cutSite(of: number), after: Int64(randomInt(0..<2) * randomInt(0..<1500)) * millisecond)
            quietUntil = now + 1500 * millisecond
        case .deposeAtLoss:
            guard let leader = randomLeader() else { return }
            let busy = agents.indices.filter { $0 != leader && agents[$0].containers.contains { !$0.isGone } }
            guard !busy.isEmpty else { return }
            let isolatedAgent = busy[randomInt(0..<busy.count)]
            partitionLinks(isSymmetric: true) { from, _ in from == isolatedAgent }
            armedFault = .deposeAtLoss(isolatedAgent)
            quietUntil = now + fencing.lossDelay.nanoseconds + 1000 * millisecond
        }
    }

    /// Cuts an agent's site off, for about as long as it takes to start its jobs elsewhere.
    func partitionSite(of number: Int) {
        let sites = profile.siteCount
        partitionLinks(isSymmetric: true) { $0 % sites == number % sites && $1 % sites != number % sites }
        quietUntil = now + Int64(randomInt(2000..<6000)) * millisecond
    }

    private func setPartitionTimeout(of site: SiteID, to timeout: Duration) {
        guard let leader = randomLeader().map({ agents[$0] }), leader.busyUntil <= now else { return }
        let change = SiteChange(site: site, partitionTimeout: timeout, by: Self.user, time: leader.wallTime)
        leader.propose(.site(.setSite(change)), as: "set \(site)")
        leader.drainReadies()
    }

    /// Revokes at most one node per run, and only in a cluster of four or more.
    private func revokeNode() {
        guard revokedAgent == nil, agents.count >= 4 else { return }
        revokedAgent = randomInt(0..<3) == 0 ? randomLeader() ?? randomBusyAgent() : randomBusyAgent()
    }

    /// Proposes the pending revocation if this agent leads and the other responsive voters form a quorum.
    func proposeRevocation(at agent: SimulatedAgent) {
        guard let revokedAgent, let raft = agent.raft, raft.isLeader, let liveness = agent.liveness,
            liveness.term == raft.term, !agent.machine.state.isRevoked(agents[revokedAgent].identity)
        else { return }
        let others = raft.membership.voters.filter { id in
            let other = agents[Int(id.rawValue) - 1]
            let isSilent = liveness.silence(of: other.node, at: agent.now) > silenceLimit
            return other.number != revokedAgent && (other.number == agent.number || !isSilent)
        }
        guard !raft.membership.isJoint, others.count > raft.membership.voters.count / 2 else { return }
        agent.memberBeingRevoked = agents[revokedAgent].member
        let subject = Revocation.Subject.identity(agents[revokedAgent].identity)
        agent.propose(
            .trust(.revoke(Revocation(subject, by: Self.user, time: agent.wallTime))),
            as: "revoke \(revokedAgent)"
        )
    }

    private func crash(_ number: Int, losesPower: Bool, down: Range<Int>) {
        guard agents[number].isUp else { return }
        statistics.crashes += 1
        agents[number].crash(losesPower: losesPower)
        schedule(.restart(number), after: Int64(randomInt(down)) * millisecond)
    }

    /// Called when an agent has just requested a lease.
    func noteLeaseRequested(_ number: Int) {
        guard armedFault == .pauseAndMute(number), now < faultsEnd else { return }
        armedFault = nil
        partitionLinks(isSymmetric: false) { from, _ in from == number }
        pause(number, for: 600..<1950)
        quietUntil = now + 3500 * millisecond
    }

    /// Called when an agent has just created a container.
    func noteCreated(on number: Int) {
        guard armedFault == .crashAtCreation, now < faultsEnd else { return }
        armedFault = nil
        schedule(.powerLoss(number), after: Int64(randomInt(0..<40)) * millisecond)
    }

    /// Called just before a leader proposes that a node is lost.
    func noteDeclaringLost(_ node: NodeID, by leader: Int) {
        guard case .deposeAtLoss(let isolatedAgent) = armedFault, agents[isolatedAgent].node == node, now < faultsEnd
        else { return }
        armedFault = nil
        // One member may still receive the proposal, and become the next leader.
        let successor = randomAgent()
        partitionLinks(isSymmetric: true) { from, _ in from == leader }
        if randomInt(0..<2) == 0 { partitionedLinks.remove([leader, successor]) }
        // Allow time for an election, and for the node to start a job under the new leader.
        schedule(.healAndPause(stopping: isolatedAgent), after: Int64(randomInt(1000..<2600)) * millisecond)
        quietUntil = now + 5000 * millisecond
    }

    func healAndPause(stopping number: Int) {
        partitionedLinks = []
        pause(number, for: 600..<1900)
    }

    func losePower(_ number: Int) { crash(number, losesPower: true, down: 2600..<6000) }

    private func pause(_ number: Int, for time: Range<Int>) {
        agents[number].busyUntil = max(agents[number].busyUntil, now + Int64(randomInt(time)) * millisecond)
    }

    /// Cuts the links that match a condition, and with `isSymmetric` also their reverse direction.
    private func partitionLinks(isSymmetric: Bool, _ isCut: (Int, Int) -> Bool) {
        partitionedLinks = []
        for from in agents.indices {
            for to in agents.indices where from != to && isCut(from, to) {
                partitionedLinks.insert([from, to])
                if isSymmetric { partitionedLinks.insert([to, from]) }
            }
        }
    }

    /// Promotes a learner, demotes a voter, or does both in one membership change.
    private func changeVoters() {
        guard let number = randomLeader(), agents[number].busyUntil <= now, let raft = agents[number].raft,
            agents.count > 3
        else { return }
        let membership = raft.membership
        var steps: [MembershipChange.Step] = []
        if let learner = membership.learners.first(where: { Int($0.rawValue) - 1 != revokedAgent }) {
            steps.append(.voter(learner))
        }
        if membership.voters.count > 3 || !steps.isEmpty {
            steps.append(.learner(membership.voters[randomInt(0..<membership.voters.count)]))
        }
        guard !steps.isEmpty else { return }
        _ = try? agents[number].raft?.changeMembership(MembershipChange(steps), now: agents[number].now)
        agents[number].drainReadies()
    }

    // MARK: After the faults

    func heal() {
        partitionedLinks = []
        armedFault = nil
        for agent in agents {
            agent.busyUntil = min(agent.busyUntil, now + millisecond)
            agent.starvation = nil
            agent.start()
        }
    }

    /// Whether all jobs have ended, no container is left, all agents have caught up, and the voter count is right.
    var hasConverged: Bool {
        let leaders = agents.filter { $0.raft?.isLeader == true && $0.number != revokedAgent }
        guard leaders.count == 1, let leader = leaders.first, let commit = leader.raft?.commitIndex,
            clients.allSatisfy({ $0.pending == nil }), leader.machine.state.liveJobCount == 0
        else { return false }
        if options.hasWorkloads, !Workloads.allExist(in: leader.machine.state) { return false }
        guard let membership = leader.raft?.membership, !membership.isJoint,
            membership.voters.count
                == VoterPlan.desiredVoterCount(at: agents.filter { $0.number != revokedAgent }.map(\.site))
        else { return false }
        if let revokedAgent, !leader.machine.state.isRevoked(agents[revokedAgent].identity) { return false }
        let sites = leader.machine.state.sites
        guard sites.electionTimeout.isSettled,
            sites.records.allSatisfy({ $0.cutOffSince == nil && $0.partitionTimeout.isSettled })
        else { return false }
        return agents.allSatisfy { agent in
            if agent.number == revokedAgent {
                return agent.containers.allSatisfy(\.isGoneOrFrozen) && !membership.isVoter(agent.member)
            }
            guard agent.isUp, agent.containers.isEmpty else { return false }
            guard membership.contains(agent.member) else { return agent.views.current != nil && agent.mayRun }
            return agent.views.current == nil && agent.machine.applied == commit
        }
    }

    var stateSummary: String {
        let lines = agents.map { agent in
            guard let raft = agent.raft else { return "\(agent.number): down" }
            return
                "\(agent.number): \(raft.isLeader ? "leader" : "-") term \(raft.term) last \(raft.lastIndex) commit \(raft.commitIndex)"
                + " applied \(agent.machine.applied) containers \(agent.containers.count)"
                + " view \(agent.views.current?.applied ?? 0) learners \(raft.membership.learners)"
                + " voters \(raft.membership.voters)\(agent.number == revokedAgent ? " revoked" : "")"
        }
        let jobs =
            agents.first { $0.isUp }?.machine.state.liveJobs.map { "\($0.id) \($0.state.rawValue): \($0.message)" }
            ?? []
        let open = clients.compactMap { $0.pending.map { "\($0.key) \($0.operation)" } }
        return (lines + jobs + open).joined(separator: "; ")
    }
}

extension ClusterState {
    /// Whether a node's identity is revoked.
    func isRevoked(_ identity: String) -> Bool { revocations.contains { $0.subject == .identity(identity) } }
}
