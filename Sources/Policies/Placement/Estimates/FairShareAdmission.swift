package import JobModel
package import ClusterState

/// Keeps a job with a bare deadline (a deadline without declared work) from bypassing fair share.
///
/// A job with an admitted deadline goes to the head of the queue, and admission requires an estimate of its work. A job
/// that has no node yet therefore gets no estimate while an account that has used less of its share is waiting.
struct FairShareAdmission {
    /// The number of waiting jobs that are examined at each end of the queue.
    private static let scanLimit = 1000

    private let state: ClusterState
    private let now: Timestamp
    private var capacity = Amounts.zero
    private var lowestWaitingShare = Double.infinity

    init(_ state: ClusterState, now: Timestamp) {
        self.state = state
        self.now = now
        for node in state.nodes where node.state.isLive && node.owner == nil {
            capacity.vcpus += node.vcpus.rawValue
            capacity.memory += Double(node.memory.rawValue)
            capacity.gpus += Double(node.deviceCount)
        }
        let shares = Self.waitingAccounts(in: state, now: now).map { share(of: $0) }
        lowestWaitingShare = shares.min() ?? .infinity
    }

    func grantsAdmission(to account: AccountID) -> Bool { share(of: account) <= lowestWaitingShare }

    /// The account's recent use of its dominant resource, relative to its weight.
    private func share(of account: AccountID) -> Double {
        state.usage.used(by: account, at: now).dominantShare(of: capacity)
            / state.shares.effectiveSettings(of: account).weight
    }

    /// The accounts that have a job waiting for capacity.
    ///
    /// Jobs that no node could ever run are ignored, so that they do not block other accounts' deadlines.
    private static func waitingAccounts(in state: ClusterState, now: Timestamp) -> [AccountID] {
        // Sample only the oldest and the newest job of each account, because testing a job on every node is expensive.
        var candidates: [JobRecord] = []
        for newestFirst in [false, true] {
            var seen: Set<AccountID> = []
            var count = 0
            state.visit(.waiting, newestFirst: newestFirst) { job in
                if !seen.contains(job.shareAccount), !job.hasAdmittedDeadline, job.attempts.notBefore ?? now <= now,
                    RescuePlan.lacksOnlyCapacity(job, state, now: now)
                {
                    seen.insert(job.shareAccount)
                    candidates.append(job)
                }
                count += 1
                return count < scanLimit
            }
        }
        guard !candidates.isEmpty else { return [] }
        let agreements = SiteUsage(withoutLimits: state.shares)
        let emptyNodes = state.nodes.filter(\.state.isLive).map { NodeView($0, agreements: agreements) }
        return candidates.filter { record in
            let job = PlacementCandidate(record, now: now)
            return emptyNodes.contains { UnschedulableReason.firstBlocker(for: job, on: $0) == nil }
        }.map(\.shareAccount)
    }
}

extension ClusterState {
    /// Prepares a job for submission by estimating its work from the user's earlier runs.
    ///
    /// Only a job with a bare deadline gets an estimate, and only if `FairShareAdmission` allows it.
    package func estimated(_ job: JobSpecification, of user: UserID, at now: Timestamp) -> JobSpecification {
        var result = job
        result.estimate = nil
        guard job.hasBareDeadline, let estimate = runHistory.estimator(for: job, of: user).estimate,
            FairShareAdmission(self, now: now).grantsAdmission(
                to: job.scheduling.account ?? AccountID(rawValue: user.rawValue)
            )
        else { return result }
        result.estimate = estimate
        return result
    }
}
