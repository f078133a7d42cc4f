package import JobModel
package import StateCore

/// What ties a job to others.
///
/// An array, a schedule and a workflow are parents: jobs without a container, which stay queued until their children
/// have ended.
package struct Flow: Sendable, Codable, Equatable {
    package var parent: JobID?
    /// Of a task or a turn.
    package var index: Int?
    /// Set while its parent lets no more children run.
    var isThrottled: Bool?
    /// What tells its container which task or turn it is.
    package var variables: [JobSpecification.EnvironmentVariable]?
    /// One for each of the specification's `after`.
    package var awaited: [DependencyStatus]?
    /// Of an array.
    @Rare package var tasks: TaskTable?
    /// Of a task that is or was in a block; version 10.
    @Rare package var block: TaskBlock?
    /// Of a schedule.
    @Rare package var schedule: ScheduleStatus?
    /// Of a workflow, each behind those that it waits for.
    package var steps: [WorkflowStep]?
    /// Of a scheduled workflow: the jobs that each run gets copies of, each behind those that it waits for.
    package var templates: [JobID]?
    /// Set for one of those, which never runs: its record keeps its files and secrets like those of any job.
    package var isTemplate: Bool?
    /// Set when it did not run because the condition of a dependency did not hold.
    var isSkipped: Bool?
    /// Of a service.
    @Rare package var service: ServiceStatus?
    /// Of an instance of a service.
    @Rare package var instance: InstanceStatus?
    /// Of a function.
    @Rare package var function: FunctionStatus?
    /// Of a call of a function.
    @Rare package var call: CallStatus?
    /// Of a member of a gang.
    @Rare package var member: MemberStatus?
    /// Of a gang: where its members run or last ran, sorted.
    package var memberNodes: [NodeID]?

    // A field that is missing here is not stored.
    private enum CodingKeys: String, CodingKey {
        case parent, index, isThrottled, variables, awaited, tasks, block, steps, templates, role.isTemplate, isSkipped
        case service, instance, function, call, member, memberNodes
        case schedule = "turns"
    }

    /// Ties to nothing.
    package init() {}
}

/// A dependency, bound to the job that its name meant.
package struct DependencyStatus: Sendable, Codable, Equatable {
    /// The array, where a task is meant.
    package var job: JobID
    /// Of that job, without the index.
    package var name: String
    package var index: Int?
    package var on: JobSpecification.Dependency.Condition
    /// How it has ended; kept here, because its record leaves the state.
    package var end: JobState?

    /// Whose it is.
    package internal(set) var owner: UserID?
    /// Set when it was skipped.
    var isSkipped: Bool?
    /// Set once the service has been ready, or the job has started.
    var wasReady: Bool?

    /// Waits for a job that has not ended.
    package init(job: JobID, name: String, index: Int? = nil, on: JobSpecification.Dependency.Condition) {
        self.job = job
        self.name = name
        self.index = index
        self.on = on
    }

    /// Whether it has ended as it should, or has been ready.
    package var isMet: Bool { wasReady ?? end.map { on.holds(for: $0, isSkipped: isSkipped == true) } ?? false }
    /// Whether it has ended otherwise.
    package var isBroken: Bool { end != nil && !isMet }
    /// What users call it.
    package var reference: String { index.map { "\(name)[\($0)]" } ?? name }

    /// Takes note of how the job stands, or refuses an index that it does not have.
    package mutating func update(from record: JobRecord) throws(Refusal) {
        guard record.service == nil ? on != .ready : on == .ready || on == .end else {
            let remedy = on == .ready ? "is not a service. Leave `on: ready` out" : "is a service. Write `on: ready`"
            throw Refusal(.invalid, "'\(record.specification.name)' \(remedy).")
        }
        if on == .ready, record.service?.isReady == true { wasReady = true }
        if on == .start, index == nil, record.firstStarted != nil { wasReady = true }
        if let index {
            let position = try record.position(ofTask: index)
            end = record.tasks?[position].end
        } else {
            end = record.state.isFinal ? record.state : nil
        }
        job = record.id
        owner = record.submitter
        isSkipped = record.flow?.isSkipped
    }
}

extension JobSpecification.Dependency.Condition {
    /// A skipped job has ended, but has neither succeeded nor failed.
    func holds(for end: JobState, isSkipped: Bool) -> Bool {
        self == .end || self == .start || self != .ready && !isSkipped && (self == .success) == (end == .completed)
    }
}

/// A job of a workflow.
package struct WorkflowStep: Sendable, Codable, Equatable {
    package var job: JobID
    /// `WORKFLOW.JOB`; a restart keeps it.
    package var name: String
    package var end: JobState?
    /// Whether it was cancelled because its condition did not hold, which is no failure of the workflow.
    package var isSkipped = false
    /// The job for whose failure it was skipped.
    var cause: String?

    /// One that has not ended.
    package init(job: JobID, name: String) {
        self.job = job
        self.name = name
    }
}

/// How far the children of a parent have come.
package struct FlowCounts: Sendable, Codable, Equatable, CustomStringConvertible {
    /// Those that completed.
    package var done = 0
    /// Also those that were cancelled.
    package var failed = 0
    /// Turns that were left out, and jobs whose condition did not hold.
    package var skipped = 0
    /// Those that run or wait.
    package var left = 0

    package var description: String {
        "\(done) done, \(failed) failed, \(skipped > 0 ? "\(skipped) skipped, " : "")\(left) left"
    }

    mutating func add(_ count: Int, endedAs end: JobState?) {
        switch end {
        case nil: left += count
        case .completed: done += count
        default: failed += count
        }
    }
}

extension JobRecord {
    /// The array, schedule or workflow that it belongs to.
    package var parent: JobID? { flow?.parent }
    /// Which task or turn it is.
    package var index: Int? { flow?.index }
    /// The tasks of an array.
    package var tasks: TaskTable? { flow?.tasks }
    var isSkipped: Bool { flow?.isSkipped == true }
    /// Whether no node may begin it whatever the room.
    package var isGated: Bool {
        if awaitedWriter != nil { return true }
        guard flow != nil else { return false }
        let role = role
        return !role.isRunnable || isThrottled || awaitsOthers || awaitsDatasets || !role.hasOwnLifecycle && !isPlaced
    }

    static let indexVariable = "GODWIT_TASK_INDEX"
    var isThrottled: Bool { flow?.isThrottled == true }
    var awaitsOthers: Bool { flow?.awaited?.contains { !$0.isMet } ?? false }
    /// Whether children of it may join the queue.
    package var mayQueueChildren: Bool { state == .queued && request == nil && !awaitsOthers && !isThrottled && !isOnHold }

    /// How far its children have come; nil unless it is a parent.
    package var counts: FlowCounts? {
        tasks?.counts ?? flow?.schedule?.counts
            ?? flow?.steps?.reduce(into: FlowCounts()) {
                if $1.isSkipped { $0.skipped += 1 } else { $0.add(1, endedAs: $1.end) }
            }
    }

    /// Refuses what needs a container.
    package func requireNoParent() throws(Refusal) {
        if role.isRunnable { return }
        if role == .stepTemplate { throw templateRefusal }
        let name = specification.name
        let first = specification.array?.indices[0] ?? max(1, service?.lastInstance ?? function?.lastCall ?? 1)
        let child = flow?.steps?.first?.name ?? "\(name.prefix { $0 != "@" })[\(first)]"
        let example = flow?.schedule.map { "\(name)[\(max(1, $0.last))]" } ?? child
        throw Refusal(.conflict, "'\(name)' has no container of its own. Name one of its jobs, such as '\(example)'.")
    }

    /// The groups that a live job is in for its ties.
    var flowGroups: [JobGroup] {
        guard let flow else { return [] }
        var groups: [JobGroup] = flow.schedule?.due == nil ? [] : [.scheduled]
        let role = role
        if role == .service { groups.append(.services) }
        if role == .function { groups.append(.functions) }
        if !role.isRunnable, firstStarted != nil { groups.append(.startedParents) }
        if let parent, role.isTemplate {
            groups.append(.templates(of: parent))
        } else if let parent {
            groups.append(.children(of: parent))
            if flow.block != nil { groups += blockGroups }
            if isThrottled { groups.append(.throttled(by: parent)) }
            if !isThrottled, awaitsFirstPlacement { groups.append(.queuedChildren(of: parent)) }
        }
        return groups
    }

    /// A copy of a parent, so that it has the same owner, account, terms and sealed environment.
    func child(_ index: Int, id childID: JobID, variables: [(String, String)]) -> JobRecord {
        var child = self
        var ties = Flow()
        ties.parent = id
        ties.index = index
        ties.variables = (flow?.variables ?? []) + variables.map { .init(name: $0, value: $1) }
        (child.id, child.flow, child.idempotencyKey, child.request) = (childID, ties, nil, nil)
        (child.state, child.firstStarted, child.ended, child.message) = (
            .queued, nil, nil, "Waits for its first start."
        )
        child.number = nil
        child.outputWarning = nil
        child.fileWarnings = nil
        child.specification.name += "[\(index)]"
        child.specification.schedule = nil
        child.specification.after = nil
        child.specification.ifNever = nil
        child.sealedEnvironment?.job = sealedEnvironment?.job ?? id
        return child
    }
}

extension JobID {
    /// Of a task or turn; padded, so that identities sort as indices do.
    package func child(_ index: Int, round: Int = 0) -> JobID {
        let zeros = String(repeating: "0", count: max(0, 6 - String(index).utf8.count))
        return JobID(rawValue: "\(self)-\(zeros)\(index)\(round > 0 ? "r\(round)" : "")")
    }

    /// What ``child(_:round:)`` was made of.
    package var lineage: (parent: JobID, index: Int)? {
        guard rawValue.utf8.count <= 64, let dash = rawValue.lastIndex(of: "-"),
            let index = Int(rawValue[dash...].dropFirst().prefix { $0 != "r" })
        else { return nil }
        return (JobID(rawValue: String(rawValue[..<dash])), index)
    }
}
