package import JobModel

// The typed form of audit entries.
extension ClusterState {
    /// The account that a record's work is charged to; nil for a workflow or stack with parts in several accounts.
    package func account(of record: JobRecord) -> AccountID? {
        let parts: [JobID]? =
            record.flow?.templates ?? record.flow?.steps?.map(\.job)
            ?? record.stack.map { ($0.parts + $0.leaving).map(\.job) }
        guard let parts else { return record.shareAccount }
        let accounts = Set(parts.lazy.compactMap { job($0)?.shareAccount })
        return accounts.count == 1 ? accounts.first : nil
    }

    /// An action on a job, service, function or workspace; nil until all nodes store activities.
    package func activity(_ action: Activity.Action?, on record: JobRecord) -> Activity? {
        guard let action, has(.activities) else { return nil }
        // Without an account, a workflow of several accounts would count in every course.
        return Activity(action, record.activityName, account: (account(of: record) ?? record.shareAccount).rawValue)
    }

    /// The activity of a user's command whose audit entry is about this record.
    func activity(of command: Command, _ request: UserRequest, on record: JobRecord) -> Activity? {
        let action = command.action(on: record)
        // A restart submits the job anew, so only the request can tell them apart.
        return activity(action == .jobSubmit ? request.action ?? action : action, on: record)
    }

    /// Writes the ends of jobs and sessions to the audit log, if they are in an account with teachers.
    mutating func recordTaughtActivities(of acceptance: inout Acceptance) {
        guard !acceptance.activities.isEmpty else { return }
        defer { acceptance.activities = [] }
        for ended in acceptance.activities {
            guard let record = job(ended.job), !record.isGPUServer, let owner = account(of: record),
                shares.account(owner)?.teachers != nil, var activity = activity(ended.action, on: record)
            else { continue }
            activity.since = ended.since
            auditLog.add(
                Self.message(of: activity),
                reason: Reason(.courseActivity),
                by: record.submitter,
                at: ended.time,
                in: .job(id: record.id, name: record.specification.name, node: ended.node),
                as: activity
            )
        }
    }

    private static func message(of activity: Activity) -> String {
        if let since = activity.since { return "Used workspace '\(activity.object)' since \(since.secondsText)." }
        let outcome =
            switch activity.action {
            case .jobFail: "failed"
            case .deadlineMeet: "met its deadline"
            default: "completed"
            }
        return "Job '\(activity.object)' \(outcome)."
    }
}

extension Command {
    fileprivate func action(on record: JobRecord) -> Activity.Action? {
        switch self {
        case .job(.submit), .flow(.submitTogether): .jobSubmit
        case .flow(.restartTasks), .checkpoint(.continueJob): .jobRestart
        case .flow(.trigger): .jobTrigger
        case .doubt(.acceptDoubts): .jobAccept
        case .flow(.cancelRange): .jobCancel
        case .job(.requestCancel): Self.cancellation(of: record)
        case .checkpoint(.requestCheckpoint): .jobCheckpoint
        case .checkpoint(.requestRestore), .checkpoint(.requestRequeue): .jobRestore
        case .migration(.beginMigration): .jobMigrate
        case .steer(.steer(let control, _)): Activity.Action(rawValue: "job.\(control.verb.rawValue)")
        case .steer(.changeObjective): .jobUpdate
        case .service(.applyService): record.specification.isWorkspace ? .workspaceOpen : .serviceApply
        case .service(.applyStack): .serviceApply
        case .service(.setWorkspaceAwake(_, let isAwake, _, _)): isAwake ? .workspaceOpen : .workspaceStop
        case .service(.setServiceBounds), .service(.changeStack(_, .scale, _, _)): .serviceScale
        case .service(.restartService), .service(.changeStack(_, .restart, _, _)): .serviceRestart
        case .service(.rollBackService), .service(.changeStack(_, .rollBack, _, _)): .serviceRollback
        case .service(.promoteService), .service(.changeStack(_, .promote, _, _)): .servicePromote
        case .function(.applyFunction): .functionApply
        case .function(.callFunction): .functionCall
        default: nil
        }
    }

    private static func cancellation(of record: JobRecord) -> Activity.Action {
        switch record.role {
        case .service: record.specification.isWorkspace ? .workspaceRemove : .serviceRemove
        case .stack: .serviceRemove
        case .function: .functionRemove
        default: .jobCancel
        }
    }

    /// The activity of a user's command that is not about a job.
    var activity: Activity? {
        switch self {
        case .secret(.setSecret(let secret)): Activity(.secretSet, secret.name)
        case .secret(.removeSecret(let name, _, _, _)): Activity(.secretRemove, name)
        case .volume(.createVolume(let change, _)): Activity(.volumeCreate, change.id.name)
        case .volume(.resizeVolume(let change)): Activity(.volumeResize, change.id.name)
        case .volume(.removeVolume(let id, _, _)): Activity(.volumeRemove, id.name)
        case .dataset(.createDataset(let dataset, _)): Activity(.datasetAdd, dataset.name)
        case .dataset(.addDatasetVersion(_, let name, _, _)): Activity(.datasetAdd, name)
        case .dataset(.readDataset(let version, _, _)): Activity(.datasetDownload, version.name)
        case .dataset(.manageDataset(.grant, let name, _, _, _)): Activity(.datasetGrant, name)
        case .dataset(.manageDataset(.revoke, let name, _, _, _)): Activity(.datasetRevoke, name)
        case .dataset(.manageDataset(.remove, let name, _, _, _)): Activity(.datasetRemove, name)
        case .share(.setAccountShare(let account, _, _)): Activity(.accountSet, account.name)
        case .share(.removeAccountShare(let name, _, _)): Activity(.accountRemove, name)
        case .feature(let command): command.base.activity
        default: nil
        }
    }
}

extension Activity {
    /// An action on an account.
    package init(_ action: Action, _ account: AccountID) {
        self.init(action, account.rawValue, account: account.rawValue)
    }

    /// A personal dataset is named without its owner, so that one step fits all students.
    fileprivate init(_ action: Action, _ dataset: DatasetID) {
        self.init(action, dataset.rawValue.split(separator: "~").last.map(String.init) ?? "")
    }
}

extension JobRecord {
    /// The name under which its user knows the work that this record is, or is a part of.
    package var activityName: String {
        specification.service?.workspace?.name ?? stack?.name ?? String(specification.name.prefix { $0 != "[" })
    }
}

extension Reason.Code {
    /// A job or the session of a workspace has ended in the account of a course.
    static let courseActivity = Self(rawValue: "courseActivity")
}
