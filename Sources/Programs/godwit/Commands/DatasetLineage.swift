import ArgumentParser
import ControlMessages
import JobClient
import JobModel
import Methods
import Reports
import SwiftProtobuf

/// `godwit dataset lineage`.
struct DatasetLineage: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "lineage",
        abstract: "Show what data came from, and what was made from it.",
        discussion: """
            --output prov prints W3C PROV-JSON. See using/provenance.md in the manual for what cannot be traced. \
            JSON: LineageReply.

              godwit dataset lineage scans@3 --down
              godwit dataset lineage model@1 --up --output prov
            """
    )

    enum Format: String, OutputChoice { case table, json, prov }

    @Argument(help: "NAME@VERSION, or NAME for all versions.")
    var name: String?

    @Option(help: ArgumentHelp("Start at this job instead, even if it has left the job list.", valueName: "job"))
    var job: String?

    @Flag(help: "Only what it came from.")
    var up = false

    @Flag(help: "Only what was made from it.")
    var down = false

    @Option(
        name: [.customShort("n"), .long],
        help: ArgumentHelp(
            "Stop after about this many versions and jobs: by default 200 in a table, else all.",
            valueName: "count"
        )
    )
    var limit: Int?

    @OptionGroup(title: "Global options") var options: GlobalOptions<Format>

    func validate() throws {
        if (name == nil) == (job == nil) { throw ValidationError("Name either a dataset or --job") }
        if let limit, limit < 1 { throw ValidationError("Give a --limit of at least 1") }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        var request = WireLineageRequest()
        request.name = name ?? ""
        request.job = job ?? ""
        if up != down { request.direction = up ? "up" : "down" }
        let format = options.outputOptions.output
        let limit = limit ?? (format == .table ? 200 : .max)
        let graph = try await options.withConnection(in: context) { connection in
            try await WireLineageReply(request, limit: limit) { try await connection.call(.datasetLineage, $0) }
        }
        switch format {
        case .json: try context.output.send(jsonText(graph, isIndented: context.output.isTerminal))
        case .prov: try context.output.send(indentedJSON(graph.provJSON) + "\n")
        case .table:
            let style = options.outputOptions.presentation(on: context.output, in: context)
            try context.output.send(style.lineage(graph).joined(separator: "\n") + "\n")
        }
        if !graph.warning.isEmpty { context.diagnostics.write("godwit: \(oneLine(graph.warning))\n") }
        if !graph.nextPageToken.isEmpty { context.diagnostics.write("godwit: there is more; raise --limit\n") }
        return .success
    }
}
