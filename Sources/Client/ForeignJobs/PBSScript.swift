import JobModel

/// Reads the `#PBS` lines of a script as qsub(1) of Torque and of PBS Professional do.
struct PBSScript {
    private let script: BatchScript
    /// The options by letter.
    ///
    /// A later occurrence overrides an earlier one.
    private var options: [Character: ScriptOption] = [:]
    /// The resources requested with `-l`, by name.
    private var resources: [String: ScriptOption] = [:]
    /// The number of nodes or chunks requested, and the position of that request in the script.
    private var nodes = (count: 1, place: SourcePosition.wholeFile)
    /// The resources that were requested per chunk.
    ///
    /// If `mem` is not in this set, it is the total for the whole job.
    private var perChunkResources: Set<String> = []
    private var draft: Draft { script.draft }

    private static let unsupportedOptions = [
        UnsupportedKeys("q A P", nil, RemarkText.foreignName),
        UnsupportedKeys("p", nil, RemarkText.order),
        UnsupportedKeys("z", nil, RemarkText.bookkeeping),
        UnsupportedKeys(
            "k",
            nil,
            "the output is written to its files while the job runs, and never to your home folder"
        ),
        UnsupportedKeys("c", nil, "checkpoints follow the rules of this cluster"),
        UnsupportedKeys("a h", .start, RemarkText.start),
        UnsupportedKeys("I X", .unknown, "the program has no terminal and no input"),
        UnsupportedKeys("file", nil, "the size of a file is not limited"),
        UnsupportedKeys("vmem pvmem", nil, "virtual memory is not limited"),
        UnsupportedKeys("naccesspolicy", nil, "the job gets the requested resources, and shares its nodes"),
        UnsupportedKeys("qos partition group_list", nil, RemarkText.foreignName),
        UnsupportedKeys("cput pcput", .limits, "CPU time is not limited"),
        UnsupportedKeys("depend", .dependency, "the job waits for nothing; convert the file and add after"),
        UnsupportedKeys("stagein stageout", .files, "nothing is copied; convert the file and add files or output"),
        UnsupportedKeys("host vnode feature arch model", .placement, RemarkText.placement),
    ]
    private static let disks = "scratch_local jobfs".fields
    private static let supportedNames =
        "walltime mem pmem ncpus ppn procs gpus ngpus mpiprocs ompthreads place".fields + disks

    init(_ script: BatchScript) {
        self.script = script
        let given = script.directives(given: script.draft.submitter.qsubOptions, to: "--qsub")
        for (line, words) in script.directives(marked: "#PBS") + given {
            var rest = words[...]
            while let word = rest.popFirst() {
                let letter = word.hasPrefix("-") ? word.dropFirst().first ?? "-" : "-"
                let next = word.count == 2 && !"VhzIX".contains(letter) ? rest.popFirst() : nil
                let written = next.map { "\(word) \($0)" } ?? word
                let value = next ?? String(word.dropFirst(2))
                parse(ScriptOption(line: line, originalText: written, value: value, draft: draft), letter: letter)
            }
        }
    }

    private mutating func parse(_ option: ScriptOption, letter: Character) {
        guard "lWvNoejdwStJrVmM".contains(letter) else { return omit(option, key: String(letter)) }
        guard letter == "V" || !option.value.isEmpty else { return option.reportInvalid("a value") }
        if letter == "v" { return script.export(option.value) }
        guard letter == "l" || letter == "W" else { return options[letter] = option }
        for request in option.value.parts(between: ",") {
            let (name, value) = request.cut(at: "=")
            let part = option.part(request, value: value ?? "")
            if name == "nodes" || name == "select" { parse(chunks: part) } else { parse(resource: part, name: name) }
        }
    }

    /// Reads `nodes=1:ppn=4` and `select=1:ncpus=4:mem=2gb`.
    private mutating func parse(chunks option: ScriptOption) {
        let chunks = option.value.parts(between: "+").map { chunk in
            let parts = chunk.parts(between: ":")
            return nonNegativeInteger(parts[0]).map { (count: $0, parts: Array(parts.dropFirst())) } ?? (
                count: 1, parts: parts
            )
        }
        nodes = (min(max(1, chunks.map(\.count).reduce(0, +)), 1 << 20), option.position)
        if chunks.contains(where: { $0.parts != chunks[0].parts }) {
            option.remark(.nodes, "all nodes get the resources of the first")
        }
        perChunkResources = Set(chunks[0].parts.map { $0.cut(at: "=").head })
        for part in chunks[0].parts {
            let (name, value) = part.cut(at: "=")
            parse(resource: option.part(part, value: value ?? ""), name: value == nil ? "feature" : name)
        }
    }

    private mutating func parse(resource: ScriptOption, name: String) {
        if Self.supportedNames.contains(name) { resources[name] = resource } else { omit(resource, key: name) }
    }

    private func omit(_ option: ScriptOption, key: String) {
        let omission = Self.unsupportedOptions.first { $0.keys.fields.contains(key) }
        option.remark(omission == nil ? .unknown : omission?.difference, omission?.reason ?? RemarkText.unknown)
    }

    func read() {
        let submitter = draft.submitter
        let name = options["N"]?.value ?? submitter.fileName
        draft.name = options["N"]?.value ?? name.cut(at: ".").head
        if let shell = options["S"] { script.interpreter = shell.value.cut(at: "@").head }
        if options["r"]?.value == "n" { draft.set("checkpoint.recovery", .unquoted("fail"), because: "-r n") }
        if options["r"]?.value == "y" { draft.keepFiles(because: "-r y") }
        script.set("PBS_JOBNAME", to: name)
        script.set("PBS_O_WORKDIR", to: submitter.folder)
        script.set("PBS_O_HOST", to: submitter.host)
        script.set("PBS_O_LOGNAME", to: submitter.userName)
        script.set("PBS_O_HOME", to: submitter.environment("HOME") ?? "/")
        script.set("PBS_ENVIRONMENT", to: "PBS_BATCH")
        if (options["t"] ?? options["J"])?.makeArray() != nil {
            script.setAtLaunch("PBS_ARRAYID PBS_ARRAY_INDEX", to: "\"$GODWIT_TASK_INDEX\"")
            script.setAtLaunch("PBS_JOBID", to: "\"\(submitter.fallbackJobNumber)[$GODWIT_TASK_INDEX].godwit\"")
        } else {
            script.set("PBS_JOBID", to: "\(submitter.fallbackJobNumber).godwit")
        }
        readResources()
        readMail()
        readFiles(name: name)
        readFolder()
        script.launch(exportsAll: options["V"] != nil)
    }

    private func readResources() {
        let option = resources["ncpus"] ?? resources["ppn"] ?? resources["procs"]
        let cpus = option?.count ?? 1
        draft.set("resources.cpus", .cpus(1, at: .wholeFile))
        if let option { draft.requireCPUs(Double(cpus), at: option.position) }
        // The default of kill_delay in PBS Professional; Torque's is shorter.
        script.stopAllProcesses(grace: 10)
        script.set("PBS_NUM_NODES", to: nodes.count)
        script.set("PBS_NP", to: nodes.count * cpus)
        script.set("PBS_NUM_PPN NCPUS", to: cpus)
        let processes = resources["mpiprocs"]?.count ?? (resources["ncpus"] == nil ? cpus : 1)
        if resources["ncpus"] != nil { script.set("OMP_NUM_THREADS", to: resources["ompthreads"]?.count ?? cpus) }
        let layout = TaskLayout(nodes: nodes.count, tasks: nodes.count * processes)
        script.applyTaskLayout(layout, at: nodes.place)
        script.writeNodeFile(layout, named: "PBS_NODEFILE")
        if let place = resources["place"] {
            if place.value.contains("excl") {
                draft.set("exclusive", .unquoted("true", at: place.position))
            } else {
                place.remark(nil, "chunks get different nodes if there are enough, and share them with other jobs")
            }
        }
        for (key, share) in [
            ("pmem", Double(cpus)), ("mem", perChunkResources.contains("mem") ? 1 : 1 / Double(nodes.count)),
        ] {
            guard let memory = resources[key], let bytes = memory.bytes(unit: 1) else { continue }
            draft.set("resources.memory", .memory(bytes * share, at: memory.position))
        }
        if let gpus = resources["ngpus"] ?? resources["gpus"], gpus.value != "0", let count = gpus.count {
            draft.set("resources.gpus", .unquoted("\(count)", at: gpus.position))
        }
        let disks = Self.disks.compactMap { resources[$0] }
        draft.setDisk(disks.compactMap { $0.bytes(unit: 1) }.max() ?? 0, at: disks.first?.position ?? .wholeFile)
        guard let time = resources["walltime"] else { return }
        let parts = time.value.parts(between: ":")
        let numbers = parts.compactMap(nonNegativeInteger)
        guard numbers.count == parts.count, parts.count <= 4 else { return time.reportInvalid("HOURS:MINUTES:SECONDS") }
        let seconds = zip(numbers.reversed(), [1, 60, 3600, 86400]).reduce(0) { $0 + $1.0 * $1.1 }
        draft.set("timeLimit.time", .seconds(seconds, at: time.position))
    }

    /// Converts the mail options.
    ///
    /// Without `-m`, PBS sends mail only for jobs that it aborts.
    private func readMail() {
        guard let option = options["m"] ?? options["M"], case let events = options["m"]?.value ?? "a", events != "n"
        else { return }
        if events.contains(where: "aef".contains) {
            if let reason = draft.setMail(to: options["M"]?.value, onlyOnFailure: !events.contains("e")) {
                option.remark(nil, reason)
            }
            guard draft.has("notify") else { return }
            if !events.contains(where: "ef".contains) {
                option.remark(nil, "every failure is reported, not only an abort")
            }
        }
        if events.contains(where: "bj".contains) { option.remark(nil, RemarkText.mail) }
    }

    /// Chooses the working directory.
    ///
    /// PBS starts in the home folder, which matters only if the script does not `cd` away.
    private func readFolder() {
        if let folder = options["d"] ?? options["w"] {
            script.folder = absolute(folder.value, from: script.folder)
            script.set("PBS_O_WORKDIR", to: script.folder)
            return script.mountFolder(script.folder)
        }
        let target = ScriptScanner(script: script).uses(of: "cd").first?.words.dropFirst().first
        guard script.folder != draft.submitter.environment("HOME"),
            target?.first(where: { $0 != "\"" }).map({ "$/~".contains($0) }) != true
        else { return }
        if let home = draft.submitter.environment("HOME"), draft.isMounted(home) { return script.folder = home }
        let reason =
            "in PBS the script starts in your home folder, which it does not see here; add #PBS -d with a folder"
        draft.remark(0, "", .paths, reason)
    }

    private func readFiles(name: String) {
        let joined = options["j"]?.value ?? "n"
        if !["oe", "eo", "n"].contains(joined) { options["j"]?.reportInvalid("oe, eo or n") }
        let first = file(joined == "eo" ? "e" : "o", name: name)
        let second = joined == "n" ? file("e", name: name) : first
        script.redirect(output: first, errors: second)
    }

    /// The file that receives standard output (`stream` is `o`) or standard error (`e`).
    private func file(_ stream: Character, name: String) -> BatchScript.StreamFile {
        let given = options[stream].map { $0.value.cut(at: ":").tail ?? $0.value } ?? "./"
        let isFolder = given.hasSuffix("/") || given == "."
        let pathVariables = [
            ("PBS_JOBNAME", name), ("PBS_O_WORKDIR", draft.submitter.folder),
            ("HOME", draft.submitter.environment("HOME")),
        ]
        var path = isFolder ? "\(given)/\(name).\(stream)\(draft.submitter.fallbackJobNumber)" : given
        let task = draft.has("array") ? Draft.taskIndexPlaceholder : nil
        let job = "\(draft.submitter.fallbackJobNumber)\(task.map { "[\($0)]" } ?? "").godwit"
        for case (let variable, let value?) in pathVariables + [("PBS_JOBID", job), ("PBS_ARRAYID", task)] {
            path = path.replacing("${\(variable)}", with: value).replacing("$" + variable, with: value)
        }
        if path.contains("$") { options[stream]?.remark(.variables, "a variable in it is not filled in") }
        path = absolute(path.replacing("^array_index^", with: task ?? ""), from: draft.submitter.folder)
        // Torque appends the task index to every output file of an array. PBS Professional does so only for default
        // names.
        if let task, options["t"] != nil || isFolder, path != "/dev/null" {
            path += (options["t"] == nil ? "." : "-") + task
        }
        let parts = path.parts(between: "\0")
        script.mountFolder(containing: parts[0])
        return .init(
            shellWord: Draft.shellWord(path),
            displayPath: parts.joined(separator: "$GODWIT_TASK_INDEX"),
            isSharedByTasks: parts.count == 1
        )
    }
}
