import JobModel

/// Reads the folders, artifacts and templates of a Nomad task.
struct NomadFiles {
    let job: NomadJob
    /// The task's folder, which holds `local` and `secrets`.
    let root: String
    /// Whether the driver is Docker or Podman, whose tasks see only `local`, `secrets` and `alloc`, not all of
    /// ``root``.
    private let isContainer: Bool
    private var draft: Draft { job.draft }

    /// Adds Nomad's task folders to the job, and sets the `NOMAD_*_DIR` environment variables to their paths.
    init(_ job: NomadJob, driver: String) {
        self.job = job
        isContainer = ["docker", "podman"].contains(driver)
        // A task without its own root file system starts in a writable folder beside `alloc`.
        root = isContainer || driver == "exec" ? "/" : "/task"
        let folders = [("TASK", "local"), ("SECRETS", "secrets"), ("ALLOC", "../alloc")]
        if root != "/" { draft.addFile(DraftFile(.folder, at: root)) }
        for (name, folder) in folders {
            draft.setVariable("NOMAD_\(name)_DIR", absolute(folder, from: root))
            draft.addFile(DraftFile(.folder, at: absolute(folder, from: root)))
        }
        for folder in ["/alloc/data", "/alloc/tmp"] { draft.addFile(DraftFile(.folder, at: folder)) }
    }

    /// Places artifacts and templates, including copies at the paths where Docker's `volumes` mount them.
    func read(task: Field) {
        var all = task["artifact", "artifacts"]?.elements.compactMap(artifact) ?? []
        all += task["template", "templates"]?.elements.compactMap(template) ?? []
        for file in all where !isContainer || ["/local", "/secrets", "/alloc"].contains(where: file.target.isContained)
        {
            draft.addFile(file)
        }
        for volume in isContainer ? task["config"]?["volumes"]?.elements ?? [] : [] {
            let parts = job.text(volume).parts(between: ":")
            guard parts.count > 1, [[], ["ro"], ["rw"]].contains(Array(parts.dropFirst(2))) else {
                volume.remark(.volumes, RemarkText.volumes)
                continue
            }
            if parts[0].hasPrefix("/") {
                draft.mount(parts[0], at: parts[1], isReadOnly: parts.last == "ro")
            } else {
                copy(all, below: absolute(parts[0], from: root), at: parts[1], for: volume)
            }
        }
    }

    /// Mounts those of the group's volumes that the task asks for.
    func mountVolumes(of group: Field, in task: Field) {
        // HCL has blocks with a label, JSON a mapping by name.
        let blocks = group["volume"]?.elements.map { ($0["name"]?.text ?? "", $0) } ?? []
        let all = blocks + (group["volumes"]?.entries.map { ($0.key, $0) } ?? [])
        var unused = Set(all.map(\.0))
        for mount in task["volume_mount", "volume_mounts"]?.elements ?? [] {
            guard let (name, volume) = all.first(where: { $0.0 == mount["volume"]?.text }),
                let source = volume["source"]?.text, let target = mount["destination"].map(job.text)
            else {
                mount.remark(.volumes, "it names no volume of the group or no destination, and is left out")
                continue
            }
            unused.remove(name)
            for key in ["name", "type"] { volume[key]?.markHandled() }
            if let mode = mount["propagation_mode"], !["", "private"].contains(mode.text) {
                mode.remark(.volumes, "mount propagation is not supported")
            }
            let isReadOnly = [volume, mount].map { $0["read_only"]?.flag }.contains(true)
            var named = DraftVolume(source, .external, at: absolute("./" + target, from: root), for: mount)
            named.isReadOnly = isReadOnly
            draft.mount(named, for: mount)
        }
        for (name, volume) in all where unused.contains(name) {
            volume.remark(nil, "the task does not mount it, and it is left out")
        }
    }

    /// Resolves the command of a task without a container; as in Nomad, the task's own files are searched first.
    func program(_ name: String, for field: Field) -> String {
        let paths = [absolute(name, from: absolute("local", from: root)), absolute(name, from: root)]
        for path in paths {
            guard
                var file = draft.containerFiles.first(where: {
                    $0.target == path && !$0.unpacks && $0.source != .folder
                })
            else { continue }
            file.isExecutable = true
            draft.addFile(file)
            return path
        }
        if draft.containerFiles.contains(where: \.unpacks), !["/", "local/"].contains(where: name.hasPrefix) {
            field.remark(
                name.contains("/") ? .paths : nil,
                "archives are not searched for it; if it is in one, write local/NAME"
            )
        }
        return name
    }

    private func copy(_ all: [DraftFile], below source: String, at target: String, for volume: Field) {
        let matchingFiles = all.filter { $0.target.isContained(in: source) }
        guard !matchingFiles.isEmpty,
            !all.contains(where: { $0.unpacks && source.isContained(in: $0.target) && source != $0.target })
        else { return volume.remark(.volumes, "only whole artifacts and templates can be mounted at another path") }
        if matchingFiles.contains(where: { $0.unpacks || $0.target != source }) {
            volume.remark(nil, "the folder gets a copy of the files, and the image's files there stay visible")
        }
        for var file in matchingFiles {
            file.target = absolute(target + "/" + file.target.dropFirst(source.count), from: "/")
            draft.addFile(file)
        }
    }

    /// Resolves a destination against the task's folder, even an absolute one, unless it begins with a Nomad variable.
    private func path(_ field: Field?) -> String {
        let text = field.map(job.text) ?? "local"
        let isResolved = field?.text?.hasPrefix("${NOMAD_") == true && text.hasPrefix("/")
        return absolute(isResolved ? text : "./" + text, from: root)
    }

    // MARK: Artifacts

    /// Converts an artifact, interpreting its source as Nomad's go-getter library does.
    private func artifact(_ field: Field) -> DraftFile? {
        guard let source = field["source", "getter_source"].map(job.segments) ?? field.reportInvalid("a source") else {
            return nil
        }
        // Other users see neither the URL's query nor the credentials before its host.
        let visible = source.prefix { $0.variable != nil || !$0.content.contains("?") }
        let login = visible.firstIndex { $0.variable == nil && $0.content.prefix { $0 != "/" }.contains("@") }
        draft.recordExposure(visible.dropFirst(login ?? 0), in: field)
        var (address, query) = source.text.cut(at: "?")
        var options: [String: String] = [:]
        var queryParameters: [String] = []
        for pair in query?.parts(between: "&") ?? [] {
            let (key, value) = pair.cut(at: "=")
            if ["checksum", "archive", "filename"].contains(key) {
                options[key] = value
            } else {
                queryParameters.append(pair)
            }
        }
        for entry in field["options", "getter_options"]?.elements.flatMap(\.entries) ?? [] {
            options[entry.key] = entry.key == "filename" ? job.text(entry) : job.segments(entry).text
        }
        let checksum = options.removeValue(forKey: "checksum")
        let archive = options.removeValue(forKey: "archive")
        let name = options.removeValue(forKey: "filename") ?? address.parts(between: "/").last ?? ""
        var unsupportedOptions = Array(options.keys)
        query = queryParameters.isEmpty ? nil : queryParameters.joined(separator: "&")
        if let objectURL = Self.s3URL(address) {
            // The AWS keys and region come from a Godwit secret, so these options can be dropped.
            unsupportedOptions = (unsupportedOptions + queryParameters).filter {
                !$0.hasPrefix("aws_") && !$0.hasPrefix("region")
            }
            let host = address.parts(between: "/").first { $0.contains(".") } ?? ""
            draft.remark(
                field.line,
                field.path,
                nil,
                "its secret must have the AWS_ENDPOINT_URL or AWS_REGION of \(host)"
            )
            address = objectURL
            query = nil
        } else if address.hasPrefix("s3:") {
            address = ""
        }
        let fileExtensions = Draft.archiveExtensions + ["gz", "bz2", "xz", "zst"]
        let archiveExtension =
            archive.map { fileExtensions.contains($0) ? $0 : nil }
            ?? fileExtensions.first { address.hasSuffix("." + $0) }
        let mode = field["mode", "getter_mode"]?.text ?? "any"
        let isSupported =
            archiveExtension.map { Draft.archiveExtensions.contains($0) && mode != "file" }
            ?? (mode == "file" || mode != "dir" && !name.isEmpty && !name.contains("%"))
        guard isSupported, unsupportedOptions.isEmpty, address.ranges(of: "//").count <= 1 else {
            field.remark(
                .files,
                "it is not fetched: only a file or a whole tar or zip archive, without options, is supported"
            )
            return nil
        }
        let target =
            path(field["destination", "relative_dest"]) + (archiveExtension != nil || mode == "file" ? "" : "/" + name)
        guard var placement = draft.download(address + (query.map { "?" + $0 } ?? ""), to: target, for: field) else {
            return nil
        }
        placement.unpacks = archiveExtension != nil
        if let digest = checksum.map({ String($0.lowercased().trimmingPrefix("sha256:")) }) {
            placement.digest = JobFiles.isDigest(digest) ? digest : nil
            if placement.digest == nil {
                draft.remark(field.line, field.path, .files, "its checksum is not checked; write sha256:DIGITS")
            }
        }
        return placement
    }

    /// Converts go-getter's S3 addresses, which all include a host, to `s3://BUCKET/KEY`.
    private static func s3URL(_ address: String) -> String? {
        let hasS3Scheme = address.hasPrefix("s3:")
        guard hasS3Scheme || !address.contains("://") else { return nil }
        let rest = URLParts(address)?.afterScheme ?? address.trimmingPrefix("s3::")
        guard case (let host, let path?) = String(rest).cut(at: "/") else { return nil }
        guard host.hasSuffix(".amazonaws.com") else { return hasS3Scheme ? "s3://" + path : nil }
        return "s3://" + (host.firstRange(of: ".s3").map { host[..<$0.lowerBound] + "/" } ?? "") + path
    }

    // MARK: Templates

    private func template(_ field: Field) -> DraftFile? {
        guard let data = field["data", "embedded_tmpl"]?.text, !data.isEmpty,
            let destination = field["destination", "dest_path"]
        else {
            field.remark(.files, "it is not written: a template needs data and a destination")
            return nil
        }
        let target = path(destination)
        guard let text = rendered(data, of: field) else { return nil }
        guard !(text + target).contains(Draft.taskIndexPlaceholder) else {
            field.remark(.index, "it is not written: all tasks get the same files")
            return nil
        }
        if field["env", "envvars"]?.flag == true { setVariables(text, of: field) }
        var placement = DraftFile(.text(text), at: target, for: field)
        placement.isExecutable = field["perms"]?.text.flatMap { Int($0, radix: 8) }.map { $0 & 0o111 != 0 } ?? false
        return placement
    }

    /// Expands `{{ env "NAME" }}`.
    ///
    /// Any other template call yields nil and a remark.
    private func rendered(_ data: String, of field: Field) -> String? {
        func delimiter(_ side: String, _ defaultValue: String) -> String {
            field[side + "_delimiter", side + "_delim"]?.text.flatMap { $0.isEmpty ? nil : $0 } ?? defaultValue
        }
        let left = delimiter("left", "{{")
        let right = delimiter("right", "}}")
        let hasHCLExpression = data.split(separator: "${", omittingEmptySubsequences: false).dropFirst().contains {
            $0.hasPrefix("var.") || $0.hasPrefix("local.") || $0.drop(while: \.isIdentifierCharacter).first == "("
        }
        if hasHCLExpression || ["%{ ", "%{if ", "%{for ", "%{~"].contains(where: { data.contains($0) }) {
            draft.remark(field.line, field.path, .variables, "HCL expressions are not evaluated; write their values")
        }
        let parts = data.split(separator: left, omittingEmptySubsequences: false)
        var result = String(parts[0])
        for part in parts.dropFirst() {
            let end = part.firstRange(of: right)
            var words = String(part[..<(end?.lowerBound ?? part.startIndex)]).fields
            var tail = part[...]
            if let end { tail = part[end.upperBound...] }
            if words.first == "-" {
                words.removeFirst()
                while result.last?.isWhitespace == true { result.removeLast() }
            }
            if words.last == "-" {
                words = words.dropLast()
                tail = tail.drop(while: \.isWhitespace)
            }
            if words.first?.hasPrefix("/*") != true || words.last?.hasSuffix("*/") != true {
                guard words.count == 2, words[0] == "env", words[1].hasPrefix("\""), words[1].hasSuffix("\"") else {
                    field.remark(.files, "it is not written: the only supported template function is env \"NAME\"")
                    return nil
                }
                let name = String(words[1].dropFirst().dropLast())
                let value = draft.variable(name)
                if value == nil {
                    draft.remark(field.line, field.path, .variables, "\(name.prefix(60)) has no value here")
                }
                guard draft.append(value ?? "", to: &result) else { return nil }
            }
            result += tail
        }
        return result
    }

    /// Sets environment variables as go-envparse does, for values that are unquoted or in one pair of quotes.
    private func setVariables(_ text: String, of field: Field) {
        guard let lines = try? EnvironmentFile.lines(Array(text.utf8)) else {
            return draft.remark(field.line, field.path, .variables, "no variable is set: write NAME=text on each line")
        }
        for (name, written) in lines.map({ $0.cut(at: "=") }) {
            var value = (written ?? "").drop(while: \.isWhitespace)
            while value.last?.isWhitespace == true { value.removeLast() }
            var special = "\"'\\#"
            if let quote = value.first, "\"'".contains(quote), value.count > 1, value.last == quote {
                value = value.dropFirst().dropLast()
                special = quote == "'" ? "'" : "\"\\"
            }
            if written == nil || value.contains(where: special.contains) {
                let reason = "quotes, escapes and comments in \(name.prefix(60)) are taken literally; use single quotes"
                draft.remark(field.line, field.path, .variables, reason)
            }
            draft.setVariable(name, String(value))
        }
    }
}
