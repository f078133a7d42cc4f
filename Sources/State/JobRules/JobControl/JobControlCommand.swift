package import JobModel
package import ShareRules
package import StateCore

/// Holds, pauses and updates jobs.
package enum JobControlCommand: SubsystemCommand {
    /// Applies a hold, release, pause, resume or update to several jobs.
    ///
    /// Jobs that refuse it are skipped, and the command fails only if all of them refuse.
    case steer(JobControl, jobs: [JobID])
    /// The node has frozen the container of a paused job, or thawed it.
    case frozen(job: JobID, incarnation: Incarnation, isFrozen: Bool, time: Timestamp)
    /// Changes a job's deadline or declared work.
    case changeObjective(ObjectiveChange)
    /// Records the admission verdict on a deadline that the leader evaluated after the job's submission.
    case recordVerdict(job: JobID, verdict: AdmissionSummary, time: Timestamp)
    /// Chooses the tasks and steps whose vCPUs are guaranteed for the deadline of their array or workflow.
    case setGuarantees(granted: [JobID], revoked: [JobID], time: Timestamp)

    /// The commands' names in the replicated log, which must never change.
    package enum CodingKeys: String, CodingKey, CaseIterable {
        case steer, frozen, changeObjective, recordVerdict, setGuarantees
    }

    package var requiredVersion: Int {
        switch self {
        case .steer(let control, _): control.atOnce == nil ? 9 : 10
        case .frozen: 9
        case .changeObjective, .recordVerdict, .setGuarantees: 11
        }
    }

    package var time: Timestamp? {
        switch self {
        case .steer(let control, _): control.time
        case .changeObjective(let update): update.time
        case .frozen(_, _, _, let time), .recordVerdict(_, _, let time), .setGuarantees(_, _, let time): time
        }
    }
}

/// A user's request to hold, release, pause, resume or update jobs.
package struct JobControl: Sendable, Codable, Equatable {
    /// The operation, named as on the command line.
    package enum Verb: String, Sendable, Codable, CaseIterable {
        case hold, release, pause, resume, update

        /// The capitalised past participle, for messages.
        package var pastParticiple: String {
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
    /// Whether the user has the admin role.
    package var isAdministrator: Bool
    package var time: Timestamp
    /// The new priority, within `SchedulingOptions.priorityRange`.
    ///
    /// In this field and the following ones, nil keeps the job's value. An empty name or a zero duration resets it.
    package var priority: Int?
    package var account: AccountID?
    package var queue: QueueID?
    package var reservation: ReservationID?
    package var timeLimit: Duration?
    /// An array's new limit on concurrent tasks; 0 removes the limit.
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

/// A hold or pause of a job, with the user who requested it.
package struct HoldRecord: Sendable, Codable, Equatable {
    package var by: UserID
    /// Whether that user acted as an administrator, in which case only an administrator may undo the hold or pause.
    package var isAdministrator: Bool
    /// Set if the job is held because this node's agent crashed on it.
    package var crashedNode: NodeID?
}

extension JobRecord {
    /// Whether the job may not start; this includes a paused job that has lost its container.
    package var isOnHold: Bool { blockers.hold != nil || blockers.pause != nil || blockers.lock != nil }

    /// Whether a user, an access lock or a full volume has paused the job.
    package var isPaused: Bool { blockers.pause != nil || isPausedByLock || blockers.fullVolume != nil }

    /// Whether the container can be frozen now; a stop, a checkpoint or a migration needs it running.
    package var mayBeFrozen: Bool { state == .running && request == nil && migrations.current == nil }

    /// Whether the container should be frozen now.
    package var shouldBeFrozen: Bool { isPaused && mayBeFrozen }
}

extension JobTable {
    /// Applies a command, or refuses it and changes nothing.
    package mutating func apply(
        _ command: JobControlCommand,
        shares: ShareTable,
        in cluster: JobContext
    ) throws(Refusal) -> Acceptance {
        switch command {
        case .steer(let control, let jobs): try applyControl(jobs, control, shares: shares, in: cluster)
        case .changeObjective(let update): try changeObjective(update, in: cluster)
        case .recordVerdict(let job, let verdict, let time): try recordVerdict(verdict, on: job, at: time, in: cluster)
        case .setGuarantees(let granted, let revoked, let time):
            setGuarantees(granted: granted, revoked: revoked, at: time, in: cluster)
        case .frozen(let job, let incarnation, let isFrozen, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in
                try change.require(incarnation)
                change.record.blockers.frozen = isFrozen ? incarnation : nil
            }
        }
    }

    /// Throws the refusal that the operation would get, without changing the job.
    package func check(
        _ control: JobControl,
        for record: JobRecord,
        shares: ShareTable,
        in cluster: JobContext
    ) throws(Refusal) {
        var change = JobChange(record, at: control.time, in: cluster)
        try change.applyControl(control, shares: shares)
    }

    private mutating func applyControl(
        _ jobs: [JobID],
        _ control: JobControl,
        shares: ShareTable,
        in cluster: JobContext
    ) throws(Refusal) -> Acceptance {
        var combined = Acceptance()
        var refusals: [Refusal] = []
        for job in jobs {
            do throws(Refusal) {
                // An array task that has no record yet gets one here, which counts towards the cluster's job limit.
                if records[job] == nil, isFull {
                    throw Refusal(.exhausted, "The cluster has reached its limit of jobs. Act on the whole array.")
                }
                let jobAcceptance = try change(job, at: control.time, in: cluster) { (change) throws(Refusal) in
                    try change.applyControl(control, shares: shares)
                }
                combined.changed += jobAcceptance.changed
                combined.decisions += jobAcceptance.decisions
                combined.usage += jobAcceptance.usage
                applyToChildren(of: job, control, shares: shares, in: cluster, into: &combined)
            } catch { refusals.append(error) }
        }
        if let first = refusals.first, refusals.count == jobs.count { throw first }
        combined.changed = Set(combined.changed).sorted()
        return combined
    }

    /// Applies an operation to all descendants that have a record.
    ///
    /// Later children inherit the change, because they are copied from their parent.
    mutating func applyToChildren(
        of parent: JobID,
        _ control: JobControl,
        shares: ShareTable,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        for child in Array(jobs(in: .children(of: parent))) + jobs(in: .templates(of: parent)) {
            var change = JobChange(child, at: control.time, in: cluster)
            var childControl = control
            if child.specification.array == nil { childControl.atOnce = nil }
            guard (try? change.applyControl(childControl, shares: shares)) != nil else { continue }
            store(change, into: &acceptance)
            applyToChildren(of: child.id, control, shares: shares, in: cluster, into: &acceptance)
        }
        if control.atOnce != nil { throttleExcess(of: parent, at: control.time, in: cluster, into: &acceptance) }
    }
}
