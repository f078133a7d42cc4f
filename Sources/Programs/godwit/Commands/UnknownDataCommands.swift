import ArgumentParser
import ClusterModel
import ControlMessages
import JobClient
import Methods
import Reports
import SwiftProtobuf

/// `godwit cluster unknown`.
struct UnknownGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "unknown",
        abstract: "Adopt or delete data that the cluster has no record of.",
        subcommands: [UnknownList.self, UnknownAdopt.self, UnknownRemove.self]
    )
}

/// `godwit cluster unknown list`.
struct UnknownList: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "list",
        abstract: "List unknown checkpoints, datasets, volumes and logs.",
        discussion: """
            Nodes keep such orphaned data, for example what is newer than a restored backup. Requires the admin role. \
            JSON: UnknownReply.
            """
    )

    @Argument(help: UnknownSelection.help)
    var id: String?

    @OptionGroup(title: "Global options") var options: ListOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let request = WireUnknownListRequest.with { $0.id = id ?? "" }
        let reply = try await options.withConnection(in: context) { try await $0.call(.unknownList, request) }
        reply.warnings.forEach(context.warn)
        try options.print(reply, in: context) { style in
            guard !reply.items.isEmpty else { return ["no unknown data"] }
            let rows: [[String]] = reply.items.map { item in
                let size: String = item.sizeBytes > 0 ? style.bytes(UInt64(item.sizeBytes)) : ""
                let time: String = item.timeUnixSeconds > 0 ? style.timeText(item.timeUnixSeconds) : ""
                return [item.id, item.user, size, time, item.nodes.joined(separator: ","), item.detail]
            }
            return style.table(["ID", "USER", "SIZE", "WRITTEN", "NODES", "DETAIL"], rows)
        } names: {
            reply.items.map(\.id)
        }
        return .success
    }
}

/// The arguments that select unknown data: data on the nodes that the cluster has no record of.
struct UnknownSelection: ParsableArguments {
    static var help: ArgumentHelp { "An ID, or its first parts, such as dataset/scans or logs." }

    @Argument(help: Self.help)
    var id: String?

    @Flag(help: "Select all unknown data.")
    var all = false

    func validate() throws {
        guard all == (id ?? "").isEmpty else { throw ValidationError("Give either an ID or --all.") }
    }

    func items(_ options: ClusterOptions, in context: CommandContext) async throws -> [WireUnknownItem] {
        let request = WireUnknownListRequest.with { $0.id = id ?? "" }
        let reply = try await options.withConnection(in: context) { try await $0.call(.unknownList, request) }
        for warning in reply.warnings { context.warn(warning) }
        guard all || !reply.items.isEmpty else {
            throw CommandFailure(
                .notFound,
                "no unknown data matches '\(request.id)'; see `godwit cluster unknown list`"
            )
        }
        return reply.items
    }
}

extension ClusterOptions {
    /// Sends a request for each item, and continues with the remaining items if a request is refused.
    fileprivate func change<Request>(
        _ items: [WireUnknownItem],
        with method: Method<Request, WireUnknownReply>,
        in context: CommandContext,
        request: (String) -> Request
    ) async throws -> ExitStatus {
        var summary = WireUnknownReply()
        var lines: [String] = items.isEmpty ? ["there is nothing to do"] : []
        try await withConnection(in: context) { connection in
            for item in items {
                do {
                    lines.append(printable(try await connection.call(method, request(item.id)).message))
                    summary.items.append(item)
                } catch let failure as CommandFailure where items.count > 1 {
                    summary.warnings.append("\(item.id) is left: \(failure.message)")
                }
            }
        }
        summary.message = lines.joined(separator: "\n")
        try print(summary, in: context) { _ in lines }
        for warning in summary.warnings { context.warn(warning) }
        return summary.warnings.isEmpty ? .success : .failure
    }
}

/// `godwit cluster unknown adopt`.
struct UnknownAdopt: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "adopt",
        abstract: "Give unknown data back to its owner.",
        discussion: """
            A job resumes from its adopted checkpoint. Logs cannot be adopted, and --all leaves them out. Requires the \
            admin role. JSON: UnknownReply.
            """
    )

    @OptionGroup var selection: UnknownSelection

    @Option(help: "The owner of a dataset for which the list shows none.")
    var user: String?

    @Option(
        help: ArgumentHelp("For a forgotten job: an ended job with the same definition and owner.", valueName: "job")
    )
    var like: String?

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let items = try await selection.items(options, in: context).filter {
            !selection.all || !$0.id.hasPrefix("logs/")
        }
        guard like == nil || items.count == 1 else { throw CommandFailure(.usage, "with --like, give one whole ID") }
        return try await options.change(items, with: .unknownAdopt, in: context) { id in
            var request = WireUnknownAdoptRequest()
            request.id = id
            request.user = user ?? ""
            request.like = like ?? ""
            return request
        }
    }
}

/// `godwit cluster unknown remove`.
struct UnknownRemove: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "remove",
        abstract: "Delete unknown data.",
        discussion: "This cannot be undone. Requires the admin role. JSON: UnknownReply."
    )

    @OptionGroup var selection: UnknownSelection

    @Flag(name: .shortAndLong, help: "Do not ask for confirmation.")
    var yes = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let items = try await selection.items(options, in: context)
        if let first = items.first, !yes {
            try context.confirmDeletion(
                of: printable(first.id) + (items.count > 1 ? " and \(items.count - 1) more" : "")
            )
        }
        return try await options.change(items, with: .unknownDelete, in: context) { id in .with { $0.id = id } }
    }
}
