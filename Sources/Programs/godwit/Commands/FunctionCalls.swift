import ArgumentParser
import ControlMessages
import FoundationEssentials
import FunctionMessages
import JobClient
import JobModel
import LinuxSystem
import Methods
import Reports
import SwiftProtobuf

/// `godwit function call`.
struct FunctionCallCommand: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "call",
        abstract: "Call a function with a file, and get its results.",
        discussion: """
            The file is uploaded, and the command waits for the call. A single result is printed; several are saved in a \
            new folder NAME-N. The exit status is 1 if the call fails. JSON: FunctionCallReply; results are then fetched \
            only with --to.

              godwit function call classify cat.png --set THRESHOLD=0.8
              godwit function call classify --sample dog.png --to results
            """
    )

    @OptionGroup var name: FunctionArgument

    @Argument(
        help: ArgumentHelp("The input; several only for a function with batches.", valueName: "file"),
        completion: .file()
    )
    var files: [String] = []

    @Option(
        name: .customLong("sample"),
        help: ArgumentHelp("Use this sample of the function as input.", valueName: "name")
    )
    var samples: [String] = []

    @Option(name: .customLong("set"), help: ArgumentHelp("Set a parameter; may be repeated.", valueName: "name=value"))
    var parameters: [String] = []

    @Option(name: .customLong("on"), help: ArgumentHelp("Run it on cluster, lambda or batch.", valueName: "place"))
    var place: String?

    @Flag(name: .shortAndLong, help: "Print the call's ID for 'godwit function fetch', and do not wait.")
    var detach = false

    @Option(help: ArgumentHelp("Save the results in this new folder.", valueName: "folder"), completion: .directory)
    var to: String?

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        if !parameters.allSatisfy({ $0.dropFirst().contains("=") }) {
            throw ValidationError("give --set a name and a value, as in --set THRESHOLD=0.8")
        }
        if detach, to != nil {
            throw ValidationError("--to cannot be used with --detach; give the folder to 'godwit function fetch'")
        }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        let results = try CallResults(to: to)
        var request = WireFunctionCallRequest()
        request.function = name.function
        request.place = place ?? ""
        request.inputs = samples.map { sample in .with { $0.sample = sample } }
        for text in parameters {
            let name = text.prefix { $0 != "=" }
            request.parameters[String(name)] = String(text.dropFirst(name.count + 1))
        }
        let folder = try File.workingDirectory()
        let paths = files.map { $0.hasPrefix("/") ? $0 : "\(folder)/\($0)" }
        return try await context.reusingConnection { context in
            // Catch a mistyped function name before a long upload.
            if !paths.isEmpty {
                _ = try await options.withConnection(in: context) {
                    try await $0.call(.functionShow, .with { $0.function = name.function })
                }
            }
            let submission = options.submission(of: WireDocument(), in: context)
            let reply: WireFunctionCallReply
            do { reply = try await submission.call(request, with: paths) } catch {
                throw CommandFailure.rendering(error, outcome: "", options: options.outputOptions, in: context)
            }
            guard detach else { return try await results.fetch(reply, options: options, in: context) }
            try options.print(reply, in: context) { _ in [printable(reply.call.id)] }
            return .success
        }
    }
}

/// `godwit function fetch`.
struct FunctionFetch: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "fetch",
        abstract: "Wait for a call, and get its results.",
        discussion: """
            It ends as 'godwit function call' does. Results of direct calls are kept for 24 hours. JSON: FunctionCallReply.

              godwit function fetch 'classify[17]' results
            """
    )

    @Argument(help: "The call's ID, or NAME[N].")
    var call: String

    @Argument(help: "A new folder for the results.", completion: .directory)
    var folder: String?

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let results = try CallResults(to: folder)
        return try await context.reusingConnection { context in
            let reply = try await options.withConnection(in: context) {
                try await $0.call(.functionCallShow, .with { $0.call = call })
            }
            return try await results.fetch(reply, options: options, in: context)
        }
    }
}

/// Prints or saves the results of a call.
private struct CallResults {
    /// Waiting fails after this many consecutive attempts that reach no agent.
    private static let attemptLimit = 60

    private let to: String?

    /// Fails if the folder for the results has files, so that no call is made in vain.
    init(to folder: String?) throws {
        if let folder { try Self.requireEmpty(folder) }
        to = folder
    }

    private static func requireEmpty(_ folder: String) throws {
        guard FileSystem.status(folder) != nil, (try? FileSystem.list(folder))?.isEmpty != true else { return }
        throw CommandFailure(.failure, "\(folder) exists; remove it, or name another folder")
    }

    /// Waits for the end of a call, and prints or saves its results.
    func fetch(
        _ first: WireFunctionCallReply,
        options: ClusterOptions,
        in context: CommandContext
    ) async throws -> ExitStatus {
        let fetchHint = "get its results with 'godwit function fetch \(first.call.id)'"
        context.onInterrupt("godwit: the call continues; \(fetchHint)\n")
        let reply = try await options.withProgress("waiting for \(printable(first.call.name))", in: context) {
            try await waitForEnd(first, fetchHint: fetchHint, options: options, in: context)
        }
        let call = reply.call
        let isTable = options.outputOptions.output == .table
        var lines = call.output.isEmpty ? [] : ["the results of \(call.name) are in \(call.output)"]
        if call.state == "completed", call.output.isEmpty, isTable || to != nil {
            do {
                lines = try await options.withConnection(in: context) {
                    try await download(call, from: $0, in: context)
                }
            } catch let error as SystemError {
                throw CommandFailure(.failure, "the results were not saved: \(error); \(fetchHint)")
            }
        }
        try options.print(reply, in: context) { _ in call.state == "completed" ? lines.map(printable) : [] }
        guard call.state != "completed" else { return .success }
        throw CommandFailure(.failure, "call \(call.name) did not complete: \(withoutFinalPeriod(call.message))")
    }

    /// Waits until the call ends or `--timeout` expires, retrying across agent restarts and elections.
    private func waitForEnd(
        _ first: WireFunctionCallReply,
        fetchHint: String,
        options: ClusterOptions,
        in context: CommandContext
    ) async throws -> WireFunctionCallReply {
        let deadline = options.timeout.map { context.now() + $0.inSeconds } ?? .infinity
        var reply = first
        var attempts = 0
        while ["queued", "running"].contains(reply.call.state) {
            let secondsLeft = deadline - context.now()
            guard secondsLeft > 0 else {
                throw CommandFailure(.timedOut, "call \(first.call.name) has not ended; \(fetchHint)")
            }
            let seconds = min(20, secondsLeft, (options.timeout?.inSeconds ?? .infinity) / 2)
            let request = WireFunctionCallShowRequest.with {
                $0.call = first.call.id
                $0.waitSeconds = seconds
            }
            do {
                reply = try await options.withConnection(in: context) { try await $0.call(.functionCallShow, request) }
                attempts = 0
            } catch var failure as CommandFailure where [.unreachable, .timedOut].contains(failure.status) {
                attempts += 1
                failure.message += "; \(fetchHint)"
                guard attempts < Self.attemptLimit else { throw failure }
                try await context.sleep(.seconds(1))
            }
        }
        return reply
    }

    /// Downloads the results, and returns the lines to print afterwards.
    private func download(
        _ call: WireFunctionCall,
        from agent: any AgentConnection,
        in context: CommandContext
    ) async throws -> [String] {
        let paths = try await agent.call(.functionResultList, .with { $0.call = call.id }).files.map(\.path)
        func read(_ path: String, _ receive: ([UInt8]) throws -> Void) async throws {
            try await agent.stream(
                .functionResultFetch,
                .with {
                    $0.call = call.id
                    $0.path = path
                }
            ) {
                try receive(Array($0.data))
            }
        }
        guard to != nil || paths.count > 1 else {
            guard let path = paths.first else { return ["call \(call.name) has completed, and wrote no results"] }
            try await read(path) { try context.output.send($0) }
            return []
        }
        let name = call.name.split { !($0.isASCII && ($0.isLetter || $0.isNumber)) }.joined(separator: "-")
        let folder = absolute(to ?? name, from: try File.workingDirectory())
        try Self.requireEmpty(folder)
        // Download into a temporary folder, so that an interrupted download never looks complete.
        let temporaryFolder = "\(FileSystem.parent(of: folder))/.godwit-\(UInt64.random(in: 0 ... .max))"
        defer { try? FileSystem.removeAll(temporaryFolder) }
        try FileSystem.createFolder(temporaryFolder)
        var writer = TreeWriter(root: temporaryFolder)
        var folders = Set<String>()
        for path in paths {
            for slash in path.indices where path[slash] == "/" && folders.insert(String(path[..<slash])).inserted {
                try writer.add(.folder, at: String(path[..<slash]), mode: 0o755, bytes: [])
            }
            try writer.add(.file, at: path, mode: 0o644, bytes: [])
            try await read(path) { try writer.append($0) }
        }
        try writer.finish()
        try FileSystem.move(temporaryFolder, to: folder)
        return ["the results of \(call.name) are in \(to ?? name)"]
    }
}
