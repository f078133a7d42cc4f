import Reports
import JobClient
import ArgumentParser
import ControlMessages
import JobModel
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

    @Option(
        help: ArgumentHelp("Only lines written since then: 10min, 2026-11-21T09:00.", valueName: "when"),
        transform: TimeArgument.init
    )
    var since: TimeArgument?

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
        let start: Double? = since?.seconds(in: context)
        try await options.withConnection(in: context) { connection in
            try await connection.stream(.nodeLogs, request) { received in
                var reply = received
                if let start {
                    reply.lines.removeAll { Self.isLine($0, before: start) }
                    if reply.lines.isEmpty, reply.missedLines == 0 { return }
                }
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

    /// Whether a line was written before a Unix time; in both log formats, its first digits begin its time.
    private static func isLine(_ line: String, before start: Double) -> Bool {
        let written: Substring = line.drop { !$0.isNumber }.prefix { $0 != " " && $0 != "\"" }
        guard let time = Timestamp(text: String(written)) else { return false }
        return time.seconds < start
    }
}
