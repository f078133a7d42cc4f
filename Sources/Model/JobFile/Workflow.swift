package import JobModel

/// Several jobs of one document, which are submitted together or not at all.
package struct Workflow: Sendable, Equatable {
    /// The workflow's name, which is unique among live jobs.
    package var name: String
    /// The jobs in topological order; their names, also in `after`, have the form `WORKFLOW.JOB`.
    package private(set) var jobs: [JobSpecification] = []
    /// The schedule on which the whole workflow runs, or nil to run it once.
    package private(set) var schedule: JobSpecification.Schedule?
    /// The deadline of the whole workflow, which each of its jobs has too.
    package private(set) var deadline: Deadline?

    /// The maximum number of jobs, because a whole workflow must fit into one Raft log entry.
    package static let jobLimit = 500

    /// Parses a document as ``JobSpecificationParser`` does, or returns nil if it does not describe a workflow.
    package init?(_ document: DocumentNode, folder: String, now: Timestamp) throws(DocumentProblems) {
        let keys = ["workflow", "jobs"]
        guard case .mapping(let pairs) = document.content, pairs.contains(where: { keys.contains($0.key.text) }) else {
            return nil
        }
        var reader = DocumentReader(
            keys: keys + ["schedule", "objective", "objective.deadline"],
            synonyms: ["name": "workflow", "steps": "jobs", "tasks": "jobs"]
        )
        let root = reader.mapping(document, path: "")
        name = root?["workflow"].flatMap { reader.text($0, path: "workflow") } ?? ""
        if !isDNSLabel(name) {
            let place = root?["workflow"]?.position ?? document.position
            reader.report(place, "workflow", "give it a name of 1 to 63 of a-z, 0-9 and -, as in workflow: my-flow")
        }
        let nodes = root?["jobs"].flatMap { reader.list($0, path: "jobs", expected: "a list of jobs") } ?? []
        if !(1...Self.jobLimit).contains(nodes.count), reader.problems.isEmpty {
            reader.report(
                document.position,
                "jobs",
                "list 1 to \(Self.jobLimit) jobs; for many similar jobs use an array"
            )
        }
        var parser = JobSpecificationParser(folder: folder, now: now)
        if let node = root?["schedule"] {
            parser.hasSchedule = true
            schedule = parser.schedule(node)
        }
        if let objective = root?["objective"].flatMap({ reader.mapping($0, path: "objective") }) {
            if let node = objective["deadline"] {
                deadline = parser.deadline(ofWorkflow: node)
            } else {
                reader.report(objective.position, "objective.deadline", "deadline is missing; add deadline: 6h")
            }
        }
        for problem in parser.reader.problems { reader.report(problem.position, problem.path, problem.message) }
        // Stop if the workflow's deadline is invalid. Otherwise every job with an `objective` would also get an error
        // for a missing deadline.
        if root?["objective"] != nil, deadline == nil { throw DocumentProblems(reader.problems) }
        var positions: [String: Int] = [:]
        for (position, node) in nodes.prefix(Self.jobLimit).enumerated()
        where reader.problems.count < DocumentReader.suggestionLimit {
            let path = "jobs[\(position)]"
            if deadline != nil, let jobValue = node.value(at: "objective")?.value(at: "deadline") {
                let message = "the workflow has a deadline already; remove one of the two"
                reader.report(jobValue.position, "\(path).objective.deadline", message)
            }
            if schedule != nil, let jobValue = node.value(at: "objective")?.value(at: "deadline"),
                case .scalar(let text, _) = jobValue.content, TimeOfDay(text: text) != nil
            {
                let message = "with a schedule, only the whole workflow can have a time of day; write a duration here"
                reader.report(jobValue.position, "\(path).objective.deadline", message)
            }
            if deadline != nil, let jobValue = node.value(at: "schedule") {
                let message = "a job cannot repeat within its workflow's deadline; move schedule to the top level"
                reader.report(jobValue.position, "\(path).schedule", message)
            }
            let step = deadline.map { node.settingDeadline(to: $0.timeToDeadline.documentText) } ?? node
            do {
                let job = try JobSpecificationParser.parse(step, folder: folder, now: now)
                if positions.updateValue(position, forKey: "\(name).\(job.name)") != nil {
                    reader.report(node.position, "\(path).name", "two jobs are called '\(job.name)'; rename one")
                }
                if job.service != nil {
                    let remedy = "apply it with `godwit service apply`, and wait for it with `after`"
                    reader.report(node.position, "\(path).service", "a workflow cannot contain a service; \(remedy)")
                }
                if job.function != nil {
                    let remedy = "apply it with `godwit function apply`"
                    reader.report(node.position, "\(path).function", "a workflow cannot contain a function; \(remedy)")
                }
                jobs.append(job)
            } catch {
                for problem in error.problems {
                    reader.report(
                        problem.position,
                        problem.path.isEmpty ? path : "\(path).\(problem.path)",
                        problem.message
                    )
                }
            }
        }
        guard reader.problems.isEmpty else { throw DocumentProblems(reader.problems) }
        jobs = jobs.map { qualified($0, among: positions) }
        if schedule != nil { try requireRepeatable(positions, sourcePositions: nodes.map(\.position)) }
        try sort(positions, sourcePositions: nodes.map(\.position))
    }

    /// Refuses the keys that the jobs of a scheduled workflow cannot have.
    private func requireRepeatable(
        _ positions: [String: Int],
        sourcePositions: [SourcePosition]
    ) throws(DocumentProblems) {
        var problems: [DocumentProblem] = []
        for (position, job) in jobs.enumerated() {
            func report(_ key: String, _ message: String) {
                problems.append(
                    .init(position: sourcePositions[position], path: "jobs[\(position)].\(key)", message: message)
                )
            }
            if job.schedule != nil { report("schedule", "the workflow has a schedule already; remove one of the two") }
            if job.network?.address != nil {
                report("network.address", "runs cannot share an address; write automatic")
            }
            if let other = job.after.first(where: { positions[$0.jobWithoutIndex] == nil }) {
                report("after", "'\(other.job)' is not in this workflow, which has a schedule; add that job to it")
            }
        }
        guard problems.isEmpty else { throw DocumentProblems(problems) }
    }

    private func qualified(_ job: JobSpecification, among positions: [String: Int]) -> JobSpecification {
        var result = job
        result.name = "\(name).\(job.name)"
        result.after = job.after.map {
            positions["\(name).\($0.jobWithoutIndex)"] == nil ? $0 : .init(job: "\(name).\($0.job)", on: $0.on)
        }
        return result
    }

    /// Sorts the jobs topologically with a depth-first search, and refuses a cycle.
    private mutating func sort(_ positions: [String: Int], sourcePositions: [SourcePosition]) throws(DocumentProblems) {
        var order = [Int]()
        var isSorted = jobs.map { _ in false }
        // A job that depends on its own workflow depends on itself.
        let dependencies = jobs.enumerated().map { position, job in
            job.after.compactMap { $0.jobWithoutIndex == name ? position : positions[$0.jobWithoutIndex] }
        }
        for first in jobs.indices where !isSorted[first] {
            var path = [first]
            while let last = path.last {
                guard let next = dependencies[last].first(where: { !isSorted[$0] }) else {
                    isSorted[last] = true
                    order.append(path.removeLast())
                    continue
                }
                if let cycleStart = path.firstIndex(of: next) {
                    let cycle = (path[cycleStart...] + [next]).map { jobs[$0].name }.joined(separator: " after ")
                    let message = "this is a cycle: \(cycle); remove one of these dependencies"
                    throw DocumentProblems([
                        .init(position: sourcePositions[last], path: "jobs[\(last)].after", message: message)
                    ])
                }
                path.append(next)
            }
        }
        jobs = order.map { jobs[$0] }
    }
}

extension JobSpecification.Dependency {
    fileprivate var jobWithoutIndex: String { String(job.prefix { $0 != "[" }) }
}
