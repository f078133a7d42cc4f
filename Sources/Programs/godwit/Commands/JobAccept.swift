import ArgumentParser
import ControlMessages
import JobClient
import Methods
import Reports
import SwiftProtobuf

/// `godwit job accept`.
struct JobAccept: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "accept",
        abstract: "Accept the result of a job that has failed in doubt.",
        discussion: """
            Check the files that the job's message names first. A job whose program had succeeded becomes completed. \
            One that was stopped continues from its checkpoint, or from the beginning, with those files as they are. \
            Your jobs that were cancelled because it failed are submitted again. For an array or workflow, this \
            applies to all its jobs in doubt. JSON: JobRestartReply.
            """
    )

    @OptionGroup var job: JobArgument

    @Flag(help: "Wait for the job; the exit status is 0 only if it completes.")
    var wait = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let reply = try await options.withConnection(in: context) {
            try await $0.call(.jobAccept, .with { $0.job = job.reference })
        }
        try options.print(reply, in: context) { [$0.message("\(reply.name) is accepted. \(reply.message)")] }
        guard wait else { return .success }
        let note = "godwit: job \(reply.name) keeps running; follow it again with 'godwit job watch \(reply.id)'\n"
        return try await JobFollower(options: options, interruptNote: note).follow(reply.id, in: context)
    }
}
