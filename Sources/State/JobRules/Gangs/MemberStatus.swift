package import JobModel
package import StateCore

/// The additional status of one member of a multi-node job (a gang).
package struct MemberStatus: Sendable, Codable, Equatable {
    /// The member's number, from 0; the same in every attempt.
    package let number: Int
    /// The gang's attempt (its incarnation number) in which this member was last placed.
    package let attempt: Incarnation
    /// Whether the member's node has prepared everything that the program needs.
    package internal(set) var isReady = false
    /// Where the member accepts requests to start processes, if it has no address of its own.
    package internal(set) var listener: MemberListener?
    /// Whether all members are ready, so that this member's program may start.
    package internal(set) var isReleased = false
    /// How the member's container ended in this attempt.
    package internal(set) var end: MemberEnd?
}

/// An address and a free TCP port of a member's node.
package struct MemberListener: Sendable, Codable, Equatable {
    package let address: IPv4Address
    /// A TCP port.
    package let port: UInt16

    package init(address: IPv4Address, port: UInt16) {
        self.address = address
        self.port = port
    }
}

/// How a member's container ended.
///
/// The next step is decided for the whole gang.
package struct MemberEnd: Sendable, Codable, Equatable {
    package var exit: ContainerExit
    package var time: Timestamp
    /// A message about the member's node, if a problem there ended the container.
    package var cause: String?
    /// Whether it ended only because it was told to stop.
    package var wasStopped: Bool

    /// Whether the program finished its work.
    package var isSuccess: Bool { exit.isSuccess && !wasStopped }
    /// Whether it failed or was lost.
    package var isFailure: Bool { !exit.isSuccess && !wasStopped }
}

extension JobRecord {
    /// Set for a member of a gang.
    package var member: MemberStatus? { flow?.member }

    /// The IDs of a gang's members by number; empty before its first placement, and for other jobs.
    package var memberIDs: [JobID] {
        role.isGang && incarnation.rawValue > 0 ? (0..<specification.memberCount).map { id.child($0) } : []
    }

    /// The ID of a member.
    ///
    /// Throws if the number is out of range, or the gang has never been placed.
    package func id(ofMember number: Int) throws(Refusal) -> JobID {
        let name = specification.name
        let count = specification.memberCount
        guard number < count else { throw Refusal(.notFound, "'\(name)' has the members 0 to \(count - 1).") }
        guard incarnation.rawValue > 0 else {
            throw Refusal(.conflict, "'\(name)' has no members before it is placed. Name the whole job.")
        }
        return id.child(number)
    }

    /// The remainder of the run time that a gang or a GPU job has declared for its deadline.
    package func declaredRunTimeLeft(at time: Timestamp) -> Duration? {
        specification.declaredRunTime.map { max(.zero, $0 - runTime(at: time)) }
    }

    /// The CPU time that counts towards the objective.
    ///
    /// For a gang, or a job with a declared run time, this is the elapsed run time multiplied by its vCPUs.
    package func creditedCPUTime(at time: Timestamp) -> Duration {
        role.isGang || specification.declaredRunTime != nil
            ? runTime(at: time) * (fixedAllocation?.rawValue ?? 0) : progress.ledger.total
    }

    /// Whether the job has a container, or is assigned to a node.
    var isPlaced: Bool { state.mayHaveContainer || assignment != nil }

    /// Refuses the operation if this job is a member, because it applies only to a whole gang.
    package func requireNotGangMember(_ action: String) throws(Refusal) {
        guard role == .member, let gang = splitIndex(specification.name)?.parent else { return }
        throw Refusal(
            .conflict,
            "'\(specification.name)' is a member, and cannot be \(action) alone. Name the whole job, '\(gang)'."
        )
    }

    /// Refuses to change the resources of a gang or a member.
    package func requireResizable() throws(Refusal) {
        guard specification.gang != nil else { return }
        throw Refusal(
            .conflict,
            "'\(specification.name)' has `nodes`, so its resources are fixed. Submit it again with different resources."
        )
    }

    /// Refuses a gang that would take too much of the replicated state, where each member copies the specification.
    func requireMembersWithinSizeLimit() throws(Refusal) {
        guard let count = specification.gang?.count, count * (textByteCount + listByteCount) > 32 << 20 else { return }
        throw Refusal(
            .exhausted,
            "The commands, environments and inline files of \(count) members take more than 32 MiB. Give large files "
                + "with `from` instead of `text`."
        )
    }

    /// Creates the initial record of a gang's member.
    package func newMember(_ number: Int) -> JobRecord {
        var member = child(number, id: id.child(number), variables: [])
        member.flow?.member = MemberStatus(number: number, attempt: incarnation)
        // Only the gang has a deadline and sends notifications.
        member.specification.objective = nil
        member.specification.notify = nil
        member.admission = nil
        member.specification.gang?.runTime = nil
        member.progress.metDeadline = nil
        // A stage-out destination holds a single file, so only member 0 writes to it.
        if number > 0 { member.specification.files.stageOut = [] }
        if number > 0, specification.outputDataset != nil { member.specification.files.output = nil }
        return member
    }
}

extension JobTable {
    /// The members of a gang by number; empty before its first placement.
    package func members(of gang: JobID) -> [JobRecord] { records[gang]?.memberIDs.compactMap(job) ?? [] }
}
