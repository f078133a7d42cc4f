import ArgumentParser
import ControlMessages
import DatasetFiles
import JobClient
import JobModel
import Reports
import SwiftProtobuf
import Transport

/// `godwit job fetch`.
struct JobFetch: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "fetch",
        abstract: "Bring the results of an ended job to this machine.",
        discussion: """
            It gets what this job has stored with 'godwit run --fetch' or `output.dataset`. It replaces files of \
            earlier fetches, but no file that you have made or edited, and deletes nothing. See using/projects.md in \
            the manual. JSON: JobResults.

              godwit job fetch train-483920
              godwit job fetch train-483920 first-try
            """
    )

    @Argument(help: ArgumentHelp("The job's name, number or id.", valueName: "job"), completion: jobCompletion)
    var job: String

    @Argument(help: "The folder to write into, usually the project's.", completion: .directory)
    var folder = "."

    @Flag(help: "Also replace files that you have made or edited.")
    var replace = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws { try validateJobNames([job]) }

    func run(in context: CommandContext) async throws -> ExitStatus {
        let results = try await options.results(of: job, in: context)
        let summary = try await options.fetch(results, into: folder, overwrites: replace, in: context)
        if results.state != JobState.completed.rawValue {
            context.warn("job \(results.name) did not complete, so its results may be incomplete")
        }
        try options.print(results, in: context) { _ in [summary] }
        return .success
    }
}

extension ClusterOptions {
    func results(of job: String, in context: CommandContext) async throws -> WireJobResults {
        do { return try await withConnection(in: context) { try await $0.results(of: job) } } catch let failure
            as RPCFailure
        {
            throw CommandFailure(failure.wire)
        }
    }

    /// Merges a job's results into a folder, and returns a line that says so.
    func fetch(
        _ results: WireJobResults,
        into folder: String,
        overwrites: Bool = false,
        in context: CommandContext
    ) async throws -> String {
        let fetched = try await transfer(results.version, in: context) { transfer in
            do { return try await transfer.fetch(into: folder, overwrites: overwrites) } catch let conflict
                as FetchConflict
            {
                throw CommandFailure(
                    .failure,
                    "\(conflict); nothing was fetched. Use 'godwit job fetch \(results.job) NEW-FOLDER', or add --replace"
                )
            }
        }
        let count = "\(fetched.writtenCount) file\(fetched.writtenCount == 1 ? "" : "s")"
        let rest = fetched.unchangedCount == 0 ? "" : "; \(fetched.unchangedCount) had not changed"
        return printable("fetched \(count) of \(results.name) into \(folder)\(rest)")
    }
}
