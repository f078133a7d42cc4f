package import JobModel
package import StateCore

/// A job's relations to other jobs: its parent, its dependencies, and the status that its role needs.
///
/// Arrays, schedules, workflows, services and functions are *parents*. A parent has no container, and stays queued
/// until its children have ended.
package struct Flow: Sendable, Codable, Equatable {
    package var parent: JobID?
    /// The job's number within its parent, such as a task's index or a run's number.
    package var index: Int?
    /// Set while the parent keeps this child out of the queue, for example to limit concurrent children.
    ///
    /// A stack sets it for a step or a new service that waits for its dependencies.
    @OmitEmpty var isThrottled = false
    /// The environment variables that tell the container which task or run it is.
    package var variables: [JobSpecification.EnvironmentVariable]?
    /// The status of each dependency in the specification's `after`.
    package var awaited: [DependencyStatus]?
    /// The status of an array's tasks.
    @BoxedOptional package var tasks: TaskTable?
    /// The batch of short tasks in which this task was leased to a node.
    @BoxedOptional package var block: TaskBlock?
    /// Set for a schedule.
    @BoxedOptional package var schedule: ScheduleStatus?
    /// The jobs of a workflow, in topological order.
    package var steps: [WorkflowStep]?
    /// The jobs of a scheduled workflow, in topological order; each run gets copies of them.
    package var templates: [JobID]?
    /// Set for a record that is only copied and never runs; it retains its files and secrets like any job.
    @OmitEmpty package var isTemplate = false
    /// Set if the job did not run because the condition of a dependency did not hold.
    @OmitEmpty var isSkipped = false
    /// Set for a service.
    @BoxedOptional package var service: ServiceStatus?
    /// Set for an instance of a service.
    @BoxedOptional package var instance: InstanceStatus?
    /// Set for a function.
    @BoxedOptional package var function: FunctionStatus?
    /// Set for a call of a function.
    @BoxedOptional package var call: CallStatus?
    /// Set for a member of a gang (multi-node job).
    @BoxedOptional package var member: MemberStatus?
    /// The nodes on which a gang's members run or last ran, sorted.
    package var memberNodes: [NodeID]?
    /// The admission verdict on the deadline of a whole array or workflow; children get no copy of the verdict.
    @BoxedOptional package var sharedVerdict: AdmissionSummary?
    /// Set for a step whose deadline is that of its workflow.
    @OmitEmpty var hasWorkflowDeadline = false
    /// Set while a task or step has its vCPUs guaranteed, so that its array or workflow meets its deadline.
    @OmitEmpty var isGuaranteed = false
    /// Set if the task or step has run for a while without guaranteed vCPUs.
    @OmitEmpty var startedUnguaranteed = false
    /// The moving average of the run times of an array's guaranteed tasks.
    @BoxedOptional package var taskRunTime: Duration?
    /// The address of the ``AddressLease`` that this task got last.
    var leasedAddress: IPv4Address?
    /// The data of features about a service or function, which `JobRecord` stores among these keys.
    var attachments = JobAttachments()
    /// Set for a stack.
    @BoxedOptional package var stack: StackStatus?
    /// Set while a stack needs the record of this step, to tell whether a file changes the step.
    @OmitEmpty var isRetained = false
    /// Set while an ended job of this array or workflow keeps a checkpoint.
    @OmitEmpty var hasKeptChildren = false
    /// Set from the removal of a service, stack or function until it leaves the trash, also in its versions.
    @BoxedOptional package var removal: Removal?

    // A field that is missing here is not stored.
    private enum CodingKeys: String, CodingKey {
        case parent, index, isThrottled, variables, awaited, tasks, block, steps, templates, isTemplate, isSkipped
        case service, instance, function, call, member, memberNodes, leasedAddress
        case sharedVerdict, hasWorkflowDeadline, isGuaranteed, startedUnguaranteed, taskRunTime
        case stack, isRetained, hasKeptChildren, removal
        case schedule = "turns"
    }

    package init() {}
}

/// One dependency of a job, resolved to the job that it waits for, its *target*.
package struct DependencyStatus: Sendable, Codable, Equatable {
    /// The target or, if that is a task, its array.
    package var job: JobID
    /// The target's name, without a task index.
    package var name: String
    package var index: Int?
    package var on: JobSpecification.Dependency.Condition
    /// The target's final state, which is copied here because its record is archived later.
    package var end: JobState?

    /// The target's owner.
    package internal(set) var owner: UserID?
    /// Set if the target was skipped.
    @OmitEmpty var isSkipped = false
    /// Set once a target service has been ready, or a target job has started.
    @OmitEmpty var wasReady = false
    /// The message of a target that is a failed build.
    var buildFailure: String?
    /// Set if the target has failed because a result is in doubt.
    @OmitEmpty var isInDoubt = false

    package init(job: JobID, name: String, index: Int? = nil, on: JobSpecification.Dependency.Condition) {
        self.job = job
        self.name = name
        self.index = index
        self.on = on
    }

    /// Whether the target has met the condition.
    package var isMet: Bool { wasReady || end.map { on.holds(for: $0, isSkipped: isSkipped) } == true }
    /// Whether the target has ended without meeting the condition.
    package var isUnsatisfiable: Bool { end != nil && !isMet }
    /// The target as users write it, such as `sweep[17]`.
    package var reference: String { index.map { "\(name)[\($0)]" } ?? name }

    /// Copies the target's current status, or refuses a condition or task index that does not apply to the target.
    package mutating func update(from record: JobRecord) throws(Refusal) {
        guard record.service == nil ? on != .ready : on == .ready || on == .end else {
            let remedy = on == .ready ? "is not a service. Remove `on: ready`" : "is a service. Write `on: ready`"
            throw Refusal(.invalid, "'\(record.specification.name)' \(remedy).")
        }
        if on == .ready, record.service?.isReady == true { wasReady = true }
        if on == .start, index == nil, record.firstStarted != nil { wasReady = true }
        if let index {
            let position = try record.position(ofTask: index)
            end = record.tasks?[position].end
            isInDoubt = record.tasks?[position].isInDoubt == true
        } else {
            end = record.state.isFinal ? record.state : nil
            isInDoubt = end == .failed && record.hasFailedInDoubt
        }
        job = record.id
        owner = record.submitter
        isSkipped = record.isSkipped
        buildFailure = end == .failed && record.specification.build != nil ? record.message : nil
    }
}

extension JobSpecification.Dependency.Condition {
    /// Whether a target's final state meets this condition.
    ///
    /// A skipped job has ended, but has neither succeeded nor failed.
    func holds(for end: JobState, isSkipped: Bool) -> Bool {
        switch self {
        case .end, .start: true
        case .ready: false
        case .success: !isSkipped && end == .completed
        case .failure: !isSkipped && end != .completed
        }
    }
}

/// A job of a workflow.
package struct WorkflowStep: Sendable, Codable, Equatable {
    package var job: JobID
    /// The name `WORKFLOW.JOB`, which a restarted job keeps.
    package var name: String
    package var end: JobState?
    /// Whether the job was cancelled because its condition did not hold.
    ///
    /// This does not fail the workflow.
    package var isSkipped = false
    /// The name of the job whose failure caused the skip.
    var cause: String?
    /// Set if the job has failed because a result is in doubt.
    @OmitEmpty var isInDoubt = false

    package init(job: JobID, name: String) {
        self.job = job
        self.name = name
    }
}

/// The number of a parent's children by outcome.
package struct FlowCounts: Sendable, Codable, Equatable, CustomStringConvertible {
    /// Children that completed.
    package var done = 0
    /// Children that failed or were cancelled.
    package var failed = 0
    /// Skipped runs, and jobs whose condition did not hold.
    package var skipped = 0
    /// Children that run or wait.
    package var left = 0

    package var description: String { "\(endedText), \(left) left" }

    /// The sentence for a schedule with future runs, which ``left`` does not count.
    var scheduleSummary: String {
        self == FlowCounts() ? "No run has started yet." : "Runs: \(endedText)\(left > 0 ? ", \(left) active" : "")."
    }

    private var endedText: String { "\(done) done, \(failed) failed\(skipped > 0 ? ", \(skipped) skipped" : "")" }

    mutating func add(_ count: Int, endedAs end: JobState?) {
        switch end {
        case nil: left += count
        case .completed: done += count
        default: failed += count
        }
    }
}

extension JobRecord {
    /// The job that this one belongs to, such as its array, schedule or workflow.
    package var parent: JobID? { flow?.parent }
    /// The job's number within its parent.
    package var index: Int? { flow?.index }
    /// The tasks of an array.
    package var tasks: TaskTable? { flow?.tasks }
    var isSkipped: Bool { flow?.isSkipped == true }
    /// Whether the job may not be scheduled even if capacity is free, like a pod with a scheduling gate.
    package var isGated: Bool {
        if blockers.awaitedWriter != nil { return true }
        guard flow != nil else { return false }
        if awaitsRemotePlace { return true }
        let role = role
        return !role.isRunnable || isThrottled || hasUnmetDependencies || awaitsDatasets
            || !role.hasOwnLifecycle && !isPlaced
    }

    static let indexVariable = "GODWIT_TASK_INDEX"
    var isThrottled: Bool { flow?.isThrottled == true }
    var hasUnmetDependencies: Bool { flow?.awaited?.contains { !$0.isMet } == true || specification.awaitsImage }
    /// Whether this parent may put further children into the queue.
    package var mayQueueChildren: Bool {
        state == .queued && request == nil && !hasUnmetDependencies && !isThrottled && !isOnHold
    }

    /// The number of children by outcome; nil unless this is an array, a schedule or a workflow.
    package var counts: FlowCounts? {
        tasks?.counts ?? flow?.schedule?.counts
            ?? flow?.steps?.reduce(into: FlowCounts()) {
                if $1.isSkipped { $0.skipped += 1 } else { $0.add(1, endedAs: $1.end) }
            }
    }

    /// Refuses an operation that needs a container if this job is a parent.
    package func requireRunnable() throws(Refusal) {
        if role.isRunnable { return }
        if role == .stepTemplate { throw templateRefusal }
        if role == .stack { try requireNotService("used as a job") }
        let name = specification.name
        let first = specification.array?.indices[0] ?? max(1, service?.lastInstance ?? function?.lastCall ?? 1)
        let child = flow?.steps?.first?.name ?? "\(name.prefix { $0 != "@" })[\(first)]"
        let example = flow?.schedule.map { "\(name)[\(max(1, $0.last))]" } ?? child
        throw Refusal(.conflict, "'\(name)' has no container of its own. Name one of its jobs, such as '\(example)'.")
    }

    /// The job table's indexes that list this live job because of its relations to other jobs.
    var flowGroups: [JobGroup] {
        guard let flow else { return [] }
        var groups: [JobGroup] = flow.schedule?.due == nil ? [] : [.scheduled]
        let role = role
        if role == .service { groups.append(.services) }
        if role == .function { groups.append(.functions) }
        if role == .stack { groups.append(.stacks) }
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

    /// Makes a child as a copy of this parent, with the same owner, scheduling options and encrypted environment.
    func child(_ index: Int, id childID: JobID, variables: [(String, String)]) -> JobRecord {
        var child = self
        var childFlow = Flow()
        childFlow.parent = id
        childFlow.index = index
        childFlow.variables = (flow?.variables ?? []) + variables.map { .init(name: $0, value: $1) }
        child.id = childID
        child.flow = childFlow
        child.idempotencyKey = nil
        child.request = nil
        child.state = .queued
        child.firstStarted = nil
        child.ended = nil
        child.message = "Waits for its first start."
        child.number = nil
        child.result.outputWarning = nil
        child.result.fileWarnings = []
        child.resources.peakUsage = nil
        child.progress.reported = nil
        child.specification.name += "[\(index)]"
        child.specification.schedule = nil
        child.specification.after = []
        child.specification.ifNever = nil
        child.sealedEnvironment?.job = sealedEnvironment?.job ?? id
        return child
    }
}

extension JobID {
    /// The ID of a child of this job; the index is padded, so that IDs sort as indices do.
    package func child(_ index: Int, round: Int = 0) -> JobID {
        let zeros = String(repeating: "0", count: max(0, 6 - String(index).utf8.count))
        return JobID(rawValue: "\(self)-\(zeros)\(index)\(round > 0 ? "r\(round)" : "")")
    }

    /// The parent and index in an ID that ``child(_:round:)`` made.
    package var parentAndIndex: (parent: JobID, index: Int)? {
        guard rawValue.utf8.count <= 64, let dash = rawValue.lastIndex(of: "-"),
            let index = Int(rawValue[dash...].dropFirst().prefix { $0 != "r" })
        else { return nil }
        return (JobID(rawValue: String(rawValue[..<dash])), index)
    }
}
