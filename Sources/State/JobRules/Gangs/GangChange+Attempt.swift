import JobModel

// The end of an attempt, which is one joint run of all members of a gang (multi-node job).
//
// When one member fails or loses its node, all are stopped. The cause is chosen only after the last container is gone,
// because the nodes' reports arrive in any order. That cause decides between completion, failure and another attempt.
extension GangChange {
    /// Whether all members have succeeded or, for an MPI job, member 0 has.
    var hasSucceeded: Bool {
        members.prefix(settings.launch == .mpi ? 1 : members.count).allSatisfy {
            $0.record.member?.end?.isSuccess == true
        }
    }

    /// The member whose failure ended the attempt.
    ///
    /// A member whose node or container was lost is chosen even if another member exited earlier. Programs notice a
    /// dead peer before the cluster does, so the earlier exit is probably a consequence of the loss.
    var failure: (member: JobRecord, end: MemberEnd)? {
        let failed = members.compactMap { change in
            change.record.member?.end.flatMap { $0.isFailure ? (member: change.record, end: $0) : nil }
        }
        let lost = failed.filter { ExitDiagnosis.isLoss($0.end.exit) }
        return (lost.isEmpty ? failed : lost).min { $0.end.time < $1.end.time }
    }

    /// A member that lost its node without a failure, as in a drain.
    private var displacedMember: JobRecord? {
        members.first { !$0.record.isPlaced && $0.record.member?.end?.isSuccess != true }?.record
    }

    /// Stops all members if the attempt has succeeded or cannot continue.
    mutating func stopIfOver() {
        let grace = gang.record.specification.stopGrace
        if gang.record.state == .stopping {
            if let request = gang.record.request { stop(grace: request.grace ?? .zero, gang.record.message) }
        } else if hasSucceeded {
            stop(grace: grace, "Its command has ended.")
        } else if let (member, end) = failure {
            stop(grace: ExitDiagnosis.isLoss(end.exit) ? .zero : grace, member.diagnosis(of: end))
        } else if let leavingMember = members.first(where: { $0.record.state == .stopping })?.record ?? displacedMember
        {
            stop(grace: leavingMember.request?.grace ?? .zero, "\(leavingMember.memberTitle): \(leavingMember.message)")
        }
    }

    /// Ends the attempt; ``concludeAttempt()`` follows when no member has a container.
    mutating func stop(grace: Duration, _ message: String) {
        gang.enter(.stopping, message)
        for number in members.indices { members[number].stopMember(grace: grace) }
    }

    /// Completes, fails or requeues the gang by the same rules as a single job.
    mutating func concludeAttempt() {
        let first = members[0].record
        gang.record.result.outputWarning = members.compactMap(\.record.result.outputWarning).first
        if members.contains(where: { $0.record.result.hasKeptFiles }) { gang.record.result.hasKeptFiles = true }
        if members.contains(where: { $0.record.member?.isReleased == true && $0.record.firstStarted != nil }) {
            // A short program may end before the last member's start is reported.
            gang.record.firstStarted = gang.record.firstStarted ?? members.compactMap(\.record.firstStarted).min()
        }
        if gang.record.state == .stopping, gang.record.request?.endsAttempt == true {
            gang.handleContainerEnd(first.member?.end?.exit ?? .lost)
        } else if let open = gang.record.checkpoints.open, let entry = gang.record.checkpoint(open.generation) {
            gang.closeCheckpoint(open, with: entry)
        } else if concludeFailedRestore() {
            return
        } else if hasSucceeded {
            gang.record.result.keptOutput = members.compactMap(\.record.result.keptOutput).first
            // Another member may report an OOM kill only when it is stopped, after member 0 has succeeded.
            let wasKilled = members.contains { $0.record.result.oomKillReported != nil }
            gang.handleContainerEnd(
                wasKilled ? .signalled(number: SignalName.kill, isOutOfMemory: true) : .exited(code: 0)
            )
        } else if let (member, end) = failure {
            gang.trigger = end.cause == nil ? end.exit.reason(on: member.node) : Reason(.nodeLost, node: member.node)
            gang.trigger?.job = member.id
            gang.handleContainerEnd(end.exit, cause: member.diagnosis(of: end))
        } else if gang.record.incarnationStarted != nil {
            gang.record.request = nil
            gang.requeueAfterEviction(by: gang.record.submitter, cause: gang.record.message)
        } else {
            gang.record.request = nil
            let event = JobEvent.reported(.queued, "\(gang.record.message) All members are placed again.")
            gang.requeue(event, notBefore: members.compactMap(\.record.attempts.notBefore).max())
        }
    }
}

extension PendingRequest {
    fileprivate var endsAttempt: Bool { if case .checkpoint = self { false } else { true } }
}

extension JobRecord {
    /// The prefix of a message about a member, such as "Member 2 on node n1".
    var memberTitle: String { "Member \(member?.number ?? 0)" + (node.map { " on node \($0)" } ?? "") }

    func diagnosis(of end: MemberEnd) -> String {
        "\(memberTitle): \(end.cause ?? ExitDiagnosis(end.exit, of: self).message)"
    }
}
