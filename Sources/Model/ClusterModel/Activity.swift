/// What an audit entry is about, in a form that programs can count: an action, its object and its account.
package struct Activity: Sendable, Codable, Equatable {
    /// Something that a user did, or that happened to a user's work.
    ///
    /// The raw values are stored, and are the words of course files and of `godwit audit search --kind`.
    package enum Action: String, Sendable, Codable, CaseIterable {
        case jobSubmit = "job.submit"
        case jobRestart = "job.restart"
        case jobTrigger = "job.trigger"
        case jobAccept = "job.accept"
        case jobCancel = "job.cancel"
        case jobHold = "job.hold"
        case jobRelease = "job.release"
        case jobPause = "job.pause"
        case jobResume = "job.resume"
        case jobUpdate = "job.update"
        case jobResize = "job.resize"
        case jobCheckpoint = "job.checkpoint"
        case jobRestore = "job.restore"
        case jobMigrate = "job.migrate"
        case jobExec = "job.exec"
        case jobForward = "job.forward"
        case serviceApply = "service.apply"
        case serviceScale = "service.scale"
        case serviceRestart = "service.restart"
        case serviceRollback = "service.rollback"
        case servicePromote = "service.promote"
        case serviceRemove = "service.remove"
        case functionApply = "function.apply"
        case functionCall = "function.call"
        case functionRemove = "function.remove"
        case workspaceOpen = "workspace.open"
        case workspaceStop = "workspace.stop"
        case workspaceRemove = "workspace.remove"
        case secretSet = "secret.set"
        case secretRemove = "secret.remove"
        case volumeCreate = "volume.create"
        case volumeResize = "volume.resize"
        case volumeRemove = "volume.remove"
        case datasetAdd = "dataset.add"
        case datasetDownload = "dataset.download"
        case datasetGrant = "dataset.grant"
        case datasetRevoke = "dataset.revoke"
        case datasetRemove = "dataset.remove"
        case accountSet = "account.set"
        case accountRemove = "account.remove"
        case courseSet = "course.set"
        case courseRemove = "course.remove"

        // These are recorded only in the accounts of courses.
        case jobLogs = "job.logs"
        case jobComplete = "job.complete"
        case jobFail = "job.fail"
        case deadlineMeet = "deadline.meet"
        /// The container of a workspace has ended, after running since ``Activity/since``.
        case workspaceSession = "workspace.session"
    }

    package var action: Action
    /// The name of the job, service, secret or other object, without the index of a task, run or instance.
    package var object: String
    /// The name of the object's account; nil for objects that belong to no account, such as secrets and volumes.
    package var account: String?
    /// When an activity began that has lasted until its entry.
    package var since: Timestamp?

    package init(_ action: Action, _ object: String, account: String? = nil) {
        self.action = action
        self.object = object
        self.account = account
    }
}

/// How often a user has done an action to objects of one name.
package struct ActivityTally: Sendable, Equatable {
    package var action: Activity.Action
    /// The objects' name; empty for all names that the query did not ask for.
    package var object: String
    /// The number of audit entries.
    package var count: Int

    package init(_ action: Activity.Action, _ object: String, count: Int) {
        self.action = action
        self.object = object
        self.count = count
    }
}
