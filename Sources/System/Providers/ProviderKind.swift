package import BatchSystem
package import ClusterModel

/// The values of `kind` in a provider's configuration file.
package enum ProviderKind: String, CaseIterable, Sendable {
    case exec, ec2, openstack, local, slurm

    /// Creates a provider from its configuration file.
    ///
    /// `folder` is the default folder for the provider's state.
    ///
    /// `batch` is the agent's batch system, with a folder that is shared with the compute nodes. `inherited` lists the
    /// `section.key=value` settings that pilots (agents that run as batch jobs) inherit from this agent.
    package static func provider(
        from document: DocumentNode,
        folder: String,
        environment: [String: String],
        batch: (queue: BatchQueue, folder: String)? = nil,
        inherited: [String] = []
    ) throws(DocumentProblems) -> any Provider {
        var reader = DocumentReader()
        guard case .mapping(let pairs) = document.content, let kindEntry = pairs.first(where: { $0.key.text == "kind" })
        else {
            let kinds = allCases.map(\.rawValue).joined(separator: ", ")
            throw DocumentProblems([
                DocumentProblem(position: document.position, path: "kind", message: "is missing; write one of \(kinds)")
            ])
        }
        guard let kind: Self = reader.choice(kindEntry.value, path: "kind") else {
            throw DocumentProblems(reader.problems)
        }
        reader = DocumentReader(keys: kind.keys)
        let provider: (any Provider)? = reader.mapping(document, path: "").flatMap { settings in
            let provider: (any Provider)? =
                switch kind {
                case .exec: ExecProvider(settings, reader: &reader, defaultFolder: folder)
                case .ec2: EC2Provider(settings, reader: &reader, environment: environment)
                case .openstack: OpenStackProvider(settings, reader: &reader, environment: environment)
                case .local: LocalProvider(settings, reader: &reader, defaultFolder: folder)
                case .slurm: slurm(settings, reader: &reader, batch: batch, inherited: inherited)
                }
            guard let cloud = provider as? any CloudProvider, SiteProvider.keys.contains(where: { settings[$0] != nil })
            else { return provider }
            return SiteProvider(cloud, settings, reader: &reader)
        }
        guard let provider, reader.problems.isEmpty else { throw DocumentProblems(reader.problems) }
        return provider
    }

    private static func slurm(
        _ settings: DocumentMapping,
        reader: inout DocumentReader,
        batch: (queue: BatchQueue, folder: String)?,
        inherited: [String]
    ) -> SlurmProvider? {
        var script = PilotScript(settings, reader: &reader)
        script.settings = inherited + script.settings
        if batch == nil {
            reader.report("kind", in: settings, "a pilot cannot start pilots; use the login node's agent")
        }
        return batch.map { SlurmProvider(queue: $0.queue, folder: $0.folder + "/pilots", script: script) }
    }

    private var keys: [String] {
        switch self {
        case .exec: ExecProvider.keys + SiteProvider.keys
        case .ec2: ["kind"] + EC2Provider.keys + SiteProvider.keys
        case .openstack: ["kind"] + OpenStackProvider.keys + SiteProvider.keys
        case .local: LocalProvider.keys
        case .slurm: PilotScript.keys
        }
    }
}
