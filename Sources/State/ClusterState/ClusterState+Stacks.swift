package import JobModel

// Queries about stacks, and the volumes that they declare.
extension ClusterState {
    /// The live stacks, oldest first.
    package var stacks: [StackView] { jobs(in: .stacks).compactMap(jobTable.stackView) }

    /// The live stack with this ID.
    package func stack(_ id: JobID) -> StackView? { job(id).flatMap(jobTable.stackView) }

    /// A user's live stack.
    package func stack(named name: String, of owner: UserID) -> StackView? {
        jobTable.stack(named: name, of: owner).flatMap(jobTable.stackView)
    }

    /// Resolves `NAME`, `USER/NAME` or the name of a stack's record to a live stack that the viewer may see.
    package func stack(named reference: String, for viewer: Visibility) throws(Refusal) -> StackView? {
        let name = reference.contains("@") ? reference : StackStatus.recordName(of: reference)
        return try liveJob(named: name, for: viewer).flatMap(jobTable.stackView)
    }

    /// The parts of a stack that a waiting part still waits for.
    package func blockers(of part: StackStatus.Part, in stack: StackView) -> [StackStatus.Part] {
        jobTable.blockers(of: part, in: stack.status)
    }

    /// Applies a command for services; a stack gets its volumes in the same step, or nothing changes.
    mutating func accept(_ command: ServiceCommand) throws(Refusal) -> Acceptance {
        if let acceptance = try addInstanceWithVolumes(command) { return acceptance }
        guard case .applyStack(let file) = command else { return try jobTable.apply(command, in: context) }
        var state = self
        try state.provideVolumes(of: file)
        let acceptance = try state.jobTable.apply(command, in: context)
        self = state
        return acceptance
    }

    /// Creates the missing volumes of a stack, and raises the quotas that are too low.
    package mutating func provideVolumes(of file: StackApplication) throws(Refusal) {
        for volume in file.volumes {
            let id = VolumeID(volume.name, of: file.owner)
            let change = VolumeChange(
                id,
                quota: volume.quota,
                by: file.owner,
                isAdministrator: volume.isExempt,
                time: file.time
            )
            let command: VolumeCommand
            if let existing = volumes[id] {
                guard existing.quota < volume.quota else { continue }
                command = .resizeVolume(change: change)
            } else {
                command = .createVolume(change: change, storage: volume.storage)
            }
            do throws(Refusal) { _ = try accept(command) } catch {
                let sentence =
                    "The stack cannot have the volume '\(volume.name)' with \(volume.quota). \(error.message)"
                let keys = "In the stack's `volumes`, the keys `size` and `storage` choose these."
                throw Refusal(error.code, "\(sentence) \(keys)", reason: error.reason)
            }
        }
    }
}

extension StackView {
    /// Describes the failure that has stopped the stack's update; nil if there is none.
    package var problem: Problem? {
        guard !isRemoving, let failure = status.failure else { return nil }
        return Problem(
            Reason(.stackUpdatePaused, job: record.id, numbers: ["version": Double(status.target)]),
            message:
                "The update of stack '\(status.name)' is paused. \(failure) See `godwit service show \(status.name)`."
        )
    }
}

extension Reason.Code {
    /// A service or step of a stack has failed, so the parts that depend on it are not updated.
    package static let stackUpdatePaused = Self(rawValue: "stackUpdatePaused")
}
