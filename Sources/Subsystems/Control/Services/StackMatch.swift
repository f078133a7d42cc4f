import ClusterState
import JobFile
import JobModel
import TLS
import Transport

/// Finds the existing service that each service of a stack file updates, and refuses to replace another project's.
///
/// A file of another system takes over the services that it was applied as before stacks, which keep their names.
struct StackMatch {
    /// The existing services, by short name.
    private(set) var services: [String: ServiceView] = [:]
    private(set) var warnings: [String] = []

    /// `isNamed` says that the user has given the stack's name, which is otherwise the file's or its folder's.
    init(_ file: StackFile, from folder: String, isNamed: Bool, of owner: UserID, in state: ClusterState) throws {
        let stack = state.stack(named: file.name, of: owner)
        let members = file.members.filter { $0.specification.service != nil }
        for member in members {
            services[member.name] = stack?.services.first { $0.record.specification.stack?.name == member.name }
        }
        if let stack, !isNamed, stack.status.folder != folder { try checkOrigin(of: members, replacing: stack) }
        let mayGuess = services.isEmpty && !isNamed
        var similar: [String: ServiceView] = [:]
        for member in members where services[member.name] == nil {
            guard let project = member.specification.project,
                let old = Self.loneService(named: member.name, of: owner, in: state)
            else { continue }
            if old.record.specification.project == project, !isNamed || project.hasSuffix("/\(file.name)") {
                services[member.name] = old
            } else if mayGuess, old.record.specification.project == nil, member.resembles(old) {
                similar[member.name] = old
            }
        }
        // Release 0.5.0 recorded no project. Its services are this file's if each service of the file has a likeness.
        guard similar.isEmpty || similar.count + services.count == members.count else {
            throw RPCFailure(
                .conflict,
                "some services of the file exist without a project (\(similar.keys.sorted().joined(separator: ", "))); if "
                    + "they are this file's, first apply it with only those; if not, add --stack \(file.name)",
                reason: Reason(.nameTaken)
            )
        }
        services.merge(similar) { first, _ in first }
        for member in members where services[member.name] == nil {
            guard let holder = state.conflictingJob(named: member.specification.name, for: owner) else { continue }
            throw RPCFailure(
                .conflict,
                "'\(member.name)' would be named '\(member.specification.name)', but another \(holder.role.noun) has that "
                    + "name; rename it in the file, or give the stack another name with --stack",
                reason: Reason(.nameTaken, job: holder.id)
            )
        }
        warnAboutOldServices(of: file, owner: owner, in: state)
    }

    /// A user's service that is in no stack.
    private static func loneService(named name: String, of owner: UserID, in state: ClusterState) -> ServiceView? {
        guard let record = state.conflictingJob(named: name, for: owner), record.submitter == owner,
            record.specification.stack == nil, record.specification.type == .service, record.request == nil
        else { return nil }
        return state.service(record.id)
    }

    /// Checks a converted file from another folder, because two projects often have folders of the same name.
    private mutating func checkOrigin(of members: [StackFile.Member], replacing stack: StackView) throws {
        let replacing = members.filter { $0.specification.project != nil && services[$0.name] != nil }
        guard !replacing.isEmpty else { return }
        let name = stack.status.name
        let origin = "stack '\(name)' was last applied from \(quoted(stack.status.folder))"
        for member in replacing where services[member.name].map(member.resembles) == false {
            throw RPCFailure(
                .conflict,
                "\(origin), with another image for '\(member.name)'; add --stack \(name) to replace it, or --stack with "
                    + "another name to run both",
                reason: Reason(.nameTaken, job: stack.record.id)
            )
        }
        warnings.append(
            "\(origin); if this file is another project, roll the stack back and apply it with --stack NAME"
        )
    }

    private mutating func warnAboutOldServices(of file: StackFile, owner: UserID, in state: ClusterState) {
        let joining = services.filter { $0.value.record.specification.stack == nil }.keys.sorted()
        guard !joining.isEmpty else { return }
        warnings.append("these services join the stack, and keep their names: \(joining.joined(separator: ", "))")
        if joining.contains(file.name) {
            warnings.append(
                "'\(file.name)' still means that service; the stack is \(StackStatus.recordName(of: file.name))"
            )
        }
        for step in file.members where step.specification.service == nil {
            guard Self.loneService(named: step.name, of: owner, in: state) != nil else { continue }
            warnings.append(
                "'\(step.name)' is now a step; stop the old service with `godwit service remove \(step.name)`"
            )
        }
    }
}

extension StackFile.Member {
    /// Whether a service has this member's image in any version, one of its routes, or a folder that both write.
    fileprivate func resembles(_ service: ServiceView) -> Bool {
        let old = service.record.specification
        let claims = service.settings.routes.map(\.claim)
        let folders = old.mounts.filter { !$0.isReadOnly }.map(\.source)
        // A plan does not know the dataset of an image that is still to be built.
        return specification.image.family == old.image.family
            || specification.image == .unbuilt && old.imageDataset != nil
            || (specification.service?.routes ?? []).contains { claims.contains($0.claim) }
            || specification.mounts.contains { !$0.isReadOnly && folders.contains($0.source) }
    }
}

extension JobSpecification.ImageSource {
    /// The image's name without its tag, digest or version.
    fileprivate var family: String {
        let full = name.prefix { $0 != "@" }
        guard let colon = full.lastIndex(of: ":"), !full[colon...].contains("/"), !isDataset else {
            return String(full)
        }
        return String(full[..<colon])
    }

    private var isDataset: Bool { if case .dataset = self { true } else { false } }
}
