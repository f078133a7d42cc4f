import ArgumentParser
import ControlMessages
import JobClient
import JobModel
import Methods
import Reports
import SwiftProtobuf

/// `godwit dataset copy`.
struct DatasetCopy: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "copy",
        abstract: "Copy a version to a site ahead of its jobs, and keep it there.",
        discussion: """
            A permanent node of the site fetches the files in the background, and the site's other nodes get them from \
            it. Only the owner or an administrator can ask for that. JSON: DatasetReply.

              godwit dataset copy scans --to cloud --wait
              godwit dataset copy scans --to cloud --remove
            """
    )

    /// For how many seconds in a row no node may be fetching the copy, before `--wait` gives up.
    private static let stallLimit = 20

    @Argument(help: "NAME@VERSION, or NAME for the newest version.")
    var name: String

    @Option(help: ArgumentHelp("The site.", valueName: "site"))
    var to: String

    @Flag(help: "Return when the copy is complete.")
    var wait = false

    @Flag(help: "Give up the copy there; with NAME alone, those of all versions.")
    var remove = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws { if wait, remove { throw ValidationError("Give either --wait or --remove") } }

    func run(in context: CommandContext) async throws -> ExitStatus {
        var request = WireDatasetCopyRequest()
        request.name = name
        request.site = to
        request.remove = remove
        var reply = try await options.withConnection(in: context) { try await $0.call(.datasetCopy, request) }
        if wait, let id = reply.affected.first?.id { reply = try await completed(id, in: context) }
        try options.print(reply, in: context) { style in
            guard let version = reply.affected.first else {
                return [style.outcome("\(name) no longer keeps a copy at \(to)", reply)]
            }
            let progress =
                isComplete(version) ? "is at \(to)" : "is being copied to \(to); 'godwit dataset show' has its state"
            return [style.outcome("\(version.id) \(progress)", reply)]
        }
        return .success
    }

    private func isComplete(_ version: WireDatasetVersion) -> Bool {
        version.copies.contains { $0.site == to && $0.state == "complete" }
    }

    /// Polls a version until its copy is complete.
    private func completed(_ id: String, in context: CommandContext) async throws -> WireDatasetReply {
        try await options.withConnection(in: context) { connection in
            var stalls = 0
            while stalls < Self.stallLimit {
                var reply = try await connection.call(.datasetShow, .with { $0.name = id })
                reply.affected = reply.dataset.versions
                if reply.affected.contains(where: isComplete) { return reply }
                let isCopying = reply.affected.flatMap(\.copies).contains { $0.site == to && $0.state == "copying" }
                stalls = isCopying ? 0 : stalls + 1
                try await context.sleep(.seconds(1))
            }
            throw CommandFailure(
                .failure,
                "no node at \(to) could fetch \(id); the cluster keeps trying unless the copy was given up, and the "
                    + "agents there log the cause as dataset.replica.failed"
            )
        }
    }
}
