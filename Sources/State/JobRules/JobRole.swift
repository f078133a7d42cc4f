import JobModel

/// The kind of work that a job record represents, and how it relates to other records.
///
/// All work is stored as ``JobRecord``, and the role is computed from the record's fields. Shared code should test one
/// of the properties below. Their switches have no default, so the compiler lists every property that a new role must
/// define. Compare roles directly only to dispatch to role-specific code.
///
/// The role is independent of `JobType` and `JobExecution`, which depend only on the specification. A function call,
/// for example, may run in a container, in a batch system or in a service.
package enum JobRole: Sendable {
    /// An ordinary job, which may be a step of a workflow or a run of a schedule.
    case job
    /// One index of an array.
    case task
    /// One invocation of a function.
    case call
    /// One replica of a service, or the container of a workspace.
    case instance
    /// One container of a gang.
    case member
    /// A multi-node job: it has the states of a job, but its members have the nodes and containers.
    case gang
    /// A gang that is one index of an array.
    case gangTask
    /// The parent of tasks, which may itself be a step of a workflow or a run of a schedule.
    case array
    /// The parent of runs, each of which is a job, a gang, an array or a workflow.
    case schedule
    /// The parent of steps that depend on each other.
    case workflow
    /// The parent of the versions and instances of a service or workspace.
    case service
    /// The parent of calls.
    case function
    /// A step of a scheduled workflow, which is copied for each run.
    case stepTemplate
    /// A version of a service, which is copied for each instance.
    case serviceVersion
    /// The record that orders the updates of a group of services, which are not its children.
    case stack

    /// Whether it is a gang, inside an array or not.
    package var isGang: Bool { self == .gang || self == .gangTask }
    /// Whether it is a task of an array, on one node or several.
    package var isTask: Bool { self == .task || self == .gangTask }
    /// Whether it exists only to be copied.
    package var isTemplate: Bool { self == .stepTemplate || self == .serviceVersion }
}

// MARK: Running

extension JobRole {
    /// Whether the record itself starts and runs.
    ///
    /// Other records stay queued while their children or copies do the work.
    package var isRunnable: Bool {
        switch self {
        case .array, .schedule, .workflow, .service, .function, .stepTemplate, .serviceVersion, .stack: false
        case .job, .task, .call, .instance, .member, .gang, .gangTask: true
        }
    }

    /// Whether a node's agent runs this record itself, so that it holds that node's resources.
    package var runsOnNode: Bool {
        switch self {
        case .job, .task, .call, .instance, .member: true
        case .gang, .gangTask, .array, .schedule, .workflow, .service, .function, .stepTemplate, .serviceVersion,
            .stack:
            false
        }
    }

    /// Whether it is placed, retried, locked and checkpointed by itself, and not together with its siblings.
    package var hasOwnLifecycle: Bool {
        switch self {
        case .member: false
        case .job, .task, .call, .instance, .gang, .gangTask, .array, .schedule, .workflow, .service, .function,
            .stepTemplate, .serviceVersion, .stack:
            true
        }
    }

    /// Whether the record's checkpoint entries have files of their own.
    ///
    /// A gang's entries only refer to its members' checkpoints.
    package var ownsCheckpointFiles: Bool {
        switch self {
        case .gang, .gangTask: false
        case .job, .task, .call, .instance, .member, .array, .schedule, .workflow, .service, .function, .stepTemplate,
            .serviceVersion, .stack:
            true
        }
    }

    /// Whether its program never finishes, so that it is pointless to wait for its end.
    package var runsUntilStopped: Bool {
        switch self {
        case .instance: true
        case .job, .task, .call, .member, .gang, .gangTask, .array, .schedule, .workflow, .service, .function,
            .stepTemplate, .serviceVersion, .stack:
            false
        }
    }

    /// Whether the parent starts a replacement if this job can neither migrate nor be restored.
    package var isReplacedByParent: Bool {
        switch self {
        case .instance: true
        case .job, .task, .call, .member, .gang, .gangTask, .array, .schedule, .workflow, .service, .function,
            .stepTemplate, .serviceVersion, .stack:
            false
        }
    }

    /// Whether it is reached under its parent's name in the cluster network, and only while it is ready.
    package var sharesParentsName: Bool {
        switch self {
        case .instance: true
        case .job, .task, .call, .member, .gang, .gangTask, .array, .schedule, .workflow, .service, .function,
            .stepTemplate, .serviceVersion, .stack:
            false
        }
    }

    /// Whether its output is a result for a caller, which is stored before the job counts as completed.
    package var returnsResult: Bool {
        switch self {
        case .call: true
        case .job, .task, .instance, .member, .gang, .gangTask, .array, .schedule, .workflow, .service, .function,
            .stepTemplate, .serviceVersion, .stack:
            false
        }
    }
}

// MARK: Scheduling

extension JobRole {
    /// Whether admission control judges its deadline separately; an array is admitted for all of its tasks.
    package var hasOwnAdmission: Bool {
        switch self {
        case .task, .gangTask: false
        case .job, .call, .instance, .member, .gang, .array, .schedule, .workflow, .service, .function, .stepTemplate,
            .serviceVersion, .stack:
            true
        }
    }

    /// Whether it is guaranteed CPU without having a deadline.
    package var hasCPUGuarantee: Bool {
        switch self {
        case .instance: true
        case .job, .task, .call, .member, .gang, .gangTask, .array, .schedule, .workflow, .service, .function,
            .stepTemplate, .serviceVersion, .stack:
            false
        }
    }

    /// Whether the job is spread over autoscaled machines, so that one machine failure affects few of its siblings.
    package var spreadsOverMachines: Bool {
        switch self {
        case .instance: true
        case .job, .task, .call, .member, .gang, .gangTask, .array, .schedule, .workflow, .service, .function,
            .stepTemplate, .serviceVersion, .stack:
            false
        }
    }

    /// Whether each of its children was submitted with a specification of its own.
    package var hasDistinctChildren: Bool {
        switch self {
        case .workflow: true
        case .job, .task, .call, .instance, .member, .gang, .gangTask, .array, .schedule, .service, .function,
            .stepTemplate, .serviceVersion, .stack:
            false
        }
    }

    /// Whether it feeds many similar children into the queue, which share an estimate of their run time.
    package var queuesChildren: Bool {
        switch self {
        case .array, .function: true
        case .job, .task, .call, .instance, .member, .gang, .gangTask, .schedule, .workflow, .service, .stepTemplate,
            .serviceVersion, .stack:
            false
        }
    }

    /// Whether new jobs are made from its specification at any time, until it is removed.
    package var startsJobsRepeatedly: Bool {
        switch self {
        case .schedule, .function, .stepTemplate: true
        case .job, .task, .call, .instance, .member, .gang, .gangTask, .array, .workflow, .service, .serviceVersion,
            .stack:
            false
        }
    }

    /// Whether the record is pinned to versions of its datasets.
    ///
    /// If not, each of its children chooses its own versions.
    package var pinsDatasets: Bool {
        switch self {
        case .schedule, .workflow, .service, .stack, .function, .stepTemplate: false
        case .job, .task, .call, .instance, .member, .gang, .gangTask, .array, .serviceVersion: true
        }
    }
}

// MARK: What users see

extension JobRole {
    /// Whether lists and counts show it separately; users see a gang as one job.
    package var countsAsJob: Bool {
        switch self {
        case .member: false
        case .job, .task, .call, .instance, .gang, .gangTask, .array, .schedule, .workflow, .service, .function,
            .stepTemplate, .serviceVersion, .stack:
            true
        }
    }

    /// Whether a list of jobs may contain it; `service history` lists the versions of a service.
    package var isListed: Bool {
        switch self {
        case .serviceVersion, .stack: false
        case .job, .task, .call, .instance, .member, .gang, .gangTask, .array, .schedule, .workflow, .service,
            .function, .stepTemplate:
            true
        }
    }

    /// Whether the parent records and reports this job's outcome, because it may have very many such children.
    package var isSummarizedByParent: Bool {
        switch self {
        case .task, .gangTask: true
        case .job, .call, .instance, .member, .gang, .array, .schedule, .workflow, .service, .function, .stepTemplate,
            .serviceVersion, .stack:
            false
        }
    }

    /// Whether it is indexed by its own job number, and not found through its parent.
    package var isIndexedByNumber: Bool {
        switch self {
        case .task, .gangTask, .member: false
        case .job, .call, .instance, .gang, .array, .schedule, .workflow, .service, .function, .stepTemplate,
            .serviceVersion, .stack:
            true
        }
    }

    /// Whether archived children are looked up through this record, rather than by number; see ``isIndexedByNumber``.
    package var indexesChildren: Bool {
        switch self {
        case .array, .gang, .gangTask: true
        case .job, .task, .call, .instance, .member, .schedule, .workflow, .service, .function, .stepTemplate,
            .serviceVersion, .stack:
            false
        }
    }

    /// Whether a listing of the queue has an entry for it; an array stands for all of its waiting tasks.
    package var hasQueueEntry: Bool {
        switch self {
        case .job, .call, .instance, .member, .gang, .array: true
        case .task, .gangTask, .schedule, .workflow, .service, .function, .stepTemplate, .serviceVersion, .stack: false
        }
    }

    /// Whether users see it as running even while it has no children.
    package var isAlwaysActive: Bool {
        switch self {
        case .service, .function: true
        case .job, .task, .call, .instance, .member, .gang, .gangTask, .array, .schedule, .workflow, .stepTemplate,
            .serviceVersion, .stack:
            false
        }
    }

    /// Whether the job's end sends the notifications in its `notify` key; if not, its parent or children send them.
    package var notifiesOfEnd: Bool {
        switch self {
        case .task, .gangTask, .schedule, .function, .stepTemplate, .serviceVersion, .stack: false
        case .job, .call, .instance, .member, .gang, .array, .workflow, .service: true
        }
    }

    /// The name of the role in messages.
    package var noun: String {
        switch self {
        case .job, .gang, .stepTemplate: "job"
        case .task, .gangTask: "task"
        case .call: "call"
        case .instance: "instance"
        case .member: "member"
        case .array: "array"
        case .schedule: "schedule"
        case .workflow: "workflow"
        case .service: "service"
        case .function: "function"
        case .serviceVersion: "version"
        case .stack: "stack"
        }
    }
}

// MARK: The role of a record

extension JobRecord {
    /// The record's role, computed in constant time.
    package var role: JobRole {
        // Parents, templates and members also have `gang` settings, so `flow` is checked first.
        switch flow?.role ?? .job {
        case .job where specification.gang != nil: .gang
        case .task where specification.gang != nil: .gangTask
        case .stepTemplate where specification.service != nil: .serviceVersion
        case let role: role
        }
    }
}

extension Flow {
    /// The role as far as it is known without the specification.
    fileprivate var role: JobRole {
        if member != nil { return .member }
        if instance != nil { return .instance }
        if call != nil { return .call }
        if isTemplate { return .stepTemplate }
        if service != nil { return .service }
        if function != nil { return .function }
        if stack != nil { return .stack }
        if tasks != nil { return .array }
        if schedule != nil { return .schedule }
        if steps != nil { return .workflow }
        // Only the task index variable distinguishes a task from a run of a schedule. `task(at:)` appends that variable
        // last.
        return variables?.last?.name == JobRecord.indexVariable ? .task : .job
    }
}

extension JobRecord {
    /// The command whose `remove` ends this record; nil if `job cancel` does.
    package var removalCommandGroup: String? {
        switch role {
        case .service, .stack: specification.isWorkspace ? "workspace" : "service"
        case .function: "function"
        default: nil
        }
    }
}
