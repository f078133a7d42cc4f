package import ClusterState
import ControlMessages
package import JobFile
package import JobModel
import Methods
import Peers
import Replication
import SwiftProtobuf
import TLS
import Transport
import YAML

/// Answers `godwit workspace`.
///
/// A workspace is a personal service, made from a template, that is checkpointed while idle. It passes the same
/// admission checks as any service of the user who opens it.
package struct WorkspaceHandler: Sendable {
    private static let waitLimitSeconds: UInt32 = 20
    /// The most workspaces per user, since each keeps a checkpoint and an address while it sleeps.
    private static let countLimit = 16

    let services: ServiceHandler
    private var replica: Replica { services.submitHandler.replica }
    private var now: Timestamp { services.submitHandler.now() }

    var routes: [Route] {
        [
            Route(.workspaceOpen, open), Route(.workspaceList, list), Route(.workspaceShow, show),
            Route(.workspaceStop, stop), Route(.workspaceTemplate, changeTemplate),
        ]
    }

    // MARK: Opening

    func open(_ request: WireWorkspaceOpenRequest, _ call: RPCCall) async throws -> WireWorkspace {
        if await ownWorkspace(request.workspace, of: call.user) == nil {
            do { try await create(request, call) } catch {
                // Another request may have created the workspace meanwhile.
                guard await ownWorkspace(request.workspace, of: call.user) != nil else { throw error }
            }
        }
        let workspace = try await find(request.workspace, call)
        try Self.requireMatch(workspace, request)
        let id = workspace.record.id
        await services.dependencies.recordActivity(id)
        if workspace.status.desired == 0 || workspace.isRemoving {
            _ = try await replica.commit(
                .service(.setWorkspaceAwake(service: id, isAwake: true, by: call.user, time: now))
            )
        }
        return try await waitForSteadyState(workspace, withinSeconds: request.waitSeconds)
    }

    private func create(_ request: WireWorkspaceOpenRequest, _ call: RPCCall) async throws {
        let state = await replica.state
        let name = request.workspace
        let text = try Self.template(request.template.isEmpty ? name : request.template, in: state).text
        let file = try await Self.read(text)
        guard isDNSLabel(name) else {
            throw RPCFailure(.invalid, "the name of a workspace has 1 to 63 of a-z, 0-9 and -")
        }
        guard state.workspaces.count(where: { $0.record.submitter == call.user }) < Self.countLimit else {
            throw RPCFailure(.conflict, "a user has at most \(Self.countLimit) workspaces; remove one first")
        }
        var job: JobSpecification
        do {
            job = try await DocumentReader.parsing(byteCount: text.utf8.count) {
                try file.specification(
                    named: name,
                    datasets: request.datasets,
                    account: request.account.isEmpty ? nil : request.account,
                    size: WorkspaceFile.Size(
                        cpus: request.hasVcpus ? VCPUCount(request.vcpus) : nil,
                        memory: request.hasMemoryBytes ? ByteCount.bytes(Int64(clamping: request.memoryBytes)) : nil,
                        gpus: request.hasGpus ? Int(request.gpus) : nil
                    ),
                    mountsHome: state.volumes.volume(VolumeMount.home, of: call.user) != nil,
                    now: now
                )
            }
        } catch let error as DocumentProblems {
            // Omit line numbers: the template was validated when it was stored, so the error is in the request.
            throw RPCFailure(.invalid, error.problems.map { "\($0.path): \($0.message)" }.joined(separator: "; "))
        }
        // Add a suffix if the name is taken. Unless privacy is enforced, job names are unique across all users.
        if state.conflictingJob(named: name, for: call.user) != nil {
            job.name = "\(name.prefix(54))-\(hexDigits(stableHash("\(call.user)/\(name)"), count: 8))"
        }
        _ = try await services.apply(job, call, isPlan: false, allowsInfeasible: true)
    }

    /// Finds a template by its name; the error lists those that exist.
    package static func template(_ name: String, in state: ClusterState) throws -> WorkspaceTemplate {
        let all = state.access.workspaceTemplates
        if let found = all.first(where: { $0.name == name }) { return found }
        let remedy =
            all.isEmpty
            ? "an administrator adds a template with `godwit workspace template apply`"
            : "the templates are \(all.map(\.name).joined(separator: ", "))"
        throw RPCFailure(.notFound, "there is no workspace or template \(quoted(name)); \(remedy)")
    }

    /// Refuses a request whose template, datasets, account or size differ from those of the existing workspace.
    ///
    /// A workspace cannot change, because a restore needs the mounts that its checkpoint was taken with.
    private static func requireMatch(_ workspace: ServiceView, _ request: WireWorkspaceOpenRequest) throws {
        let wire = workspace.wireWorkspace
        guard ["", wire.template].contains(request.template), request.datasets.allSatisfy(wire.datasets.contains),
            ["", workspace.record.shareAccount.rawValue].contains(request.account)
        else {
            throw RPCFailure(
                .conflict,
                "workspace '\(wire.name)' exists with another template or account, or other datasets; remove it "
                    + "first, or choose another name"
            )
        }
        guard !request.hasVcpus || abs(request.vcpus - wire.vcpus) < 0.01,
            !request.hasMemoryBytes || request.memoryBytes == wire.memoryBytes,
            !request.hasGpus || request.gpus == wire.gpus
        else {
            throw RPCFailure(
                .conflict,
                "workspace '\(wire.name)' exists with another size; remove it first, or choose another name"
            )
        }
    }

    // MARK: Reading

    func list(_ request: WireWorkspaceListRequest, _ call: RPCCall) async throws -> WireWorkspaceListReply {
        if request.allUsers { try call.require(.admin) }
        let state = await replica.state
        var reply = WireWorkspaceListReply()
        reply.workspaces = state.workspaces.filter { request.allUsers || $0.record.submitter == call.user }.map(
            \.wireWorkspace
        )
        reply.templates = state.access.workspaceTemplates.map(\.wire)
        return reply
    }

    func show(_ request: WireWorkspaceShowRequest, _ call: RPCCall) async throws -> WireWorkspace {
        let workspace = try await find(request.workspace, call)
        if request.isUsed { await services.dependencies.recordActivity(workspace.record.id) }
        return try await waitForSteadyState(workspace, withinSeconds: request.waitSeconds)
    }

    private func ownWorkspace(_ reference: String, of user: UserID) async -> ServiceView? {
        await replica.state.workspaces.first {
            $0.record.submitter == user
                && ($0.settings.workspace?.name == reference || $0.record.id.rawValue == reference)
        }
    }

    /// Finds one of the caller's workspaces; administrators may also name another user's, by ID or as `USER/NAME`.
    private func find(_ reference: String, _ call: RPCCall) async throws -> ServiceView {
        if let found = await ownWorkspace(reference, of: call.user) { return found }
        let other = await replica.state.workspaces.first {
            $0.record.id.rawValue == reference
                || "\($0.record.submitter)/\($0.settings.workspace?.name ?? "")" == reference
        }
        if let other, call.peer.right == .admin { return other }
        throw RPCFailure(.notFound, "you have no workspace \(quoted(reference)); `godwit workspace list` shows yours")
    }

    /// Waits until the workspace is running, asleep or removed, or until the timeout, and then describes it.
    private func waitForSteadyState(
        _ workspace: ServiceView,
        withinSeconds seconds: UInt32
    ) async throws -> WireWorkspace {
        let began = ContinuousClock.now
        while let current = await replica.state.service(workspace.record.id) {
            let waited = began.duration(to: .now)
            if [.running, .asleep].contains(current.workspaceState)
                || waited >= .seconds(min(seconds, Self.waitLimitSeconds))
            {
                return current.wireWorkspace
            }
            try await Task.sleep(for: .milliseconds(waited < .seconds(2) ? 10 : 100))
        }
        var wire = workspace.wireWorkspace
        wire.state = ServiceView.WorkspaceState.removing.rawValue
        wire.message = ""
        return wire
    }

    // MARK: Changing

    func stop(_ request: WireWorkspaceStopRequest, _ call: RPCCall) async throws -> WireWorkspace {
        let workspace = try await find(request.workspace, call)
        let id = workspace.record.id
        let command: Command =
            request.remove
            ? .job(.requestCancel(job: id, grace: nil, by: call.user, time: now))
            : .service(.setWorkspaceAwake(service: id, isAwake: false, by: call.user, time: now))
        _ = try await replica.commit(command)
        return try await waitForSteadyState(workspace, withinSeconds: 0)
    }

    func changeTemplate(_ request: WireWorkspaceTemplateRequest, _ call: RPCCall) async throws -> WireWorkspaceTemplate
    {
        guard request.remove.isEmpty else {
            _ = try await replica.commit(
                .access(.removeWorkspaceTemplate(name: request.remove, by: call.user, time: now))
            )
            return .with { $0.name = request.remove }
        }
        let file = try await Self.read(request.text)
        let template = WorkspaceTemplate(name: file.name, summary: file.summary, text: request.text)
        _ = try await replica.commit(.access(.setWorkspaceTemplate(template, by: call.user, time: now)))
        return template.wire
    }

    /// Reads a template and checks all its keys.
    package static func read(_ text: String) async throws -> WorkspaceFile {
        try await DocumentReader.parsing(byteCount: text.utf8.count) { try parse(text) }
    }

    private static func parse(_ text: String) throws -> WorkspaceFile {
        do {
            let file = try WorkspaceFile(YAMLDocument.read(Array(text.utf8)))
            guard let path = try file.specification(named: file.name, now: .epoch).missingAttachment else {
                return file
            }
            throw RPCFailure(
                .invalid,
                "a template cannot bring the local file \(path); put it into the image, or name a URL"
            )
        } catch let error as DocumentProblems {
            throw RPCFailure(.invalid, "the template is not valid", problems: error.problems)
        }
    }
}
