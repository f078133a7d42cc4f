package import Certificates
package import ClusterState
import ControlMessages
import JobFile
package import JobModel
import Methods
import Peers
import Replication
package import ServicePlanning
import SwiftProtobuf
import TLS
import Transport

/// The dependencies of the service handlers on other subsystems.
package struct ServiceHandlerDependencies: Sendable {
    /// Finds the commit that a git source names, with the rights of a build job.
    package typealias BranchLister = @Sendable (GitSource, JobRecord) async throws -> String

    /// Lists the branches that services and functions follow.
    package var listBranch: BranchLister = { _, _ in throw RPCFailure(.conflict, "this agent lists no branches") }
    /// The request load that the nodes have reported; nil unless this agent is the leader.
    package var load: @Sendable () async -> ServiceLoad? = { nil }
    /// Says why routes with `tls: acme` have no certificate.
    package var acmePlan: @Sendable () -> ACMEPlan = { ACMEPlan() }
    /// Resets the idle timer of a service.
    package var recordActivity: @Sendable (JobID) async -> Void = { _ in }
    /// Pins a registry image to its current digest, using the credentials of the service's owner.
    package var pinImage: @Sendable (String, JobSpecification, UserID) async throws -> String = { reference, _, _ in
        reference
    }

    /// Creates defaults that report no load and leave images unpinned.
    package init() {}
}

/// Answers `godwit service`.
///
/// A service file passes the same admission checks as a job file.
struct ServiceHandler: Sendable {
    let submitHandler: SubmitHandler
    let dependencies: ServiceHandlerDependencies
    let deliveries: DeliveryService
    private var replica: Replica { submitHandler.replica }

    var routes: [Route] {
        [
            Route(.serviceApply) { try await apply($0, $1, isPlan: false) },
            Route(.servicePlan) { try await apply($0, $1, isPlan: true) },
            Route(.serviceList, list), Route(.serviceShow, show), Route(.serviceChange, change),
            Route(.serviceNotify, notify),
        ] + WorkspaceHandler(services: self).routes
    }

    // MARK: Applying

    func apply(_ request: WireServiceApplyRequest, _ call: RPCCall, isPlan: Bool) async throws -> WireServiceApplyReply
    {
        let parsedFile = try DocumentReader().service(request.document)
        return try await retryingIfStale {
            try await apply(parsedFile, call, isPlan: isPlan, allowsInfeasible: request.allowInfeasible)
        }
    }

    func apply(
        _ parsedFile: JobSpecification,
        _ call: RPCCall,
        isPlan: Bool,
        allowsInfeasible: Bool
    ) async throws -> WireServiceApplyReply {
        var state = await replica.state
        guard state.network.settings != nil else {
            throw RPCFailure(
                .conflict,
                "services need the cluster network; an administrator switches it on with `godwit network enable`"
            )
        }
        let existing = state.conflictingJob(named: parsedFile.name, for: call.user).flatMap { state.service($0.id) }
        // Instances use the owner's secrets and uploads, so not even an administrator may apply in the owner's place.
        let owner = existing?.record.submitter ?? call.user
        guard owner == call.user else {
            throw RPCFailure(
                .forbidden,
                "service '\(parsedFile.name)' belongs to \(owner), and only its owner can apply a file; an administrator "
                    + "can scale, roll back or remove it"
            )
        }
        let projectWarning = try existing.flatMap { try Self.checkProject(of: parsedFile, replacing: $0) }
        try requireAllowedRoutes(parsedFile.service?.routes ?? [], of: owner, call, state)
        var (specification, account) = try await submitHandler.checks.admit(
            state.withDeliveredImage(parsedFile, replacing: existing?.record),
            isPlan ? .plan : .submission,
            call
        )
        var reply = WireServiceApplyReply()
        reply.warnings = try await certificateChecks(in: state).admit(specification.service, of: owner)
        reply.warnings += try await deliveries.builds.check(
            specification,
            replacing: existing?.record,
            of: owner,
            allowsInfeasible: allowsInfeasible
        )
        if let projectWarning { reply.warnings.append(projectWarning) }
        do { specification = try await withPinnedImage(specification, owner: owner) } catch {
            guard allowsInfeasible else { throw error }
            reply.warnings.append("the image is not pinned by its digest: \(error)")
        }
        reply.warnings += await warnings(about: specification, state)
        if let existing, !existing.isRemoving,
            let template = state.template(of: existing, version: state.appliedVersion(of: existing))
        {
            reply.changedKeys = try await changedKeys(from: template, of: existing, to: specification, account: account)
            guard !reply.changedKeys.isEmpty else { return await describe(existing, "unchanged", in: reply, state) }
        }
        var submission = submitHandler.submitter.submission(of: specification, by: owner)
        submission.account = account
        do {
            if existing == nil { submission = try await submitHandler.submitter.resolved(submission, after: []) }
        } catch let refusal as Refusal
            where isPlan && refusal.code == .notFound
        {
            // The missing dependency may be created by an earlier part of the same file.
            reply.warnings.append(refusal.message)
            submission.specification.after = nil
        }
        // Check feasibility without the network: if it was just enabled, nodes may not have addresses yet.
        var trial = submission
        trial.specification.network = nil
        if !allowsInfeasible, let (cause, message) = await submitHandler.infeasibility(of: [trial], checksPaths: true) {
            throw RPCFailure.infeasible(nil, cause: Reason(cause), message)
        }
        submission = try await submitHandler.secrets.encrypted(submission)
        let command = Command.service(.applyService(submission, replacing: existing?.status.target ?? 0))
        if isPlan {
            try await replica.requireFitsInEntry(for: command)
            if let refusal = state.apply(command).refusal { throw refusal }
        } else {
            _ = try await replica.commit(command)
            state = await replica.state
        }
        let service = try Self.service(parsedFile.name, in: state)
        reply.warnings += service.updateWarnings(in: state, now: submitHandler.now())
        return await describe(service, existing == nil ? "created" : "updated", in: reply, state)
    }

    private func describe(
        _ service: ServiceView,
        _ change: String,
        in reply: WireServiceApplyReply,
        _ state: ClusterState
    ) async -> WireServiceApplyReply {
        var reply = reply
        reply.service = service.wire(in: state)
        if let delivery = await deliveries.wire(of: service.record) { reply.service.delivery = delivery }
        reply.change = change
        reply.version = UInt32(clamping: state.appliedVersion(of: service))
        return reply
    }

    /// Refuses a service file whose project differs from that of the existing service.
    ///
    /// If only the file names a project, this returns a warning instead.
    private static func checkProject(of file: JobSpecification, replacing service: ServiceView) throws -> String? {
        guard !service.isRemoving else { return nil }
        guard let project = service.record.specification.project else {
            // Earlier releases did not record the project, so this may well be the same file.
            return file.project.map {
                "service '\(file.name)' exists without a project, and this file of \(quoted($0)) replaces it; "
                    + "`godwit service rollback \(file.name)` undoes that"
            }
        }
        if project == file.project { return nil }
        throw RPCFailure(
            .conflict,
            "service '\(file.name)' belongs to the project \(quoted(project)), and this file to "
                + "\(file.project.map { quoted($0) } ?? "none"); rename the service in the file, or run "
                + "`godwit service remove \(file.name)` first",
            reason: Reason(.nameTaken, job: service.record.id)
        )
    }

    private func requireAllowedRoutes(
        _ routes: [ServiceRoute],
        of owner: UserID,
        _ call: RPCCall,
        _ state: ClusterState
    ) throws {
        guard call.peer.right != .admin, let refusal = state.access.refusal(of: routes, for: owner) else { return }
        throw RPCFailure(.forbidden, refusal)
    }

    func certificateChecks(in state: ClusterState) -> CertificateChecks {
        CertificateChecks(
            secrets: submitHandler.secrets,
            acme: dependencies.acmePlan(),
            state: state,
            now: submitHandler.now()
        )
    }

    private func withPinnedImage(_ specification: JobSpecification, owner: UserID) async throws -> JobSpecification {
        guard case .registry(let reference) = specification.image, specification.image != .unbuilt else {
            return specification
        }
        var result = specification
        do {
            result.image = .registry(reference: try await dependencies.pinImage(reference, specification, owner))
        } catch {
            throw RPCFailure(
                .conflict,
                "the leader cannot find the digest of \(reference): \(error) Or write the digest yourself, as "
                    + "NAME@sha256:..., or add --allow-infeasible"
            )
        }
        return result
    }

    private func warnings(about specification: JobSpecification, _ state: ClusterState) async -> [String] {
        let size = await submitHandler.sizeWarning(JobFileContents(jobs: [specification]))
        let ingress = state.missingIngressMessage(
            for: specification.service?.routes ?? [],
            within: specification.allowedSites
        )
        return (size.isEmpty ? [] : [size]) + (ingress.map { [$0] } ?? [])
    }

    /// The top-level keys in which a file differs from a service version; empty if applying it would change nothing.
    private func changedKeys(
        from template: JobRecord,
        of service: ServiceView,
        to new: JobSpecification,
        account: UnixUser?
    ) async throws -> [String] {
        var old = try await submitHandler.secrets.decrypted(template)
        // Ignore dependencies, which apply only when the service is created and are not part of a version.
        old.name = new.name
        old.after = new.after
        old.ifNever = new.ifNever
        old.allowedSites = new.allowedSites
        // A rollback does not change which branch the service follows.
        old.delivery = service.record.delivery?.settings
        // Ignore `isExclusive`, or an unchanged file would restart a service admitted by an earlier release.
        for (index, mount) in zip(old.volumes.indices, new.volumes) {
            old.volumes[index].isExclusive = mount.isExclusive
        }
        guard old != new else { return template.account == account ? [] : ["user"] }
        func entries(_ specification: JobSpecification) -> [String: DocumentNode.Content] {
            guard case .mapping(let pairs) = specification.document.content else { return [:] }
            return Dictionary(pairs.map { ($0.key.text, $0.value.content) }) { first, _ in first }
        }
        let before = entries(old)
        let after = entries(new)
        let keys = Set(before.keys).union(after.keys).filter { before[$0] != after[$0] }.sorted()
        guard keys.isEmpty else { return keys }
        guard old.isIsolated == new.isIsolated else { return ["isolation"] }
        return [old.files.imageDigest == new.files.imageDigest ? "files" : "image"]
    }

    // MARK: Reading

    func list(_ request: WireServiceListRequest, _ call: RPCCall) async throws -> WireServiceListReply {
        let (state, viewer, load) = await (replica.state, replica.visibility, dependencies.load())
        let services = state.services.filter { viewer.includes($0.record) }.map { service in
            var wire = service.wireSummary
            if let load, !service.settings.routes.isEmpty {
                wire.load = service.wireLoad(load, now: submitHandler.now())
            }
            return wire
        }
        return .with { $0.services = services.sorted { $0.name < $1.name } }
    }

    func show(_ request: WireServiceShowRequest, _ call: RPCCall) async throws -> WireServiceReply {
        let state = await replica.state
        let service = try Self.service(request.service, in: state)
        var wire = service.wire(in: state)
        var messages = [wire.message] + state.warnings(about: service)
        if await replica.leadingTerm != nil { messages += await certificateChecks(in: state).messages(about: service) }
        wire.message = messages.filter { !$0.isEmpty }.joined(separator: " ")
        if let load = await dependencies.load(), !service.settings.routes.isEmpty {
            wire.load = service.wireLoad(load, now: submitHandler.now())
        }
        if let delivery = await deliveries.wire(of: service.record) { wire.delivery = delivery }
        return .with { $0.service = wire }
    }

    func notify(_ request: WireServiceNotifyRequest, _ call: RPCCall) async throws -> WireServiceNotifyReply {
        let service = try Self.service(request.service, in: await replica.state).record
        guard call.manages(service) else {
            throw RPCFailure(.forbidden, "service \(quoted(request.service)) belongs to another user; use their token")
        }
        await deliveries.requestListing(service)
        return WireServiceNotifyReply()
    }

    private static func service(_ reference: String, in state: ClusterState) throws -> ServiceView {
        let viewer = state.visibility(for: .present)
        if let found = state.service(JobID(rawValue: reference)), viewer.includes(found.record) { return found }
        if let found = try state.service(named: reference, for: viewer) { return found }
        let names = state.services.map(\.record).filter(viewer.includes).map(\.specification.name)
        let closest = closestText(to: reference, among: names)
        let remedy = closest.map { "did you mean '\($0)'?" } ?? "`godwit service list` shows them all"
        throw RPCFailure(.notFound, "there is no service \(quoted(reference)); \(remedy)")
    }

    // MARK: Changing

    func change(_ request: WireServiceChangeRequest, _ call: RPCCall) async throws -> WireServiceReply {
        var state = await replica.state
        let service = try Self.service(request.service, in: state)
        try call.request.requireOwner(of: service.record)
        let command = try command(for: request, of: service, by: call.user)
        if case .rollBackTo = request.change {
            // An earlier version may have routes that are no longer allowed.
            if let refusal = state.apply(command).refusal { throw refusal }
            let addedRoutes = state.service(service.record.id)?.settings.routes.filter {
                !service.settings.routes.contains($0)
            }
            try requireAllowedRoutes(addedRoutes ?? [], of: service.record.submitter, call, state)
            if let secretProblem = state.job(service.record.id).flatMap(state.missingSecretMessage) {
                throw RPCFailure(.conflict, secretProblem)
            }
        }
        _ = try await replica.commit(command)
        state = await replica.state
        // A removed service without instances leaves the state at once.
        var wire = (state.service(service.record.id) ?? service).wire(in: state)
        if case .remove = request.change { wire.state = "removing" }
        return .with { $0.service = wire }
    }

    private func command(
        for request: WireServiceChangeRequest,
        of service: ServiceView,
        by user: UserID
    ) throws -> Command {
        let id = service.record.id
        let time = submitHandler.now()
        switch request.change {
        case .scale(let bounds):
            let instances: ServiceSettings.Instances =
                bounds.everyNode ? .everyNode : .range(minimum: Int(bounds.minimum), maximum: Int(bounds.maximum))
            return .service(.setServiceBounds(service: id, instances: instances, by: user, time: time))
        case .restart: return .service(.restartService(service: id, secret: nil, by: user, time: time))
        case .rollBackTo(let version):
            return .service(.rollBackService(service: id, to: version == 0 ? nil : Int(version), by: user, time: time))
        case .promote:
            return .service(.promoteService(service: id, version: service.status.target, by: user, time: time))
        case .remove:
            try service.requireWakeable()
            return .job(.requestCancel(job: id, grace: nil, by: user, time: time))
        case nil: throw RPCFailure(.invalid, "the request names no change that this agent knows; upgrade the agent")
        }
    }
}
