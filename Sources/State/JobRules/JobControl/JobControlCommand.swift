package import JobModel
package import ShareRules
package import StateCore

/// Holds, pauses and updates jobs.
package enum JobControlCommand: SubsystemCommand {
    /// Leaves out the jobs that it cannot be done to, and is refused when that is all of them.
    case steer(JobControl, jobs: [JobID])
    /// The node has frozen the container of a paused job, or thawed it.
    case frozen(job: JobID, incarnation: Incarnation, isFrozen: Bool, time: Timestamp)

    /// The names in the stored form.
    package enum CodingKeys: String, CodingKey, CaseIterable {
        case steer, frozen
    }

    package var requiredVersion: Int {
        if case .steer(let steering, _) = self, steering.atOnce != nil { 10 } else { 9 }
    }

    package var time: Timestamp? {
        switch self {
        case .steer(let steering, _): steering.time
        case .frozen(_, _, _, let time): time
        }
    }
}

/// What a user does to jobs.
package struct JobControl: Sendable, Codable, Equatable {
    /// As on the command line.
    package enum Verb: String, Sendable, Codable, CaseIterable {
        case hold, release, pause, resume, update

        /// At the beginning of a sentence.
        package var past: String {
            switch self {
            case .hold: "Held"
            case .release: "Released"
            case .pause: "Paused"
            case .resume: "Resumed"
            case .update: "Updated"
            }
        }
    }

    package var verb: Verb
    package var by: UserID
    /// Whether that user has the right admin.
    package var isAdministrator: Bool
    package var time: Timestamp
    // What an update changes: nil stays, and an empty name or no time is as if the job had said nothing.
    /// One of `SchedulingOptions.priorities`.
    package var priority: Int?
    package var account: AccountID?
    package var queue: QueueID?
    package var reservation: ReservationID?
    package var timeLimit: Duration?
    /// Of an array; 0 removes the limit.
    package var atOnce: Int?

    // A field that is missing here is not stored.
    private enum CodingKeys: String, CodingKey {
        case verb, by, isAdministrator, time, priority, account, queue, reservation, atOnce
        case timeLimit = "longestRun"
    }

    package init(_ verb: Verb, by: UserID, isAdministrator: Bool = false, time: Timestamp) {
        self.verb = verb
        self.by = by
        self.isAdministrator = isAdministrator
        self.time = time
    }
}

/// Who has held or paused a job.
package struct JobHalt: Sendable, Codable, Equatable {
    package var by: UserID
    /// Then only an administrator ends it.
    package var isAdministrator: Bool
    /// Set if the job is held because this node's agent crashed on it; version 11.
    package var crashedNode: NodeID?
}

extension JobRecord {
    /// Whether it may not be begun; a paused job that has lost its container waits too.
    package var isOnHold: Bool { hold != nil || pause != nil || lock != nil }

    /// Whether it is to stand still, for a user or for its lock.
    package var isPaused: Bool { pause != nil || isPausedByLock }

    /// Whether its container is to be frozen now; a checkpoint or a move needs it running.
    package var isToBeFrozen: Bool { isPaused && state == .running && request == nil && migration == nil }
}

extension JobTable {
    /// Carries a command out, or refuses it and changes nothing.
    package mutating func apply(
        _ command: JobControlCommand,
        shares: ShareTable,
        in cluster: JobContext
    ) throws(Refusal) -> Acceptance {
        switch command {
        case .steer(let steering, let jobs): try steer(jobs, steering, shares: shares, in: cluster)
        case .frozen(let job, let incarnation, let isFrozen, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in
                try change.require(incarnation)
                change.record.frozen = isFrozen ? incarnation : nil
            }
        }
    }

    /// Refuses what cannot be done to a job, as the command would.
    package func check(
        _ steering: JobControl,
        for record: JobRecord,
        shares: ShareTable,
        in cluster: JobContext
    ) throws(Refusal) {
        var change = JobChange(record, at: steering.time, in: cluster)
        try change.steer(steering, shares: shares)
    }

    private mutating func steer(
        _ jobs: [JobID],
        _ steering: JobControl,
        shares: ShareTable,
        in cluster: JobContext
    ) throws(Refusal) -> Acceptance {
        var all = Acceptance()
        var refusals: [Refusal] = []
        for job in jobs {
            do throws(Refusal) {
                // A task that is named gets a whole record.
                if records[job] == nil, isFull {
                    throw Refusal(.exhausted, "The cluster has reached its limit of jobs. Act on the whole array.")
                }
                let one = try change(job, at: steering.time, in: cluster) { (change) throws(Refusal) in
                    try change.steer(steering, shares: shares)
                }
                all.changed += one.changed
                all.decisions += one.decisions
                all.usage += one.usage
                steerChildren(of: job, steering, shares: shares, in: cluster, into: &all)
            } catch { refusals.append(error) }
        }
        if let first = refusals.first, refusals.count == jobs.count { throw first }
        all.changed = Set(all.changed).sorted()
        return all
    }

    /// Those that have no record yet will be copies of their parent.
    mutating func steerChildren(
        of parent: JobID,
        _ steering: JobControl,
        shares: ShareTable,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        for child in Array(jobs(in: .children(of: parent))) + jobs(in: .templates(of: parent)) {
            var change = JobChange(child, at: steering.time, in: cluster)
            var own = steering
            if child.specification.array == nil { own.atOnce = nil }
            guard (try? change.steer(own, shares: shares)) != nil else { continue }
            take(change, into: &acceptance)
            steerChildren(of: child.id, steering, shares: shares, in: cluster, into: &acceptance)
        }
        if steering.atOnce != nil { throttleExcess(of: parent, at: steering.time, in: cluster, into: &acceptance) }
    }
}
