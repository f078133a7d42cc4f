import ClusterState
import JobModel
import Placement

/// Decides which waiting calls of functions go to AWS, and through which node.
///
/// It only remembers since when it has seen a call wait, so a new leader can start with an empty plan.
struct OverflowPlan: Sendable {
    /// How long the scheduler gets to place a call before it counts as waiting.
    private static let schedulerTime = Duration.seconds(1)

    private struct Waiting: Sendable {
        let since: Timestamp
        /// The obstacle that the call's history has already.
        var reported: String?
    }

    /// Why a call cannot be sent now; the text completes a sentence.
    private struct Obstacle: Error {
        let text: String
    }

    /// What is left of the budget, and how many calls each node relays.
    private struct Capacity {
        var dollars: Double
        var relays: [(node: NodeRecord, offer: AWSOffer, calls: Int)]
    }

    private var waiting: [JobID: Waiting] = [:]

    init() {}

    /// The commands of one pass.
    mutating func commands(_ state: ClusterState, suspects: Set<NodeID> = [], now: Timestamp) -> [Command] {
        let earlier = waiting
        waiting = [:]
        var due: [(call: JobRecord, reason: String)] = []
        for function in state.jobs(in: .functions) where function.specification.mayRunRemotely {
            let calls = Array(state.jobs(in: .children(of: function.id)))
            let candidates = calls.filter { $0.mayBeSent(at: now) }
            for call in candidates { waiting[call.id] = earlier[call.id] ?? Waiting(since: now) }
            let unplaced = candidates.filter { call in
                !call.awaitsRemotePlace && now - (waiting[call.id]?.since ?? now) >= Self.schedulerTime
            }
            due += candidates.filter(\.awaitsRemotePlace).map { ($0, Self.whyNotInCluster($0)) }
            due += Self.lateCalls(unplaced, of: function, calls, now: now).map {
                ($0, "it would be late in the cluster")
            }
        }
        guard !due.isEmpty else { return [] }
        var capacity = Self.capacity(state, suspects: suspects, now: now)
        var commands: [Command] = []
        for (call, reason) in due.sorted(by: { $0.call.sortKey < $1.call.sortKey }) {
            do throws(Obstacle) {
                commands.append(try Self.send(call, because: reason, using: &capacity, state, now: now))
            } catch {
                guard waiting[call.id]?.reported != error.text else { continue }
                waiting[call.id]?.reported = error.text
                commands.append(Self.report(error, of: call, now: now))
            }
        }
        return commands
    }

    // MARK: Which calls

    private static func whyNotInCluster(_ call: JobRecord) -> String {
        if call.call?.abandonedPlaces.isEmpty == false { return "that is its next place" }
        return call.specification.files.call?.place == nil ? "`runOn` leaves out the cluster" : "its caller chose that"
    }

    /// The seconds that a call is expected to run; nil if neither its file nor earlier calls tell.
    private static func runTime(of job: JobSpecification) -> Double? {
        guard case .cpuTime(let amount, _)? = job.plannedObjective else { return nil }
        return job.estimate?.runTime?.expected.inSeconds ?? amount.inSeconds / max(1, job.resources.cpus.rawValue)
    }

    /// The waiting calls that must leave the cluster, so that they and the calls behind them keep their deadlines.
    private static func lateCalls(
        _ unplaced: [JobRecord],
        of function: JobRecord,
        _ calls: [JobRecord],
        now: Timestamp
    ) -> [JobRecord] {
        guard !unplaced.isEmpty else { return [] }
        let template = function.specification
        let seconds = runTime(of: template) ?? template.scheduling.timeLimit?.inSeconds ?? 0
        // The calls that have a place in the cluster tell how many it runs at once.
        let slots = calls.count { !$0.occupiedNodes.isEmpty }
        let atOnce = template.function?.atOnce ?? 1
        // The stored backlog is out of date unless calls wait for `atOnce`.
        let backlog = calls.count > atOnce ? function.function?.backlog ?? 0 : 0
        var left = calls.count { $0.state == .queued && $0.assignment == nil && !$0.awaitsRemotePlace } + backlog
        let lastDeadline = calls.compactMap(\.deadline).max() ?? now
        func rounds(for count: Int, on slots: Int) -> Double { Double((count + slots - 1) / slots) }
        var kept = 0
        return unplaced.filter { call in
            guard let deadline = call.deadline else { return false }
            let timeLeft = (deadline - now).inSeconds
            let isLate: Bool
            if slots > 0 {
                // The running calls have half of their time left on average.
                let ownEnd = (rounds(for: kept + 1, on: slots) + 0.5) * seconds
                let lastEnd = (rounds(for: left, on: slots) + 0.5) * seconds
                isLate = ownEnd > timeLeft || lastEnd > (lastDeadline - now).inSeconds
            } else {
                // Nothing tells when the cluster has room, so the call waits as long as AWS could still make up for it.
                let startTime: Double = call.remainingPlaces.contains(.lambda) ? 30 : 300
                isLate = startTime + rounds(for: left, on: atOnce) * seconds > timeLeft
            }
            if isLate { left -= 1 } else { kept += 1 }
            return isLate
        }
    }

    // MARK: Where to

    private static func capacity(_ state: ClusterState, suspects: Set<NodeID>, now: Timestamp) -> Capacity {
        let (spent, reserved) = state.remoteSpending(at: now)
        var capacity = Capacity(dollars: (state.remoteBudget ?? 0) - spent - reserved, relays: [])
        for node in state.nodes where node.acceptsAssignments && !suspects.contains(node.node) {
            guard let offer = node.awsOffer else { continue }
            let calls = state.jobs(in: .remoteCalls).count { $0.node == node.node }
            capacity.relays.append((node, offer, calls))
        }
        return capacity
    }

    private static func send(
        _ call: JobRecord,
        because reason: String,
        using capacity: inout Capacity,
        _ state: ClusterState,
        now: Timestamp
    ) throws(Obstacle) -> Command {
        let job = call.specification
        guard job.allowedSites == nil else {
            let remedy = call.awaitsRemotePlace ? ", so it will never start; cancel it" : ""
            throw Obstacle(text: "its data may not leave its sites\(remedy)")
        }
        guard state.shares.effectiveSettings(of: call.shareAccount).sites == nil else {
            throw Obstacle(text: "account '\(call.shareAccount)' may use only its own sites")
        }
        guard job.scheduling.queue.flatMap(state.shares.queue)?.isStopped != true else {
            throw Obstacle(text: "its queue is stopped")
        }
        var places = call.remainingPlaces.filter { $0 != .cluster }
        // Do not pay for a run that is known to reach Lambda's limit.
        if runTime(of: job) ?? 0 > job.timeLimit(in: .lambda).inSeconds { places.reverse() }
        let relays = capacity.relays
        for place in places {
            let suitable = relays.indices.filter { mayRelay(relays[$0].node, relays[$0].offer, call, to: place) }
            guard !suitable.isEmpty else { continue }
            let free = suitable.filter { relays[$0].calls < relays[$0].offer.atOnce }
            guard let index = free.min(by: { relays[$0].calls < relays[$1].calls }) else {
                throw Obstacle(text: "as many calls are there as `aws.atOnce` allows")
            }
            let attempt = RemoteAttempt(job, in: place, relays[index].offer)
            guard attempt.reserved <= capacity.dollars else {
                throw Obstacle(
                    text: "the rest of this month's budget would not cover its time limit; cancel it, lower the "
                        + "function's `timeLimit` and call again, or ask an administrator to raise `aws.monthBudget`"
                )
            }
            capacity.dollars -= attempt.reserved
            capacity.relays[index].calls += 1
            let node = relays[index].node.node
            return .function(
                .sendCall(job: call.id, place: place, node: node, attempt: attempt, reason: reason, time: now)
            )
        }
        throw Obstacle(
            text: "no node that meets its `constraints` is available to send calls of account '\(call.shareAccount)' "
                + "to \(places.map(\.title).joined(separator: " or ")); an administrator sets that up in the agent's "
                + "section `aws`"
        )
    }

    /// Whether a node offers the place to the call's account, and meets the constraints that say who has its files.
    private static func mayRelay(_ node: NodeRecord, _ offer: AWSOffer, _ call: JobRecord, to place: CallPlace) -> Bool
    {
        guard offer.places.contains(place), offer.serves(call.shareAccount), !UnschedulableReason.isDiskFull(node)
        else { return false }
        return UnschedulableReason.violatedConstraint(
            of: call.specification.constraints,
            on: node.node,
            site: node.site,
            role: node.role,
            labels: node.allLabels
        ) == nil
    }

    private static func report(_ obstacle: Obstacle, of call: JobRecord, now: Timestamp) -> Command {
        let cause = Reason(.awsUnavailable)
        guard !call.awaitsRemotePlace else {
            return .job(.waiting(job: call.id, reason: "Waits for AWS: \(obstacle.text).", time: now, cause: cause))
        }
        let event = JobEvent(.queued, reason: cause, "It may be late, but cannot go to AWS: \(obstacle.text).")
        return .job(.note([event.decision(for: call.id, at: now)]))
    }
}
