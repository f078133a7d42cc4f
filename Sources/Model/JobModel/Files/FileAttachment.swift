/// What the submitting machine says of one of its files that a job names.
package enum FileAttachment: Sendable, Equatable {
    /// It was sent; a folder as a tar.
    case upload(digest: String, isFolder: Bool, isExecutable: Bool)
    /// It holds these.
    case variables([JobSpecification.EnvironmentVariable])
}

extension JobSpecification {
    /// Why a job names a file of the submitting machine.
    package enum Need: Sendable, Hashable {
        case input, image, variables
    }

    /// The paths that the submitting machine is to send; an image only where the nodes lack it.
    package var needs: [(need: Need, path: String)] {
        var needs = (files.environmentFiles ?? []).map { (Need.variables, $0) }
        for input in (files.inputs ?? []) + (files.samples ?? []) {
            if case .upload(let path) = input.source { needs.append((.input, path)) }
        }
        switch image {
        case .ociFolder(let path, _), .ociArchive(let path, _), .rootArchive(let path): needs.append((.image, path))
        case .rootFolder, .registry: break
        }
        return needs
    }

    /// A file that the job cannot do without, and that was not sent.
    package var missingAttachment: String? {
        for input in (files.inputs ?? []) + (files.samples ?? []) where input.digest == nil {
            if case .upload(let path) = input.source { return path }
        }
        return files.environmentFiles?.first
    }

    /// Takes in what was sent; `env` wins over files of variables, and a later file over an earlier one.
    package mutating func attach(_ attached: (Need, String) -> FileAttachment?) {
        var files = files
        var values = [String: String]()
        let left = (files.environmentFiles ?? []).filter { path in
            guard case .variables(let variables) = attached(.variables, path) else { return true }
            for variable in variables { values[variable.name] = variable.value }
            return false
        }
        files.environmentFiles = left.isEmpty ? nil : left
        for variable in environment { values[variable.name] = variable.value }
        environment = values.sorted { $0.key < $1.key }.map { EnvironmentVariable(name: $0, value: $1) }
        func completed(_ input: InputFile) -> InputFile {
            guard case .upload(let path) = input.source, input.digest == nil,
                case .upload(let digest, let isFolder, let isExecutable) = attached(.input, path)
            else { return input }
            var input = input
            input.digest = digest
input.unpacks = input.unpacks || isFolder
            input.isTemplate = input.isTemplate && !input.unpacks
            input.isExecutable = (input.isExecutable || isExecutable) && !input.unpacks
            return input
        }
        files.inputs = files.inputs?.map(completed)
files.samples = files.samples?.map(completed)
        if files.imageDigest == nil, case (.image, let path)? = needs.last,
            case .upload(let digest, _, _) = attached(.image, path)
        {
            files.imageDigest = digest
            if case .ociFolder(_, let reference) = image { image = .ociArchive(path: path, reference: reference) }
        }
        self.files = files
    }
}
