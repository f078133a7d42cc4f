import JobModel
import ShareRules
import StateCore

// Holding, releasing, pausing, resuming and updating a job. These operations are idempotent, because a selection by
// label includes jobs that are in the requested state already.
extension JobChange {
    mutating func applyControl(_ control: JobControl, shares: ShareTable) throws(Refusal) {
        let remedy = control.verb == .update ? " `godwit job edit` submits it again with changes." : ""
        try requireLive(else: "nothing is left to \(control.verb).\(remedy)")
        let name = record.specification.name
        try record.requireNotGangMember(control.verb.pastParticiple.lowercased())
        try record.requireNotGPUServer(control.verb.pastParticiple.lowercased())
        let endsQuarantine = control.verb == .release && record.isQuarantined
        if control.verb != .update, !endsQuarantine {
            try record.requireNotService(control.verb.pastParticiple.lowercased())
        }
        if control.timeLimit != nil { try record.requireNotService("given a time limit") }
        switch control.verb {
        case .hold:
            guard !record.state.mayHaveContainer else {
                try record.requireNotMirrored("held once it is submitted")
                throw refuse("only a job that waits is held", "Pause it with `godwit job pause \(name)`.")
            }
            setHold(\.blockers.hold, control)
        case .pause:
            try record.requireNotMirrored("paused")
            // An array is paused as a whole, including its waiting tasks.
            guard record.state.mayHaveContainer || record.isPaused || !record.role.isRunnable || record.parent != nil
            else {
                throw refuse("only a job that runs is paused", "Keep it from starting with `godwit job hold \(name)`.")
            }
            setHold(\.blockers.pause, control)
        case .release where record.blockers.lock == .ownerRevoked && control.isAdministrator:
            // The access lock is not removed here, but by the access check that runs after this command is applied.
            record.blockers.readmitted = time
            record.blockers.hold = nil
            emitAndUnassign(.released(control))
        case .release:
            if record.blockers.hold == nil { try record.requireUnlocked() }
            if record.blockers.hold == nil, record.isPaused {
                throw refuse("it is paused", "Run `godwit job resume \(name)`.")
            }
            try clearHold(\.blockers.hold, control)
        case .resume:
            if record.blockers.pause == nil { try record.requireUnlocked() }
            if record.blockers.pause == nil, let full = record.blockers.fullVolume {
                throw Refusal(.conflict, full.message)
            }
            if !record.isPaused, record.blockers.hold != nil {
                throw refuse("it is held", "Run `godwit job release \(name)`.")
            }
            if !record.isPaused, record.state == .suspended { throw refuse("it is not paused", notRunningRemedy) }
            try clearHold(\.blockers.pause, control)
        case .update:
            if let limit = control.atOnce { try setConcurrencyLimit(limit, by: control.by) }
            try update(control, shares: shares)
        }
    }

    private mutating func setConcurrencyLimit(_ limit: Int, by user: UserID) throws(Refusal) {
        guard let array = record.specification.array else {
            throw Refusal(.conflict, "'\(record.specification.name)' is not an array. Use --at-once on a whole array.")
        }
        guard (0...TaskIndices.countLimit).contains(limit) else {
            throw Refusal(.invalid, "--at-once takes 1 to \(TaskIndices.countLimit), or none.")
        }
        guard limit != array.atOnce ?? 0 else { return }
        record.specification.array?.atOnce = limit > 0 ? limit : nil
        emit(.updated(by: user, ["\(limit > 0 ? "at most \(limit)" : "any number of") tasks at once"]))
    }

    func requireNotOnHold() throws(Refusal) {
        if record.isOnHold { throw refuse("it is held or paused", "Wait until a user releases or resumes it.") }
    }

    private mutating func setHold(_ kind: WritableKeyPath<JobRecord, HoldRecord?>, _ control: JobControl) {
        if let existing = record[keyPath: kind], existing.isAdministrator || !control.isAdministrator { return }
        record[keyPath: kind] = HoldRecord(by: control.by, isAdministrator: control.isAdministrator)
        emitAndUnassign(.heldOrPaused(control))
    }

    private mutating func clearHold(
        _ kind: WritableKeyPath<JobRecord, HoldRecord?>,
        _ control: JobControl
    ) throws(Refusal) {
        guard let existing = record[keyPath: kind] else { return }
        guard control.isAdministrator || !existing.isAdministrator else {
            let cause = existing.crashedNode.map { "the agent of node \($0) has crashed on it" }
            throw refuse(
                cause ?? "the administrator \(existing.by) has halted it",
                "Ask an administrator to \(control.verb) it."
            )
        }
        record[keyPath: kind] = nil
        emitAndUnassign(.released(control))
    }

    /// Records an event and unassigns a queued job, since the chosen node may no longer suit it.
    mutating func emitAndUnassign(_ event: JobEvent) {
        emit(event)
        guard record.state == .queued, record.assignment != nil else { return }
        record.assignment = nil
        record.message = "Waits for its turn."
    }

    private mutating func update(_ control: JobControl, shares: ShareTable) throws(Refusal) {
        func set<Name: Identifier>(_ name: inout Name?, to new: Name?) {
            if let new { name = new.rawValue.isEmpty ? nil : new }
        }
        let before = record.specification.scheduling
        var updatedSpecification = record.specification
        set(&updatedSpecification.scheduling.account, to: control.account)
        set(&updatedSpecification.scheduling.queue, to: control.queue)
        set(&updatedSpecification.scheduling.reservation, to: control.reservation)
        updatedSpecification.scheduling.priority = control.priority ?? before.priority
        if let timeLimit = control.timeLimit {
            updatedSpecification.scheduling.timeLimit = timeLimit == .zero ? nil : timeLimit
        }
        updatedSpecification.resources.memory = record.memoryLimit
        var options = try shares.admit(
            updatedSpecification,
            of: record.submitter,
            isAdministrator: control.isAdministrator,
            before: before,
            at: time
        ).scheduling
        guard options != before else { return }
        if record.state.mayHaveContainer {
            try requireAllowedWhileRunning(options, isAdministrator: control.isAdministrator)
        }
        if let timeLimit = options.timeLimit, let grace = options.warning?.grace, grace >= timeLimit {
            throw refuse("its grace period is \(grace.text)", "Give it a longer time limit than that.")
        }
        if options.timeLimit == nil { options.warning = nil }
        record.specification.scheduling = options
        let changes = zip(Self.descriptions(before), Self.descriptions(options)).filter { $0 != $1 }.map(\.1)
        emitAndUnassign(.updated(by: control.by, changes))
    }

    private func requireAllowedWhileRunning(_ options: SchedulingOptions, isAdministrator: Bool) throws(Refusal) {
        try record.requireNotMirrored("changed once it is submitted")
        let before = record.specification.scheduling
        guard
            (options.account, options.queue, options.reservation) == (before.account, before.queue, before.reservation)
        else {
            throw refuse(
                "account, queue and reservation change only while it waits",
                "Stop it first with `godwit job checkpoint \(record.specification.name) --stop`."
            )
        }
        // The job may have been backfilled because it ends before another job's reserved start.
        if let old = before.timeLimit, options.timeLimit.map({ $0 > old }) ?? true, !isAdministrator {
            throw refuse("other jobs are planned around its time limit", "Ask an administrator to give it more time.")
        }
        if let timeLimit = options.timeLimit, timeLimit != before.timeLimit, timeLimit <= record.runTime(at: time) {
            throw refuse("it has run for \(record.runTime(at: time).text)", "Give it more than that, or cancel it.")
        }
    }

    private static func descriptions(_ options: SchedulingOptions) -> [String] {
        [
            "priority \(options.priority)", "account \(options.account?.rawValue ?? "of its owner")",
            "queue \(options.queue?.rawValue ?? "none")", "reservation \(options.reservation?.rawValue ?? "none")",
            "time limit \(options.timeLimit?.text ?? "none")",
        ]
    }
}
