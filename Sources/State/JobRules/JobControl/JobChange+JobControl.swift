import JobModel
import ShareRules
import StateCore

// Holding, releasing, pausing, resuming and updating a job. These operations are idempotent, because a selection by
// label includes jobs that are in the requested state already.
extension JobChange {
    mutating func steer(_ steering: JobControl, shares: ShareTable) throws(Refusal) {
        try requireUnended(else: "nothing is left to \(steering.verb).")
        let name = record.specification.name
        try record.requireNoMember(steering.verb.past.lowercased())
        let endsQuarantine = steering.verb == .release && record.isQuarantined
        if steering.verb != .update, !endsQuarantine { try record.requireNoService(steering.verb.past.lowercased()) }
        if steering.timeLimit != nil { try record.requireNoService("given a time limit") }
        switch steering.verb {
        case .hold:
            guard !record.state.mayHaveContainer else {
                try record.requireUnmirrored("held once it is submitted")
                throw refuse("only a job that waits is held", "Pause it with `godwit job pause \(name)`.")
            }
            halt(\.hold, steering)
        case .pause:
            try record.requireUnmirrored("paused")
            // An array is paused as a whole, including its waiting tasks.
            guard record.state.mayHaveContainer || record.isPaused || !record.role.isRunnable || record.parent != nil else {
                throw refuse("only a job that runs is paused", "Keep it from starting with `godwit job hold \(name)`.")
            }
            halt(\.pause, steering)
        case .release where record.lock == .ownerRevoked && steering.isAdministrator:
            // The review of access at the end of this log entry removes the lock.
            record.readmitted = time
            record.hold = nil
            tell(.released(steering))
        case .release:
            if record.hold == nil { try record.requireUnlocked() }
            if record.hold == nil, record.isPaused { throw refuse("it is paused", "Run `godwit job resume \(name)`.") }
            try lift(\.hold, steering)
        case .resume:
            if record.pause == nil { try record.requireUnlocked() }
            if !record.isPaused, record.hold != nil { throw refuse("it is held", "Run `godwit job release \(name)`.") }
            if !record.isPaused, record.state == .suspended { throw refuse("it is not paused", remedyUntilItRuns) }
            try lift(\.pause, steering)
        case .update:
            if let limit = steering.atOnce { try setAtOnce(limit, by: steering.by) }
            try update(steering, shares: shares)
        }
    }

    private mutating func setAtOnce(_ limit: Int, by user: UserID) throws(Refusal) {
        guard let array = record.specification.array else {
            throw Refusal(.conflict, "'\(record.specification.name)' is not an array. Use --at-once on a whole array.")
        }
        guard (0...TaskIndices.countLimit).contains(limit) else {
            throw Refusal(.invalid, "--at-once takes 1 to \(TaskIndices.countLimit), or none.")
        }
        guard limit != array.atOnce ?? 0 else { return }
        record.specification.array?.atOnce = limit > 0 ? limit : nil
        decide(.updated(by: user, ["\(limit > 0 ? "at most \(limit)" : "any number of") tasks at once"]))
    }

    func requireReleased() throws(Refusal) {
        if record.isOnHold { throw refuse("it is held or paused", "Wait until a user releases or resumes it.") }
    }

    private mutating func halt(_ kind: WritableKeyPath<JobRecord, JobHalt?>, _ steering: JobControl) {
        if let known = record[keyPath: kind], known.isAdministrator || !steering.isAdministrator { return }
        record[keyPath: kind] = JobHalt(by: steering.by, isAdministrator: steering.isAdministrator)
        tell(.halted(steering))
    }

    private mutating func lift(_ kind: WritableKeyPath<JobRecord, JobHalt?>, _ steering: JobControl) throws(Refusal) {
        guard let known = record[keyPath: kind] else { return }
        guard steering.isAdministrator || !known.isAdministrator else {
            let cause = known.crashedNode.map { "the agent of node \($0) has crashed on it" }
            throw refuse(
                cause ?? "the administrator \(known.by) has halted it",
                "Ask an administrator to \(steering.verb) it."
            )
        }
        record[keyPath: kind] = nil
        tell(.released(steering))
    }

    /// Records an event and unassigns a queued job, since the chosen node may no longer suit it.
    mutating func tell(_ event: JobEvent) {
        decide(event)
        guard record.state == .queued, record.assignment != nil else { return }
        record.assignment = nil
        record.message = "Waits for its turn."
    }

    private mutating func update(_ steering: JobControl, shares: ShareTable) throws(Refusal) {
        func set<Name: Identifier>(_ name: inout Name?, to new: Name?) {
            if let new { name = new.rawValue.isEmpty ? nil : new }
        }
        let before = record.specification.scheduling
        var wanted = record.specification
        set(&wanted.scheduling.account, to: steering.account)
        set(&wanted.scheduling.queue, to: steering.queue)
        set(&wanted.scheduling.reservation, to: steering.reservation)
        wanted.scheduling.priority = steering.priority ?? before.priority
        if let run = steering.timeLimit { wanted.scheduling.timeLimit = run == .zero ? nil : run }
        wanted.resources.memory = record.memoryLimit
        var terms = try shares.admit(
            wanted,
            of: record.submitter,
            isAdministrator: steering.isAdministrator,
            before: before,
            at: time
        ).scheduling
        guard terms != before else { return }
        if record.state.mayHaveContainer { try requireHarmless(terms, isAdministrator: steering.isAdministrator) }
        if let run = terms.timeLimit, let grace = terms.warning?.grace, grace >= run {
            throw refuse("its grace period is \(grace.text)", "Give it a longer time limit than that.")
        }
        if terms.timeLimit == nil { terms.warning = nil }
        record.specification.scheduling = terms
        let changes = zip(Self.words(before), Self.words(terms)).filter { $0 != $1 }.map(\.1)
        tell(.updated(by: steering.by, changes))
    }

    private func requireHarmless(_ terms: SchedulingOptions, isAdministrator: Bool) throws(Refusal) {
        try record.requireUnmirrored("changed once it is submitted")
        let before = record.specification.scheduling
        guard (terms.account, terms.queue, terms.reservation) == (before.account, before.queue, before.reservation)
        else {
            throw refuse(
                "account, queue and reservation change only while it waits",
                "Stop it first with `godwit job checkpoint \(record.specification.name) --stop`."
            )
        }
        // The job may have been backfilled because it ends before another job's reserved start.
        if let old = before.timeLimit, terms.timeLimit.map({ $0 > old }) ?? true, !isAdministrator {
            throw refuse("other jobs are planned around its time limit", "Ask an administrator to give it more time.")
        }
        if let run = terms.timeLimit, run != before.timeLimit, run <= record.runTime(at: time) {
            throw refuse("it has run for \(record.runTime(at: time).text)", "Give it more than that, or cancel it.")
        }
    }

    private static func words(_ terms: SchedulingOptions) -> [String] {
        [
            "priority \(terms.priority)", "account \(terms.account?.rawValue ?? "of its owner")",
            "queue \(terms.queue?.rawValue ?? "none")", "reservation \(terms.reservation?.rawValue ?? "none")",
            "time limit \(terms.timeLimit?.text ?? "none")",
        ]
    }
}
