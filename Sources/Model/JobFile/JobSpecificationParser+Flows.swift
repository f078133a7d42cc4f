import JobModel

// Arrays, schedules and dependencies in a job's document.
extension JobSpecificationParser {
    private static let dependencyLimit = 1000

    mutating func unmetDependencyPolicy(_ node: DocumentNode) -> JobSpecification.UnmetDependencyPolicy? {
        let choice = reader.choice(node, path: "ifNever", of: JobSpecification.UnmetDependencyPolicy.self)
        return job.after.isEmpty ? nil : choice
    }

    mutating func checkAddress(_ root: DocumentMapping) {
        if let node = root["network"], job.network?.address != nil, job.array != nil || job.schedule != nil {
            reader.report(node.position, "network.address", "tasks and runs cannot share an address; write automatic")
        }
    }

    /// With `array.reuse`, refuses the keys that need a separate container for each task.
    mutating func checkReuse(_ root: DocumentMapping) {
        guard job.reusesContainer, let node = root["array"] else { return }
        if job.checkpoint.recovery == .restore { job.checkpoint.recovery = .restart }
        let hasPaths = job.files.output?.paths.isEmpty == false
        let conflicts: [(key: String, isGiven: Bool)] =
            ["network", "nodes", "stageOut", "batchScript"].map { ($0, root[$0] != nil) } + [
                ("output.paths", hasPaths), ("attended", job.container.isAttended),
                ("checkpoint.interval", job.checkpoint.interval != nil), ("checkpoint.portable", job.isPortable),
                ("resources.gpus.checkpoint", job.resources.checkpointsGPUs),
            ]
        for (key, isGiven) in conflicts where isGiven {
            let remedy = key == "output.paths" ? ", and write results to standard output or a folder in mounts" : ""
            reader.report(
                node.position,
                "array.reuse",
                "tasks that share a container cannot have \(key); remove one of the two\(remedy)"
            )
        }
    }

    /// Reads a mapping's required key, or the shorthand in which its value replaces the whole mapping.
    private mutating func primaryValue(
        _ key: String,
        of node: DocumentNode,
        _ path: String
    ) -> (text: String, place: SourcePosition, rest: DocumentMapping?)? {
        if case .scalar(let text, _) = node.content { return (text, node.position, nil) }
        guard let mapping = reader.mapping(node, path: path) else { return nil }
        guard let value = mapping[key] else {
            reader.report(node.position, path, "'\(key)' is missing; add it")
            return nil
        }
        return reader.text(value, path: "\(path).\(key)").map { ($0, value.position, mapping) }
    }

    mutating func array(_ node: DocumentNode) -> JobSpecification.TaskArray? {
        guard let (text, place, rest) = primaryValue("indices", of: node, "array") else { return nil }
        job.reusesContainer = rest?["reuse"].flatMap { reader.flag($0, path: "array.reuse") } ?? false
        let counts = 1...TaskIndices.countLimit
        let groups = text.split { ",.".contains($0) }
        if rest == nil, groups.count == 2, groups[1].count == 3, groups.allSatisfy({ UInt($0) != nil }) {
            let remedy = "write \(groups.joined()) for that many tasks, or list indices under array.indices"
            reader.report(place, "array", "'\(text)' can be read in two ways; \(remedy)")
            return nil
        }
        if rest == nil, decimalNumber(text) != nil {
            return reader.integer(node, path: "array", in: counts).map { .init(indices: TaskIndices(count: $0)) }
        }
        let parts = text.split(separator: "%", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
        let suffix = parts.dropFirst().first.map {
            DocumentNode(content: .scalar(text: $0, isQuoted: false), position: place)
        }
        let atOnce = (rest?["atOnce"] ?? suffix).flatMap { reader.integer($0, path: "array.atOnce", in: counts) }
        do { return .init(indices: try TaskIndices(text: parts[0]), atOnce: atOnce) } catch {
            reader.report(place, "array", error.description)
            return nil
        }
    }

    mutating func schedule(_ node: DocumentNode) -> JobSpecification.Schedule? {
        guard let (text, place, rest) = primaryValue("when", of: node, "schedule") else { return nil }
        var result = JobSpecification.Schedule(when: text)
        do { _ = try Recurrence(text: text) } catch { reader.report(place, "schedule", error.description) }
        if let node = rest?["zone"] { result.zone = reader.text(node, path: "schedule.zone") }
        if let node = rest?["missed"] { result.missed = reader.choice(node, path: "schedule.missed") ?? .once }
        if let node = rest?["overlap"] { result.overlap = reader.choice(node, path: "schedule.overlap") ?? .skip }
        if let node = rest?["missedAfter"] {
            let range = Duration.seconds(1) ... .seconds(365 * 86400)
            result.missedAfter = reader.duration(node, path: "schedule.missedAfter", in: range) ?? .zero
        }
        return result
    }

    mutating func dependencies(_ node: DocumentNode) -> [JobSpecification.Dependency] {
        let name = job.name
        var result: [JobSpecification.Dependency] = []
        for (position, element) in node.oneOrSeveral.enumerated() {
            let path = "after[\(position)]"
            guard let (job, place, rest) = primaryValue("job", of: element, path) else { continue }
            if splitIndex(job)?.parent ?? job == name {
                reader.report(place, path, "'\(name)' cannot wait for itself; name an earlier job by its ID")
            } else if job.isEmpty || job.contains(where: { " ,".contains($0) }) {
                reader.report(place, path, "'\(job)' is not the name of a job; write a list such as [first, second]")
            }
            let on: JobSpecification.Dependency.Condition? = rest?["on"].flatMap {
                reader.choice($0, path: "\(path).on")
            }
            result.append(.init(job: job, on: on ?? .success))
        }
        if result.count > Self.dependencyLimit {
            reader.report(
                node.position,
                "after",
                "a job waits for at most \(Self.dependencyLimit) other jobs; combine them into an array"
            )
        }
        return result
    }

    mutating func finalExitCodes(_ node: DocumentNode) -> [Int] {
        let codes = node.oneOrSeveral.compactMap { reader.integer($0, path: "retries.finalExitCodes", in: 1...255) }
        return Set(codes).sorted()
    }
}

extension DocumentNode {
    var oneOrSeveral: [DocumentNode] { if case .sequence(let all) = content { all } else { [self] } }
}
