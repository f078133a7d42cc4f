package import JobModel
package import StateCore

/// The commands that start a gang, which is a multi-node job made of several containers, its *members*.
package enum GangCommand: SubsystemCommand {
    /// Begins an attempt (one run of the gang) by assigning all members atomically; `nodes` is in member order.
    case assignGang(job: JobID, nodes: [NodeID], reason: String, time: Timestamp, gpus: [[String]]? = nil)
    /// A member's node has prepared everything that the program needs.
    ///
    /// A restored member does not need this command.
    case memberReady(job: JobID, incarnation: Incarnation, listener: MemberListener?, time: Timestamp)
    /// Fails an attempt whose members were not all ready within the start timeout.
    case expireStart(job: JobID, attempt: Incarnation, time: Timestamp)

    /// The commands' names in the replicated log, which must never change.
    package enum CodingKeys: String, CodingKey, CaseIterable {
        case assignGang, memberReady, expireStart
    }

    package var requiredVersion: Int { 10 }

    package var time: Timestamp? {
        switch self {
        case .assignGang(_, _, _, let time, _), .memberReady(_, _, _, let time), .expireStart(_, _, let time): time
        }
    }
}

extension JobTable {
    /// Applies a command, or refuses it and changes nothing.
    package mutating func apply(_ command: GangCommand, in cluster: JobContext) throws(Refusal) -> Acceptance {
        var acceptance = Acceptance()
        switch command {
        case .assignGang(let job, let nodes, let reason, let time, let gpus):
            var change = try gangChange(job, at: time, in: cluster)
            for node in nodes { try requireNoExclusiveConflict(node, with: change.gang.record) }
            try change.assign(to: nodes, because: reason, in: cluster)
            try allocateGPUs(gpus, to: &change, in: cluster)
            store(change, into: &acceptance)
        case .expireStart(let job, let attempt, let time):
            var change = try gangChange(job, at: time, in: cluster)
            try change.expireStart(of: attempt)
            store(change, into: &acceptance)
        case .memberReady(let job, let incarnation, let listener, let time):
            return try change(job, at: time, in: cluster) { (change) throws(Refusal) in
                try change.memberReady(incarnation, listener: listener)
            }
        }
        return acceptance
    }

    /// Begins a transition of a gang and all its members.
    func gangChange(_ id: JobID, at time: Timestamp, in cluster: JobContext) throws(Refusal) -> GangChange {
        guard let gang = records[id] ?? implicitTask(id), gang.role.isGang else {
            throw Refusal(.notFound, "There is no job \(id) with `nodes`.")
        }
        return GangChange(
            gang: JobChange(gang, at: time, in: cluster),
            members: members(of: id).map { JobChange($0, at: time, in: cluster) }
        )
    }

    mutating func store(_ change: GangChange, into acceptance: inout Acceptance) {
        for member in change.members { store(member, into: &acceptance) }
        store(change.gang, into: &acceptance)
    }

    /// Whether this member has only advanced in starting or stopping, and now waits for other members to do the same.
    ///
    /// The gang need not be reconciled in that case. Reconciling visits all members, so doing it after every member's
    /// step would take quadratic time.
    func awaitsOtherMembers(_ job: JobRecord) -> Bool {
        guard let member = job.member, let gang = job.parent.flatMap(self.job) else { return false }
        if job.checkpoints.catalog.contains(where: { $0.state == .damaged }) { return false }
        let count = gang.specification.memberCount
        let others = (1..<count).lazy.map { self.job(gang.id.child((member.number + $0) % count)) }
        switch (gang.state, job.state) {
        case (.stopping, .suspended): return others.contains { $0?.state == .stopping }
        case (.running, .suspended):
            return member.end?.isSuccess == true && gang.specification.gang?.launch == .all && !gang.isPaused
                && others.contains { $0?.state == .running }
        case (.starting, .starting):
            return member.end == nil && (!member.isReady || others.contains { $0?.member?.isReady == false })
        case (.starting, .running): return member.isReleased && others.contains { $0?.state == .starting }
        default: return false
        }
    }

    /// Reconciles a gang and all its members after a change of any of them.
    mutating func reconcileGang(
        _ id: JobID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        guard var change = try? gangChange(id, at: time, in: cluster), !change.members.isEmpty else { return }
        change.reconcile()
        store(change, into: &acceptance)
    }
}
