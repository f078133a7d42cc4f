import JobFile
import JobModel

/// The job that is being built from another system's file, with the remarks and errors so far.
///
/// A remark tells the user about a setting that the conversion changed or dropped.
final class Draft {
    /// The placeholder for the task index in commands and variables; no input text has a zero byte.
    static let taskIndexPlaceholder = "\0"

    let submitter: Submitter
    var name = ""
    var command: [String] = []
    var arguments: [String] = []
    private(set) var variables: [(name: String, value: String)] = []
    private(set) var mounts: [(source: String, target: String, isReadOnly: Bool)] = []
    private(set) var remarks: [Remark] = []
    private(set) var problems: [DocumentProblem] = []
    /// The explanatory comments of the converted file, by key path.
    var keyComments: [String: String] = [:]
    /// The Linux capabilities under the keys `add` and `drop`.
    var capabilities: [String: Set<String>] = [:]
    /// Files, folders and secrets, in the order in which they are put into the container.
    var containerFiles: [DraftFile] = []
    /// Whether the conversion depends on ``Submitter/secretNames``.
    var needsSecretNames = false
    /// The submitter's files that must be stored as secrets, by the secret's name.
    var secretFiles: [String: String] = [:]
    /// Whether the conversion depends on ``Submitter/allowedFolders``.
    var needsAllowedFolders = false
    /// Whether the conversion depends on ``Submitter/volumeNames``.
    var needsVolumeNames = false
    var volumes: [DraftVolume] = []
    /// The mounts of the submitter's own files, which become files or volumes once all services have been read.
    var localMounts: [LocalMount] = []
    /// The folders that this container shares with the job's other containers.
    var sharedFolders: [(name: String, target: String, isReadOnly: Bool)] = []
    var extraContainers: [DraftContainer] = []
    /// The names in ``Submitter/volumes`` that the file uses.
    var usedVolumes: Set<String> = []
    /// The secret's name for each environment variable that is set from a secret.
    private(set) var secretVariables: [String: String] = [:]
    /// The command arguments that contain values of variables, each mapped to its literal and variable segments.
    var interpolatedArguments: [String: [TextSegment]] = [:]
    /// Values of environment variables that were copied into fields that other users can see.
    var exposedValues: [(segment: TextSegment, line: Int, path: String)] = []
    /// The Godwit job keys that a batch script sets in its comments; nil unless the file is a script.
    var scriptKeys: ScriptKeys?
    /// The last number that was used for a `GODWIT_TEXT_` variable.
    var helperVariableCount = 0
    /// The workflow document, if the file is converted into several jobs.
    var workflow: DocumentNode?
    /// The index of the service being converted, or nil when converting a job.
    var serviceIndex: Int?
    var serviceCount = 1
    /// Whether that service becomes a function.
    var isFunction = false
    /// Whether that service becomes a step of its stack, which runs once before an update.
    var isStep = false
    /// The stack that the file's services and volumes belong to.
    var stack: String?
    var routes: [(route: ServiceRoute, position: SourcePosition)] = []
    var aliases: [String] = []
    /// The aliases that this service gives to other services of the file.
    var aliasesOfOthers: [(service: String, alias: String, line: Int, subject: String)] = []
    /// The instances' port for each port of the service's address that the file names.
    var portTargets: [Int: Int] = [:]
    /// Whether the file restricts who may use the service's routes.
    var hasAccessRule = false
    /// The project name, which distinguishes this file's services from same-named ones in other files.
    var project: String?
    var serviceDependencies: [String] = []
    /// Those of ``serviceDependencies`` that only need to have started.
    var startDependencies: Set<String> = []
    /// The names of the file's steps.
    var stepNames: Set<String> = []
    /// The first is that of the submitted Compose file.
    var composeScopes: [ComposeScope] = []
    private var values: [(path: String, node: DocumentNode)] = []
    private var hasDefaultRetries = false
    private var expansionBytes = 0
    private var variablePositions: [String: Int] = [:]

    /// The order of the top-level keys: the most important first, and the long script last.
    private static let keyOrder = JobKey.topLevelNames(
        startingWith: """
            name function service image trigger output port portAliases aliases instances restart health liveness \
            route objective update after pull registryLogin user workingDirectory hostname capabilities mounts volumes \
            sharedFolders files secrets resources ulimits timeLimit stop failOnOOM logFile retries checkpoint array \
            schedule notify constraints labels env expandCommand command arguments
            """
    )

    init(_ submitter: Submitter) {
        self.submitter = submitter
        stack = submitter.stackName
    }

    // MARK: Settings, remarks and errors

    /// Sets a key such as `resources.cpus`; a later value wins.
    func set(_ path: String, _ node: DocumentNode, because reason: String? = nil) {
        values.removeAll { $0.path == path }
        values.append((path, node))
        keyComments[path] = reason
    }

    func has(_ key: String) -> Bool { values.contains { $0.path == key || $0.path.hasPrefix(key + ".") } }

    func text(of path: String) -> String? { values.first { $0.path == path }?.node.scalar }

    /// Removes a key and returns its value.
    func remove(_ path: String) -> DocumentNode? {
        values.firstIndex { $0.path == path }.map { values.remove(at: $0).node }
    }

    func setVariable(_ name: String, toSecret secret: String) { secretVariables[name] = secret }

    func setVariable(_ name: String, _ value: String) {
        secretVariables[name] = nil
        if let position = variablePositions[name] { return variables[position].value = value }
        variablePositions[name] = variables.count
        variables.append((name, value))
    }

    /// The value of an environment variable; nil if it is unset or comes from a secret.
    func variable(_ name: String) -> String? {
        secretVariables[name] == nil ? variablePositions[name].map { variables[$0].value } : nil
    }

    /// Appends a variable's value to a text, or returns false if the total expansion exceeds its size limit.
    func append(_ value: String, to text: inout String) -> Bool {
        guard countExpansion(value) else { return false }
        text += value
        return true
    }

    /// Counts a value towards the expansion size limit, and returns false if the limit is exceeded.
    func countExpansion(_ value: String) -> Bool {
        // Variables that refer to each other can grow exponentially.
        expansionBytes += value.utf8.count
        guard expansionBytes <= 1 << 20 else {
            if problems.isEmpty { refuse(.wholeFile, "", "the variables expand to more than 1 MiB; make them shorter") }
            return false
        }
        return true
    }

    func mount(_ source: String, at target: String, isReadOnly: Bool = false) {
        mounts.append((source, target, isReadOnly))
    }

    func unmount(_ target: String) { mounts.removeAll { $0.target == target } }

    func remark(_ line: Int, _ subject: String, _ difference: Difference?, _ reason: String) {
        remarks.append(Remark(line: line, subject: subject, difference: difference, reason: reason))
    }

    func refuse(_ place: SourcePosition, _ subject: String, _ message: String) {
        problems.append(DocumentProblem(position: place, path: String(subject.prefix(100)), message: message))
    }

    /// Sets the number of retries, capped at Godwit's maximum; `isDefault` if the file does not give it.
    func setRetries(_ count: Int, isDefault: Bool = false, at line: Int, because reason: String? = nil) {
        hasDefaultRetries = isDefault && count > 0
        if count > 100 { remark(line, "", .retries, "the job is retried at most 100 times") }
        if count > 0 { set("retries.limit", .unquoted("\(min(count, 100))"), because: reason) }
    }

    /// Remarks on variables of the other system that the command reads and that are not set here.
    func remarkOnVariables(beginningWith prefixes: [String]) {
        let names = Set((command + arguments).flatMap(variableNames)).subtracting(secretVariables.keys).sorted()
        for name in names where variable(name) == nil && prefixes.contains(where: { name.hasPrefix($0) }) {
            remark(0, "$" + name, .variables, "this variable is not set here")
        }
    }

    // MARK: The document

    /// The job as a document that Godwit's parser accepts.
    func finish() throws(DocumentProblems) -> DocumentNode {
        if let workflow {
            guard problems.isEmpty else { throw DocumentProblems(problems) }
            return workflow
        }
        let originalName = name
        name = label(from: originalName)
        set(
            isFunction ? "function" : isService && !isStep ? "service" : "name",
            .text(name),
            because: name == originalName ? nil : "a name has 1 to 63 of a-z, 0-9 and -"
        )
        finishExtraContainers()
        finishFiles()
        if isService, !isFunction, !isStep { finishService() }
        for unused in Set(submitter.volumes.keys).subtracting(usedVolumes).sorted() where serviceCount == 1 {
            remark(0, "--volume " + unused, nil, "the job mounts no volume of this name")
        }
        let isOnNode = runsOnNodeFiles
        chooseImage()
        if !isService { chooseRecovery() }
        finishProgram(isOnNode: isOnNode)
        let document = scriptKeys?.adding(to: settings, of: self) ?? settings
        guard problems.isEmpty else { throw DocumentProblems(problems) }
        // Validation needs the current time only for an absolute deadline. The agent validates all other times.
        let now = document["objective"] == nil ? .epoch : submitter.now
        _ = try JobSpecificationParser.parse(document, folder: submitter.fileFolder, now: now)
        guard !serviceDependencies.isEmpty else { return document }
        // Only a stack's file can name a step, so these are added after the validation.
        let dependencies: [DocumentNode] = serviceDependencies.map { name in
            let event = startDependencies.contains(name) ? "start" : stepNames.contains(name) ? nil : "ready"
            return event.map { .mapping([("job", .text(name)), ("on", .unquoted($0))]) } ?? .text(name)
        }
        set("after", .list(dependencies))
        return settings
    }

    /// The keys that have been set.
    var settings: DocumentNode { .mapping(Self.keyOrder.compactMap { key in node(of: key).map { (key, $0) } }) }

    /// Writes the command, the environment and the mounts.
    func finishProgram(isOnNode: Bool) {
        hideValues()
        substituteTaskIndex(isOnNode: isOnNode)
        variables.removeAll { secretVariables[$0.name] != nil }
        if !command.isEmpty { set("command", .list(command.map { .text($0) }), because: keyComments["command"]) }
        if !arguments.isEmpty {
            set("arguments", .list(arguments.map { .text($0) }), because: keyComments["arguments"])
        }
        if !variables.isEmpty { set("env", .mapping(variables.map { ($0.name, .text($0.value)) })) }
        let folders: [DocumentNode] = mounts.map {
            let paths: [(String, DocumentNode)] = [("source", .text($0.source)), ("target", .text($0.target))]
            return .mapping($0.isReadOnly ? paths + [("readOnly", .unquoted("true"))] : paths)
        }
        if !folders.isEmpty { set("mounts", .list(folders), because: keyComments["mounts"]) }
    }

    /// Takes over the remarks and errors about another container of the same job.
    func adoptReports(of other: Draft) {
        remarks += other.remarks.filter { !remarks.contains($0) }
        problems += other.problems
        usedVolumes.formUnion(other.usedVolumes)
        needsSecretNames = needsSecretNames || other.needsSecretNames
        secretFiles.merge(other.secretFiles) { $1 }
        needsVolumeNames = needsVolumeNames || other.needsVolumeNames
    }

    private func chooseRecovery() {
        // The script's own setting overrides --no-requeue, which workflow engines add automatically.
        if scriptKeys?.setsRecovery == true {
            _ = remove("checkpoint.recovery")
            keyComments["checkpoint.recovery"] = nil
        }
        guard hasDefaultRetries, !mounts.allSatisfy(\.isReadOnly) || !volumes.isEmpty || runsOnNodeFiles else { return }
        set("checkpoint.keepFiles", .unquoted("false"), because: "the file does not ask for its retries")
    }

    /// Lets a script that asks to be run again find the files of its earlier run.
    func keepFiles(because option: String) { set("checkpoint.keepFiles", .unquoted("true"), because: option) }

    private func node(of key: String) -> DocumentNode? {
        if let whole = values.first(where: { $0.path == key }) { return whole.node }
        let parts = values.filter { $0.path.hasPrefix(key + ".") }
        return parts.isEmpty ? nil : .mapping(parts.map { (String($0.path.dropFirst(key.count + 1)), $0.node) })
    }

    /// Quotes a text as one shell word, replacing ``taskIndexPlaceholder`` with `$GODWIT_TASK_INDEX`.
    static func shellWord(_ text: String) -> String {
        let parts = text.parts(between: "\0").map { $0.isEmpty && !text.isEmpty ? "" : $0.quotedForShell }
        return parts.joined(separator: "\"$GODWIT_TASK_INDEX\"")
    }

    /// Substitutes the task index through a shell wrapper, because a container learns it only when it starts.
    private func substituteTaskIndex(isOnNode: Bool) {
        let indexedVariables = variables.filter {
            $0.value.contains(Self.taskIndexPlaceholder) && secretVariables[$0.name] == nil
        }
        guard
            !indexedVariables.isEmpty
                || (command + arguments).contains(where: { $0.contains(Self.taskIndexPlaceholder) })
        else {
            return
        }
        defer { variables.removeAll { $0.value.contains(Self.taskIndexPlaceholder) } }
        guard !command.isEmpty, (variables.map(\.name) + secretVariables.keys).allSatisfy(isVariableName)
        else {
            let names = indexedVariables.map(\.name).joined(separator: ", ")
            let requirement =
                command.isEmpty ? "the file must name the program" : "all variable names must be valid in a shell"
            remark(0, names, .index, "not set: a shell has to copy it from GODWIT_TASK_INDEX, for which \(requirement)")
            command = command.map { $0.replacing(Self.taskIndexPlaceholder, with: "") }
            arguments = arguments.map { $0.replacing(Self.taskIndexPlaceholder, with: "") }
            return
        }
        // The text around the index stays in the environment, where other users cannot see it.
        let exports = indexedVariables.map { name, value in
            let parts = value.parts(between: "\0").map { $0.isEmpty ? "" : "\"$\(makeVariable(holding: $0))\"" }
            return "export \(name)=\(parts.joined(separator: "\"$GODWIT_TASK_INDEX\""))\n"
        }.joined()
        if has("expandCommand") {
            // Pass the command as arguments, because a value expanded inside the script would run as shell code.
            command = ["/bin/sh", "-c", exports + "exec \"$@\"\n", "sh"] + command + arguments
            arguments = []
        } else {
            let program = (command + arguments).map(Self.shellWord).joined(separator: " ")
            command = ["/bin/sh", "-c", exports + "exec \(program)\n"]
            arguments = []
        }
        keyComments["command"] = "a shell passes the task index to the program"
        if !isOnNode { remark(0, "", nil, "the image needs /bin/sh, which passes the task index to the program") }
    }
}

extension SourcePosition {
    /// The position of a problem that concerns the whole file.
    static let wholeFile = SourcePosition(line: 0, column: 0)
}

extension DocumentNode {
    /// A quoted scalar, for text from the user.
    static func text(_ text: String, at place: SourcePosition = .wholeFile) -> DocumentNode {
        DocumentNode(content: .scalar(text: text, isQuoted: true), position: place)
    }

    /// An unquoted scalar, for a number, quantity or keyword that the converter generated.
    static func unquoted(_ text: String, at place: SourcePosition = .wholeFile) -> DocumentNode {
        DocumentNode(content: .scalar(text: text, isQuoted: false), position: place)
    }

    static func list(_ elements: [DocumentNode], at place: SourcePosition = .wholeFile) -> DocumentNode {
        DocumentNode(content: .sequence(elements), position: place)
    }

    static func mapping(_ pairs: [(String, DocumentNode)], at place: SourcePosition = .wholeFile) -> DocumentNode {
        DocumentNode(
            content: .mapping(pairs.map { (DocumentKey(text: $0, position: $1.position), $1) }),
            position: place
        )
    }

    /// A memory size, rounded up to whole MiB.
    static func memory(_ bytes: Double, at place: SourcePosition) -> DocumentNode {
        let mebibytes = Int(min(bytes / 1_048_576, 1e15).rounded(.up))
        return .unquoted(
            mebibytes > 0 && mebibytes % 1024 == 0 ? "\(mebibytes / 1024)GiB" : "\(mebibytes)MiB",
            at: place
        )
    }

    /// A number of CPUs, raised to the minimum that a job can request.
    static func cpus(_ count: Double, at place: SourcePosition) -> DocumentNode {
        let thousandths = Int((min(max(count, 0.01), 1e9) * 1000).rounded())
        return .unquoted(thousandths % 1000 == 0 ? "\(thousandths / 1000)" : "\(Double(thousandths) / 1000)", at: place)
    }

    static func seconds(_ count: Int, at place: SourcePosition = .wholeFile) -> DocumentNode {
        .unquoted(Duration.seconds(count).documentText, at: place)
    }

    /// The value of a key; unlike a lookup through ``Field``, this does not mark the key as read.
    subscript(key: String) -> DocumentNode? { pairs.first { $0.key.text == key }?.value }

    var pairs: [(key: DocumentKey, value: DocumentNode)] { if case .mapping(let all) = content { all } else { [] } }
    var scalar: String? { if case .scalar(let text, _) = content { text } else { nil } }
}
