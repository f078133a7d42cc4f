import HTTPClient
import JobModel
import NIOHTTP1

/// Converts a task of the GA4GH Task Execution Service (TES) API into a job file.
///
/// The agent validates the values, and ``message(for:)`` maps its errors back to the task's fields.
struct TESConversion {
    /// The keys of `resources.backend_parameters`.
    enum Parameter: String, CaseIterable {
        case deadline
        case cpuTime = "cpu_time"
        case timeLimit = "time_limit"
        case gpus
        case gpuModel = "gpu_model"
        case queue
        case account
        case priority
        case s3Secret = "s3_secret"
        case httpSecret = "http_secret"
        case registrySecret = "registry_secret"

        var field: String { "resources.backend_parameters.\(rawValue)" }
    }

    /// The annotation prefix that marks a job as a TES task.
    static let annotationPrefix = "tes:"
    private static let defaultS3Secret = "s3"

    private var task: TESTask
    private let executors: [TESTask.Executor]
    private let nextflow: NextflowTask?
    private let secretNames: Set<String>
    private let marksOptional: Bool
    private var parameters: [Parameter: String] = [:]
    private var keys: [String: JSON] = [:]
    /// The task's field for each key of the job file.
    private var fields: [String: String] = [:]

    var document: String { JSON.object(keys).text }

    /// Converts a task; a hash of the idempotency key `key` is appended to the job's name to make it unique.
    ///
    /// `secretNames` are the user's secrets, among which each bucket finds its credentials. `marksOptional` is
    /// false for a cluster before state format 12, in which all outputs are optional.
    init(_ task: TESTask, key: String, secretNames: Set<String>, marksOptional: Bool = true) throws {
        self.marksOptional = marksOptional
        executors = task.executors ?? []
        guard (1...JobStep.limit).contains(executors.count) else {
            throw APIError(.badRequest, "executors: there are \(executors.count); write 1 to \(JobStep.limit)")
        }
        nextflow = NextflowTask(task)
        self.secretNames = secretNames
        self.task = task
        self.task.id = nil
        self.task.state = nil
        self.task.logs = nil
        self.task.creationTime = nil
        keys["name"] =
            "\(Self.jobNamePrefix(for: task.name ?? "task"))-\(String(stableHash(key), radix: 36).suffix(10))"
        try readParameters()
        try convertExecutors()
        try convertResources()
        try convertInputs()
        try convertOutputs()
        let tags = (task.tags ?? [:]).mapValues { $0 ?? "" }
        let labels = tags.filter { (1...63).contains($0.key.utf8.count) && $0.value.utf8.count <= 1024 }
        set("labels", .object(labels.mapValues(JSON.string)), from: "tags")
        keys["annotation"] = .string(Self.annotationPrefix + (try publicTask.json))
    }

    /// The prefix of job names that corresponds to a prefix of task names.
    static func jobNamePrefix(for name: String) -> String {
        let letters = name.unicodeScalars.prefix(48).map { Character($0) }
        return "tes-" + letters.map { $0.isASCII && ($0.isLetter || $0.isNumber) ? $0.lowercased() : "-" }.joined()
    }

    /// The agent's problems with the job file, each with the field of the task that caused it.
    func message(for problems: [DocumentProblem]) -> String {
        problems.prefix(20).map { problem in
            let key = fields.keys.filter(problem.path.hasPrefix).max { $0.count < $1.count }
            return "\(key.flatMap { fields[$0] } ?? "task"): \(problem.message)"
        }.joined(separator: "\n")
    }

    /// The task without the values that the job stores encrypted: inline content, the environment and URL queries.
    private var publicTask: TESTask {
        func redacted(_ url: String) -> String { Self.isHTTP(url) ? String(url.prefix { $0 != "?" }) : url }
        var result = task
        for index in executors.indices { result.executors?[index].env = nil }
        result.tags = task.tags?.mapValues { $0 ?? "" }
        for (index, input) in (task.inputs ?? []).enumerated() {
            result.inputs?[index].content = nil
            result.inputs?[index].url = input.isInline ? nil : input.url.map(redacted)
        }
        for (index, output) in (task.outputs ?? []).enumerated() { result.outputs?[index].url = redacted(output.url) }
        return result
    }

    private mutating func set(_ key: String, _ value: JSON?, from field: String) {
        keys[key] = value
        fields[key] = field
    }

    // MARK: Executors and resources

    private mutating func readParameters() throws {
        var unknown: [String] = []
        for (key, value) in task.resources?.backendParameters ?? [:] {
            if let parameter = Parameter(rawValue: key.lowercased()) {
                parameters[parameter] = value
            } else {
                unknown.append(key)
            }
        }
        guard !unknown.isEmpty else { return }
        let names = unknown.sorted().prefix(20).map { $0.prefix(64) }.joined(separator: ", ")
        guard task.resources?.backendParametersStrict != true else {
            let known = Parameter.allCases.map(\.rawValue).joined(separator: ", ")
            throw APIError(.badRequest, "resources.backend_parameters: unsupported: \(names); the keys are \(known)")
        }
        for key in unknown { task.resources?.backendParameters?.removeValue(forKey: key) }
        task.logs = [TESTask.Log(systemLogs: ["Unsupported backend parameters are ignored: \(names)."])]
    }

    /// Converts a single executor to the job's own keys, and several to `steps`.
    private mutating func convertExecutors() throws {
        var steps: [[String: JSON]] = []
        for (index, executor) in executors.enumerated() {
            let field = "executors[\(index)]"
            guard !executor.command.isEmpty else {
                throw APIError(.badRequest, "\(field).command: it is empty; name the program and its arguments")
            }
            var step: [String: JSON] = ["image": .string(executor.image)]
            step["command"] = .array(executor.command.map(JSON.string))
            step["env"] = executor.env.map { .object($0.mapValues(JSON.string)) }
            let paths = [
                "workingDirectory": executor.workdir, "stdin": executor.stdin, "stdout": executor.stdout,
                "stderr": executor.stderr,
            ]
            for (key, path) in paths where path != "" { step[key] = path.map(JSON.string) }
            let prefix = executors.count == 1 ? "" : "steps[\(index)]."
            for key in step.keys { fields[prefix + key] = "\(field).\(key == "workingDirectory" ? "workdir" : key)" }
            if executors.count > 1, executor.ignoreError == true { step["ignoreError"] = .yes }
            steps.append(step)
        }
        guard steps.count > 1 else { return keys.merge(steps[0]) { $1 } }
        set("steps", .array(steps.map(JSON.object)), from: "executors")
    }

    /// Converts the resources.
    ///
    /// Zero counts as unset, because clients generated from the API's schema send it that way.
    private mutating func convertResources() throws {
        let requested = task.resources ?? TESTask.Resources()
        var resources: [String: JSON] = [:]
        if let cores = requested.cpuCores, cores != 0 {
            resources = ["cpus": .literal("\(cores)"), "requireCpus": .yes]
        }
        for (key, field, size) in [("memory", "ram_gb", requested.ramGb), ("disk", "disk_gb", requested.diskGb)] {
            guard let size, size != 0 else { continue }
            guard (0...1e9).contains(size) else {
                throw APIError(.badRequest, "resources.\(field): write a number of gigabytes between 0 and 1000000000")
            }
            // Treat GB as GiB, as the workflow engines Cromwell and Nextflow do.
            resources[key] = "\(Int((size * 1024).rounded(.up)))MiB"
        }
        resources["gpus"] = try integer(.gpus)
        if let model = parameters[.gpuModel] {
            resources["gpus"] = ["count": resources["gpus"] ?? .literal("1"), "model": .string(model)]
        }
        set("resources", .object(resources), from: "resources")
        fields["resources.cpus"] = "resources.cpu_cores"
        fields["resources.gpus"] = Parameter.gpus.field
        if let zones = requested.zones, !zones.isEmpty {
            set("constraints", ["site": .array(zones.map(JSON.string))], from: "resources.zones")
        }
        let stringParameters: [String: Parameter] = [
            "timeLimit": .timeLimit, "queue": .queue, "account": .account, "registryLogin": .registrySecret,
        ]
        for (key, parameter) in stringParameters {
            set(key, parameters[parameter].map(JSON.string), from: parameter.field)
        }
        set("priority", try integer(.priority), from: Parameter.priority.field)
        switch (parameters[.deadline], parameters[.cpuTime]) {
        case (nil, nil): break
        case (let deadline?, let time?):
            set("objective", ["deadline": .string(deadline), "cpuTime": .string(time)], from: Parameter.deadline.field)
            fields["objective.cpuTime"] = Parameter.cpuTime.field
        default:
            throw APIError(
                .badRequest,
                #"resources.backend_parameters: give both, as in {"deadline": "1h", "cpu_time": "20m"}"#
            )
        }
    }

    private func integer(_ parameter: Parameter) throws -> JSON? {
        guard let text = parameters[parameter] else { return nil }
        guard let number = Int(text) else { throw APIError(.badRequest, "\(parameter.field): write a whole number") }
        return .literal("\(number)")
    }

    // MARK: Files

    private mutating func convertInputs() throws {
        var entries: [(path: String, field: String, keys: [String: JSON])] = []
        var seen: Set<[String?]> = []
        // Skip duplicates: workflow engines list a file twice if a step uses it twice.
        for (index, input) in (task.inputs ?? []).enumerated()
        where seen.insert([input.path, input.url, input.content]).inserted {
            let field = "inputs[\(index)]"
            guard input.content?.utf8.count ?? 0 <= InputFile.inlineLimit else {
                throw APIError(.badRequest, "\(field).content: it is longer than 256 KiB; send a `url` instead")
            }
            if input.isInline {
                entries.append((input.path, field, ["text": .string(input.content ?? "")]))
                continue
            }
            var url = input.url ?? ""
            if input.type == .directory, url.hasPrefix("s3://") { url += "/" }
            guard input.type != .directory || !Self.isHTTP(url) else {
                throw APIError(.badRequest, "\(field): a directory cannot be read over HTTP; list its files, or use S3")
            }
            entries.append((input.path, field, try location(url, as: "from", field: field + ".url")))
        }
        var taken = Set(entries.map { absolute($0.path, from: "/") } + ["/"])
        let folders = writableFolders.filter { taken.insert(absolute($0.path, from: "/")).inserted }
        entries.insert(contentsOf: folders.map { ($0.path, $0.field, ["folder": .yes]) }, at: 0)
        for (index, entry) in entries.enumerated() { fields["files[\(index)]"] = entry.field }
        set("files", .array(entries.map { .object($0.keys.merging(["to": .string($0.path)]) { $1 }) }), from: "inputs")
    }

    /// The volumes, the working directories, and the folders in which outputs and streams are written.
    private var writableFolders: [(path: String, field: String)] {
        func parent(of path: String, hasBraces: Bool = false) -> String {
            let names = path.split(separator: "/").dropLast()
            return "/"
                + names.prefix { !JobOutput.isPattern($0) && !(hasBraces && $0.contains("{")) }.joined(separator: "/")
        }
        let streams = executors.flatMap { [$0.stdout, $0.stderr] }.compactMap(\.self)
        let outputFolders = (task.outputs ?? []).map { parent(of: $0.path, hasBraces: $0.pathPrefix != nil) }
        let parents = outputFolders.filter { nextflow?.creates($0) != true } + streams.map { parent(of: $0) }
        // Skip devices such as /dev/null. Normalize paths, so that an invalid one is reported only for the field that
        // contains it.
        let impliedFolders = (executors.compactMap(\.workdir) + parents).map { absolute($0, from: "/") }.filter {
            !($0 + "/").hasPrefix("/dev/")
        }
        return (task.volumes ?? []).map { ($0, "volumes") } + impliedFolders.map { ($0, "workdir or outputs") }
    }

    private mutating func convertOutputs() throws {
        var entries: [JSON] = []
        for (index, given) in (task.outputs ?? []).enumerated() {
            let output = nextflow?.addingPathPrefix(given) ?? given
            let field = "outputs[\(index)]"
            var entry = try location(output.url, as: "to", field: field + ".url")
            entry["from"] = .string(output.path)
            // TES cannot mark an output as optional, so engines list those too, and check the results themselves.
            if marksOptional { entry["optional"] = .yes }
            if output.hasPattern { entry["prefix"] = output.pathPrefix.map(JSON.string) }
            entries.append(.object(entry))
            (fields["stageOut[\(index)]"], fields["stageOut[\(index)].prefix"]) = (field, field + ".path_prefix")
        }
        set("stageOut", .array(entries), from: "outputs")
    }

    /// The job file entries for a source or destination: the URL under `key`, and its credentials' secret under
    /// `login`.
    private func location(_ url: String, as key: String, field: String) throws -> [String: JSON] {
        if url.hasPrefix("s3://") {
            return [key: url, "login": s3Secret(for: url, isRead: key == "from")].compactMapValues {
                $0.map(JSON.string)
            }
        }
        if Self.isHTTP(url) {
            return [key: url, "login": parameters[.httpSecret]].compactMapValues { $0.map(JSON.string) }
        }
        if let path = Self.nodePath(url) { return [key: "file://\(path)"] }
        throw APIError(.badRequest, "\(field): write an absolute path, or a URL with file, s3, http or https")
    }

    /// The bucket's own secret, or else the task's; nil for an input of a user who has neither, which must be public.
    private func s3Secret(for url: String, isRead: Bool) -> String? {
        let bucket = S3Location(text: url)?.bucket.replacing(":", with: ".") ?? ""
        if case let own = "\(Self.defaultS3Secret).\(bucket)", secretNames.contains(own) { return own }
        if let named = parameters[.s3Secret] { return named }
        return isRead && !secretNames.contains(Self.defaultS3Secret) ? nil : Self.defaultS3Secret
    }

    private static func isHTTP(_ url: String) -> Bool { URLParts(url)?.isHTTP == true }

    /// The path on the node for a bare path or a local file URL; nil for any other URL.
    static func nodePath(_ url: String) -> String? {
        if url.hasPrefix("/") { return url }
        guard let scheme = ["file://localhost", "file://", "file:"].first(where: url.hasPrefix),
            case let path = url.dropFirst(scheme.count), path.hasPrefix("/")
        else { return nil }
        return percentDecoded(path) ?? String(path)
    }
}
