package import ClusterModel

/// The kinds of providers that a file can name.
package enum ProviderKind: String, CaseIterable, Sendable {
    case exec, ec2, openstack, local

    /// Makes the provider that a file describes; `folder` is for its own use, unless the file names another.
    package static func provider(
        from document: DocumentNode,
        folder: String,
        environment: [String: String]
    ) throws(DocumentProblems) -> any Provider {
        var reader = DocumentReader()
        guard case .mapping(let pairs) = document.content, let word = pairs.first(where: { $0.key.text == "kind" })
        else {
            let kinds = allCases.map(\.rawValue).joined(separator: ", ")
            throw DocumentProblems([
                DocumentProblem(place: document.place, path: "kind", message: "is missing; write one of \(kinds)")
            ])
        }
        guard let kind: Self = reader.choice(word.value, path: "kind") else { throw DocumentProblems(reader.problems) }
        reader = DocumentReader(keys: kind.keys)
        let provider: (any Provider)? = reader.mapping(document, path: "").flatMap { settings in
            switch kind {
            case .exec: ExecProvider(settings, reader: &reader, defaultFolder: folder)
            case .ec2: EC2Provider(settings, reader: &reader, environment: environment)
            case .openstack: OpenStackProvider(settings, reader: &reader, environment: environment)
            case .local: LocalProvider(settings, reader: &reader, defaultFolder: folder)
            }
        }
        guard let provider, reader.problems.isEmpty else { throw DocumentProblems(reader.problems) }
        return provider
    }

    private var keys: [String] {
        switch self {
        case .exec: ExecProvider.keys
        case .ec2: ["kind"] + EC2Provider.keys
        case .openstack: ["kind"] + OpenStackProvider.keys
        case .local: LocalProvider.keys
        }
    }
}
