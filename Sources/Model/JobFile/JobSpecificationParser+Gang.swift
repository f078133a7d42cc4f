import JobModel

// The keys of a gang: a multi-node job whose containers, called members, start together.
extension JobSpecificationParser {
    mutating func gang(_ node: DocumentNode) -> GangSettings? {
        guard case .mapping = node.content, let mapping = reader.mapping(node, path: "nodes") else {
            return GangSettings(count: reader.integer(node, path: "nodes", in: GangSettings.memberCountRange) ?? 1)
        }
        let count = required(mapping, "count", "how many members the job has", "2") {
            $0.reader.integer($1, path: "nodes.count", in: GangSettings.memberCountRange)
        }
        var gang = GangSettings(count: count ?? 1)
        gang.ranks = mapping["ranks"].flatMap { reader.integer($0, path: "nodes.ranks", in: 1...4096) }
        gang.spansSites = mapping["severalSites"].flatMap { reader.flag($0, path: "nodes.severalSites") } ?? false
        if let node = mapping["startTimeout"],
            let timeout = reader.duration(node, path: "nodes.startTimeout", in: .seconds(1) ... .seconds(86400))
        {
            gang.startTimeout = timeout
        }
        return gang
    }

    mutating func launch(in root: DocumentMapping) {
        guard let node = root["launch"], let launch: GangSettings.LaunchMode = reader.choice(node, path: "launch")
        else {
            return
        }
        if job.gang == nil { reader.report(node.position, "launch", "say how many members the job has; add nodes: 2") }
        job.gang?.launch = launch
    }

    mutating func devices(_ node: DocumentNode) -> [String] {
        let example = "example.com/infiniband=all"
        let entries = reader.list(node, path: "devices", expected: "a list such as [\(example)]") ?? []
        if entries.count > 64 { reader.report(node.position, "devices", "name at most 64 devices") }
        var names = Set<String>()
        for entry in entries.prefix(64) {
            guard let name = reader.text(entry, path: "devices") else { continue }
            let separators = String(
                name.filter { !($0.isASCII && ($0.isLetter || $0.isNumber || "-_.:".contains($0))) }
            )
            if separators != "/=" || name.split(whereSeparator: { "/=".contains($0) }).count != 3 || name.count > 255 {
                reader.report(entry.position, "devices", "'\(name)' is not a CDI name; write one like \(example)")
            }
            names.insert(name)
        }
        return names.sorted()
    }

    /// Reads an objective with `runTime`, and also stores the equivalent CPU time, which admission control needs.
    mutating func runTimeObjective(_ mapping: DocumentMapping) {
        refuse(
            mapping,
            keys: ["cpuTime", "iterations", "iterationTime", "startOverhead"],
            job.gang == nil
                ? "cannot be combined with runTime"
                : "does not apply to a job with `nodes`, which has runTime and deadline"
        )
        let runTime = required(mapping, "runTime", "how long the job runs", "1h") {
            $0.reader.duration($1, path: "objective.runTime", in: .seconds(1) ... .seconds(365 * 86400))
        }
        let frame = required(mapping, "deadline", "when the job must have ended", "1d") { $0.deadline($1) }
        guard let runTime, let frame else { return }
        guard runTime <= frame else {
            let problem = "impossible: it runs for \(runTime.text), and its deadline is in \(frame.text)"
            return reader.report(mapping.position, "objective.deadline", "\(problem); choose a later deadline")
        }
        let vcpus = min(job.resources.cpus, job.resources.cpuLimit ?? job.resources.cpus)
        if job.gang == nil { job.resources.gpuOptions.runTime = runTime } else { job.gang?.runTime = runTime }
        job.objective = .cpuTime(amount: runTime * vcpus.rawValue, frame: frame)
    }

    /// Refuses the keys that conflict with a multi-node job, and requests an IP address for each member.
    mutating func checkGang(_ root: DocumentMapping) {
        guard !job.isMirrored else {
            return refuse(
                root,
                keys: ["nodes", "exclusive", "hostNetwork", "devices", "nestedContainers"],
                "must be set with #SBATCH lines"
            )
        }
        if job.needsHostAccess, let blocker = job.checkpointBlocker {
            if job.checkpoint.interval != nil || job.isPortable {
                refuse(root, keys: ["checkpoint"], "is impossible: \(blocker)")
            }
            if job.checkpoint.recovery == .restore { job.checkpoint.recovery = .restart }
        }
        guard !job.type.isDeclarative else {
            return refuse(
                root,
                keys: ["nodes", "exclusive", "hostNetwork", "nestedContainers"],
                "is for jobs, not services or functions"
            )
        }
        if job.nestsContainers, job.container.isAttended {
            refuse(root, keys: ["nestedContainers"], "is for batch jobs; run Apptainer's image as the job's image")
        }
        if job.nestsContainers, job.resources.checkpointsGPUs {
            refuse(root, keys: ["nestedContainers"], "rules out `resources.gpus.checkpoint`")
        }
        let usesHostNetwork = job.container.usesHostNetwork
        if usesHostNetwork { refuse(root, keys: ["network"], "contradicts `hostNetwork: true`") }
        guard let gang = job.gang else { return }
        if job.resources.gpuShare != nil { refuse(root, keys: ["nodes"], "needs whole GPUs, not `shared` ones") }
        if job.resources.checkpointsGPUs { refuse(root, keys: ["nodes"], "rules out `resources.gpus.checkpoint`") }
        refuse(root, keys: ["hostname"], "cannot be set with `nodes`, as each member has its own")
        if job.container.isAttended {
            refuse(root, keys: ["attended"], "cannot be combined with `nodes` (`godwit job exec` enters a member)")
        }
        if job.onPartition == .continue {
            refuse(root, keys: ["onPartition"], "would let members of two attempts run at once")
        }
        if job.network?.address != nil {
            refuse(root, keys: ["network"], "cannot name an address with `nodes`, as each member gets its own")
        }
        if gang.count > 1, !usesHostNetwork { job.network = JobSpecification.Network() }
        job.checkpoint.tcpEstablished = true
    }
}
