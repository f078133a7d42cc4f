import JobModel

extension JobKey {
    static let function: [JobKey] = calls + trigger + catalogue + places

    private static let calls: [JobKey] = [
        JobKey("function", "1 to 63 of `a-z`, `0-9` and `-`", default: "none: the file is a job")
            .help("the function's name, instead of `name`")
            .custom(read: { $0.function($1) }, write: { $0.function == nil ? nil : .text($0.name) }),
        JobKey("atOnce", "1 to 1000", default: "20").help("the most calls that run at once")
            .setting(\.atOnce, .integer(FunctionSettings.concurrencyRange)),
        JobKey("batch.files", "1 to \(FunctionCall.inputLimit)", default: "1")
            .help("the most files in one call; with more than 1, `INPUT_FILE_PATH` names the folder that holds them")
            .setting(\.batchFiles, .integer(1...FunctionCall.inputLimit)),
        JobKey("batch.wait", "duration, at most `1d`", default: "`0s`")
            .help("how long the first file of a batch waits for the others")
            .setting(\.batchWait, .duration(.zero ... .seconds(86400))),
        JobKey("results", "`byInput` or `flat`", default: "`byInput`")
            .help("whether the results go into a folder below `output.to` with the input's name, or into `output.to`")
            .setting(\.results, .choice),
        JobKey("callers", "users or accounts, or `\"*\"` for all users", default: "only the owner")
            .help("who may call the function")
            .setting(\.callers, ValueFormat(read: { $0.callers($1, $2) }, write: { .texts($0) })),
        JobKey("servicePath", "a path: `/predict`", default: "`/`")
            .help("the path that a warm function posts each file to; its `service` key names the service")
            .setting(\.servicePath, .text { $0.requestPath($1, $2) }),
    ]

    private static let trigger: [JobKey] = [
        JobKey(
            "trigger",
            "one of `folder`, `s3`, `dicom`, `dicomweb` and `queue`, and the keys below",
            default: "only direct calls"
        )
        .help("the source to watch; new files there trigger calls")
        .functionKey(read: { $0.job.files.trigger = $0.trigger($1) }, write: { $0.files.trigger?.document }),
        JobKey("trigger.folder", "a folder on the nodes").help("watches this folder and its subfolders"),
        JobKey("trigger.s3", "`s3://BUCKET/PREFIX`").help("the objects below the prefix"),
        JobKey("trigger.dicom", "an http or https URL").help("the finished studies of this Orthanc server"),
        JobKey("trigger.dicomweb", "an http or https URL")
            .help("the studies of this DICOMweb service; a query may select by `StudyDate` and `ModalitiesInStudy`"),
        JobKey("trigger.queue", "`amqp://HOST/QUEUE`, `amqps://HOST/VHOST/QUEUE`, or an SQS queue's URL")
            .help("the messages of this queue, of at most 64 KiB each"),
        JobKey("trigger.login", "a secret", default: "none")
            .help("a secret with the credentials for S3 or SQS, or with `USER:PASSWORD` for DICOM or AMQP"),
        JobKey("trigger.suffix", "a text, or a list of at most 64", default: "all names")
            .help("only files with this suffix trigger calls"),
        JobKey("trigger.existing", "`process` or `skip`", default: "`process`")
            .help("what happens to the files that are there when the trigger is created"),
        JobKey("trigger.interval", "duration, `100ms` to `1d`", default: "`10s`")
            .help("the polling interval when no event arrives"),
        JobKey("trigger.settle", "duration, at most `1d`", default: "`5s`; `1min` for `dicomweb`")
            .help("how long a file or study must be unchanged, unless its writer is known to have finished"),
        JobKey("trigger.marker", "a file name", default: "none")
            .help("a file triggers a call only once this marker file exists in its folder or a parent folder"),
    ]

    private static let catalogue: [JobKey] = [
        JobKey("title", "a text of at most 200 bytes", default: "the name").help("the heading in the catalogue")
            .setting(\.title, .text { $0.shortText($1, $2, limit: 200) }),
        JobKey("description", "a text of at most 4096 bytes", default: "none").help("tells callers what it does")
            .setting(\.description, .text { $0.shortText($1, $2, limit: 4096) }),
        JobKey("input", "`required`, `optional` or `none`", default: "`required`")
            .help("whether a direct call has an input file; with `none` the function is a job template")
            .setting(\.input, .choice),
        JobKey("parameters", "a list of at most 64", default: "none")
            .help("values that callers choose; the trigger's calls get the defaults")
            .setting(\.parameters, ValueFormat(read: { $0.parameters($1, $2) }, write: { .list($0.map(\.document)) })),
        JobKey("parameters[].name", "letters, digits and `_`").help("the environment variable that holds the value"),
        JobKey("parameters[].type", "`text`, `integer`, `number`, `boolean` or `choice`", default: "`text`")
            .help("which values are allowed"),
        JobKey("parameters[].description", "a text of at most 200 bytes", default: "none").help(
            "the label that callers see"
        ),
        JobKey("parameters[].default", "a value", default: "none: a call must give one").help("the default value"),
        JobKey("parameters[].min", "a number", default: "none").help("the smallest value"),
        JobKey("parameters[].max", "a number", default: "none").help("the largest value"),
        JobKey("parameters[].choices", "a list of at most 64 texts").help("the allowed values of a `choice` parameter"),
        JobKey("samples", "files on the submitting machine, at most 64", default: "none")
            .help("inputs that callers can try")
            .functionKey(
                read: { $0.job.files.samples = $0.samples($1) },
                write: { job in
                    job.files.samples.nilIfEmpty.map { samples in
                        .texts(samples.compactMap { if case .upload(let path) = $0.source { path } else { nil } })
                    }
                }
            ),
        JobKey.check("checkFunction") { $0.checkFunction($1) },
    ]

    /// Binds a key that only functions may have, and that is an error in a job or a service.
    private func functionKey(
        read: @escaping @Sendable (inout Parser, DocumentNode) -> Void,
        write: @escaping @Sendable (JobSpecification) -> DocumentNode?
    ) -> JobKey {
        custom(
            read: { [name, path] parser, mapping in
                guard let node = mapping[name] else { return }
                guard parser.job.function == nil else { return read(&parser, node) }
                let remedy = "remove it, or write `function` instead of `name`"
                parser.reader.report(node.position, path, "only a function has this key; \(remedy)")
            },
            write: write
        )
    }

    /// Binds the key to a field of `FunctionSettings`.
    func setting<Value: Equatable & Sendable>(
        _ field: any WritableKeyPath<FunctionSettings, Value> & Sendable,
        _ format: ValueFormat<Value>
    ) -> JobKey {
        functionKey { [path] parser, node in
            if let value = format.read(&parser, node, path) { parser.job.function?[keyPath: field] = value }
        } write: { job in
            job.function.flatMap { $0[keyPath: field] == FunctionSettings()[keyPath: field] ? nil : $0 }
                .flatMap { format.write($0[keyPath: field]) }
        }
    }
}

extension FunctionTrigger {
    fileprivate var document: DocumentNode {
        let defaults = FunctionTrigger(source)
        let kind =
            switch source {
            case .folder: "folder"
            case .storage: "s3"
            case .dicom: "dicom"
            case .dicomWeb: "dicomweb"
            case .queue: "queue"
            }
        return .mapping([
            (kind, .text(source.description)), ("login", login.map(DocumentNode.text)),
            ("suffix", suffixes.isEmpty ? nil : .oneOrSeveral(suffixes)),
            ("existing", existing == defaults.existing ? nil : .text(existing.rawValue)),
            ("interval", interval == defaults.interval ? nil : .duration(interval)),
            ("settle", settleTime == defaults.settleTime ? nil : .duration(settleTime)),
            ("marker", marker.map(DocumentNode.text)),
        ])
    }
}

extension FunctionParameter {
    fileprivate var document: DocumentNode {
        .mapping([
            ("name", .text(name)), ("type", kind == .text ? nil : .text(kind.rawValue)),
            ("description", description.isEmpty ? nil : .text(description)),
            ("default", defaultValue.map(DocumentNode.text)), ("min", minimum.map { .plain($0.documentText) }),
            ("max", maximum.map { .plain($0.documentText) }), ("choices", choices.isEmpty ? nil : .texts(choices)),
        ])
    }
}
