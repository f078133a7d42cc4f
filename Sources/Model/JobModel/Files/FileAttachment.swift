/// The client's description of a local file that a job refers to.
package enum FileAttachment: Sendable, Equatable {
    /// The file was uploaded; a folder is uploaded as a tar archive.
    case upload(digest: String, isFolder: Bool, isExecutable: Bool, contentDigest: String? = nil)
    /// The variables of an `envFile`.
    case variables([JobSpecification.EnvironmentVariable])
}

extension JobSpecification {
    /// The purpose for which a job refers to a file on the submitting machine.
    package enum LocalFileKind: Sendable, Hashable {
        case input, image, variables
    }

    /// The paths that the client must upload; it uploads an image only if the nodes lack it.
    package var localFiles: [(need: LocalFileKind, path: String)] {
        var needs = files.environmentFiles.map { (LocalFileKind.variables, $0) }
        for input in files.inputs + files.samples {
            if case .upload(let path) = input.source { needs.append((.input, path)) }
        }
        // The images of steps are never uploaded.
        guard steps == nil else { return needs }
        switch image {
        case .ociFolder(let path, _), .ociArchive(let path, _), .rootArchive(let path): needs.append((.image, path))
        case .rootFolder, .registry, .dataset: break
        }
        return needs
    }

    /// The first required file that was not uploaded.
    package var missingAttachment: String? {
        for input in files.inputs + files.samples where input.digest == nil {
            if case .upload(let path) = input.source { return path }
        }
        return files.environmentFiles.first
    }

    /// Merges the client's attachments into the job.
    ///
    /// Later environment files override earlier ones, and `env` overrides them all.
    package mutating func attach(_ attached: (LocalFileKind, String) -> FileAttachment?) {
        var files = files
        var values = [String: String]()
        let unresolvedFiles = files.environmentFiles.filter { path in
            guard case .variables(let variables) = attached(.variables, path) else { return true }
            for variable in variables { values[variable.name] = variable.value }
            return false
        }
        files.environmentFiles = unresolvedFiles
        for variable in environment { values[variable.name] = variable.value }
        environment = values.sorted { $0.key < $1.key }.map { EnvironmentVariable(name: $0, value: $1) }
        func completed(_ input: InputFile) -> InputFile {
            guard case .upload(let path) = input.source, input.digest == nil,
                case .upload(let digest, let isFolder, let isExecutable, let contentDigest) = attached(.input, path)
            else { return input }
            var input = input
            input.digest = digest
            input.contentDigest = contentDigest
            input.unpacks = input.unpacks || isFolder
            input.isTemplate = input.isTemplate && !input.unpacks
            input.isExecutable = (input.isExecutable || isExecutable) && !input.unpacks
            return input
        }
        files.inputs = files.inputs.map(completed)
        files.samples = files.samples.map(completed)
        if files.imageDigest == nil, case (.image, let path)? = localFiles.last,
            case .upload(let digest, _, _, _) = attached(.image, path)
        {
            files.imageDigest = digest
            if case .ociFolder(_, let reference) = image { image = .ociArchive(path: path, reference: reference) }
        }
        self.files = files
    }
}
