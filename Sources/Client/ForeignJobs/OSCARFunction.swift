import JobModel

/// Converts one service of OSCAR, a serverless platform, from its Functions Definition Language to a Godwit function.
///
/// SCAR's functions for AWS are in the same language, and can be in the same file.
struct OSCARFunction {
    private static let scriptPath = "/oscar/script.sh"

    static let unsupportedKeys = [
        UnsupportedKeys("alpine log_level image_prefetch cluster_id annotations", nil, RemarkText.bookkeeping),
        UnsupportedKeys("synchronous", nil, "each call starts a container; a warm function keeps a program loaded"),
        UnsupportedKeys("vo allowed_users visibility", nil, "only you may call it; convert the file and add `callers`"),
        UnsupportedKeys("isolation_level", nil, "no bucket is created for each user; callers see only their own calls"),
        UnsupportedKeys(
            "clusters delegation federation replicas rescheduler_threshold",
            nil,
            "calls run in this cluster"
        ),
        UnsupportedKeys("storage_providers", nil, "its addresses and passwords are not copied; they belong in secrets"),
        UnsupportedKeys("expose kserve", .service, "no server is started; describe it for 'godwit service apply'"),
        UnsupportedKeys("mount volume", .volumes, RemarkText.volumes),
        UnsupportedKeys("interlink_node_name", .placement, RemarkText.placement),
        UnsupportedKeys("enable_sgx", .privileges, RemarkText.privileges),
        UnsupportedKeys("file_stage_in", .files, "the input is always fetched, and the script gets no event"),
    ]

    let draft: Draft

    func read(_ root: Field) {
        draft.isFunction = true
        guard draft.isService else {
            let remedy = "use 'godwit function apply', or 'godwit job convert --service' to print them"
            return draft.refuse(.wholeFile, "", "the file describes functions of OSCAR or SCAR; \(remedy)")
        }
        // Each service is nested under the name of an OSCAR cluster.
        let all = (root["functions"]?["oscar"]?.elements ?? []).flatMap(\.entries)
        let inAWS = root["functions"]?["aws"]?.elements ?? []
        guard let service = draft.chooseService(among: all + inAWS) else {
            return draft.refuse(root.position, "functions", "there is nothing in its lists `oscar` and `aws`")
        }
        for other in all + inAWS where other !== service { other.markHandled() }
        guard !inAWS.contains(where: { $0 === service }) else { return readSCARFunction(service, in: root) }
        draft.name = service["name"]?.text ?? service.key
        service["image"]?.copy(to: "image")
        if let secret = service["image_pull_secrets"]?.elements.first {
            draft.setRegistryLogin(secret.text, for: secret)
        }
        service["labels"]?.copyAsLabels()
        readResources(of: service)
        readVariables(of: service)
        readStorage(of: service)
        if let field = service["script"] {
            readScript(field)
        } else {
            draft.refuse(service.position, "script", "the service has no script; name its file")
        }
        root.remarkOnUnreadFields(Self.unsupportedKeys)
    }

    func readScript(_ field: Field) {
        guard let path = field.text else { return }
        let file = absolute(path, from: draft.submitter.fileFolder)
        draft.addFile(DraftFile(.from(file), at: Self.scriptPath, for: field))
        // OSCAR runs the script with sh, regardless of its `#!` line.
        guard !draft.has("trigger") else { return draft.command = ["/bin/sh", Self.scriptPath] }
        draft.command = ["/bin/sh", "-c", "exec /bin/sh \(Self.scriptPath) > \"$TMP_OUTPUT_DIR/stdout\""]
        draft.keyComments["command"] = "as in OSCAR, a caller gets what the script prints"
        draft.set("input", .unquoted("optional"))
    }

    private func readResources(of service: Field) {
        // The defaults are 0.2 CPUs and 256 MiB.
        let cpus = service["cpu"]?.quantity ?? 0.2
        let memory = service["memory"]?.quantity ?? 0x1p28
        draft.set("resources.cpus", .cpus(cpus, at: service["cpu"]?.position ?? .wholeFile))
        draft.set("resources.memory", .memory(memory, at: service["memory"]?.position ?? .wholeFile))
        if service["enable_gpu"]?.flag == true { draft.set("resources.gpus", .unquoted("1")) }
        if let field = service["ephemeral_storage_request"] {
            field.remark(nil, "no disk space is reserved; convert the file and add `resources.disk`")
        }
        let counts = [("total_cpu", cpus), ("total_memory", memory)].compactMap { key, perCall in
            service[key].flatMap { $0.text == "" ? nil : $0.quantity }.map { $0 / perCall }
        }
        guard let count = counts.min() else { return }
        let maximumConcurrency = Double(FunctionSettings.concurrencyRange.upperBound)
        // The epsilon corrects rounding: in floating point, 0.6 / 0.2 is slightly less than 3.
        draft.set(
            "atOnce",
            .unquoted("\(Int(min(max(count + 1e-9, 1), maximumConcurrency)))"),
            because: "from the totals"
        )
    }

    private func readVariables(of service: Field) {
        draft.setVariable("OSCAR_SERVICE_NAME", draft.name)
        draft.setVariable("TMP_INPUT_DIR", FunctionCall.inputFolder)
        for entry in service["environment"]?["variables", "Variables"]?.entries ?? [] {
            if let value = entry.text { draft.setVariable(entry.key, value) }
        }
        for entry in service["environment"]?["secrets", "Secrets"]?.entries ?? [] {
            entry.markHandled()
            guard let name = draft.secret("\(draft.name).\(entry.key)", holding: "it, which is not copied", for: entry)
            else { continue }
            draft.setVariable(entry.key, toSecret: name)
        }
    }

    func readStorage(of service: Field) {
        let inputs = service["input"]?.elements ?? []
        let outputs = service["output"]?.elements ?? []
        for other in inputs.dropFirst() { other.remark(.files, "a function has one trigger; this one is left out") }
        guard let input = inputs.first, let (source, login) = storage(input) else {
            for output in outputs { output.remark(nil, "the results of direct calls are kept for their callers") }
            return
        }
        let trigger: [(String, DocumentNode)] = [("s3", source), ("login", login), ("existing", .unquoted("skip"))]
        draft.set("trigger", .mapping(trigger, at: input.position), because: "as in OSCAR, only new objects count")
        for key in ["prefix", "suffix"] { input[key]?.remark(nil, "as in OSCAR, it has no effect on an input") }
        for other in outputs.dropFirst() { other.remark(.files, "a function has one output; this one is left out") }
        guard let output = outputs.first, let (destination, outputLogin) = storage(output) else { return }
        var pairs = [("to", destination), ("login", outputLogin)]
        let filters = ["prefix", "suffix"].map { output[$0]?.elements.compactMap(\.text) ?? [] }
        if filters.contains(where: { !$0.isEmpty }) {
            let prefixes = filters[0].isEmpty ? [""] : filters[0]
            let suffixes = filters[1].isEmpty ? [""] : filters[1]
            // One pattern over the limit is enough to make the parser report the error.
            let patterns = prefixes.lazy.flatMap { prefix in
                suffixes.map { "\(FunctionCall.outputFolder)/**/\(prefix)*\($0)" }
            }
            // In OSCAR these are filters, which may select nothing.
            let entries = patterns.prefix(JobFiles.entryLimit + 1).map {
                DocumentNode.mapping([("path", .text($0)), ("required", .unquoted("false"))])
            }
            pairs.append(("paths", .list(Array(entries))))
        }
        draft.set("output", .mapping(pairs, at: output.position))
        draft.set("results", .unquoted("flat"), because: "as in OSCAR, the script names its results")
    }

    /// The URL and the provider's secret for an input or output.
    ///
    /// A provider without S3 support yields nil and a remark.
    private func storage(_ entry: Field) -> (url: DocumentNode, login: DocumentNode)? {
        let (kind, name) = (entry["storage_provider"]?.text ?? "minio").cut(at: ".")
        guard ["minio", "s3"].contains(kind.lowercased()) else {
            entry.remark(.files, "only MinIO and S3 are supported; it is left out")
            return nil
        }
        guard let path = entry["path"], let text = path.text else {
            draft.refuse(entry.position, entry.path, "there is no `path`; write BUCKET/FOLDER")
            return nil
        }
        let content =
            "the provider's AWS_ENDPOINT_URL, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; the bucket must exist"
        return draft.secret("\(kind.lowercased()).\(name ?? "default")", holding: content, for: entry).map {
            (.text("s3://" + text.drop { $0 == "/" }, at: path.position), .text($0))
        }
    }
}
