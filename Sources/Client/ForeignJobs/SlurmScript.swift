import JobModel
import SlurmCLI

/// Reads the `#SBATCH` lines of a script as sbatch(1) of Slurm 22.05 does.
struct SlurmScript {
    let script: BatchScript
    /// The options by long name.
    ///
    /// A later occurrence overrides an earlier one.
    private(set) var options: [String: ScriptOption] = [:]
    var draft: Draft { script.draft }

    /// Environment variables that are set only when the matching option is given, as in Slurm and PBS.
    static let optionDependentVariables = """
        SLURM_NTASKS SLURM_NPROCS SLURM_CPUS_PER_TASK SLURM_NTASKS_PER_NODE SLURM_MEM_PER_NODE SLURM_MEM_PER_CPU \
        SLURM_ARRAY_JOB_ID SLURM_ARRAY_TASK_ID SLURM_ARRAY_TASK_COUNT SLURM_ARRAY_TASK_MIN SLURM_ARRAY_TASK_MAX \
        SLURM_ARRAY_TASK_STEP SLURM_EXPORT_ENV PBS_ARRAYID PBS_ARRAY_INDEX
        """.fields

    static let supportedNames = """
        job-name output error input chdir open-mode export array time signal nodes ntasks ntasks-per-node \
        tasks-per-node cpus-per-task cpus-per-gpu mem mem-per-cpu mem-per-gpu gres gpus gpus-per-node gpus-per-task \
        ntasks-per-gpu requeue no-requeue tmp mail-type mail-user exclusive network container-mounts
        """.fields
    /// More GPUs than a node has.
    private static let gpuLimit = 1024
    private static let unsupportedOptions = [
        UnsupportedKeys(
            "partition account qos reservation clusters wckey licenses exclude",
            nil,
            RemarkText.foreignName
        ),
        UnsupportedKeys("nice priority", nil, RemarkText.order),
        UnsupportedKeys("time-min", nil, "the job always gets its full time limit"),
        UnsupportedKeys("comment quiet verbose profile", nil, RemarkText.bookkeeping),
        UnsupportedKeys("parsable", nil, "it is left out; --output json gives the job's ID"),
        UnsupportedKeys("kill-on-invalid-dep no-kill", nil, "a lost node or failed dependency stops the job"),
        UnsupportedKeys("oversubscribe overcommit", nil, "the job gets the requested resources, and shares its nodes"),
        UnsupportedKeys(
            """
            hint distribution threads-per-core cores-per-socket sockets-per-node ntasks-per-core ntasks-per-socket \
            mem-bind gpu-bind gres-flags cpu-freq switches contiguous
            """,
            nil,
            "nothing is bound to cores or sockets"
        ),
        UnsupportedKeys("get-user-env", nil, "there is no login environment to copy"),
        UnsupportedKeys("wait", nil, "it is left out; submit with --wait"),
        UnsupportedKeys("constraint nodelist", .placement, RemarkText.placement),
        UnsupportedKeys("dependency", .dependency, "the job waits for nothing; convert the file and add after"),
        UnsupportedKeys("begin hold deadline test-only", .start, RemarkText.start),
        UnsupportedKeys("container-image", .containers, "give the image with --image"),
        UnsupportedKeys("propagate", .limits, RemarkText.limits),
    ]
    private static let flagOptions = """
        requeue no-requeue exclusive oversubscribe overcommit parsable quiet verbose no-kill contiguous get-user-env \
        wait hold test-only nice propagate
        """.fields
    /// The `SBATCH_*` environment variables that set options, as `VARIABLE=option` where the names differ.
    private static let variables = """
        JOB_NAME OUTPUT ERROR INPUT OPEN_MODE EXPORT ARRAY_INX=array TIMELIMIT=time SIGNAL CPUS_PER_GPU \
        MEM_PER_NODE=mem MEM_PER_CPU MEM_PER_GPU GRES GPUS GPUS_PER_NODE GPUS_PER_TASK NO_REQUEUE REQUEUE CONSTRAINT \
        PARTITION ACCOUNT QOS RESERVATION CONTAINER_IMAGE NETWORK
        """
    /// Groups of mutually exclusive options, in which the last one given wins.
    private static let exclusiveGroups = ["requeue no-requeue", "mem mem-per-cpu mem-per-gpu"].map(\.fields)
    private static let longNames: [Character: String] = [
        "J": "job-name", "o": "output", "e": "error", "i": "input", "D": "chdir", "a": "array", "t": "time",
        "N": "nodes", "n": "ntasks", "c": "cpus-per-task", "G": "gpus", "p": "partition", "A": "account", "q": "qos",
        "M": "clusters", "L": "licenses", "x": "exclude", "w": "nodelist", "C": "constraint", "d": "dependency",
        "b": "begin", "H": "hold", "m": "distribution", "s": "oversubscribe", "O": "overcommit", "k": "no-kill",
        "Q": "quiet", "v": "verbose", "W": "wait",
    ]

    init(_ script: BatchScript) {
        self.script = script
        let isAllocation = script.draft.submitter.sbatch?.isAllocation == true
        let readsVariables = isAllocation || script.draft.submitter.sbatch?.streams ?? .files == .files
        // `srun` and `salloc` ignore the `SBATCH_*` variables, except the one for the image.
        let variables = readsVariables ? Self.variables : "CONTAINER_IMAGE"
        func prefixed(_ name: String) -> String {
            (isAllocation && name != "CONTAINER_IMAGE" ? "SALLOC_" : "SBATCH_") + name
        }
        let inherited = variables.fields.map { $0.cut(at: "=") }.compactMap { variable, option in
            script.draft.submitter.environment(prefixed(variable)).map { value -> BatchScript.Directive in
                let name = option ?? variable.lowercased().replacing("_", with: "-")
                return (0, [Self.flagOptions.contains(name) ? "--\(name)" : "--\(name)=\(value)"])
            }
        }
        let given = script.directives(given: script.draft.submitter.sbatchOptions, to: "--sbatch")
        // As in sbatch, the environment overrides the script's directives, and the command line overrides both.
        for directive in script.directives(marked: "#SBATCH") + inherited + given { parse(directive) }
        if let call = script.draft.submitter.sbatch { parse((0, call.options)) }
    }

    /// Takes one option from the start of a command line; its name is nil if it is unknown.
    static func nextOption(in rest: inout ArraySlice<String>) -> (name: String?, value: String, words: [String])? {
        guard var word = rest.popFirst() else { return nil }
        var (name, value): (String?, String?)
        if word.hasPrefix("--") {
            let known = Set(supportedNames + clusterOptions + unsupportedOptions.flatMap(\.keys.fields))
            let (start, tail) = String(word.dropFirst(2)).cut(at: "=")
            let candidates = known.contains(start) ? [start] : known.filter { $0.hasPrefix(start) }
            name = candidates.count == 1 ? candidates.first : nil
            value = tail
        } else if word.hasPrefix("-"), let letter = word.dropFirst().first {
            name = longNames[letter]
            value = word.count > 2 ? String(word.dropFirst(2)) : nil
            // Short flags can be combined, as in -HQ.
            if let more = value, flagOptions.contains(name ?? "") {
                word = "-\(letter)"
                value = nil
                rest = ["-" + more] + rest
            }
        }
        let needsValue = name.map { !flagOptions.contains($0) } ?? (rest.first?.hasPrefix("-") == false)
        let next = value == nil && needsValue ? rest.popFirst() : nil
        return (name, value ?? next ?? "", [word] + (next.map { [$0] } ?? []))
    }

    private mutating func parse(_ directive: BatchScript.Directive) {
        let isSbatch = draft.submitter.sbatch != nil
        var rest = directive.words[...]
        while let (found, value, words) = Self.nextOption(in: &rest) {
            let name = found ?? ""
            let option = ScriptOption(
                line: directive.line,
                originalText: words.joined(separator: " "),
                value: value,
                draft: draft
            )
            let lacksValue = value.isEmpty && !Self.flagOptions.contains(name)
            if Self.supportedNames.contains(name) {
                for other in Self.exclusiveGroups.first(where: { $0.contains(name) }) ?? [] { options[other] = nil }
                if lacksValue { option.reportInvalid("a value") } else { options[name] = option }
            } else if isSbatch, Self.clusterOptions.contains(name) {
                // Scripts pass variables that may be empty, as in --dependency=$PREVIOUS.
                options[name] = lacksValue && name != "wrap" ? nil : option
            } else if let omission = Self.unsupportedOptions.first(where: { $0.keys.fields.contains(name) }) {
                option.remark(omission.difference, omission.reason)
            } else if words[0].contains(where: "\u{2013}\u{2014}".contains) {
                draft.refuse(option.position, words[0], "it has a typographic dash; type -- in its place")
            } else if isSbatch {
                draft.refuse(
                    option.position,
                    words[0],
                    "this option is not supported; 'sbatch --help' lists those that are"
                )
            } else {
                option.remark(.unknown, RemarkText.unknown)
            }
        }
    }

    func read() {
        let submitter = draft.submitter
        if !script.lines[0].hasPrefix("#!") {
            draft.refuse(SourcePosition(line: 1, column: 1), "", "the first line names no interpreter; add #!/bin/bash")
        }
        let name =
            options["job-name"]?.value ?? submitter.sbatch?.defaultName
            ?? (submitter.isStandardInput ? "sbatch" : submitter.fileName)
        draft.name = options["job-name"]?.value ?? submitter.fileName.cut(at: ".").head
        if let folder = options["chdir"] { script.folder = absolute(folder.value, from: submitter.folder) }
        script.mountFolder(script.folder)
        if let mounts = options["container-mounts"] { PyxisOptions.readMounts(mounts, into: script) }
        let exports = options["export"]?.value.parts(between: ",") ?? ["ALL"]
        script.export(exports.filter { !["ALL", "NONE", "NIL"].contains($0.uppercased()) }.joined(separator: ","))
        if let export = options["export"] { script.set("SLURM_EXPORT_ENV", to: export.value) }
        script.set("SLURM_JOB_NAME", to: name)
        script.set("SLURM_JOB_USER", to: submitter.userName)
        script.set("SLURM_SUBMIT_DIR", to: submitter.folder)
        script.set("SLURM_SUBMIT_HOST", to: submitter.host)
        script.set("SLURM_PROCID SLURM_LOCALID SLURM_NODEID SLURM_GTIDS", to: 0)
        // Only the node knows which Unix user runs the script.
        script.setAtLaunch("SLURM_JOB_UID", to: "\"$(id -u 2>/dev/null)\"")
        script.setAtLaunch("SLURM_JOB_GID", to: "\"$(id -g 2>/dev/null)\"")
        script.setAtLaunch("SLURMD_NODENAME", to: "\"$HOSTNAME\"")
        readArray()
        let layout = readNodes()
        readResources(layout)
        ThreadCounts.set(in: script, layout: layout)
        JobSteps(script: script).installCommands()
        readTermination()
        readMail()
        if submitter.sbatch?.streams ?? .files == .files { readFiles(name: name) }
        if let call = submitter.sbatch { read(call, name: name) }
        let partition = "${GODWIT_QUEUE:-${SLURM_JOB_PARTITION:-\(SlurmCluster.implicitPartition)}}"
        script.setAtLaunch("SLURM_JOB_PARTITION", to: partition)
        script.launch(exportsAll: exports.contains { $0.uppercased() == "ALL" })
    }

    private func readArray() {
        guard let array = options["array"], let indices = array.makeArray() else {
            return script.setAtLaunch("SLURM_JOB_ID SLURM_JOBID", to: "${GODWIT_JOB_NUMBER:-0}")
        }
        script.setAtLaunch("SLURM_ARRAY_JOB_ID", to: "${GODWIT_ARRAY_NUMBER:-0}")
        script.set("SLURM_ARRAY_TASK_COUNT", to: indices.count)
        script.set("SLURM_ARRAY_TASK_MIN", to: indices[0])
        script.set("SLURM_ARRAY_TASK_MAX", to: indices[indices.count - 1])
        script.set("SLURM_ARRAY_TASK_STEP", to: array.value.cut(at: ":").tail?.prefix(while: \.isNumber) ?? "1")
        script.setAtLaunch("SLURM_ARRAY_TASK_ID", to: "\"$GODWIT_TASK_INDEX\"")
        script.setAtLaunch(
            "SLURM_JOB_ID SLURM_JOBID",
            to: "${GODWIT_JOB_NUMBER:-$((SLURM_ARRAY_JOB_ID + GODWIT_TASK_INDEX))}"
        )
    }

    /// Reads the node and task counts.
    ///
    /// Given a range of nodes, it takes the fewest that fit the tasks.
    private func readNodes() -> TaskLayout {
        let perNodeOption = options["ntasks-per-node"] ?? options["tasks-per-node"]
        var taskCount = options["ntasks"]?.count
        var perNode = perNodeOption?.count
        if taskCount == nil, perNode == nil, let perGPU = options["ntasks-per-gpu"]?.count {
            // Without a number of tasks, the GPUs decide it.
            taskCount = gpuCount(of: "gpus").map { min($0 * perGPU, 1 << 20) }
            perNode = (gpuCount(of: "gpus-per-node") ?? gpuCount(of: "gres")).map { min($0 * perGPU, 1 << 20) }
        }
        var nodes = options["nodes"].flatMap { $0.part($0.originalText, value: $0.value.cut(at: "-").head).count } ?? 1
        if let taskCount, let perNode, options["nodes"]?.value.contains("-") != false {
            nodes = max(nodes, (taskCount + perNode - 1) / perNode)
        }
        let layout = TaskLayout(nodes: min(nodes, taskCount ?? nodes), tasks: taskCount ?? nodes * (perNode ?? 1))
        script.applyTaskLayout(layout, at: (options["nodes"] ?? perNodeOption)?.position ?? .wholeFile)
        script.set("SLURM_JOB_NUM_NODES SLURM_NNODES", to: layout.nodes)
        script.setAtLaunch(
            "SLURM_JOB_NODELIST SLURM_NODELIST",
            to: layout.nodes > 1 ? "\"$GODWIT_MEMBERS\"" : "\"$HOSTNAME\""
        )
        script.set("SLURM_TASKS_PER_NODE", to: layout.text)
        if taskCount ?? perNode != nil { script.set("SLURM_NTASKS SLURM_NPROCS", to: layout.tasks) }
        if let perNode { script.set("SLURM_NTASKS_PER_NODE", to: perNode) }
        if let network = options["network"] {
            if network.value == "host" {
                draft.set("hostNetwork", .unquoted("true", at: network.position))
            } else {
                network.remark(.unknown, "only --network=host is known, for the nodes' own network")
            }
        }
        return layout
    }

    private func readExclusive(cpus: Int) {
        guard let option = options["exclusive"] else { return }
        guard option.value.isEmpty else {
            guard draft.submitter.sbatch == nil else {
                return option.reportInvalid("no value, which takes whole nodes")
            }
            return option.remark(nil, "the job gets the requested resources, and shares its nodes")
        }
        draft.set("exclusive", .unquoted("true", at: option.position))
        // The `srun` steps of an exclusive job may use all CPUs of the node.
        script.setupCommands.append("godwit_cpus=$(unset OMP_NUM_THREADS; nproc 2>/dev/null || echo 1)")
        script.setAtLaunch("SLURM_CPUS_ON_NODE", to: "$((godwit_cpus > \(cpus) ? godwit_cpus : \(cpus)))")
    }

    /// Requests the same resources on every node, sized for the first node, which has the most tasks.
    private func readResources(_ layout: TaskLayout) {
        let tasks = layout.maxTasksPerNode
        let perTask = options["cpus-per-task"]?.count
        let gpus = readGPUs(layout)
        let cpus = max(options["cpus-per-gpu"]?.count.map { $0 * gpus } ?? 0, tasks * (perTask ?? 1))
        let requests = "cpus-per-task ntasks ntasks-per-node tasks-per-node cpus-per-gpu ntasks-per-gpu".fields
        if let request = requests.compactMap({ options[$0] }).first {
            draft.requireCPUs(Double(cpus), at: request.position, because: tasks > 1 ? "of \(tasks) tasks" : nil)
        } else {
            draft.set("resources.cpus", .cpus(1, at: .wholeFile))
        }
        script.set("SLURM_CPUS_ON_NODE", to: cpus)
        script.set("SLURM_JOB_CPUS_PER_NODE", to: TaskLayout.text(cpus, times: layout.nodes))
        readExclusive(cpus: cpus)
        if let perTask { script.set("SLURM_CPUS_PER_TASK", to: perTask) }
        for (key, unit, count) in [("mem-per-gpu", "GPU", gpus), ("mem-per-cpu", "CPU", cpus), ("mem", "NODE", 1)] {
            // A size of 0 requests all of the node's memory, so no limit is set.
            guard let option = options[key], let bytes = option.bytes(unit: 0x1p20), bytes > 0 else { continue }
            draft.set("resources.memory", .memory(bytes * Double(max(1, count)), at: option.position))
            script.set("SLURM_MEM_PER_\(unit)", to: Int(min(bytes / 0x1p20, 1e15)))
        }
        if let disk = options["tmp"], let bytes = disk.bytes(unit: 0x1p20) {
            draft.setDisk(bytes, at: disk.position)
            disk.remark(nil, "in Slurm the node only needs to have this much; here it is reserved for each task")
        }
    }

    /// The entries of an option for GPUs: their number, and whether they name a model; nil for another resource.
    private func gpuRequests(of key: String) -> [(count: Int, hasModel: Bool)?] {
        (options[key]?.value.parts(between: ",") ?? []).map { request in
            var parts = request.parts(between: ":")
            if key == "gres", parts.removeFirst() != "gpu" { return nil }
            let number = parts.last.flatMap(nonNegativeInteger)
            return (min(number ?? 1, 1 << 20), parts.count > (number == nil ? 0 : 1))
        }
    }

    private func gpuCount(of key: String) -> Int? {
        let count = gpuRequests(of: key).reduce(0) { min($0 + ($1?.count ?? 0), 1 << 20) }
        return count > 0 ? count : nil
    }

    private func readGPUs(_ layout: TaskLayout) -> Int {
        var total = 0
        for key in ["gres", "gpus-per-task", "gpus-per-node", "gpus"] {
            guard let option = options[key] else { continue }
            for request in gpuRequests(of: key) {
                if request == nil {
                    option.remark(.limits, "GPUs are the only supported generic resource")
                } else if request?.hasModel == true, draft.submitter.sbatch == nil {
                    option.remark(nil, "the job takes any model; convert the file and add resources.gpus.model")
                }
            }
            guard var count = gpuCount(of: key) else { continue }
            if key == "gpus-per-task", layout.maxTasksPerNode > 1 {
                option.remark(nil, "each task sees all GPUs of its node; choose by $SLURM_LOCALID")
            }
            if key == "gpus" { script.set("SLURM_GPUS", to: count) }
            count = min(key == "gpus" ? layout.perNode(count) : count, 1 << 20)
            total = min(count * (key == "gpus-per-task" ? layout.maxTasksPerNode : 1), 1 << 20)
            draft.set("resources.gpus", .unquoted("\(total)", at: option.position))
            script.set("SLURM_GPUS_ON_NODE", to: total)
        }
        if let option = options["ntasks-per-gpu"], let perGPU = option.count {
            script.set("SLURM_NTASKS_PER_GPU", to: perGPU)
            if total == 0 {
                total = (layout.maxTasksPerNode + perGPU - 1) / perGPU
                draft.set("resources.gpus", .unquoted("\(total)", at: option.position))
                script.set("SLURM_GPUS_ON_NODE", to: total)
            }
            if total > 1 { option.remark(nil, "each task sees all GPUs of its node; choose by $SLURM_LOCALID") }
        }
        if total > 0 { setGPUVariables(count: total) }
        return total
    }

    /// Numbers the GPUs from 0, as Slurm does where a job sees only its own, unless the agent has named them.
    private func setGPUVariables(count: Int) {
        let numbers = (0..<min(count, Self.gpuLimit)).map { "\($0)" }.joined(separator: ",")
        script.setAtLaunch("CUDA_VISIBLE_DEVICES", to: "\"${CUDA_VISIBLE_DEVICES:-\(numbers)}\"")
        script.set("SLURM_JOB_GPUS", to: numbers)
    }

    private func readTermination() {
        if options["no-requeue"] != nil { draft.set("checkpoint.recovery", .unquoted("fail"), because: "--no-requeue") }
        if options["requeue"] != nil { draft.keepFiles(because: "--requeue") }
        script.launchVariables.insert("SLURM_RESTART_COUNT")
        script.setupCommands.append(
            "[ -z \"$GODWIT_RESTART_COUNT\" ] || export SLURM_RESTART_COUNT=$GODWIT_RESTART_COUNT"
        )
        // The default of KillWait in slurm.conf.
        script.stopAllProcesses(grace: 30)
        var limit = 0
        if let time = options["time"] {
            if let seconds = SlurmClock.timeLimit(time.value) {
                limit = seconds
            } else {
                time.reportInvalid("minutes, HOURS:MINUTES:SECONDS or DAYS-HOURS")
            }
            if limit > 0 { draft.set("timeLimit.time", .seconds(limit, at: time.position)) }
        }
        guard let signal = options["signal"] else { return }
        let (head, leadTime) = signal.value.cut(at: "@")
        let word = String(head.parts(between: ":").last?.uppercased().trimmingPrefix("SIG") ?? "")
        let name = ["1": "HUP", "2": "INT", "10": "USR1", "12": "USR2", "15": "TERM"][word] ?? word
        guard var grace = nonNegativeInteger(leadTime ?? "60") else {
            return signal.reportInvalid("a signal and seconds, as in B:USR1@60")
        }
        guard limit > 0 else { return signal.remark(nil, "without --time it is never sent") }
        // If the lead time is at least the time limit, Slurm sends the signal within 30 s of the job's start.
        if draft.submitter.sbatch != nil, grace >= limit { grace = limit - 30 }
        guard grace < limit, grace > 0,
            "TERM USR1 USR2 INT HUP QUIT ALRM URG XCPU".fields.contains(name)
        else {
            return signal.remark(
                .signal,
                "it is not sent; choose a signal such as USR1, within the time limit"
            )
        }
        if !head.uppercased().contains("B:"), let number = SignalName.number(name) {
            // Without `B:`, the container's init process sends the signal to the tasks of `srun`, not to the script.
            script.set("GODWIT_STEP_SIGNAL", to: number)
        }
        draft.set("timeLimit.signal", .unquoted(name))
        draft.set("timeLimit.grace", .seconds(grace, at: signal.position))
    }

    private func readMail() {
        guard let option = options["mail-type"] else { return }
        let events = Set(option.value.uppercased().parts(between: ",")).subtracting(["NONE"])
        if !events.isDisjoint(with: ["END", "FAIL", "ALL"]) {
            let onlyOnFailure = events.isDisjoint(with: ["END", "ALL"])
            if let reason = draft.setMail(to: options["mail-user"]?.value, onlyOnFailure: onlyOnFailure) {
                option.remark(nil, reason)
            }
            guard draft.has("notify") else { return }
        }
        if !events.isSubset(of: ["END", "FAIL"]) { option.remark(nil, RemarkText.mail) }
    }
}
