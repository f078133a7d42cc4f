import JobModel

// Parses the keys of a function: a stored job template that runs once for each call or new input file.
extension JobSpecificationParser {
    /// The job keys that a function cannot have, each with the explanation for the error message.
    private static let jobOnlyKeys: KeyValuePairs = [
        "name": "`function` names it", "array": "use `atOnce` and `batch`", "schedule": "files and callers start it",
        "after": "chain functions by `output` and `trigger`", "attended": "a call is not interactive",
    ]

    /// Container keys, which a warm function cannot have: it posts its inputs to a service instead of starting
    /// containers.
    static let containerKeys = [
        "image", "command", "arguments", "env", "envFile", "mounts", "volumes", "files", "secrets", "resources",
        "network",
        "workingDirectory", "user", "stdin", "stdout", "stderr", "batch", "checkpoint", "datasets", "progress",
    ]

    /// If the file has a `function` key, applies the defaults of a function; keys that are read later override them.
    mutating func function(_ root: DocumentMapping) {
        guard root["function"] != nil else { return }
        job.function = FunctionSettings()
        job.retries.limit = 2
        guard let node = root["service"] else { return }
        let name = reader.text(node, path: "service", expected: "the name of a service")
        if let name, !isDNSLabel(name) {
            reader.report(node.position, "service", "write the name of one of your services")
        }
        job.function?.service = name ?? ""
        // Every job needs an image. This placeholder is never pulled, and refers to no path on a node.
        job.image = .registry(reference: "service:\(name ?? "")")
    }

    mutating func shortText(_ node: DocumentNode, _ path: String, limit: Int) -> String? {
        guard let text = reader.text(node, path: path) else { return nil }
        if text.utf8.count <= limit { return text }
        reader.report(node.position, path, "it has \(text.utf8.count) bytes; shorten it to \(limit)")
        return nil
    }

    mutating func callers(_ node: DocumentNode, _ path: String) -> [String] {
        entries(node, path) { parser, node, path in
            if case .scalar(FunctionSettings.everyone, _) = node.content { return FunctionSettings.everyone }
            return (parser.identifier(node, path) as AccountID?)?.rawValue
        }
    }

    // MARK: The trigger

    mutating func trigger(_ node: DocumentNode) -> FunctionTrigger? {
        guard let mapping = reader.mapping(node, path: "trigger"), let source = triggerSource(mapping) else {
            return nil
        }
        var trigger = FunctionTrigger(source)
        switch source {
        case .folder: refuse(mapping, keys: ["login"], "is not needed for a folder")
        case .storage:
            refuse(
                mapping,
                keys: ["settle", "marker"],
                "belongs to a folder; an object appears only when it is complete"
            )
            if mapping["login"] == nil { reader.report(node.position, "trigger.login", Self.missingS3LoginMessage) }
        case .dicom: refuse(mapping, keys: ["settle", "marker", "suffix"], "does not apply to studies")
        case .dicomWeb: refuse(mapping, keys: ["marker", "suffix"], "does not apply to studies")
        case .queue(let queue):
            refuse(mapping, keys: ["settle", "marker", "suffix", "existing", "interval"], "does not apply to a queue")
            if mapping["login"] == nil {
                let content = queue.isAMQP ? "USER:PASSWORD" : "AWS_ACCESS_KEY_ID=... and AWS_SECRET_ACCESS_KEY=..."
                reader.report(node.position, "trigger.login", "a queue needs it; name a secret with \(content)")
            }
        }
        trigger.login = mapping["login"].flatMap { secretName($0, "trigger.login") }
        trigger.suffixes = entries(mapping["suffix"], "trigger.suffix") { $0.shortText($1, $2, limit: 255) }
        if let node = mapping["suffix"], trigger.suffixes.contains(where: { $0.hasPrefix("*") }) {
            reader.report(node.position, "trigger.suffix", "a suffix is not a pattern; write it without the *")
        }
        trigger.existing = mapping["existing"].flatMap { reader.choice($0, path: "trigger.existing") } ?? .process
        func duration(_ key: String, from lowerBound: Duration) -> Duration? {
            mapping[key].flatMap { reader.duration($0, path: mapping.path(key), in: lowerBound ... .seconds(86400)) }
        }
        trigger.interval = duration("interval", from: .milliseconds(100)) ?? trigger.interval
        trigger.settleTime = duration("settle", from: .zero) ?? trigger.settleTime
        if let node = mapping["marker"], let name = reader.text(node, path: "trigger.marker") {
            if !FunctionCall.Input.isValidName(name) || name.contains("/") {
                reader.report(node.position, "trigger.marker", "write a file name without a folder, such as DONE")
            }
            trigger.marker = name
        }
        return trigger
    }

    private mutating func triggerSource(_ mapping: DocumentMapping) -> FunctionTrigger.Source? {
        switch (mapping["folder"], mapping["s3"], mapping["dicom"], mapping["dicomweb"], mapping["queue"]) {
        case (let node?, nil, nil, nil, nil): return nodePath(node, "trigger.folder").map { .folder(path: $0) }
        case (nil, let node?, nil, nil, nil):
            guard let text = reader.text(node, path: "trigger.s3") else { return nil }
            if let place = S3Location(text: text.contains("://") ? text : "s3://\(text)") { return .storage(place) }
            reader.report(
                node.position,
                "trigger.s3",
                "write s3://BUCKET/PREFIX; the server's URL belongs in the `login`"
            )
        case (nil, nil, let node?, nil, nil):
            guard let text = reader.text(node, path: "trigger.dicom") else { return nil }
            if let url = Self.serverURL(text) { return .dicom(url: url) }
            // The message does not quote the URL, which may hold a password.
            reader.report(
                node.position,
                "trigger.dicom",
                "write the URL of Orthanc's REST API, such as http://pacs:8042, with a user only in `login`"
            )
        case (nil, nil, nil, let node?, nil): return dicomWebSource(node)
        case (nil, nil, nil, nil, let node?):
            guard let text = reader.text(node, path: "trigger.queue") else { return nil }
            if let location = QueueLocation(text: text) { return .queue(location) }
            reader.report(
                node.position,
                "trigger.queue",
                "write amqp://HOST/QUEUE, amqps://HOST:PORT/VHOST/QUEUE or https://sqs.REGION.amazonaws.com/ACCOUNT/QUEUE, "
                    + "with special characters percent-encoded, and a user only in `login`"
            )
        default:
            reader.report(
                mapping.position,
                "trigger",
                "write exactly one of folder, s3, dicom, dicomweb and queue, as in {folder: /inbox}"
            )
        }
        return nil
    }

    private mutating func dicomWebSource(_ node: DocumentNode) -> FunctionTrigger.Source? {
        guard let text = reader.text(node, path: "trigger.dicomweb") else { return nil }
        let address = text.prefix { $0 != "?" }
        let filter = text[address.endIndex...].dropFirst()
        // The URL is not encrypted, so its query must hold no token and identify no patient.
        let isFilter = filter.split(separator: "&").allSatisfy { item in
            ["StudyDate=", "ModalitiesInStudy="].contains { item.hasPrefix($0) }
                && item.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "=-,".contains($0)) }
        }
        if let url = Self.serverURL(String(address)), isFilter, text.utf8.count <= Self.urlLimit {
            return .dicomWeb(url: url, filter: String(filter))
        }
        reader.report(
            node.position,
            "trigger.dicomweb",
            "write the service's URL, such as https://pacs/dicom-web, with a user only in `login`; "
                + "its query may have only StudyDate and ModalitiesInStudy, as in ?StudyDate=20270101-"
        )
        return nil
    }

    private static let urlLimit = 1024

    /// An http or https URL without its trailing slashes; nil if it has a user, a query or a fragment.
    private static func serverURL(_ text: String) -> String? {
        let url = String(text.dropLast(text.reversed().prefix { $0 == "/" }.count))
        let isPlain = url.utf8.allSatisfy { (33..<127).contains($0) && !"@?#".utf8.contains($0) }
        return isPlain && URLParts(url)?.isHTTP == true && url.utf8.count <= urlLimit ? url : nil
    }

    // MARK: The catalogue

    mutating func parameters(_ node: DocumentNode, _ path: String) -> [FunctionParameter] {
        var taken = Set(job.environment.map(\.name) + job.files.secrets.compactMap(\.variable))
        taken.formUnion(["INPUT_FILE_PATH", "TMP_OUTPUT_DIR"])
        return entries(node, path) { parser, node, path in
            guard let parameter = parser.parameter(node, path) else { return nil }
            if !taken.insert(parameter.name).inserted || parameter.name.hasPrefix("GODWIT_") {
                let message = "the environment variable \(parameter.name) is set already; choose another name"
                parser.reader.report(node.position, "\(path).name", message)
            }
            return parameter
        }
    }

    private mutating func parameter(_ node: DocumentNode, _ path: String) -> FunctionParameter? {
        guard let mapping = reader.mapping(node, path: path) else { return nil }
        let name = mapping["name"].flatMap { reader.text($0, path: mapping.path("name")) } ?? ""
        guard (1...64).contains(name.count), name.first?.isNumber == false,
            name.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "_") })
        else {
            reader.report(
                node.position,
                mapping.path("name"),
                "write the name of an environment variable, as in THRESHOLD"
            )
            return nil
        }
        var parameter = FunctionParameter(name: name)
        parameter.kind = mapping["type"].flatMap { reader.choice($0, path: mapping.path("type")) } ?? .text
        if let node = mapping["description"] {
            parameter.description = shortText(node, mapping.path("description"), limit: 200) ?? ""
        }
        func bound(_ key: String, from lowerBound: Double?) -> Double? {
            mapping[key].flatMap { reader.number($0, path: mapping.path(key), in: (lowerBound ?? -1e15)...1e15) }
        }
        parameter.minimum = bound("min", from: nil)
        parameter.maximum = bound("max", from: parameter.minimum)
        parameter.choices =
            entries(mapping["choices"], mapping.path("choices")) { $0.shortText($1, $2, limit: 200) }
        if ![.integer, .number].contains(parameter.kind) {
            refuse(mapping, keys: ["min", "max"], "needs the type integer or number")
        }
        if (parameter.kind == .choice) == parameter.choices.isEmpty {
            reader.report(node.position, mapping.path("choices"), "write both `type: choice` and `choices`, or neither")
        } else if let node = mapping["default"], let value = reader.text(node, path: mapping.path("default")) {
            parameter.defaultValue = value
            if let expected = parameter.expectation(unmetBy: value) {
                reader.report(node.position, mapping.path("default"), "write \(expected)")
            }
        }
        return parameter
    }

    mutating func samples(_ node: DocumentNode) -> [InputFile] {
        var names = Set<String>()
        return entries(node, "samples") { parser, node, path in
            guard let file = parser.nodePath(node, path) else { return nil }
            let name = String(file.split(separator: "/").last ?? "")
            if !FunctionCall.Input.isValidName(name) || !names.insert(name).inserted {
                parser.reader.report(node.position, path, "each sample needs a file name of its own; rename the file")
            }
            return InputFile(.upload(path: file), target: name)
        }
    }

    // MARK: Across keys

    mutating func checkFunction(_ root: DocumentMapping) {
        guard let function = job.function else { return }
        func report(_ key: String, if isWrong: Bool = true, _ message: String) {
            guard isWrong, let node = root[key], !invalidKeys.contains(key) else { return }
            reader.report(node.position, key, message)
        }
        for (key, why) in Self.jobOnlyKeys { report(key, "a function cannot have this key: \(why); remove it") }
        report("network", if: job.network?.address != nil, "calls cannot share an address; remove `address`")
        report("objective", if: job.kind == .iterative, "a call has no iterations; write cpuTime and deadline")
        if job.isWarm {
            for key in Self.containerKeys { report(key, "a warm function starts no container; set it in the service") }
        }
        report("servicePath", if: !job.isWarm, "it belongs to a warm function; add `service`, or remove it")
        report("batch", if: function.batchFiles == 1 && function.batchWait > .zero, "`wait` needs `files` above 1")
        report(
            "batch",
            if: function.batchFiles > 1 && function.batchWait > .zero && job.files.trigger?.queue != nil,
            "a call takes the messages that are in the queue at that moment; remove `wait`"
        )
        report("samples", if: function.input == .none, "a function with `input: none` takes no files; remove them")
        report("mounts", if: job.mounts.contains { "\($0.target)/".hasPrefix("/godwit/") }, Self.reservedFolder)
        report("volumes", if: job.volumes.contains { "\($0.target)/".hasPrefix("/godwit/") }, Self.reservedFolder)
        guard root["trigger"] != nil else {
            return report("output", "results of direct calls are kept for their callers; remove it, or add a `trigger`")
        }
        report("trigger", if: function.input == .none, "a function with `input: none` takes no files; remove it")
        if let requiredParameter = function.parameters.first(where: { $0.defaultValue == nil }) {
            report("parameters", "the trigger's calls need a value for \(requiredParameter.name); give it a `default`")
        }
    }

    private static let reservedFolder = "/godwit holds the input and the output of a call; choose another target"
}
