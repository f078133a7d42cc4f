import JobModel

// Which commands are users' requests, and how the audit log describes them.
extension Command {
    /// How a request appears in the audit log; commands on nodes or the cluster write their own messages when applied.
    enum AuditAction {
        /// The text is the start of a message that ends with the job's name, such as "Cancelled".
        case onJob(JobID, String)
        case onJobs([JobID], String)
        /// A service or function; nil means the one that the command created or changed.
        case onParent(JobID?, String)
        case onNode(NodeID)
        case onCluster
    }

    /// Whether users request this command; all others are decisions or reports of agents.
    package var isUserRequest: Bool { auditAction != nil }

    var auditAction: AuditAction? {
        switch self {
        case .job(.submit(let submission)): .onJob(submission.id, "Submitted")
        case .flow(.submitTogether(let first, _)): .onJob(first.id, "Submitted")
        case .flow(.restartTasks(let job, _, _, _, _, _)): .onJob(job, "Restarted tasks of")
        case .flow(.cancelRange(let job, _, _, _, _)): .onJob(job, "Cancelled a part of")
        case .flow(.trigger(let job, _, _)): .onJob(job, "Started a run of")
        case .flow(.leaseTasks), .flow(.reportTasks), .flow(.returnTasks), .flow(.releaseAddress): nil
        case .flow(.raiseVersion), .flow(.raiseToVersion11), .flow(.expire): nil
        case .flow(.processDueRun), .flow(.finishNotification), .flow(.keepOutput): nil
        case .flow(.warnOfOutput), .flow(.keepFiles), .flow(.mirror): nil
        case .job(.requestCancel(let job, _, _, _)): .onJob(job, "Cancelled")
        case .checkpoint(.requestCheckpoint(let job, let stops, _, _)):
            .onJob(job, stops ? "Asked to checkpoint and stop" : "Asked to checkpoint")
        case .checkpoint(.requestRestore(let job, _, _, _)): .onJob(job, "Asked to restore")
        case .checkpoint(.requestRequeue(let job, _, _)): .onJob(job, "Asked to requeue")
        case .checkpoint(.importCheckpoint(let imported)): .onJob(imported.job, "Imported a checkpoint of")
        case .checkpoint(.continueJob(let request)): .onJob(request.job, "Continued")
        case .checkpoint(.adoptCheckpoints(let adoption)): .onJob(adoption.job, "Adopted checkpoints of")
        case .checkpoint(.removeCheckpoint(let removal)):
            .onJob(removal.job, "Removed checkpoint \(removal.generation) of")
        case .migration(.beginMigration(let order)): .onJob(order.job, "Asked node \(order.to) to take over")
        case .steer(.steer(let control, let jobs)): .onJobs(jobs, control.verb.pastParticiple)
        case .steer(.changeObjective(let update)): .onJob(update.job, "Updated the objective of")
        case .doubt(.acceptDoubts(let request)): .onJob(request.job, "Accepted the result of")
        case .steer, .doubt: nil
        case .trash(.restoreFromTrash), .trash(.emptyTrash): .onCluster
        case .trash: nil
        case .service(let command): command.auditAction
        case .function(.sendCall), .function(.explainFailure): nil
        case .function(.applyFunction): .onParent(nil, "Applied")
        case .function(.callFunction(let function, _)): .onParent(function, "Called")
        case .function(.retryOrDiscardCalls(let function, _, let retries, _, _)):
            .onParent(function, "\(retries ? "Retried" : "Discarded") failed calls of")
        case .function(.addCall), .function(.setBacklog): nil
        case .feature(let command): command.base.sender == .user ? .onCluster : nil
        case .share(.labelNode(let node, _, _, _)): .onNode(node)
        case .share: .onCluster
        case .machine(.setClass), .machine(.removeClass), .machine(.scale), .machine(.holdMachines): .onCluster
        case .machine: nil
        case .site(.setSite): .onCluster
        case .site, .network(.reportNetwork): nil
        case .networkPolicy(.reportVPNEndpoint), .networkPolicy(.expireVPNClients): nil
        case .network, .networkPolicy: .onCluster
        case .node(.cordon(let node, _, _)), .node(.drain(let node, _, _, _)), .node(.undrain(let node, _, _)):
            .onNode(node)
        case .node(.nodeLeft(let departure)): .onNode(departure.node)
        case .user(let command): command.isUserRequest ? .onCluster : nil
        case .dataset(let command): command.isUserRequest ? .onCluster : nil
        case .volume: senderRequirement == nil ? .onCluster : nil
        case .secret(.resealSecret), .invitation(.redeemInvitation): nil
        case .secret(.setACMEAccount), .secret(.setCertificateOrder), .secret(.removeCertificateOrder): nil
        case .trust, .access, .secret, .invitation: .onCluster
        case .job, .checkpoint, .copy, .migration, .node, .sealing, .attributed, .gang, .memory: nil
        }
    }
}

extension ServiceCommand {
    fileprivate var auditAction: Command.AuditAction? {
        switch self {
        case .applyService, .applyStack: .onParent(nil, "Applied a version of")
        case .changeStack(let stack, .scale, _, _): .onParent(stack, "Scaled")
        case .changeStack(let stack, .restart, _, _): .onParent(stack, "Restarted")
        case .changeStack(let stack, .rollBack, _, _): .onParent(stack, "Rolled back")
        case .changeStack(let stack, .promote, _, _): .onParent(stack, "Promoted the canaries of")
        case .restartService(let service, nil, _, _): .onParent(service, "Restarted")
        case .rollBackService(let service, _, _, _): .onParent(service, "Rolled back")
        case .promoteService(let service, let version, .some, _): .onParent(service, "Promoted version \(version) of")
        case .setWorkspaceAwake(let service, let isAwake, _, _): .onParent(service, isAwake ? "Woke" : "Stopped")
        case .setServiceBounds(let service, _, _, _): .onParent(service, "Scaled")
        case .restartService, .promoteService, .scaleService, .addInstance, .retireInstance, .stopInstance,
            .wakeInstance, .finishUpdate, .failUpdate, .reportHealth:
            nil
        }
    }
}
