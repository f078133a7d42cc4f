import ShareRules
package import JobModel
package import StateCore

// Job array tasks.
//
// An array may have 100,000 tasks, so most of them are *implicit*: they have only an entry in the array's task table. A
// task gets a record when it is among the next few to start, or when a command names it.
extension JobRecord {
    /// The position of a task index in ``tasks``.
    package func position(ofTask index: Int) throws(Refusal) -> Int {
        let indices = tasks == nil ? nil : specification.array?.indices
        if let position = indices?.position(of: index) { return position }
        let detail = indices.map { "its indices are \($0.description.prefix(200))" } ?? "it is not an array"
        throw Refusal(.notFound, "'\(specification.name)' has no task \(index): \(detail).")
    }

    /// The positions in ``tasks`` of the `wanted` task indices; refuses if the array has none of these indices.
    package func positions(ofTasks wanted: TaskIndices) throws(Refusal) -> [Int] {
        let arrayIndices = tasks == nil ? nil : specification.array?.indices
        let found = arrayIndices?.positions(of: wanted) ?? []
        guard found.isEmpty else { return found }
        let detail = arrayIndices.map { "its indices are \($0.description.prefix(200))" } ?? "it is not an array"
        throw Refusal(.notFound, "'\(specification.name)' has no task \(wanted.description.prefix(200)): \(detail).")
    }

    /// Builds a task's record from its array and its entry in the task table.
    package func task(at position: Int) -> JobRecord? {
        guard let tasks, let (id, index) = identity(ofTaskAt: position) else { return nil }
        let variables = [("GODWIT_TASK_COUNT", "\(tasks.count)"), (Self.indexVariable, "\(index)")]
        var task = child(index, id: id, variables: variables)
        task.specification.array = nil
        task.takeNumber(at: position, of: self)
        if let end = tasks[position].end {
            task.state = end
            task.lastExit = tasks[position].exit
            task.ended = ended ?? submitted
            task.message = task.lastExit.map { ExitDiagnosis($0, of: task).message } ?? "It is \(end.rawValue)."
            if end == .completed { task.message = "Completed." }
        }
        return task
    }

    func identity(ofTaskAt position: Int) -> (id: JobID, index: Int)? {
        guard let tasks, position < tasks.count, let index = specification.array?.indices[position] else { return nil }
        let round = Int(tasks[position].round)
        return (tasks.rounds[round].child(index, round: round), index)
    }

    /// The deadline of an array's tasks; the array itself has none.
    package var deadlineOfTasks: Timestamp? { tasks == nil ? nil : objectiveDeadline }

    /// Whether this job is an array whose deadline was admitted, or a task of such an array.
    package var sharesAdmittedArrayDeadline: Bool { hasAdmittedDeadline && (role.isTask || role == .array) }
}

extension JobTable {
    /// The number of an array's waiting tasks that are put into the queue; they stand in for its other waiting tasks.
    static let lookahead = 4

    /// The live children of a parent that have a record.
    package func children(of parent: JobID) -> [JobID] { jobs(in: .children(of: parent)).map(\.id) }

    /// The implicit tasks that may start now, in order; each gets its record when a command first names it.
    package func upcomingTasks(of id: JobID, limit: Int) -> [JobID] {
        guard let array = records[id], let tasks = array.tasks else { return [] }
        let count = min(limit, freeSlots(of: array), tasks.implicitCount)
        var found: [JobID] = []
        var position = tasks.firstImplicit
        while found.count < count {
            if tasks[position].kind == .implicit, let task = array.identity(ofTaskAt: position) {
                found.append(task.id)
            }
            position += 1
        }
        return found
    }

    /// The record that an implicit task will get; nil for any other ID.
    package func implicitTask(_ id: JobID) -> JobRecord? {
        guard let (parent, index) = id.parentAndIndex, let array = records[parent],
            let position = try? array.position(ofTask: index), array.tasks?[position].kind == .implicit,
            var task = array.task(at: position), task.id == id
        else { return nil }
        if freeSlots(of: array) == 0 { task.throttle() }
        return task
    }

    /// The task, run or member that `NAME[17]` refers to; nil if the state has no such parent.
    func task(named reference: String, for viewer: Visibility) throws(Refusal) -> JobRecord? {
        guard let (name, index) = splitIndex(reference), let array = try? resolve(name, for: viewer) else { return nil }
        if array.role.isGang { return records[try array.id(ofMember: index)] }
        if let run = try array.name(ofRun: index) { return try job(named: "\(array.submitter)/\(run)", for: viewer) }
        return try array.task(at: array.position(ofTask: index)).map { records[$0.id] ?? implicitTask($0.id) ?? $0 }
    }

    /// How many more children of a parent may run.
    func freeSlots(of parent: JobRecord) -> Int {
        guard parent.mayQueueChildren else { return 0 }
        var limit = parent.specification.array?.atOnce ?? parent.specification.function?.atOnce ?? .max
        if let schedule = parent.specification.schedule {
            limit = schedule.overlap == .allow ? ScheduleStatus.concurrentRunLimit : 1
        }
        return max(0, limit - count(of: .children(of: parent.id)) + count(of: .throttled(by: parent.id)))
    }

    /// The next child to put into the queue; nil if none is waiting or the parent has no free slot.
    func nextChild(of parent: JobRecord) -> JobRecord? {
        guard freeSlots(of: parent) > 0,
            parent.tasks == nil || count(of: .queuedChildren(of: parent.id)) < Self.lookahead
        else {
            return nil
        }
        var throttled: JobRecord?
        visit(.throttled(by: parent.id), beyond: nil, newestFirst: false) { child in
            if child.flow?.block != nil || child.isOnHold { return true }
            throttled = child
            return false
        }
        let implicit = parent.tasks.flatMap { parent.task(at: $0.firstImplicit) }
        // The current command may have given the task a record already.
        if let named = implicit.flatMap({ records[$0.id] }) { return named }
        var next = (throttled?.index ?? .max) < (implicit?.index ?? .max) ? throttled : implicit
        next?.flow?.isThrottled = false
        if next?.hasUnmetDependencies == false { next?.message = "Waits for its first start." }
        if let entry = next?.checkpoints.resumption {
            next?.message = "Waits to resume from checkpoint \(entry.generation)."
        }
        return next
    }

    /// Takes an array's last waiting tasks out of the queue, as far as they exceed its concurrency limit `atOnce`.
    mutating func throttleExcess(
        of id: JobID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        guard let array = records[id], array.tasks != nil, let limit = array.specification.array?.atOnce else { return }
        let excess = count(of: .children(of: id)) - count(of: .throttled(by: id)) - limit
        for task in Array(jobs(in: .queuedChildren(of: id))).suffix(max(0, excess)) {
            var change = JobChange(task, at: time, in: cluster)
            change.record.throttle()
            store(change, into: &acceptance)
        }
    }
}

extension JobRecord {
    mutating func throttle() {
        flow?.isThrottled = true
        message = role.isTask ? "Waits until its array lets it start." : "Waits for the end of the run before it."
        if call != nil { message = "Waits for other calls of its function to end (`atOnce`)." }
    }
}

extension JobChange {
    mutating func restartTasks(_ indices: TaskIndices?, onlyFailed: Bool, by user: UserID) throws(Refusal) {
        try requireLive(else: "it ended during this request. Try again.")
        guard var tasks = record.tasks, record.request == nil else {
            throw refuse("it cannot be restarted now", "Wait until it has ended.")
        }
        var positions: [Int]?
        if let indices { positions = try record.positions(ofTasks: indices) }
        let count = try tasks.restart(onlyFailed: onlyFailed, positions: positions, as: record.id)
        record.flow?.tasks = tasks
        emit(.tasksRestarted(count, of: tasks.count, by: user))
    }
}
