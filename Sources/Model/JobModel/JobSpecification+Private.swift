import ClusterModel

// The parts of a job that only its owner, administrators and its node may read.
extension JobSpecification {
    /// The texts that are encrypted together with the environment's values.
    ///
    /// These are inline file contents, the query strings of file URLs, the webhook's URL after its host, private extra
    /// keys, the environments of steps and extra containers, the arguments of a build, and the input file names and
    /// messages of a function call. The setter expects the same number and order of strings that the getter returns.
    package var sensitiveFields: [String] {
        get {
            // A fast path, because this getter runs whenever a job record is stored.
            guard hasFiles || notify != nil || givenExtraKeys != nil || steps != nil || hasExtraContainers else {
                return []
            }
            let fileParts =
                (files.inputs ?? []).compactMap(\.sensitiveField) + (files.stageOut ?? []).compactMap(\.sensitiveField)
            let stepParts: [String] = (steps ?? []).flatMap(\.environment).map(\.value)
            let buildParts: [String] = (build?.options.arguments ?? []).map(\.value)
            let containerParts: [String] = extraContainers.flatMap(\.environment).map(\.value)
            let parts: [String] = fileParts + buildParts + stepParts + containerParts
            let inputs = files.call?.inputs ?? []
            let callParts: [String] = inputs.map(\.name) + inputs.compactMap(\.content)
            return parts
                + [notify?.url.flatMap(Self.webhookParts)?.hidden].compactMap(\.self)
                + privateExtraPaths.compactMap { extraKeys[$0]?.text } + callParts
        }
        set {
            var remainingParts = newValue[...]
            // A copy, since each change through `files` would copy all entries.
            var updatedFiles = files
            for (index, input) in (files.inputs ?? []).enumerated() where input.sensitiveField != nil {
                updatedFiles.inputs?[index].sensitiveField = remainingParts.popFirst()
            }
            for (index, output) in (files.stageOut ?? []).enumerated() where output.sensitiveField != nil {
                updatedFiles.stageOut?[index].sensitiveField = remainingParts.popFirst()
            }
            for index in (build?.options.arguments ?? []).indices {
                updatedFiles.build?.options.arguments[index].value = remainingParts.popFirst() ?? ""
            }
            files = updatedFiles
            for (index, step) in (steps ?? []).enumerated() {
                steps?[index].environment = step.environment.map {
                    EnvironmentVariable(name: $0.name, value: remainingParts.popFirst() ?? "")
                }
            }
            for (index, extra) in extraContainers.enumerated() {
                extraContainers[index].environment = extra.environment.map {
                    EnvironmentVariable(name: $0.name, value: remainingParts.popFirst() ?? "")
                }
            }
            if let url = notify?.url.flatMap(Self.webhookParts) {
                notify?.url = url.visible + (remainingParts.popFirst() ?? "")
            }
            for path in privateExtraPaths { extraKeys[path]?.text = remainingParts.popFirst() ?? "" }
            guard var call = files.call else { return }
            for index in call.inputs.indices { call.inputs[index].name = remainingParts.popFirst() ?? "" }
            for index in call.inputs.indices where call.inputs[index].content != nil {
                call.inputs[index].content = remainingParts.popFirst() ?? ""
            }
            files.call = call
        }
    }

    private var privateExtraPaths: [String] { extraKeys.filter(\.value.isPrivate).keys.sorted() }

    /// Splits a webhook's URL after the host, because chat services put their tokens into the path.
    private static func webhookParts(_ url: String) -> (visible: String, hidden: String)? {
        URLParts(url).flatMap { $0.afterScheme.firstIndex(where: "/?".contains) }.map(url.splitting)
    }

    /// Copies the private parts from another specification.
    ///
    /// Returns false and changes nothing if the two have different files or private keys.
    package mutating func copySensitiveFields(of other: JobSpecification) -> Bool {
        func targets(_ job: JobSpecification) -> [String] {
            (job.files.inputs ?? []).filter { $0.sensitiveField != nil }.map(\.target) + job.privateExtraPaths
                + (job.build?.options.arguments ?? []).map(\.name)
        }
        guard targets(self) == targets(other), sensitiveFields.count == other.sensitiveFields.count else {
            return false
        }
        let stepVariables = [self, other].map { job in job.steps?.map { $0.environment.map(\.name) } }
        guard stepVariables[0] == stepVariables[1] else { return false }
        let containerVariables = [self, other].map { job in job.extraContainers.map { $0.environment.map(\.name) } }
        guard containerVariables[0] == containerVariables[1] else { return false }
        sensitiveFields = other.sensitiveFields
        return true
    }

    /// Sets the container's environment, and expands its variables in the command if the job asks for that.
    package mutating func applyEnvironment(with variables: [EnvironmentVariable]) throws(TemplateError) {
        environment = variables
        guard files.expandsCommand == true else { return }
        let values = Dictionary(variables.map { ($0.name, $0.value) }) { $1 }
        var byteCount = 0
        func expanded(_ word: String) throws(TemplateError) -> String {
            let bytes = try InputFile.expandTemplate(Array(word.utf8), with: values)
            byteCount += bytes.count
            // An error without a name means that the expanded command exceeds 16 MiB.
            guard byteCount <= 16 << 20 else { throw TemplateError(name: nil) }
            return String(decoding: bytes, as: UTF8.self)
        }
        let expandedCommand = try command.map(expanded)
        arguments = try arguments.map(expanded)
        command = expandedCommand
    }
}

extension InputFile {
    /// The file's inline text, or the query of its URL.
    ///
    /// The setter does nothing if the file has neither.
    package var sensitiveField: String? {
        get {
            switch source {
            case .text(let text): text
            case .url(let url): url.firstIndex(of: "?").map(url.splitting)?.hidden
            case .upload, .storage, .folder, .node, .storageFolder: nil
            }
        }
        set {
            if case .text = source { source = .text(newValue ?? "") }
            if case .url(let url) = source, let mark = url.firstIndex(of: "?") {
                source = .url(url.splitting(after: mark).visible + (newValue ?? ""))
            }
        }
    }
}

extension String {
    fileprivate func splitting(after mark: Index) -> (visible: String, hidden: String) {
        (String(self[...mark]), String(self[mark...].dropFirst()))
    }
}
