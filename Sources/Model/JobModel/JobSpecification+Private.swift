import ClusterModel

// The parts of a job that only its owner, administrators and its node may read.
extension JobSpecification {
    /// The texts that are encrypted together with the environment's values, in the order of ``SensitiveKind``.
    ///
    /// The setter expects the same number and order of strings that the getter returns.
    package var sensitiveFields: [String] {
        get { mayHaveSensitiveFields ? SensitiveKind.allCases.flatMap(values) : [] }
        set { setSensitiveFields(newValue, layout: sensitiveLayout) }
    }

    /// What the strings of ``sensitiveFields`` are.
    package var sensitiveLayout: [SensitiveGroup] { layout(of: SensitiveKind.allCases) }

    /// Puts decrypted texts into their fields; returns false and changes nothing if they do not fit this job.
    ///
    /// Fields of a kind that `layout` lacks keep their values.
    @discardableResult
    package mutating func setSensitiveFields(_ texts: [String], layout: [SensitiveGroup]) -> Bool {
        guard layout == self.layout(of: layout.map(\.kind)), texts.count == layout.reduce(0, { $0 + $1.count }) else {
            return false
        }
        var rest = texts[...]
        for group in layout { setValues(of: group.kind) { rest.removeFirst() } }
        return true
    }

    /// How many fields the job has of each of these kinds, without the kinds of which it has none.
    package func layout(of kinds: [SensitiveKind]) -> [SensitiveGroup] {
        guard mayHaveSensitiveFields else { return [] }
        return kinds.map { SensitiveGroup(kind: $0, count: values(of: $0).count) }.filter { $0.count > 0 }
    }

    /// A fast check, because ``sensitiveFields`` is read whenever a job record is stored.
    private var mayHaveSensitiveFields: Bool {
        hasFiles || notify != nil || !extraKeys.isEmpty || steps != nil || hasExtraContainers
    }

    private func values(of kind: SensitiveKind) -> [String] {
        switch kind {
        case .inputs: givenFiles?.inputs.compactMap(\.sensitiveField) ?? []
        case .stagedOutputs: givenFiles?.stageOut.compactMap(\.sensitiveField) ?? []
        case .buildArguments: build?.options.arguments.map(\.value) ?? []
        case .stepVariables: (steps ?? []).flatMap(\.environment).map(\.value)
        case .containerVariables: extraContainers.flatMap(\.environment).map(\.value)
        case .webhook: notify?.url.flatMap(Self.webhookParts).map { [$0.hidden] } ?? []
        case .extraKeys: privateExtraPaths.compactMap { extraKeys[$0]?.text }
        case .callInputNames: givenFiles?.call?.inputs.map(\.name) ?? []
        case .callMessages: givenFiles?.call?.inputs.compactMap(\.content) ?? []
        }
    }

    /// Calls `next` once for each field of a kind, in the order of `values(of:)`.
    private mutating func setValues(of kind: SensitiveKind, to next: () -> String) {
        func replaceValues(in variables: inout [EnvironmentVariable]) {
            for index in variables.indices { variables[index].value = next() }
        }
        switch kind {
        case .inputs: files.inputs.update { if $0.sensitiveField != nil { $0.sensitiveField = next() } }
        case .stagedOutputs: files.stageOut.update { if $0.sensitiveField != nil { $0.sensitiveField = next() } }
        case .buildArguments: files.build?.options.arguments.update { $0.value = next() }
        case .stepVariables: steps?.update { replaceValues(in: &$0.environment) }
        case .containerVariables: extraContainers.update { replaceValues(in: &$0.environment) }
        case .webhook: if let url = notify?.url.flatMap(Self.webhookParts) { notify?.url = url.visible + next() }
        case .extraKeys: for path in privateExtraPaths { extraKeys[path]?.text = next() }
        case .callInputNames: files.call?.inputs.update { $0.name = next() }
        case .callMessages: files.call?.inputs.update { if $0.content != nil { $0.content = next() } }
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
            job.files.inputs.filter { $0.sensitiveField != nil }.map(\.target) + job.privateExtraPaths
                + (job.build?.options.arguments ?? []).map(\.name)
        }
        guard targets(self) == targets(other), sensitiveLayout == other.sensitiveLayout else {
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
        guard files.expandsCommand else { return }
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

extension Array {
    fileprivate mutating func update(_ body: (inout Element) -> Void) {
        for index in indices { body(&self[index]) }
    }
}
