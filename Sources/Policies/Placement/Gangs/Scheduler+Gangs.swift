import JobModel
import ClusterState
import Queueing

// Places the members of a gang (multi-node job). A waiting gang has one queue entry. After placement, each member has
// its own entry.
extension Scheduler {
    /// Completes the queue entry of a gang, of an array or schedule of gangs, or of a member.
    func gangEntry(_ baseEntry: QueueEntry, for record: JobRecord, _ settings: GangSettings) -> QueueEntry {
        var entry = baseEntry
        let gang = state.gang(of: record) ?? record
        if let member = record.member {
            entry.countsAsJob = member.number == 0
            entry.array = member.number == 0 ? gang.arrayID : nil
        } else {
            let sharesNodes = record.specification.membersMayShareNodes
            entry.gang = QueueEntry.Gang(
                count: settings.count,
                spansSites: settings.spansSites,
                sharesNodes: sharesNodes
            )
        }
        return withDeclaredRunTime(entry, for: record)
    }

    /// The member whose queue entry holds the gang's licences, which is the first one that still has a node.
    func memberWithLicences(inGangOf member: JobRecord) -> JobID? {
        guard !member.specification.resources.licences.isEmpty, let gang = member.gangID else { return nil }
        let number = (0..<member.specification.memberCount).first {
            state.job(gang.child($0))?.occupiedNodes.isEmpty == false
        }
        return number.map { gang.child($0) }
    }

    /// Caps an entry's duration at `objective.runTime`.
    ///
    /// A gang member uses the run time of its gang.
    func withDeclaredRunTime(_ baseEntry: QueueEntry, for record: JobRecord) -> QueueEntry {
        var entry = baseEntry
        let gang = state.gang(of: record) ?? record
        guard !gang.isPaused, let remainingTime = gang.declaredRunTimeLeft(at: now), remainingTime > .zero else {
            return entry
        }
        entry.duration = min(entry.duration, remainingTime.inSeconds)
        entry.expectedDuration = entry.duration
        guard let deadline = record.deadline ?? record.deadlineOfTasks else { return entry }
        entry.deadline = deadline.seconds
        entry.hasAdmittedDeadline = record.hasAdmittedDeadline
        return entry
    }

    /// The record that determines a job's eligible nodes.
    ///
    /// For a gang that has run before this is its first member, because members own the checkpoints and addresses.
    func representative(of record: JobRecord) -> JobRecord {
        guard record.role.isGang, let first = state.job(record.id.child(0)) else { return record }
        // Unencrypted checkpoints cannot be copied, so they tie each member to a different node.
        let isPinnedToNode =
            first.checkpoints.resumption.flatMap { first.checkpoint($0.generation) }.map { $0.seal == nil } ?? false
        return isPinnedToNode ? record : first
    }

    /// Chooses a node for every member, or returns nil.
    mutating func choose(
        forGang record: JobRecord,
        _ offer: SchedulingPass.Offer,
        beside booked: [SchedulingPass.BackfillBooking]
    ) -> PlannedAssignment? {
        let placed = state.members(of: record.id)
        let count = record.specification.memberCount
        let members =
            placed.isEmpty
            ? Array(repeating: PlacementCandidate(record.newMember(0), now: now), count: count)
            : placed.map { PlacementCandidate($0, now: now) }
        var choices = ([offer.nodes] + offer.alternatives).map { $0.map { nodeCache.queueNodes[$0].viewIndex } }
        nodeCache.refresh(Set(choices.joined()).sorted(), for: members[0], state, now: now)
        var first = members[0]
        // Ignore site preferences while a gang with an admitted deadline waits, because its admission assumed the
        // queue's order of sites.
        first.siteRanking = waitingGangs.values.contains(true) ? nil : SiteRanking(for: record, in: state, now: now)
        if let ranking = first.siteRanking { choices = sorted(choices, by: ranking) }
        if let holders = members[0].checkpoint?.holders {
            let choicesWithCheckpoint = choices.filter {
                $0.contains { holders.contains(nodeCache.views[$0].record.node) }
            }
            choices = choicesWithCheckpoint + choices.filter { !choicesWithCheckpoint.contains($0) }
        }
        for slots in choices {
            guard let nodes = match(members, to: slots, beside: booked) else { continue }
            let names = Set(nodes).sorted()
            let list = names.prefix(8).map(\.rawValue).joined(separator: ", ")
            let reason =
                "Goes to \(list)\(names.count > 8 ? " and \(names.count - 8) more nodes" : "")."
                + (names.count < count ? " Its \(count) members share nodes, since too few suit it." : "")
            let sites: String = state.node(nodes[0]).map { first.explanation(ofSite: $0.site) } ?? ""
            return PlannedAssignment(job: record.id, node: nodes[0], reason: reason + sites, memberNodes: nodes)
        }
        return nil
    }

    /// Sorts placements by the rank of their least preferred site, so that a multi-site placement stays last.
    private func sorted(_ choices: [[Int]], by ranking: SiteRanking) -> [[Int]] {
        let ranks: [Int] = choices.map { $0.map { ranking.rank(of: nodeCache.views[$0].record.site) }.max() ?? 0 }
        return choices.indices.sorted { ranks[$0] < ranks[$1] }.map { choices[$0] }
    }

    /// Assigns each member the best free slot.
    ///
    /// This also checks the constraints that the queue does not track: disk space, IP addresses and checkpoints.
    private func match(
        _ members: [PlacementCandidate],
        to slots: [Int],
        beside booked: [SchedulingPass.BackfillBooking]
    ) -> [NodeID]? {
        var views = nodeCache.views
        var free = slots
        var nodes = [NodeID]()
        // Prefer idle nodes only if no gang with an admitted deadline waits, because its admission assumed the queue's
        // order of nodes.
        let prefersIdleNodes = !waitingGangs.values.contains(true)
        for member in members {
            func rank(_ view: Int) -> (Int, Double, Int) {
                let capacity = views[view].capacity
                let isBusy =
                    prefersIdleNodes
                    && capacity.committedVCPUs + capacity.bestEffortVCPUs + member.parallelism > capacity.vcpus + 1e-9
                let distance = member.restoreCost(on: views[view].record)
                return (views[view].jobCount - nodeCache.views[view].jobCount, distance, isBusy ? 1 : 0)
            }
            let ranks = free.map(rank)
            let best = free.indices.sorted { ranks[$0] < ranks[$1] }.first {
                UnschedulableReason.firstBlocker(for: member, on: views[free[$0]]) == nil
                    && !endangersAdmittedDeadlines(member, on: free[$0], as: views[free[$0]], booked)
            }
            guard let best else { return nil }
            let view = free.remove(at: best)
            views[view].add(member)
            nodes.append(views[view].record.node)
        }
        return nodes
    }
}
