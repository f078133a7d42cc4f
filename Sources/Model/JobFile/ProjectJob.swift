package import JobModel

/// Completes a job file so that its command runs in a writable copy of a project.
package struct ProjectJob: Sendable {
    /// Where the copy is in the container.
    package var folder: String
    /// The project's files.
    package var code: DatasetVersionID
    /// The job's name, if the file has none.
    package var name: String
    /// The dataset for the results, and their paths relative to the project.
    package var results: (dataset: DatasetID, paths: [String])?

    package init(folder: String, code: DatasetVersionID, name: String) {
        self.folder = folder
        self.code = code
        self.name = name
    }

    /// The text of the complete job file; without an `image`, the project's environment is built.
    package func text(completing document: DocumentNode) throws(DocumentProblems) -> String {
        try check(document)
        let environment = DocumentNode.mapping([("build", .text(code.description)), ("environmentOnly", .flag(true))])
        let defaults = [("name", .text(name)), ("workingDirectory", .text(folder)), ("image", environment)]
        var job = document
        for (key, value) in defaults where job.value(at: key) == nil { job = job.setting(key, to: value) }
        // Python would otherwise hold its output back, because the log is no terminal.
        if case let variables = job.value(at: "env") ?? .mapping([]), variables.value(at: "PYTHONUNBUFFERED") == nil {
            job = job.setting("env", to: variables.setting("PYTHONUNBUFFERED", to: .text("1")))
        }
        let copy = DocumentNode.mapping([
            ("name", .text(code.description)), ("to", .text(folder)), ("copy", .flag(true)),
        ])
        job = job.setting("datasets", to: .list((job.value(at: "datasets")?.oneOrSeveral ?? []) + [copy]))
        guard let results else { return job.rewrittenText }
        // A leader of release 0.6.0 takes a path as optional unless it says otherwise.
        let paths = results.paths.map { path in
            DocumentNode.mapping([("path", .text("\(folder)/\(path)")), ("required", .flag(true))])
        }
        let output = DocumentNode.mapping([
            ("dataset", .text(results.dataset.rawValue)), ("always", .flag(true)), ("prefix", .text(folder)),
            ("paths", .list(paths)),
        ])
        return job.setting("output", to: output).rewrittenText
    }

    private func check(_ document: DocumentNode) throws(DocumentProblems) {
        var problems: [DocumentProblem] = []
        func refuse(_ keys: [String], _ message: String) {
            for key in keys {
                guard let node = document.value(at: key) else { continue }
                problems.append(DocumentProblem(position: node.position, path: key, message: message))
            }
        }
        refuse(["workflow", "service", "function", "schedule"], "a project runs as one job; remove it")
        if results != nil { refuse(["output", "stageOut", "array"], "it cannot be combined with fetch; remove one") }
        if ["command", "arguments", "image"].allSatisfy({ document.value(at: $0) == nil }) {
            let message = "the job has no command; add for example command: [python, train.py]"
            problems.append(DocumentProblem(position: document.position, path: "command", message: message))
        }
        guard problems.isEmpty else { throw DocumentProblems(problems) }
    }
}
