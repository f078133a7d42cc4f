package import JobModel
package import StateCore

/// The volume for whose quota a job is frozen.
package struct FullVolume: Sendable, Codable, Equatable {
    /// How long a job may keep its resources while nobody makes space; it is then killed.
    package static let timeout = Duration.seconds(3 * 86400)

    /// The name of the volume.
    package var name: String
    package var since: Timestamp

    /// What has happened, and how the job can continue.
    package var message: String {
        "Frozen, because volume '\(name)' is over its quota. It continues after `godwit volume resize \(name) --quota "
            + "SIZE`, or when another job has deleted files, as in `godwit run -v \(name):/v debian:12-slim rm /v/FILE`."
    }
}

extension JobTable {
    /// Records that a job is frozen for a full volume, or with nil that it may continue.
    package mutating func setFullVolume(
        _ name: String?,
        of id: JobID,
        incarnation: Incarnation,
        at time: Timestamp,
        in cluster: JobContext
    ) throws(Refusal) -> Acceptance {
        try change(id, at: time, in: cluster) { (change) throws(Refusal) in
            try change.require(incarnation)
            guard change.record.state.mayHaveContainer, change.record.blockers.fullVolume?.name != name else { return }
            guard let name else {
                change.record.blockers.fullVolume = nil
                return change.emit(JobEvent(.admitted, code: "released", "Its volume has space again."))
            }
            guard change.record.specification.volumes.contains(where: { $0.name == name }) else {
                throw Refusal(.invalid, "Job \(id) does not mount that volume.")
            }
            let full = FullVolume(name: name, since: time)
            change.record.blockers.fullVolume = full
            change.emit(JobEvent(.suspended, reason: Reason(.volumeFull), full.message))
        }
    }
}
