import ClusterState
package import ControlMessages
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
    /// Asks an ingress node about its proxy; returns nil if it does not answer.
    package typealias IngressAsker = @Sendable (NodeID, WireIngressStatusRequest) async -> WireIngressStatusReply?

    /// Finds out what the proxies have loaded.
    package var askIngress: IngressAsker = { _, _ in nil }
    /// Follows the branches of services.
    package var deliveries: any ImageDelivery = NoDelivery()
    /// The request load that the nodes have reported; nil unless this agent is the leader.
    package var load: @Sendable () async -> ServiceLoad? = { nil }
    /// Says why routes with `tls: acme` have no certificate.
    package var certificateOrders: @Sendable () -> any CertificateOrders = { NoCertificateOrders() }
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
    private var deliveries: any ImageDelivery { dependencies.deliveries }
    private var replica: Replica { submitHandler.replica }
    private var stacks: StackHandler { StackHandler(services: self) }

    var routes: [Route] {
        [
            Route(.serviceApply) { try await confirmed(apply($0, $1, isPlan: false)) },
            Route(.servicePlan) { try await apply($0, $1, isPlan: true) },
            Route(.serviceList, list),
            Route(.serviceShow) { try await confirmed(show($0, $1)) },
            Route(.serviceChange) { try await confirmed(change($0, $1)) },
            Route(.serviceNotify, notify),
        ] + WorkspaceHandler(services: self).routes
    }

    // MARK: Applying

    func apply(_ request: WireServiceApplyRequest, _ call: RPCCall, isPlan: Bool) async throws -> WireServiceApplyReply
    {
        let name = request.stack.isEmpty ? nil : request.stack
        if let file = try await DocumentReader().stack(request.document, named: name) {
            return try await retryingIfStale { try await stacks.apply(file, request, call, isPlan: isPlan) }
        }
        guard name == nil, !request.prune else {
            throw RPCFailure(.invalid, "--stack and --prune are for a stack, and the file describes none")
        }
        let parsedFile = try await DocumentReader().service(request.document)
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
        let admission = ServiceAdmission(handler: self, call: call, isPlan: isPlan, allowsInfeasible: allowsInfeasible)
        try admission.requireNetwork(in: state)
        let existing = state.conflictingJob(named: parsedFile.name, for: call.user).flatMap { state.service($0.id) }
        let admitted = try await admission.admit(parsedFile, replacing: existing, in: state)
        var reply = WireServiceApplyReply()
        reply.warnings = admitted.warnings
        if let existing, !existing.isRemoving,
            let template = state.template(of: existing, version: state.appliedVersion(of: existing))
        {
            reply.changedKeys = try await admission.changedKeys(from: template, of: existing, to: admitted)
            guard !reply.changedKeys.isEmpty else { return await describe(existing, "unchanged", in: reply, state) }
        }
        let submission = try await admission.submission(of: admitted, isNew: existing == nil, warnings: &reply.warnings)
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

    func requireAllowedRoutes(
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
            acme: dependencies.certificateOrders(),
            state: state,
            now: submitHandler.now()
        )
    }

    func ingressChecks(in state: ClusterState) -> IngressChecks {
        IngressChecks(ask: dependencies.askIngress, state: state)
    }

    private func confirmed(_ reply: WireServiceReply) async -> WireServiceReply {
        var reply = reply
        reply.service = await ingressChecks(in: replica.state).confirmed(reply.service)
        return reply
    }

    private func confirmed(_ reply: WireServiceApplyReply) async -> WireServiceApplyReply {
        var reply = reply
        reply.service = await ingressChecks(in: replica.state).confirmed(reply.service)
        let warning = reply.service.protectionWarning
        let given = reply.warnings + reply.parts.flatMap(\.warnings)
        if !warning.isEmpty, !given.contains(where: { $0.hasSuffix(warning) }) { reply.warnings.append(warning) }
        return reply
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
        let stacks = state.stacks.filter { viewer.includes($0.record) }.map { $0.wireSummary(in: state) }
        return .with {
            $0.services = services.sorted { $0.name < $1.name }
            $0.stacks = stacks.sorted { $0.name < $1.name }
        }
    }

    func show(_ request: WireServiceShowRequest, _ call: RPCCall) async throws -> WireServiceReply {
        let state = await replica.state
        var reply = WireServiceReply()
        if let stack = try Self.stack(request.service, in: state) {
            reply.service = stack.wire(in: state)
            for (index, service) in stack.services.enumerated() {
                reply.service.services[index] = await details(of: service, in: state)
            }
        } else {
            reply.service = await details(of: try Self.service(request.service, in: state), in: state)
        }
        return reply
    }

    /// A service with its warnings and its load.
    private func details(of service: ServiceView, in state: ClusterState) async -> WireService {
        var wire = service.wire(in: state)
        var messages = [wire.message] + state.warnings(about: service)
        if let problem = service.volumeProblem(in: state, now: submitHandler.now()) { messages.append(problem.message) }
        if await replica.leadingTerm != nil { messages += await certificateChecks(in: state).messages(about: service) }
        wire.message = messages.filter { !$0.isEmpty }.joined(separator: " ")
        if let load = await dependencies.load(), !service.settings.routes.isEmpty {
            wire.load = service.wireLoad(load, now: submitHandler.now())
        }
        if let delivery = await deliveries.wire(of: service.record) { wire.delivery = delivery }
        return wire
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
        var names = state.services.map(\.record).filter(viewer.includes).map(\.specification.name)
        names += state.stacks.filter { viewer.includes($0.record) }.map(\.status.name)
        let closest = closestText(to: reference, among: names)
        let remedy = closest.map { "did you mean '\($0)'?" } ?? "`godwit service list` shows them all"
        throw RPCFailure(.notFound, "there is no service \(quoted(reference)); \(remedy)")
    }

    /// The stack that a name or ID means; nil if there is none, or if it means a service.
    ///
    /// A service of the same name comes first. For a change, the name is then refused, unless that service is part of
    /// the stack.
    private static func stack(_ reference: String, in state: ClusterState, isChange: Bool = false) throws -> StackView?
    {
        let viewer = state.visibility(for: .present)
        if let found = state.stack(JobID(rawValue: reference)), viewer.includes(found.record) { return found }
        guard let service = try? Self.service(reference, in: state).record else {
            return try state.stack(named: reference, for: viewer)
        }
        guard let stack = try? state.stack(named: reference, for: viewer), service.id.rawValue != reference else {
            return nil
        }
        // Each user's own service or stack comes before those of others.
        guard stack.record.submitter == service.submitter else {
            return stack.record.submitter == viewer.user ? stack : nil
        }
        guard isChange, service.specification.stack?.stack != stack.status.name else { return nil }
        throw RPCFailure(
            .conflict,
            "\(quoted(reference)) is a service and a stack; write \(service.id) for the service, or "
                + "\(stack.record.specification.name) for the stack",
            reason: Reason(.ambiguousName)
        )
    }

    // MARK: Changing

    func change(_ request: WireServiceChangeRequest, _ call: RPCCall) async throws -> WireServiceReply {
        var state = await replica.state
        if let stack = try Self.stack(request.service, in: state, isChange: true) {
            return try await stacks.change(stack, request, call)
        }
        let service = try Self.service(request.service, in: state)
        try call.request.requireOwner(of: service.record)
        try call.request.requireExact(request.service, for: service.record)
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
