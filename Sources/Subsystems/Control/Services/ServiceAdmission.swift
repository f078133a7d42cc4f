import ClusterState
import ControlMessages
import JobFile
import JobModel
import Peers
import Replication
import TLS
import Transport

/// Checks a service, or a step of a stack, for one request, and turns it into a submission.
struct ServiceAdmission {
    /// A file that has passed the checks.
    struct Admitted {
        var specification: JobSpecification
        var account: UnixUser?
        var warnings: [String]
    }

    let handler: ServiceHandler
    let call: RPCCall
    let isPlan: Bool
    let allowsInfeasible: Bool
    private var submitHandler: SubmitHandler { handler.submitHandler }

    func requireNetwork(in state: ClusterState) throws {
        guard state.network.settings == nil else { return }
        throw RPCFailure(
            .conflict,
            "services need the cluster network; an administrator switches it on with `godwit network enable`"
        )
    }

    /// Runs all checks and pins the image; `state` may have volumes that the request is going to create.
    func admit(
        _ file: JobSpecification,
        replacing existing: ServiceView?,
        in state: ClusterState
    ) async throws -> Admitted {
        // Instances use the owner's secrets and uploads, so not even an administrator may apply in the owner's place.
        let owner = existing?.record.submitter ?? call.user
        guard owner == call.user else {
            throw RPCFailure(
                .forbidden,
                "service '\(file.name)' belongs to \(owner), and only its owner can apply a file; an administrator "
                    + "can scale, roll back or remove it"
            )
        }
        try existing?.record.requireMembership(file.stack)
        let projectWarning = try existing.flatMap { try Self.checkProject(of: file, replacing: $0) }
        if let existing, !existing.isRemoving {
            try Self.requireSameStorage(in: file, as: existing.record.specification)
        }
        // This comes first, so that nobody is told to ask an administrator for a port that cannot be served.
        var file = file
        var remarks = try await handler.ingressChecks(in: state).admit(&file, replacing: existing)
        try handler.requireAllowedRoutes(file.service?.routes ?? [], of: owner, call, state)
        try requireKnownLogins(in: file, replacing: existing, in: state)
        var entry: AdmissionChain.Entry = isPlan ? .plan : .submission
        if file.stack != nil { entry.stateWithVolumes = state }
        var (specification, account) = try await submitHandler.checks.admit(
            handler.dependencies.deliveries.withImage(file, replacing: existing?.record, in: state),
            entry,
            call
        )
        remarks += try await handler.certificateChecks(in: state).admit(specification.service, of: owner)
        remarks += try await handler.dependencies.deliveries.check(
            specification,
            replacing: existing?.record,
            of: owner,
            allowsInfeasible: allowsInfeasible
        )
        if let projectWarning { remarks.append(projectWarning) }
        do { specification = try await withPinnedImages(specification, owner: owner) } catch {
            guard allowsInfeasible else { throw error }
            remarks.append("the image is not pinned by its digest: \(error)")
        }
        remarks += await warnings(about: specification, state)
        remarks += state.quotaWarnings(about: specification, of: owner)
        return Admitted(specification: specification, account: account, warnings: remarks)
    }

    /// The encrypted submission; only a new service or step waits for the jobs in its `after`.
    func submission(of admitted: Admitted, isNew: Bool, warnings: inout [String]) async throws -> Submission {
        var submission = submitHandler.submitter.submission(of: admitted.specification, by: call.user)
        submission.account = admitted.account
        do {
            if isNew { submission = try await submitHandler.submitter.resolved(submission, after: []) }
        } catch let refusal as Refusal
            where isPlan && refusal.code == .notFound && admitted.specification.stack == nil
        {
            // The missing dependency may be created by an earlier part of the same file.
            warnings.append(refusal.message)
            submission.specification.after = []
        }
        // Check feasibility without the network: if it was just enabled, nodes may not have addresses yet.
        var trial = submission
        trial.specification.network = nil
        if !allowsInfeasible, let (cause, message) = await submitHandler.infeasibility(of: [trial], checksPaths: true) {
            throw RPCFailure.infeasible(nil, cause: Reason(cause), message)
        }
        return try await submitHandler.secrets.encrypted(submission)
    }

    /// Refuses new names in `login` that nobody has; the cluster may have forgotten an idle user who is named already.
    private func requireKnownLogins(
        in file: JobSpecification,
        replacing existing: ServiceView?,
        in state: ClusterState
    ) throws {
        let logins = (file.service?.routes ?? []).compactMap(\.options.login)
        guard !logins.isEmpty else { return }
        let former = (existing?.settings.routes ?? []).compactMap(\.options.login)
        let users = Set(logins.flatMap(\.users)).subtracting(former.flatMap(\.users))
        let accounts = Set(logins.flatMap(\.accounts)).subtracting(former.flatMap(\.accounts))
        let grantees = Grantees(in: state, for: call.user, at: submitHandler.now())
        try grantees.require(users: users.sorted(), in: "`login`")
        try grantees.require(accounts: accounts.sorted(), in: "`login`")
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

    private func withPinnedImages(_ specification: JobSpecification, owner: UserID) async throws -> JobSpecification {
        func pinned(_ image: JobSpecification.ImageSource) async throws -> JobSpecification.ImageSource {
            guard case .registry(let reference) = image, image != .unbuilt else { return image }
            do {
                return .registry(reference: try await handler.dependencies.pinImage(reference, specification, owner))
            } catch {
                throw RPCFailure(
                    .conflict,
                    "the leader cannot find the digest of \(reference): \(error) Or write the digest yourself, as "
                        + "NAME@sha256:..., or add --allow-infeasible"
                )
            }
        }
        var result = specification
        result.image = try await pinned(specification.image)
        for (index, extra) in specification.extraContainers.enumerated() {
            if let image = extra.image { result.extraContainers[index].image = try await pinned(image) }
        }
        return result
    }

    /// Refuses a converted file that has a volume where its service has a folder of the node, which holds its data.
    static func requireSameStorage(in file: JobSpecification, as running: JobSpecification) throws {
        let targets = (file.volumes + file.instanceVolumes).map { $0.target.split(separator: "/") }
        guard file.project != nil,
            let mount = running.mounts.first(where: { targets.contains($0.target.split(separator: "/")) })
        else { return }
        throw RPCFailure(
            .conflict,
            "service '\(file.name)' has the node's folder \(mount.source) at \(mount.target), and this file would put a "
                + "volume there; to keep the folder, write its absolute path in the file or name it with --volume, "
                + "and otherwise run `godwit service remove \(file.name)` first"
        )
    }

    private func warnings(about specification: JobSpecification, _ state: ClusterState) async -> [String] {
        let size = await submitHandler.sizeWarning(JobFileContents(jobs: [specification]), of: call.user)
        let ingress = state.missingIngressMessage(
            for: specification.service?.routes ?? [],
            within: specification.allowedSites
        )
        return (size.isEmpty ? [] : [size]) + (ingress.map { [$0] } ?? [])
            + state.protectionWarnings(about: specification)
    }

    /// The top-level keys in which a file differs from a version of a service, or from a step; empty if none does.
    func changedKeys(from template: JobRecord, of service: ServiceView?, to file: Admitted) async throws -> [String] {
        let new = file.specification
        var old = try await submitHandler.secrets.decrypted(template)
        // Ignore dependencies, which apply only when the service is created and are not part of a version.
        old.name = new.name
        old.stack = new.stack
        old.after = new.after
        old.ifNever = new.ifNever
        old.allowedSites = new.allowedSites
        if !old.imageVolumeFolders.isEmpty { old.instanceVolumes.removeAll { $0.isOfImage } }
        // A rollback does not change which branch the service follows.
        old.delivery = service.flatMap { handler.dependencies.deliveries.settings(of: $0.record) }
        // Ignore `isExclusive`, or an unchanged file would restart a service admitted by an earlier release.
        for (index, mount) in zip(old.volumes.indices, new.volumes) {
            old.volumes[index].isExclusive = mount.isExclusive
        }
        old.files.ignoreTimes(comparedWith: new.files)
        guard old != new else { return template.account == file.account ? [] : ["user"] }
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
}
