import JobModel

/// Converts the fetched files and secrets in a Mesos task's sandbox.
struct MesosSandbox {
    static let folder = "/mnt/mesos/sandbox"

    let draft: Draft
    /// The app or job.
    let root: Field

    /// Creates the sandbox and reads `uris` and `fetch`; call it after the draft's image and command are set.
    func read(isChronos: Bool) {
        draft.addFile(DraftFile(.folder, at: Self.folder))
        draft.setVariable("MESOS_SANDBOX", Self.folder)
        if !draft.has("image") { draft.set("workingDirectory", .text(Self.folder)) }
        // Marathon's API writes the same files under both keys.
        let entries = root["fetch"]?.elements ?? []
        let fetchedURIs = Set(entries.compactMap { $0["uri"]?.text })
        for uri in root["uris"]?.elements ?? [] where !fetchedURIs.contains(uri.text ?? "") {
            fetch(uri.text ?? "", name: nil, extracts: true, isExecutable: false, for: uri)
        }
        for entry in entries {
            guard let uri = entry["uri"]?.text ?? entry.reportInvalid("a uri") else { continue }
            _ = entry["cache"]?.flag
            let name = entry["destPath", "outputFile", "output_file"]?.text.flatMap { $0.isEmpty ? nil : $0 }
            let extracts = entry["extract"]?.flag ?? true
            let isExecutable = entry["executable"]?.flag
            if isChronos, entry["extract"] == nil, Draft.archiveExtensions.contains(where: { uri.hasSuffix("." + $0) })
            {
                draft.remark(
                    entry.line,
                    entry.path,
                    .files,
                    "it is unpacked, but Chronos versions differ; set extract explicitly"
                )
            }
            fetch(uri, name: name, extracts: extracts, isExecutable: isExecutable == true, for: entry)
        }
        if draft.has("image"), draft.containerFiles.count > 1, let type = root["container"]?["type"],
            type.text?.uppercased() == "MESOS"
        {
            type.remark(
                .paths,
                "in Mesos it starts in the sandbox unless the image names a folder; here it starts in / instead"
            )
        }
    }

    private func fetch(_ uri: String, name: String?, extracts: Bool, isExecutable: Bool, for field: Field) {
        let isNodePath = uri.hasPrefix("file://") || uri.hasPrefix("/")
        // Marathon's manual recommends these files for passing registry credentials to Docker.
        if isNodePath, ["/docker.tar.gz", "/.dockercfg"].contains(where: uri.hasSuffix) {
            return draft.setRegistryLogin(for: field)
        }
        let name = name ?? uri.parts(between: "/").last ?? ""
        let (scheme, rest) = uri.cut(at: ":")
        let url = ["s3a", "s3n"].contains(scheme) ? "s3:" + (rest ?? "") : uri
        let mayExtract = extracts && !isExecutable
        let unpacks =
            mayExtract && Draft.archiveExtensions.contains { name.hasSuffix("." + $0) && !$0.hasSuffix("zst") }
        guard !name.isEmpty else { return field.remark(.files, "it is not fetched: it names no file") }
        guard var placement = draft.download(url, to: Self.folder + "/" + name, for: field) else { return }
        placement.isExecutable = isExecutable
        if mayExtract, !unpacks, name.hasSuffix(".gz") {
            field.remark(.files, "it is not unpacked: only tar and zip archives are")
        }
        // Mesos keeps the archive beside its unpacked content. In Godwit that takes a second download, so an unpacked
        // archive is kept only if the command mentions it.
        if !unpacks || (draft.command + draft.arguments).contains(where: { $0.contains(name) }) {
            draft.addFile(placement)
        } else {
            draft.remark(field.line, field.path, nil, "the sandbox gets the content, without the archive itself")
        }
        guard unpacks else { return }
        placement.target = Self.folder
        placement.unpacks = true
        draft.addFile(placement)
    }

    /// Resolves a reference `{"secret": NAME}` to the value of `secrets.NAME.source` in the app.
    func source(of use: Field) -> String? {
        let key = use["secret"]?.text
        root["secrets"]?.markHandled()
        if let source = key.flatMap({ root.node["secrets"]?[$0]?["source"]?.scalar }) { return source }
        use.remark(.secrets, "it names no entry of secrets that has a source, and is left out")
        return nil
    }

    /// The stored secret for `{"secret": NAME}`.
    func secret(of use: Field) -> String? { source(of: use).flatMap { draft.secret($0, for: use) } }
}
