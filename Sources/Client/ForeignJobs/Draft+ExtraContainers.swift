import JobModel

/// An init container or a sidecar, which is read into a draft of its own.
struct DraftContainer {
    enum Role { case initial, sidecar, sidecarBeforeInit }

    let name: String
    let role: Role
    let draft: Draft
    let position: SourcePosition
}

extension Draft {
    /// The keys that an entry of `init` or `sidecars` can have.
    private static let containerKeys = """
        image user workingDirectory mounts volumes sharedFolders files secrets env command arguments
        """.fields

    /// This draft and those of its further containers.
    var containers: [Draft] { [self] + extraContainers.map(\.draft) }

    /// Adds a container to the job, and returns its draft.
    func addContainer(named written: String, role: DraftContainer.Role, at position: SourcePosition) -> Draft {
        let other = Draft(submitter)
        other.serviceIndex = serviceIndex
        other.stack = stack
        other.name = self.name
        let name = label(from: written)
        extraContainers.append(
            DraftContainer(
                name: name == ExtraContainer.mainName ? name + "-2" : name,
                role: role,
                draft: other,
                position: position
            )
        )
        return other
    }

    /// Writes `init` and `sidecars`.
    func finishExtraContainers() {
        var lists: [String: [DocumentNode]] = [:]
        for container in extraContainers {
            let other = container.draft
            if !other.interpolatedArguments.isEmpty {
                let reason = "other users would see the values of variables in its command; let a shell expand them"
                remark(container.position.line, container.name, .secrets, reason)
                other.interpolatedArguments = [:]
            }
            other.finishFiles()
            other.finishProgram(isOnNode: false)
            adoptReports(of: other)
            let settings = other.settings
            var pairs: [(String, DocumentNode)] = [("name", .text(container.name, at: container.position))]
            if container.role == .sidecarBeforeInit { pairs.append(("beforeInit", .unquoted("true"))) }
            for key in Self.containerKeys { if let value = settings[key] { pairs.append((key, value)) } }
            lists[container.role == .initial ? "init" : "sidecars", default: []]
                .append(.mapping(pairs, at: container.position))
        }
        for (key, entries) in lists { set(key, .list(entries, at: entries[0].position)) }
    }
}
