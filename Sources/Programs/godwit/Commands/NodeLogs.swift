import Reports
import JobClient
import ArgumentParser
import ControlMessages
import Methods
import SwiftProtobuf

/// `godwit node logs`.
struct NodeLogs: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "logs",
        abstract: "Print the log of a node's agent.",
        discussion: """
            An agent keeps its last 5,000 lines, or 1 MiB, in memory; what it wrote before a restart is in the node's \
            journal. Requires the admin role. JSON: one NodeLogsReply on each line.
            """
    )

    @OptionGroup var node: NodeArgument

    @Flag(name: [.customShort("f"), .long], help: "Keep printing until the agent stops.")
    var follow = false

    @Option(
        name: [.customShort("n"), .long],
        help: ArgumentHelp("Only this many lines from the end.", valueName: "count")
    )
    var tail: UInt32?

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        if tail == 0 { throw ValidationError("--tail 0 would print nothing; leave it out to print all") }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        let request = WireNodeLogsRequest.with {
            $0.node = node.node
            $0.tailLines = tail ?? 0
            $0.follow = follow
        }
        if follow { context.onInterrupt("") }
        try await options.withConnection(in: context) { connection in
            try await connection.stream(.nodeLogs, request) { reply in
                guard options.outputOptions.output == .table else {
                    return try context.output.send(jsonText(reply, isIndented: false))
                }
                if reply.missedLines > 0 {
                    let missed = reply.missedLines == 1 ? "1 line is" : "\(reply.missedLines) lines are"
                    context.diagnostics.write("godwit: \(missed) missing here; see the journal on \(node.node)\n")
                }
                try context.output.send(reply.lines.map { oneLine($0) + "\n" }.joined())
            }
        }
        return .success
    }
}
