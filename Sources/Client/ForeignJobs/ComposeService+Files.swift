import JobModel

// The secrets and configs of a service, which are files in its container.
extension ComposeService {
    func readFiles(of service: Field, root: Field) {
        for (key, folder) in [("secrets", "/run/secrets"), ("configs", "/")] {
            // Another member of the stack may use the definitions.
            if draft.isService, root.node["services"] != nil { root[key]?.markHandled() }
            for use in service[key]?.elements ?? [] {
                guard let (target, definition) = definition(of: use, in: key, root: root),
                    let source = source(of: definition, isSecret: key == "secrets")
                else { continue }
                var placement = DraftFile(source, at: absolute(target, from: folder), for: use)
                if use.node.scalar == nil, let mode = use["mode"], isExecutable(mode: text(mode)) {
                    if case .secret = source {
                        mode.remark(.privileges, "a secret's file cannot be executable")
                    } else {
                        placement.isExecutable = true
                    }
                }
                placement.isReadableByAll = draft.isService && isReadableByAll(mode: use.node["mode"]?.scalar)
                draft.addFile(placement)
                definition.remarkOnUnreadFields([UnsupportedKeys("name labels", nil, RemarkText.bookkeeping)])
            }
        }
    }

    /// Finds what an entry of `secrets` or `configs` refers to, and the name or path that it gets.
    func definition(of use: Field, in key: String, root: Field) -> (target: String, definition: Field)? {
        let isShortSyntax = use.node.scalar != nil
        guard let name = (isShortSyntax ? use : use["source"]).flatMap(text) ?? use.reportInvalid("a source") else {
            return nil
        }
        root[key]?.markHandled()
        guard let definition = root[key]?[name] else {
            use.remark(.secrets, "the file's \(key) have no such entry, and it is left out")
            return nil
        }
        return ((isShortSyntax ? nil : use["target"]).flatMap(text) ?? name, definition)
    }

    /// The secret in which a submission stores a file; its name has the project's, since files reuse their keys.
    private func secret(in path: String, named key: String, for file: Field) -> DraftFile.Source? {
        let written = "\(draft.project?.cut(at: "/").tail ?? draft.name).\(key)"
        guard let name = draft.secretName(written, for: file) else { return nil }
        file.remark(
            draft.isBesideFile(path) ? nil : .files,
            "\(path) is sent to the cluster as the secret \(name); for a converted file, run "
                + "'godwit secret set \(name) --file' with it"
        )
        if draft.submitter.isPlan {
            // A plan stores nothing, and is refused for a missing secret. Of a file, it sends only the digest.
            draft.needsSecretNames = true
            if !draft.submitter.secretNames.contains(name) { return .from(path) }
        }
        draft.secretFiles[name] = path
        return .secret(name)
    }

    func source(of definition: Field, isSecret: Bool) -> DraftFile.Source? {
        if let file = definition["file"], var path = text(file) {
            if path.hasPrefix("~/"), let home = draft.submitter.environment("HOME") { path = home + path.dropFirst() }
            guard !path.isEmpty else { return file.reportInvalid("a path") }
            path = absolute(path, from: draft.composeScope(at: file.position).folder)
            if isSecret { return secret(in: path, named: definition.key, for: file) }
            file.remark(draft.isBesideFile(path) ? nil : .files, "\(path) is sent to the cluster")
            return .from(path)
        }
        if !isSecret, let content = definition["content"].flatMap(segments)?.text { return .text(content) }
        var name: String?
        if let field = definition["environment"], let written = text(field) {
            if !isSecret, let value = variable(written, at: field.position) { return .text(value) }
            // The value of a secret stays out of the job.
            name = written
        } else if let external = definition["external"], external.node.scalar == nil || external.flag == true {
            name = (external.node.scalar == nil ? external : definition)["name"].flatMap(text) ?? definition.key
        }
        if name == nil { definition.remark(.secrets, "it is left out: it has no file and is not external") }
        return name.flatMap { draft.secret($0, for: definition) }.map { .secret($0) }
    }
}
