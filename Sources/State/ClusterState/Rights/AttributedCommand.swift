package import JobModel

/// A command with the user or node that it comes from; the leader writes it after authenticating the caller.
package indirect enum AttributedCommand: SubsystemCommand {
    /// A user's request; it is applied once per signature, and recorded in the audit log.
    case ofUser(act: UserRequest, command: Command)
    /// A user's request that the leader delegates to a node: a resize, or the node's own departure.
    case handedOn(act: UserRequest, subject: AuditSubject, what: String)
    /// A report of a non-voting node; it applies only to the jobs that the state assigns to that node.
    case ofNode(node: NodeID, command: Command)

    /// The stored names of the commands.
    package enum CodingKeys: String, CodingKey, CaseIterable {
        case ofUser, handedOn, ofNode
    }

    package var requiredVersion: Int { StateFeature.attributedCommands.version }

    package var time: Timestamp? {
        switch self {
        case .ofUser(let userRequest, _), .handedOn(let userRequest, _, _): userRequest.time
        case .ofNode(_, let command): command.time
        }
    }
}

extension ClusterState {
    mutating func accept(_ command: AttributedCommand) throws(Refusal) -> Acceptance {
        switch command {
        case .ofUser(let userRequest, let command): return try accept(command, of: userRequest)
        case .ofNode(let node, let command): return try execute(narrowed(command, to: node))
        case .handedOn(let userRequest, let subject, let what):
            try requireNotReplayed(userRequest)
            replayCache.markUsed(userRequest)
            var typed: Activity?
            if case .job(let id, _, _) = subject, let record = job(id) {
                typed = activity(userRequest.action, on: record)
            }
            auditLog.add(what, reason: requestReason(nil), of: userRequest, on: subject, as: typed)
            return Acceptance()
        }
    }

    /// Refuses a signed request that was already applied.
    package func requireNotReplayed(_ userRequest: UserRequest) throws(Refusal) {
        try replayCache.requireRecent(userRequest)
        guard replayCache.contains(userRequest) else { return }
        throw Refusal(
            .conflict,
            "This request of \(userRequest.user) was carried out before, and a signature can be used only once. `godwit cluster events "
                + "--user \(userRequest.user)` shows when; send a new request to repeat it."
        )
    }

    private mutating func accept(_ command: Command, of userRequest: UserRequest) throws(Refusal) -> Acceptance {
        // An agent retries with the next leader after a failover. The retry succeeds without a second effect.
        if replayCache.contains(userRequest) {
            var acceptance = Acceptance()
            if case .job(.submit(let submission)) = command, let key = submission.idempotencyKey {
                acceptance.submitted = job(submittedBy: submission.submitter, withKey: key)
            }
            return acceptance
        }
        try replayCache.requireRecent(userRequest)
        let before = auditLog.last
        let acceptance = try execute(command)
        replayCache.markUsed(userRequest)
        switch command.auditAction {
        case .onJob(let id, let what):
            guard acceptance.changed.contains(id), let record = job(id) else { break }
            addEntry("\(what) job", record, for: command, of: userRequest)
        case .onJobs(let ids, let what):
            for record in Set(ids).intersection(acceptance.changed).sorted().compactMap(job) {
                addEntry("\(what) job", record, for: command, of: userRequest)
            }
        case .onParent(let id, let what):
            guard let record = (id ?? acceptance.submitted).flatMap(job) else { break }
            addEntry("\(what) \(record.role.noun)", record, for: command, of: userRequest)
        case .onNode(let node): auditLog.attribute(after: before, to: userRequest, on: .node(name: node))
        case .onCluster, nil:
            auditLog.attribute(after: before, to: userRequest, on: nil, as: has(.activities) ? command.activity : nil)
        }
        return acceptance
    }

    /// Records a request about a job; `what` is the start of a message that ends with the job's name.
    private mutating func addEntry(_ what: String, _ record: JobRecord, for command: Command, of request: UserRequest) {
        auditLog.add(
            "\(what) '\(record.specification.name)'.",
            reason: requestReason(command),
            of: request,
            on: AuditSubject(record),
            as: activity(of: command, request, on: record)
        )
    }

    /// The reason of a request's audit entry, which names the destination of a migration.
    private func requestReason(_ command: Command?) -> Reason? {
        guard has(.storedReasons) else { return nil }
        let code = command?.auditCode ?? .request
        guard case .migration(.beginMigration(let order))? = command else { return Reason(code) }
        return Reason(code, node: order.to)
    }

    private mutating func execute(_ command: Command) throws(Refusal) -> Acceptance {
        switch apply(command) {
        case .accepted(let acceptance): return acceptance
        case .refused(let refusal): throw refusal
        }
    }
}

extension AuditSubject {
    /// The subject for a job, with its current name and node.
    package init(_ job: JobRecord) { self = .job(id: job.id, name: job.specification.name, node: job.node) }
}
