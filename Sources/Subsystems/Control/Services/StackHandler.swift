import ClusterState
import ControlMessages
import JobFile
import JobModel
import Peers
import Replication
import ServicePlanning
import SwiftProtobuf
import TLS
import Transport

/// Answers the `godwit service` commands that apply or change a stack.
struct StackHandler: Sendable {
    let services: ServiceHandler
    private var replica: Replica { services.submitHandler.replica }
    private var now: Timestamp { services.submitHandler.now() }

    /// A member of the file that has passed the checks.
    private struct Checked {
        var member: StackFile.Member
        var admitted: ServiceAdmission.Admitted
        var existing: ServiceView?
        /// The version of the existing service that equals the file.
        var sameVersion: Int?
        var changedKeys: [String] = []
        /// Whether the stack has the member as the file describes it.
        var isUnchanged = false
    }

    // MARK: Applying

    func apply(
        _ file: StackFile,
        _ request: WireServiceApplyRequest,
        _ call: RPCCall,
        isPlan: Bool
    ) async throws -> WireServiceApplyReply {
        let before = await replica.state
        let admission = ServiceAdmission(
            handler: services,
            call: call,
            isPlan: isPlan,
            allowsInfeasible: request.allowInfeasible
        )
        try admission.requireNetwork(in: before)
        let stack = before.stack(named: file.name, of: call.user)
        var application = application(of: file, request, call, in: before)
        application.replacing = stack?.status.newest ?? 0
        let match = try StackMatch(
            file,
            from: application.folder,
            isNamed: !request.stack.isEmpty,
            of: call.user,
            in: before
        )
        var withVolumes = before
        try withVolumes.provideVolumes(of: application)
        var members: [Checked] = []
        for member in file.members {
            members.append(
                try await check(member, replacing: match.services[member.name], in: stack, withVolumes, admission)
            )
        }
        var reply = WireServiceApplyReply()
        reply.warnings = match.warnings + warnings(about: file, replacing: stack, prunes: request.prune)
        reply.changedKeys = members.filter { !$0.isUnchanged }.map(\.member.name)
        if let status = stack?.status {
            let dropped = status.parts.filter { old in !file.members.contains { $0.name == old.name } }
            reply.changedKeys += dropped.filter { $0.isStep || request.prune }.map(\.name)
            // Without --prune, the services that an unfinished update was going to remove stay.
            if !request.prune {
                let staying = status.leaving.filter { before.service($0.job)?.isRemoving == false }.map(\.name)
                reply.changedKeys += staying.filter { !reply.changedKeys.contains($0) }
            }
        }
        if !application.volumes.isEmpty { reply.changedKeys.append("volumes") }
        reply.newVolumes = application.volumes.map { "\($0.name) (\($0.quota))" }
        if let stack, !stack.isRemoving, stack.status.failure == nil, reply.changedKeys.isEmpty {
            return try describe(file, members, as: "unchanged", in: reply, before, call)
        }
        for index in members.indices { application.entries.append(try await entry(for: &members[index], admission)) }
        let command = Command.service(.applyStack(application))
        var after = before
        if isPlan {
            try await replica.requireFitsInEntry(for: command)
            if let refusal = after.apply(command).refusal { throw refusal }
        } else {
            _ = try await replica.commit(command)
            after = await replica.state
        }
        return try describe(file, members, as: stack == nil ? "created" : "updated", in: reply, after, call)
    }

    /// The command's content without its entries.
    private func application(
        of file: StackFile,
        _ request: WireServiceApplyRequest,
        _ call: RPCCall,
        in state: ClusterState
    ) -> StackApplication {
        var generator = SystemRandomNumberGenerator()
        var application = StackApplication(id: .random(using: &generator), name: file.name, owner: call.user, time: now)
        application.folder = String(request.document.workingDirectory.unicodeScalars.suffix(1024))
        application.prunes = request.prune
        for volume in file.volumes {
            let existing = state.volumes[VolumeID(volume.name, of: call.user)]
            if let existing, volume.quota ?? existing.quota <= existing.quota { continue }
            application.volumes.append(
                StackVolume(
                    name: volume.name,
                    quota: volume.quota ?? InstanceVolume.defaultSize,
                    storage: volume.storage,
                    isExempt: call.peer.right == .admin
                )
            )
        }
        return application
    }

    /// Admits a member, and compares it with what the stack has.
    private func check(
        _ member: StackFile.Member,
        replacing existing: ServiceView?,
        in stack: StackView?,
        _ state: ClusterState,
        _ admission: ServiceAdmission
    ) async throws -> Checked {
        var specification = member.specification
        if let existing { specification.name = existing.record.specification.name }
        let admitted = try await admission.admit(specification, replacing: existing, in: state)
        var checked = Checked(member: member, admitted: admitted, existing: existing)
        let part = stack?.status.parts.first {
            $0.name == member.name && $0.after == member.after && $0.afterStart == member.afterStart
        }
        guard let existing else {
            guard let part, part.isStep, let job = state.job(part.job) else { return checked }
            checked.isUnchanged = try await admission.changedKeys(from: job, of: nil, to: admitted).isEmpty
            return checked
        }
        let status = existing.status
        for case let version? in [status.target, status.pending] where checked.sameVersion == nil {
            guard let template = state.template(of: existing, version: version) else { continue }
            checked.changedKeys = try await admission.changedKeys(from: template, of: existing, to: admitted)
            // A version whose update has failed is tried again as a new one.
            let hasFailed = version == status.target && status.update?.phase == .paused
            if checked.changedKeys.isEmpty, !hasFailed, !existing.isRemoving { checked.sameVersion = version }
        }
        checked.isUnchanged = part != nil && checked.sameVersion == status.pending ?? status.target
        return checked
    }

    private func entry(for checked: inout Checked, _ admission: ServiceAdmission) async throws -> StackApplication.Entry
    {
        let content: StackApplication.Entry.Content
        if let existing = checked.existing, let version = checked.sameVersion {
            content = .unchanged(service: existing.record.id, version: version)
        } else {
            let admitted = checked.admitted
            let isNew = checked.existing == nil
            let submission = try await admission.submission(
                of: admitted,
                isNew: isNew,
                warnings: &checked.admitted.warnings
            )
            content =
                admitted.specification.service == nil
                ? .step(submission) : .service(submission, replacing: checked.existing?.status.target ?? 0)
        }
        var entry = StackApplication.Entry(name: checked.member.name, after: checked.member.after, content: content)
        entry.afterStart = checked.member.afterStart
        return entry
    }

    /// The warnings about the services that the stack has, and the file has not.
    private func warnings(about file: StackFile, replacing stack: StackView?, prunes: Bool) -> [String] {
        let absent = (stack?.services ?? []).filter { service in
            !service.isRemoving && !file.members.contains { $0.name == service.record.specification.stack?.name }
        }
        guard !absent.isEmpty else { return [] }
        let names = absent.map(\.record.specification.name).joined(separator: ", ")
        let fate = prunes ? "are removed when the update has finished" : "keep running until you add --prune"
        return ["these services of the stack are not in the file, and \(fate): \(names)"]
    }

    private func describe(
        _ file: StackFile,
        _ members: [Checked],
        as change: String,
        in begun: WireServiceApplyReply,
        _ state: ClusterState,
        _ call: RPCCall
    ) throws -> WireServiceApplyReply {
        guard let stack = state.stack(named: file.name, of: call.user) else {
            throw RPCFailure(.conflict, "stack '\(file.name)' has ended at once; `godwit job list --all` says why")
        }
        var reply = begun
        reply.service = stack.wire(in: state)
        reply.change = change
        reply.version = UInt32(clamping: stack.status.target)
        for checked in members {
            guard
                let service = stack.services.first(where: { $0.record.specification.stack?.name == checked.member.name }
                )
            else {
                reply.warnings += checked.admitted.warnings
                continue
            }
            let version = service.status.pending ?? service.status.target
            var part = WireServiceApplyReply()
            part.service = service.wire(in: state)
            part.version = UInt32(clamping: version)
            part.change = checked.existing == nil ? "created" : checked.sameVersion == nil ? "updated" : "unchanged"
            part.changedKeys = checked.changedKeys
            part.warnings = checked.admitted.warnings
            if checked.sameVersion == nil {
                // The warnings are about the new version, which may still wait for its turn.
                var updated = service
                if service.status.pending != nil, let template = state.template(of: service, version: version) {
                    updated.record = template
                    updated.settings = template.specification.service ?? service.settings
                }
                part.warnings += updated.updateWarnings(in: state, now: now)
            }
            part.warnings = part.warnings.map { "\(checked.member.name): \($0)" }
            reply.parts.append(part)
        }
        return reply
    }

    // MARK: Changing

    func change(
        _ stack: StackView,
        _ request: WireServiceChangeRequest,
        _ call: RPCCall
    ) async throws -> WireServiceReply {
        try call.request.requireOwner(of: stack.record)
        let name = request.service == stack.status.name ? stack.status.name : nil
        try call.request.requireExact(request.service, for: stack.record, named: name)
        let command = try command(for: request, of: stack, by: call.user)
        if case .rollBackTo = request.change { try await checkRollback(command, of: stack, call) }
        _ = try await replica.commit(command)
        let state = await replica.state
        // A removed stack without instances leaves the state at once.
        var wire = (state.stack(stack.record.id) ?? stack).wire(in: state)
        if case .remove = request.change { wire.state = "removing" }
        return .with { $0.service = wire }
    }

    private func command(for request: WireServiceChangeRequest, of stack: StackView, by user: UserID) throws -> Command
    {
        let change: StackChange
        switch request.change {
        case .scale(let bounds):
            guard !bounds.everyNode, bounds.minimum == bounds.maximum else {
                throw RPCFailure(
                    .invalid,
                    "a stack is scaled by one number, such as 2 for twice the instances of its file; name one of its "
                        + "services to set bounds"
                )
            }
            change = .scale(factor: Int(bounds.minimum))
        case .restart: change = .restart
        case .rollBackTo(let version): change = .rollBack(to: version == 0 ? nil : Int(version))
        case .promote: change = .promote
        case .remove:
            for service in stack.services { try service.requireWakeable() }
            return .job(.requestCancel(job: stack.record.id, grace: nil, by: user, time: now))
        case nil: throw RPCFailure(.invalid, "the request names no change that this agent knows; upgrade the agent")
        }
        return .service(.changeStack(stack: stack.record.id, change: change, by: user, time: now))
    }

    /// Refuses a rollback to routes that are no longer allowed or to missing secrets, or one that would lose data.
    private func checkRollback(_ command: Command, of stack: StackView, _ call: RPCCall) async throws {
        var state = await replica.state
        if let refusal = state.apply(command).refusal { throw refusal }
        let parts = state.stack(stack.record.id)?.status.parts ?? []
        for service in stack.services {
            guard let version = parts.first(where: { $0.job == service.record.id })?.version else {
                try service.requireWakeable()
                continue
            }
            guard version != service.status.target, let template = state.template(of: service, version: version) else {
                continue
            }
            let routes = (template.specification.service?.routes ?? []).filter { !service.settings.routes.contains($0) }
            try services.requireAllowedRoutes(routes, of: service.record.submitter, call, state)
            if let problem = state.missingSecretMessage(for: template) { throw RPCFailure(.conflict, problem) }
        }
    }
}
