import ArgumentParser
import JobClient
import Methods
import Reports
import SwiftProtobuf

/// The output formats of a list of named things.
enum ListFormat: String, OutputChoice {
    case table, name, json
}

/// The global options of a `list` command that takes `-o name`.
typealias ListOptions = GlobalOptions<ListFormat>

// These are the methods of `ClusterOptions`, with the names to print for `-o name`.
extension GlobalOptions where Format == ListFormat {
    private var standardOptions: ClusterOptions { printing(outputOptions.output == .json ? .json : .table) }

    /// Prints a reply in the selected output format.
    func print(
        _ message: some Message,
        in context: CommandContext,
        table: (Presentation) -> [String],
        names: () -> [String]
    ) throws {
        guard outputOptions.output == .name else {
            return try standardOptions.print(message, in: context, table: table)
        }
        let lines: [String] = names().map { printable($0) }
        if !lines.isEmpty { try context.output.send(lines.joined(separator: "\n") + "\n") }
    }

    /// Sends one request to an agent and prints the reply.
    func callAndPrint<Request, Reply>(
        _ method: Method<Request, Reply>,
        _ request: Request,
        in context: CommandContext,
        table: (Presentation, Reply) -> [String],
        names: (Reply) -> [String]
    ) async throws -> ExitStatus {
        let reply = try await withConnection(in: context) { try await $0.call(method, request) }
        try print(reply, in: context, table: { table($0, reply) }, names: { names(reply) })
        return .success
    }

    /// Queries once, or every `interval` until interrupted.
    func printRepeatedly<Answer: Message & Equatable>(
        every interval: Duration?,
        in context: CommandContext,
        query: (any AgentConnection) async throws -> Answer,
        table: (Answer, Presentation) -> [String],
        names: (Answer) -> [String]
    ) async throws {
        guard outputOptions.output == .name else {
            return try await standardOptions.printRepeatedly(every: interval, in: context, query: query, table: table)
        }
        guard interval == nil else { throw CommandFailure(.usage, "give --watch or -o name, not both") }
        let answer = try await withConnection(in: context, query)
        try print(answer, in: context, table: { _ in [] }, names: { names(answer) })
    }
}
