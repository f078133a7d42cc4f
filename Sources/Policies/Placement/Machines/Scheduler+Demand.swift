import JobModel
import ClusterState
import Elasticity
import Queueing

/// Machines that the same jobs may use, and that those jobs prefer equally.
private struct MachineGroup: Hashable {
    var pools: [Int]
    var ranks: [Int: Int] = [:]
}

extension ShareAccount {
    /// How many distinct preferences of the account are higher than its preference for a site.
    fileprivate func rank(of site: SiteID) -> Int {
        let own = preference(for: site)
        return Set((sites ?? []).map(\.preference)).count { $0 > own }
    }
}

extension Scheduler {
    /// The most tasks of one scheduled run to provision for in advance.
    ///
    /// Further tasks create demand once the run begins.
    private static let scheduledTaskLimit = 1000

    /// Syncs to the state in which all machines have joined, and returns the demand for autoscaling.
    mutating func demand(on inventory: MachineInventory, hypothetical: ClusterState, suspects: Set<NodeID>) -> Demand {
        let machines = inventory.records.map(\.name)
        let absent = machines.indices.filter(inventory.isHypothetical).map { machines[$0] }
        sync(to: hypothetical, suspects: suspects.subtracting(absent), now: inventory.now)
        // Create the entries before copying the queue, because creating them may add accounts and pools to the queue.
        let backlogs = arrayBacklogs()
        let end = now + .seconds(saturating: inventory.fleet.lookahead)
        var upcoming = delayedJobs().filter { $0.moment <= end }.map { (entry: $0.entry, time: $0.moment.seconds) }
        for schedule in state.jobs(in: .scheduled) where schedule.nextRunNeedsCapacity {
            guard let due = schedule.flow?.schedule?.due, due <= end else { continue }
            // For a workflow, only the jobs without dependencies count.
            for job in state.initialTemplates(of: schedule) {
                var entry = makeEntry(for: job)
                entry.array = nil
                entry.deadline = .infinity
                entry.hasAdmittedDeadline = false
                let count = job.specification.array.map {
                    min($0.indices.count, $0.atOnce ?? .max, Self.scheduledTaskLimit)
                }
                for index in 0..<(count ?? 1) {
                    entry.id = JobID(rawValue: "\(job.id)+\(index)")
                    upcoming.append((entry, due.seconds))
                }
            }
        }
        for expected in state.expectedJobs(from: now, until: end) {
            var entry = makeEntry(for: JobRecord(expected.submission))
            for number in expected.numbers {
                entry.id = JobID(rawValue: "\(expected.submission.id)+\(number)")
                upcoming.append((entry, expected.time.seconds))
            }
        }
        var demand = Demand(
            queue: admittedArrays.isEmpty && !waitingGangs.values.contains(true) ? queue : pessimisticQueue(),
            pools: [],
            upcomingJobs: upcoming
        )
        demand.queue = awaitingLocalGPUs(demand.queue)
        demand.queue.usesFirstFit = true
        demand.backlogs = backlogs
        let accounts = nodeCache.poolAccounts.mapValues(state.shares.effectiveSettings).filter(\.value.ranksSites)
        var groups: [MachineGroup: Int] = [:]
        demand.queueNodes = machines.map { name in
            let node = nodeCache.queueNode(of: name) ?? 0
            var group = MachineGroup(pools: queue.pools(with: node))
            if !accounts.isEmpty, let site = state.node(name)?.site {
                for pool in group.pools { group.ranks[pool] = accounts[pool]?.rank(of: site) }
            }
            if groups[group] == nil { groups[group] = groups.count }
            return Demand.QueueNode(node: node, group: groups[group] ?? 0)
        }
        let sorted = groups.sorted { $0.value < $1.value }.map(\.key)
        demand.pools = sorted.map(\.pools)
        demand.ranks = sorted.map(\.ranks)
        return demand
    }

    /// A worst-case copy of the queue, on which guarantees can rely.
    ///
    /// Running jobs of unknown duration never end in it, and waiting jobs with admitted deadlines hold their vCPUs.
    private func pessimisticQueue() -> SchedulingQueue {
        var copy = self
        for record in state.activeJobs + state.jobs(in: .waitingDeadline) {
            if let entry = queue.waitingEntry(record.id) {
                let held = holdingGuaranteedCPUs(entry, of: record)
                guard held.holdsCPU != entry.holdsCPU else { continue }
                copy.queue.remove(record.id)
                copy.queue.add(held, like: entry)
            } else if queue.isRunning(record.id), copy.hasUnknownEnd(record) {
                copy.assumeRunsIndefinitely(record)
            } else if queue.isRunning(record.id), record.isGuaranteed, !admittedArrays.isEmpty {
                // Its vCPUs never become free, because the next job of its array or workflow takes them over.
                copy.assumeRunsIndefinitely(record)
            }
        }
        return copy.queue
    }
}
