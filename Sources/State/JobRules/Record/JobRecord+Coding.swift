import AccessRules
package import JobModel
import UserRules

// A record is stored as one object, which has the keys of its parts too.
extension JobRecord: Codable {
    private enum CodingKeys: String, CodingKey {
        case specification, id, number, sealedEnvironment, submitter, submitted, idempotencyKey, admission, account
        case token, flow, state, stateSince, message, reportedWait, node, assignment, incarnation, firstStarted
        case incarnationStarted, ended, lastExit, request, address, mirror, datasets
    }

    package init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: CodingKeys.self)
        try self.init(from: decoder, specification: container.decode(JobSpecification.self, forKey: .specification))
    }

    /// Decodes a record whose specification is stored elsewhere.
    package init(from decoder: any Decoder, specification: JobSpecification) throws {
        let container = try decoder.container(keyedBy: CodingKeys.self)
        self.specification = specification
        id = try container.decode(JobID.self, forKey: .id)
        submitter = try container.decode(UserID.self, forKey: .submitter)
        submitted = try container.decode(Timestamp.self, forKey: .submitted)
        stateSince = try container.decode(Timestamp.self, forKey: .stateSince)
        number = try container.decodeIfPresent(Int.self, forKey: .number)
        sealedEnvironment = try container.decodeIfPresent(SealedEnvironment.self, forKey: .sealedEnvironment)
        idempotencyKey = try container.decodeIfPresent(String.self, forKey: .idempotencyKey)
        admission = try container.decodeIfPresent(AdmissionSummary.self, forKey: .admission)
        account = try container.decodeIfPresent(UnixUser.self, forKey: .account)
        token = try container.decodeIfPresent(UserKey.self, forKey: .token)
        flow = try container.decodeIfPresent(Flow.self, forKey: .flow)
        if flow?.service != nil || flow?.function != nil {
            flow?.attachments = try JobAttachments(from: container.superDecoder(forKey: .flow))
        }
        state = try container.decode(JobState.self, forKey: .state)
        message = try container.decode(String.self, forKey: .message)
        reportedWait = try container.decodeIfPresent(Reason.self, forKey: .reportedWait)
        node = try container.decodeIfPresent(NodeID.self, forKey: .node)
        assignment = try container.decodeIfPresent(JobAssignment.self, forKey: .assignment)
        incarnation = try container.decode(Incarnation.self, forKey: .incarnation)
        firstStarted = try container.decodeIfPresent(Timestamp.self, forKey: .firstStarted)
        incarnationStarted = try container.decodeIfPresent(Timestamp.self, forKey: .incarnationStarted)
        ended = try container.decodeIfPresent(Timestamp.self, forKey: .ended)
        lastExit = try container.decodeIfPresent(ContainerExit.self, forKey: .lastExit)
        request = try container.decodeIfPresent(PendingRequest.self, forKey: .request)
        address = try container.decodeIfPresent(IPv4Prefix.self, forKey: .address)
        mirror = try container.decodeIfPresent(MirrorStatus.self, forKey: .mirror)
        datasets = try container.decodeIfPresent(JobDatasets.self, forKey: .datasets)
        progress = try JobProgress(from: decoder)
        resources = try JobResources(from: decoder)
        attempts = try JobAttempts(from: decoder)
        blockers = try JobBlockers(from: decoder)
        accounting = try JobAccounting(from: decoder)
        checkpoints = try JobCheckpoints(from: decoder)
        migrations = try JobMigrations(from: decoder)
        result = try JobResultStatus(from: decoder)
        notifications = try JobNotifications(from: decoder)
    }

    package func encode(to encoder: any Encoder) throws {
        var container = encoder.container(keyedBy: CodingKeys.self)
        try container.encode(specification, forKey: .specification)
        try encodeWithoutSpecification(to: encoder)
    }

    /// Encodes a record whose specification is stored elsewhere.
    package func encodeWithoutSpecification(to encoder: any Encoder) throws {
        var container = encoder.container(keyedBy: CodingKeys.self)
        try container.encode(id, forKey: .id)
        try container.encodeIfPresent(number, forKey: .number)
        try container.encodeIfPresent(sealedEnvironment, forKey: .sealedEnvironment)
        try container.encode(submitter, forKey: .submitter)
        try container.encode(submitted, forKey: .submitted)
        try container.encodeIfPresent(idempotencyKey, forKey: .idempotencyKey)
        try container.encodeIfPresent(admission, forKey: .admission)
        try container.encodeIfPresent(account, forKey: .account)
        try container.encodeIfPresent(token, forKey: .token)
        if let flow, !flow.attachments.all.isEmpty {
            let flowEncoder = container.superEncoder(forKey: .flow)
            try flow.encode(to: flowEncoder)
            try flow.attachments.encode(to: flowEncoder)
        } else {
            try container.encodeIfPresent(flow, forKey: .flow)
        }
        try container.encode(state, forKey: .state)
        try container.encode(stateSince, forKey: .stateSince)
        try container.encode(message, forKey: .message)
        try container.encodeIfPresent(reportedWait, forKey: .reportedWait)
        try container.encodeIfPresent(node, forKey: .node)
        try container.encodeIfPresent(assignment, forKey: .assignment)
        try container.encode(incarnation, forKey: .incarnation)
        try container.encodeIfPresent(firstStarted, forKey: .firstStarted)
        try container.encodeIfPresent(incarnationStarted, forKey: .incarnationStarted)
        try container.encodeIfPresent(ended, forKey: .ended)
        try container.encodeIfPresent(lastExit, forKey: .lastExit)
        try container.encodeIfPresent(request, forKey: .request)
        try container.encodeIfPresent(address, forKey: .address)
        try container.encodeIfPresent(mirror, forKey: .mirror)
        try container.encodeIfPresent(datasets, forKey: .datasets)
        try progress.encode(to: encoder)
        try resources.encode(to: encoder)
        try attempts.encode(to: encoder)
        try blockers.encode(to: encoder)
        try accounting.encode(to: encoder)
        try checkpoints.encode(to: encoder)
        try migrations.encode(to: encoder)
        try result.encode(to: encoder)
        try notifications.encode(to: encoder)
    }
}
