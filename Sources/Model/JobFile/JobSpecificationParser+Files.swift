import JobModel

// The keys for input files, output, secrets and the image pull policy.
extension JobSpecificationParser {
    mutating func inputs(_ node: DocumentNode) -> [InputFile] {
        entries(node, "files", limit: JobFiles.fileLimit) { $0.input($1, $2) }
    }

    mutating func secrets(_ node: DocumentNode) -> [SecretUse] { entries(node, "secrets") { $0.secret($1, $2) } }

    mutating func environmentFiles(_ node: DocumentNode) -> [String] {
        entries(node, "envFile") { $0.nodePath($1, $2) }
    }

    mutating func pullPolicy(_ node: DocumentNode) -> JobFiles.PullPolicy? {
        reader.choice(node, path: "pull").flatMap { $0 == .newer ? nil : $0 }
    }

    /// Reads `image.sha256`, and refuses paths that collide.
    mutating func checkFiles(_ root: DocumentMapping) {
        let files = job.files
        if case .mapping(let pairs) = root["image"]?.content, let node = pairs.first(where: { $0.key.text == "sha256" })
        {
            job.files.imageDigest = digest(node.value, "image.sha256")
            switch job.image {
            case .ociArchive, .rootArchive: break
            default: reader.report(node.key.position, "image.sha256", "only an archive has a digest; remove it")
            }
        }
        checkTargets(root)
        checkExclusions(at: root["files"]?.position ?? root.position)
        let storedPaths = files.output?.paths ?? []
        for path in storedPaths + files.secrets.compactMap(\.target) {
            guard
                let outer = storedPaths.first(where: {
                    path.hasPrefix($0 + "/") || path == $0 && files.secrets.contains { $0.target == path }
                })
            else { continue }
            let remedy =
                storedPaths.contains(path) && path != outer
                ? "leave it out" : "a secret would be stored unencrypted; put it elsewhere"
            reader.report(
                root["output"]?.position ?? root.position,
                "output.paths",
                "\(path) is part of \(outer); \(remedy)"
            )
        }
    }

    /// Refuses two files or secrets of a container with the same destination.
    mutating func checkTargets(_ root: DocumentMapping) {
        let files = job.files
        let targets =
            files.inputs.filter { !$0.unpacks }.map(\.target) + files.secrets.compactMap(\.target)
        var seen: Set<String> = []
        if let duplicate = targets.first(where: { !seen.insert($0).inserted }) {
            reader.report(
                (root["files"] ?? root["secrets"])?.position ?? root.position,
                "files",
                "\(duplicate) is the destination of two entries; keep one"
            )
        }
    }

    /// Refuses different exclusions for one upload, which is identified by its path.
    mutating func checkExclusions(at place: SourcePosition) {
        var exclusions: [String: [String]] = [:]
        for input in job.files.inputs {
            guard case .upload(let path) = input.source, case let own = input.exclusions,
                exclusions.updateValue(own, forKey: path) ?? own != own
            else { continue }
            reader.report(place, "files", "two entries upload \(path); give both the same `exclude`")
        }
    }

    /// Reads a list, in which a single entry counts as a list of one; nil if it is empty.
    mutating func entries<Entry>(
        _ node: DocumentNode?,
        _ path: String,
        limit: Int = JobFiles.entryLimit,
        _ read: (inout Self, DocumentNode, String) -> Entry?
    ) -> [Entry] {
        guard let node else { return [] }
        var elements = [node]
        if case .sequence(let nodes) = node.content { elements = nodes }
        if elements.count > limit {
            let remedy = ["files", "output.paths"].contains(path) ? "name a folder in place of several" : "remove some"
            reader.report(node.position, path, "there are more than \(limit); \(remedy)")
        }
        let all = elements.prefix(limit).enumerated().compactMap { read(&self, $1, "\(path)[\($0)]") }
        return all
    }

    private mutating func input(_ node: DocumentNode, _ path: String) -> InputFile? {
        guard let mapping = reader.mapping(node, path: path) else { return nil }
        func flag(_ key: String, _ reader: inout DocumentReader) -> Bool {
            mapping[key].flatMap { reader.flag($0, path: "\(path).\(key)") } ?? false
        }
        let isFolder = flag("folder", &reader)
        guard [mapping["from"] != nil, mapping["text"] != nil, isFolder].count(where: \.self) == 1,
            let place = mapping["to"]
        else {
            reader.report(
                node.position,
                path,
                "write `to` and one of from, text and folder, as in {from: ./a.csv, to: /in/a.csv}"
            )
            return nil
        }
        var source: InputFile.Source? = .folder
        if let node = mapping["from"] { source = stagedSource(node, "\(path).from") }
        if let node = mapping["text"] {
            let text = reader.text(node, path: "\(path).text") ?? ""
            if text.utf8.count > InputFile.inlineLimit {
                reader.report(node.position, "\(path).text", "it is longer than 256 KiB; name a file in `from`")
            }
            source = .text(text)
        }
        let isReadOnly = flag("readOnly", &reader)
        let goesIntoVolume = flag("intoVolume", &reader)
        guard
            let target = goesIntoVolume
                ? volumePath(place, "\(path).to") : unmountedPath(place, "\(path).to", mayBeInVolume: isReadOnly),
            let source
        else { return nil }
        var input = InputFile(source, target: target)
        input.isReadOnly = isReadOnly
        input.goesIntoVolume = goesIntoVolume
        input.digest = mapping["sha256"].flatMap { digest($0, "\(path).sha256") }
        input.login = mapping["login"].flatMap { secretName($0, "\(path).login") }
        input.unpacks = flag("unpack", &reader)
        input.isTemplate = flag("template", &reader)
        input.isExecutable = flag("executable", &reader)
        input.exclusions = entries(mapping["exclude"], "\(path).exclude") { $0.exclusion($1, $2) }
        var ineffectiveKeys = input.unpacks ? ["template", "executable"] : []
        switch source {
        case .folder, .node: ineffectiveKeys = ["sha256", "login", "unpack", "template", "executable"]
        case .text: ineffectiveKeys = ["sha256", "login", "unpack"]
        case .upload: ineffectiveKeys.append("login")
        case .storageFolder: ineffectiveKeys = ["sha256", "unpack", "template"]
        case .storage, .url: break
        }
        if !input.isUpload { ineffectiveKeys += ["exclude", "readOnly", "intoVolume"] }
        if input.isUpload, isReadOnly || goesIntoVolume {
            ineffectiveKeys += (input.unpacks ? [] : ["template"]) + (goesIntoVolume ? ["readOnly"] : [])
        }
        for key in ineffectiveKeys {
            if let node = mapping[key] {
                reader.report(node.position, "\(path).\(key)", "this key has no effect here; remove it")
            }
        }
        return input
    }

    private mutating func exclusion(_ node: DocumentNode, _ path: String) -> String? {
        guard let text = reader.text(node, path: path, expected: "a pattern") else { return nil }
        if (1...1024).contains(text.utf8.count), !text.utf8.contains(where: { $0 < 32 }) { return text }
        reader.report(node.position, path, "write one line of at most 1024 bytes, such as \"*.log\"")
        return nil
    }

    static let missingS3LoginMessage = "storage needs `login`, the name of a secret; see `godwit secret set --help`"

    mutating func source(_ node: DocumentNode, _ path: String) -> InputFile.Source? {
        guard let text = reader.text(node, path: path, expected: "a path or a URL") else { return nil }
        guard text.contains("://") else { return nodePath(node, path).map { .upload(path: $0) } }
        if let place = S3Location(text: text), !place.key.isEmpty, !text.hasSuffix("/") { return .storage(place) }
        if let url = URLParts(http: text), !url.segments[0].contains("@"), text.utf8.count <= 4096 {
            if let port = url.authority.split(separator: ":").dropFirst().last.flatMap({ Int($0) }), port > 65535 {
                reader.report(node.position, path, "the URL's port is \(port); write a port from 1 to 65535")
                return nil
            }
            return .url(text)
        }
        // The message does not quote the URL, which may hold a password.
        reader.report(
            node.position,
            path,
            "this URL is not supported: write s3://BUCKET/KEY or https://HOST/PATH, with a lower-case scheme, "
                + "no spaces and a user only in `login`; `files` also takes s3://BUCKET/PREFIX/ and file:///PATH"
        )
        return nil
    }

    private mutating func secret(_ node: DocumentNode, _ path: String) -> SecretUse? {
        var name: DocumentNode? = node
        var variable: String?
        var place: DocumentNode?
        var mode: DocumentNode?
        if case .mapping = node.content, let mapping = reader.mapping(node, path: path) {
            name = mapping["name"]
            place = mapping["to"]
            mode = mapping["mode"]
            variable = mapping["env"].flatMap { reader.text($0, path: "\(path).env") }
            if let variable, variable.isEmpty || variable.contains("=") || variable.utf8.contains(0) {
                reader.report(
                    node.position,
                    "\(path).env",
                    "an environment variable's name must not be empty or contain ="
                )
            }
            if name == nil {
                reader.report(node.position, "\(path).name", "name the secret, as in {name: db, env: PGPASSWORD}")
            }
        }
        guard let text = name.flatMap({ secretName($0, path) }) else { return nil }
        let defaultTarget = DocumentNode(
            content: .scalar(text: "/run/secrets/\(text)", isQuoted: true),
            position: node.position
        )
        let target = (place ?? (variable == nil ? defaultTarget : nil)).flatMap { unmountedPath($0, "\(path).to") }
        var use = SecretUse(text, variable: variable, target: target)
        if let mode, variable != nil, place == nil {
            reader.report(mode.position, "\(path).mode", "only a file has a mode; remove it, or add `to`")
        }
        use.mode = mode.flatMap { fileMode($0, "\(path).mode") }
        return use
    }

    private mutating func fileMode(_ node: DocumentNode, _ path: String) -> UInt32? {
        guard let text = reader.text(node, path: path) else { return nil }
        // Require the leading zero: tools that rewrite YAML turn 0400 into decimal 256, which would be misread as
        // octal.
        if text.hasPrefix("0"), let mode = UInt32(text.trimmingPrefix("0o"), radix: 8), mode <= 0o777 { return mode }
        reader.report(node.position, path, "write octal digits with a leading zero, as in \"0444\"")
        return nil
    }

    mutating func output(_ node: DocumentNode) -> JobOutput? {
        var place: DocumentNode? = node
        var paths: DocumentNode?
        var login: DocumentNode?
        if case .mapping = node.content, let mapping = reader.mapping(node, path: "output") {
            place = mapping["to"]
            paths = mapping["paths"]
            login = mapping["login"]
            let prefix = mapping["prefix"].flatMap { containerPath($0, "output.prefix") }
            job.outputPrefix = prefix
            if prefix != nil, job.isMirrored {
                reader.report(node.position, "output.prefix", "a mirrored job cannot have it; remove it")
            }
            if let name = mapping["dataset"] {
                guard let output = datasetOutput(name, in: mapping) else { return nil }
                return adding(paths, to: output, at: node)
            }
            if let always = mapping["always"] {
                reader.report(always.position, "output.always", "output in `to` is always stored; remove it")
            }
            if place == nil { reader.report(node.position, "output.to", "say where it goes, as in {to: ./results}") }
        }
        guard let place, let text = reader.text(place, path: "output.to", expected: "a folder") else { return nil }
        var output: JobOutput
        if let storage = S3Location(text: text) {
            output = JobOutput(.storage(storage))
            if login == nil { reader.report(place.position, "output.login", Self.missingS3LoginMessage) }
        } else if text.contains("://") {
            reader.report(place.position, "output.to", "write a folder, or s3://BUCKET/PREFIX")
            return nil
        } else {
            guard let folder = nodePath(place, "output.to") else { return nil }
            output = JobOutput(.folder(path: folder))
            if let login { reader.report(login.position, "output.login", "a folder needs no login; remove it") }
        }
        output.login = login.flatMap { secretName($0, "output.login") }
        return adding(paths, to: output, at: node)
    }

    private mutating func adding(_ paths: DocumentNode?, to output: JobOutput, at node: DocumentNode) -> JobOutput {
        var output = output
        let listed = entries(paths, "output.paths") { $0.outputPath($1, $2) }
        output.paths = listed.map(\.path)
        output.requiredPaths = listed.filter(\.isRequired).map(\.path)
        var names: Set = [JobOutput.streamNames.output[...], JobOutput.streamNames.errors[...]]
        let plain = output.paths.filter { !JobOutput.isPattern($0) }
        let start = job.outputPrefix.map { $0 == "/" ? $0 : $0 + "/" }
        if let start, let outside = output.paths.first(where: { !$0.utf8.starts(with: start.utf8) }) {
            reader.report(node.position, "output.prefix", "\(outside) is not below it; name a folder above all paths")
        }
        let stored = plain.map { path in start.map { path.trimmingPrefix($0) } ?? path.split(separator: "/").last }
        for case let name? in stored where !names.insert(name).inserted {
            reader.report(
                paths?.position ?? node.position,
                "output.paths",
                "two paths would be stored as '\(name)'; name the folder above one"
            )
        }
        return output
    }

    private mutating func outputPath(_ node: DocumentNode, _ path: String) -> (path: String, isRequired: Bool)? {
        guard case .mapping = node.content else { return unmountedPath(node, path).map { ($0, true) } }
        guard let mapping = reader.mapping(node, path: path) else { return nil }
        let required = mapping["required"].flatMap { reader.flag($0, path: "\(path).required") }
        let optional = mapping["optional"].flatMap { reader.flag($0, path: "\(path).optional") }
        if required != nil, required == optional {
            reader.report(node.position, "\(path).optional", "it contradicts `required`; remove one of them")
        }
        let isRequired = required ?? (optional != true)
        guard let place = mapping["path"] else {
            reader.report(
                node.position,
                "\(path).path",
                "name the path, as in {path: /results/model.pt, optional: true}"
            )
            return nil
        }
        return unmountedPath(place, "\(path).path").map { ($0, isRequired) }
    }

    /// Reads the mount point of one of the job's writable volumes.
    private mutating func volumePath(_ node: DocumentNode, _ path: String) -> String? {
        guard let text = containerPath(node, path) else { return nil }
        if job.volumes.contains(where: { $0.target == text && !$0.isReadOnly }) { return text }
        reader.report(node.position, path, "no writable volume is mounted here; add one to `volumes`")
        return nil
    }

    /// Reads a path in the container's own file system, and refuses one that a mount would hide.
    ///
    /// `mayBeInVolume` is for a mount point, which a volume above it does not hide.
    mutating func unmountedPath(_ node: DocumentNode, _ path: String, mayBeInVolume: Bool = false) -> String? {
        guard let text = containerPath(node, path) else { return nil }
        let volumePoints = (job.volumes + job.sharedFolders).map(\.target).filter { !mayBeInVolume || $0 == text }
        let mountPoints =
            job.mounts.map(\.target) + volumePoints + [
                "/proc", "/sys", "/dev", "/etc/hosts", "/etc/hostname", "/etc/resolv.conf",
            ]
        if job.execution.hasRootFolder, let mount = mountPoints.first(where: { text == $0 || text.hasPrefix($0 + "/") })
        {
            reader.report(
                node.position,
                path,
                "\(mount) is mounted over the container's own files; choose a path outside of it"
            )
        } else if text == "/" {
            let whole = job.execution.hasRootFolder ? "container" : "working folder"
            reader.report(node.position, path, "it cannot be the whole \(whole); name a folder in it")
        }
        return text
    }

    mutating func secretName(_ node: DocumentNode, _ path: String) -> String? {
        guard let text = reader.text(node, path: path, expected: "the name of a secret") else { return nil }
        if SecretUse.isValidName(text) { return text }
        // The message does not quote the value, which may be the secret itself.
        reader.report(
            node.position,
            path,
            "write the name of a secret, of letters, digits and -_.; `godwit secret set NAME` stores one"
        )
        return nil
    }

    private mutating func digest(_ node: DocumentNode, _ path: String) -> String? {
        guard let text = reader.text(node, path: path)?.lowercased() else { return nil }
        let digest = String(text.trimmingPrefix("sha256:"))
        if JobFiles.isDigest(digest) { return digest }
        reader.report(node.position, path, "write the 64 digits that `sha256sum` prints")
        return nil
    }
}
