import JobClient
import ArgumentParser
import ControlMessages
import Methods

/// `godwit top`.
struct TopCommand: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "top",
        abstract: "Show the resource usage of nodes and jobs, busiest first.",
        discussion: "JSON: JobListReply, busiest job first."
    )

    @Option(
        name: [.customShort("n"), .long],
        help: ArgumentHelp("Show at most this many jobs; 0 for all.", valueName: "count")
    )
    var limit: UInt32 = 0

    @OptionGroup var watching: WatchOptions
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let wantsNodes = options.outputOptions.output == .table
        var nodes: [WireNode] = []
        try await options.printRepeatedly(every: watching.period, in: context) { connection in
            var request = WireJobListRequest()
            request.includeEnded = false
            if wantsNodes { nodes = try await connection.call(.nodeList).nodes }
            var reply = try await connection.call(.jobList, request)
            // Break ties by name, so that rows keep their order between refreshes.
            reply.jobs.sort {
                ($1.usageVcpus, $1.memoryBytes, $0.name, $0.id) < ($0.usageVcpus, $0.memoryBytes, $1.name, $1.id)
            }
            if limit > 0 { reply.jobs = Array(reply.jobs.prefix(Int(limit))) }
            return reply
        } table: {
            $1.top($0.jobs, nodes: nodes)
        }
        return .success
    }
}
