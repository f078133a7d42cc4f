import ArgumentParser
import ControlMessages
import DatasetFiles
import JobClient
import JobModel
import LinuxSystem
import SwiftProtobuf

/// The options of `godwit run` for a project.
struct ProjectOptions: ParsableArguments {
    @Option(
        name: .customLong("project"),
        help: ArgumentHelp("Run the command in a copy of this local folder.", valueName: "folder"),
        completion: .directory
    )
    var folder: String?

    @Option(
        help: ArgumentHelp(
            "A file, folder or pattern in the project to bring back; may be repeated. The job fails if it is "
                + "missing. Other changed files are kept for 7 days.",
            valueName: "path"
        )
    )
    var fetch: [String] = []

    func validate() throws {
        if folder == nil, !fetch.isEmpty { throw ValidationError("Give --fetch with --project") }
    }
}

/// A run of a local folder, from its upload to its results.
struct ProjectRun {
    private let folder: String
    private let project: Project
    private let fetchGuard: FetchGuard

    /// Returns nil without `--project`.
    init?(_ options: ProjectOptions) throws {
        guard let folder = options.folder else { return nil }
        guard FileSystem.status(folder, followingLinks: true)?.kind == .folder else {
            throw CommandFailure(.usage, "--project \(folder): there is no such folder on this machine")
        }
        let name = try absolute(folder, from: File.workingDirectory()).split(separator: "/").last ?? ""
        self.folder = folder
        project = try CommandFailure.translatingErrors {
            try Project(folderName: String(name), fetching: options.fetch)
        }
        fetchGuard = FetchGuard(folder, paths: project.fetchedPaths)
    }

    /// Uploads the folder, and submits the job, with its build if it needs one.
    func submit(_ submission: Submission, willSubmit: () -> Void) async throws -> WireProjectRunReply {
        var submission = submission
        let version = try await submission.upload(project, from: folder)
        return try await submission.run(project, version: version, willSubmit: willSubmit)
    }

    /// Says how to get back to a job after this command has ended.
    func hint(for job: WireJobSubmitReply) -> String {
        let output = "'godwit job logs -f \(job.name)' shows its output"
        guard !project.fetchedPaths.isEmpty else { return output }
        return "\(output), and 'godwit job fetch \(job.name)' in the project's folder gets its results"
    }

    /// Brings back the results of the ended job, if it has any.
    func fetchResults(of job: WireJobSubmitReply, options: ClusterOptions, in context: CommandContext) async throws {
        guard !project.fetchedPaths.isEmpty else { return await mentionKeptFiles(of: job, options, in: context) }
        let results: WireJobResults
        do {
            results = try await options.results(of: job.id, in: context)
        } catch let failure as CommandFailure where failure.status == .notFound {
            // The job's own warning or failure says why.
            return
        }
        let summary = try await fetchGuard.checking { isTaken in
            if isTaken {
                context.warn("another run has fetched its results meanwhile, so these get a folder of their own")
            }
            return try await options.fetch(results, into: isTaken ? "\(folder)/\(results.name)" : folder, in: context)
        }
        context.diagnostics.write("godwit: \(summary)\n")
    }

    /// Says how to get the files that a run without `--fetch` has changed.
    private func mentionKeptFiles(
        of job: WireJobSubmitReply,
        _ options: ClusterOptions,
        in context: CommandContext
    ) async {
        let name = try? await options.withConnection(in: context) {
            try await KeptFilesFetch(of: job.id, through: $0).kept.name
        }
        guard name != nil else { return }
        context.diagnostics.write(
            "godwit: the files that it changed are kept for 7 days; 'godwit job fetch \(job.name) --path .' gets them\n"
        )
    }
}
