import JobModel
import NodeRules
import ShareRules
import StateCore

// A call is in AWS for one incarnation, from `starting` to its exit. Its node only relays files and reports.
extension JobChange {
    mutating func send(
        to place: CallPlace,
        through node: NodeID,
        _ attempt: RemoteAttempt,
        because reason: String
    ) throws(Refusal) {
        guard place != .cluster, record.mayBeSent(at: time), record.remainingPlaces.contains(place) else {
            throw Refusal(.stale, "Call \(record.id) no longer waits for \(place.title).")
        }
        guard record.specification.allowedSites == nil, shares.effectiveSettings(of: record.shareAccount).sites == nil
        else { throw refuse("it is restricted to sites, and may not go to AWS", "Let it run in the cluster.") }
        guard let relay = nodes[node], relay.acceptsAssignments, relay.awsOffer?.places.contains(place) == true else {
            throw Refusal(.stale, "Node \(node) sends no calls to \(place.title).")
        }
        let sentence = "Goes to \(place.title) through node \(node), because \(reason)."
        record.specification.function?.remotePlace = place
        record.assignment = JobAssignment(node: node, time: time, reason: sentence)
        let cause = Reason(.sentToAWS, node: node, names: ["place": place.rawValue])
        emit(JobEvent(.placed, reason: cause, sentence, ["reservedDollars": attempt.reserved]))
        try begin(on: node)
        let run = CallStatus.RemoteRun(place: place, incarnation: record.incarnation, attempt: attempt)
        record.flow?.call?.lastRemoteRun = run
    }

    /// Requeues a call for another place if it has run out of time or AWS has given no result.
    ///
    /// Returns whether that has settled the exit. A relay reports a time limit as SIGKILL.
    mutating func leavePlace(after exit: ContainerExit) -> Bool {
        guard record.specification.function?.runOn != nil, let place = record.callPlace else { return false }
        // A call must not move on to a place for which it would wait for ever.
        let offered = nodes.all.remotePlaces(for: shares.effectiveSettings(of: record.shareAccount))
        let remaining = record.remainingPlaces.filter {
            $0 == .cluster || offered.contains($0) && record.specification.allowedSites == nil
        }
        if case .notStarted(let reason) = exit, place != .cluster, remaining.contains(where: { $0 != place }) {
            abandon([place], because: "It got no result from \(place.title): \(Self.clause(reason)).")
            return true
        }
        let isTimeout =
            place == .cluster
            ? stoppedAtTimeLimit(exit) != nil || !exit.isSuccess && timeLimitEvent(exit) != nil
            : exit == .signalled(number: SignalName.kill, isOutOfMemory: false)
        guard isTimeout else { return false }
        let tried = CallPlace.allCases.filter { $0 == place || $0 == .cluster || place == .batch }
        if remaining.contains(where: { !tried.contains($0) }) {
            abandon(tried, because: "It reached its time limit in \(place.title).")
            return true
        }
        guard place != .cluster else { return false }
        let limit = record.specification.timeLimit(in: place)
        let hasLongerLimit = record.specification.timeLimit(in: .batch) > limit
        let remedy = hasLongerLimit ? "Add `batch` to `runOn`, or raise the limit." : "Raise `timeLimit`."
        let sentence = "It reached its time limit of \(limit.text) in \(place.title). \(remedy)"
        finish(JobEvent(.failed, code: "timeLimit", sentence))
        return true
    }

    private mutating func abandon(_ places: [CallPlace], because why: String) {
        let abandoned = (record.call?.abandonedPlaces ?? []) + places
        record.flow?.call?.abandonedPlaces = CallPlace.allCases.filter(abandoned.contains)
        fallBack(to: record.progress.iterationBase)
        record.checkpoints.resumption = nil
        retireAllCheckpoints()
        let next = record.remainingPlaces.map(\.title).joined(separator: " or ")
        requeue(JobEvent(.restarted, "\(why) It starts again in \(next), which uses no retry."))
    }

    /// Ends a call's attempt in AWS if this transition has ended its incarnation, and returns what it has cost.
    mutating func settleRemoteAttempt(after old: JobRecord?) -> Double? {
        guard record.specification.isRemoteCall, !record.state.mayHaveContainer else { return nil }
        record.specification.function?.remotePlace = nil
        guard let attempt = record.call?.lastRemoteRun?.attempt else { return nil }
        // Nobody has seen the end of a lost attempt, which can run until its time limit.
        if record.lastExit == .lost { return attempt.reserved }
        return attempt.price * (old?.incarnationStarted.map { max(.zero, time - $0) } ?? .zero).inSeconds / 3600
    }
}
