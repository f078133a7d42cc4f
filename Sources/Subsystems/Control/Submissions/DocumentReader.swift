import ClusterState
package import ControlMessages
import JobFile
package import JobModel
import LinuxSystem
import Transport
import Waiting
import YAML

/// The contents of a job file: one job, or the jobs of a workflow.
struct JobFileContents {
    var workflow: String?
    var jobs: [JobSpecification]
    /// The workflow's schedule.
    var schedule: JobSpecification.Schedule?
    /// The deadline of the whole workflow.
    var deadline: Workflow.Deadline?

    /// The file's single job; nil if the file has a workflow, an array, a schedule, dependencies or a delayed start.
    var singleJob: JobSpecification? { workflow == nil ? jobs.first { !$0.hasFlow } : nil }
}

/// Parses users' job files, and reports all of their problems at once.
package struct DocumentReader: Sendable {
    private static let smallDocuments = DedicatedExecutor(name: "godwit-documents")
    private static let largeDocuments = DedicatedExecutor(name: "godwit-large-documents")

    package init() {}

    /// Parses outside the shared thread pool, since a large document takes seconds; small ones do not wait for those.
    package static func parsing<Value: Sendable>(
        byteCount: Int,
        _ body: @escaping @Sendable () throws -> Value
    ) async throws -> Value {
        try await (byteCount > 16 << 10 ? largeDocuments : smallDocuments).run { Result(catching: body) }.get()
    }

    /// Reads a job document; relative paths in it start at `baseFolder`.
    ///
    /// - Throws: `DocumentProblems`.
    func jobSpecification(_ bytes: [UInt8], name: String, baseFolder: String) throws -> JobSpecification {
        let folder = baseFolder.hasPrefix("/") ? baseFolder : "/"
        return try JobSpecificationParser.parse(YAMLDocument.read(bytes), folder: folder, now: WallClock.now())
    }

    /// Reads a document that describes a job or a workflow.
    func jobFile(_ bytes: [UInt8], baseFolder: String) throws -> JobFileContents {
        let document = try YAMLDocument.read(bytes)
        let folder = baseFolder.hasPrefix("/") ? baseFolder : "/"
        let now = WallClock.now()
        guard !StackFile.isStack(document) else {
            throw RPCFailure(.invalid, "the file describes a stack; use `godwit service apply`")
        }
        if let workflow = try Workflow(document, folder: folder, now: now) {
            return JobFileContents(
                workflow: workflow.name,
                jobs: workflow.jobs,
                schedule: workflow.schedule,
                deadline: workflow.deadline
            )
        }
        return JobFileContents(jobs: [try JobSpecificationParser.parse(document, folder: folder, now: now)])
    }

    /// Reads a job or a workflow, with the document's attachments.
    func jobFile(_ document: WireDocument) async throws -> JobFileContents {
        let work = try await read(document)
        if let service = work.jobs.first(where: { $0.service != nil }) {
            throw RPCFailure(.invalid, "'\(service.name)' is a service; use `godwit service apply`")
        }
        if let function = work.jobs.first(where: { $0.function != nil }) {
            throw RPCFailure(.invalid, "'\(function.name)' is a function; use `godwit function apply`")
        }
        return work
    }

    /// Reads a service, with the document's attachments.
    func service(_ document: WireDocument) async throws -> JobSpecification {
        let work = try await read(document)
        guard let service = work.jobs.first, service.service != nil else {
            guard work.jobs.first?.function == nil else {
                throw RPCFailure(.invalid, "the file describes a function; use `godwit function apply`")
            }
            throw RPCFailure(
                .invalid,
                "the file describes a job; use `godwit job submit`, or write `service` instead of `name`"
            )
        }
        return service
    }

    /// Reads a function, with the document's attachments.
    package func function(_ document: WireDocument) async throws -> JobSpecification {
        let job = try await read(document).jobs.first
        if let job, job.function != nil { return job }
        throw RPCFailure(
            .invalid,
            job?.service == nil
                ? "the file describes a job; use `godwit job submit`, or write `function` instead of `name`"
                : "the file describes a service; use `godwit service apply`"
        )
    }

    /// Reads a stack, with the document's attachments; nil if the document describes something else.
    func stack(_ document: WireDocument, named name: String?) async throws -> StackFile? {
        try await reportingProblems(of: document) {
            let folder = document.workingDirectory.hasPrefix("/") ? document.workingDirectory : "/"
            let root = try YAMLDocument.read([UInt8](document.content))
            guard var stack = try StackFile(root, named: name, folder: folder, now: WallClock.now()) else { return nil }
            let jobs = try completed(stack.members.map(\.specification), from: document)
            for (index, job) in jobs.enumerated() { stack.members[index].specification = job }
            return stack
        }
    }

    private func read(_ document: WireDocument) async throws -> JobFileContents {
        try await reportingProblems(of: document) {
            var work = try self.jobFile([UInt8](document.content), baseFolder: document.workingDirectory)
            work.jobs = try completed(work.jobs, from: document)
            return work
        }
    }

    private func completed(_ parsed: [JobSpecification], from document: WireDocument) throws -> [JobSpecification] {
        var jobs = parsed
        if !document.enclosures.isEmpty {
            let attached = try document.attachments()
            for index in jobs.indices { jobs[index].attach { attached[$0]?[$1] } }
        }
        try jobs.forEach(Self.requireStartable)
        return jobs
    }

    private func reportingProblems<Value: Sendable>(
        of document: WireDocument,
        _ body: @escaping @Sendable () throws -> Value
    ) async throws -> Value {
        do { return try await Self.parsing(byteCount: document.content.count, body) } catch let error
            as DocumentProblems
        {
            let count = error.problems.count
            throw RPCFailure(
                .invalid,
                "\(document.name.isEmpty ? "the document" : document.name) has \(count) problem\(count == 1 ? "" : "s")",
                problems: error.problems
            )
        }
    }

    /// The longest argument or `NAME=value` that Linux passes to a program (`MAX_ARG_STRLEN` minus the zero byte).
    private static let argumentByteLimit = (128 << 10) - 1

    /// Refuses a job with an argument or environment variable that is too long for `execve`.
    static func requireStartable(_ job: JobSpecification) throws {
        let steps = job.steps ?? []
        var commands = [("command", job.command), ("arguments", job.arguments)]
        commands += steps.enumerated().map { ("steps[\($0)].command", $1.command) }
        commands += job.extraContainers.map { ("\($0.title): command", $0.command + $0.arguments) }
        let arguments = commands.flatMap { key, arguments in
            arguments.enumerated().map { (path: "\(key)[\($0)]", count: $1.utf8.count) }
        }
        let others = steps.flatMap(\.environment) + job.extraContainers.flatMap(\.environment)
        let variables = (job.environment + others).map {
            (path: "env.\($0.name.prefix(60))", count: $0.name.utf8.count + 1 + $0.value.utf8.count)
        }
        guard let oversized = (arguments + variables).first(where: { $0.count > argumentByteLimit }) else { return }
        throw RPCFailure(
            .invalid,
            "job '\(job.name)': \(oversized.path) has \(oversized.count) bytes, and Linux passes at most \(argumentByteLimit) to a "
                + "program; put it into a file, and name that in `files`"
        )
    }
}
