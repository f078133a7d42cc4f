import ArgumentParser
import JobModel
import ClusterSim
import FoundationEssentials
import LinuxSystem

/// Queries a cluster by running `godwit`, so that the simulator needs no TLS.
struct LiveCluster: ParsableArguments, ClusterSource {
    /// The output limit in bytes, about four times the size of the job list when the archive and the queue are full.
    private static let outputLimit = 1 << 30
    /// The exit status of `godwit` when an object is not found.
    private static let notFound: Int32 = 3

    @Flag(help: "Replay a real cluster's job history on its nodes and machine classes.")
    var fromCluster = false
    @Option(help: ArgumentHelp("Only jobs submitted within this period. Default: 4w.", valueName: "duration"))
    var since: String?
    @Option(help: ArgumentHelp("As for godwit; may be repeated.", valueName: "host:port"))
    var agent: [String] = []
    @Option(help: ArgumentHelp("As for godwit.", valueName: "file"), completion: .file())
    var identity: String?

    func validate() throws {
        guard fromCluster || since == nil && agent.isEmpty && identity == nil else {
            throw ValidationError("--since, --agent and --identity apply only to a real cluster; add --from-cluster.")
        }
        _ = try seconds()
    }

    /// The cluster's job history for the period that `--since` gives.
    func trace() throws -> JobTrace {
        try JobTrace(of: self, last: seconds(), before: Date().timeIntervalSince1970)
    }

    func answer(to arguments: [String]) throws -> [UInt8]? {
        let siblingPath = FileSystem.linkTarget("/proc/self/exe").map { FileSystem.parent(of: $0) + "/godwit" }
        guard let program = siblingPath.flatMap({ ProcessRunner.find($0) }) ?? ProcessRunner.find("godwit") else {
            throw InputError(description: "There is no program godwit beside godwit-sim or in PATH; put it there.")
        }
        let options = ["--output=json"] + agent.map { "--agent=\($0)" } + (identity.map { ["--identity=\($0)"] } ?? [])
        let result = try ProcessRunner.runBlocking(
            ProgramCommand(program, arguments + options),
            timeout: .seconds(600),
            outputLimit: Self.outputLimit
        )
        if result.isSuccess, !result.isTruncated { return result.output }
        if result.exit == .exited(code: Self.notFound), arguments.count > 2, arguments.last != "--all" { return nil }
        let why =
            result.hasTimedOut
            ? "It took more than 10 min; ask an agent that is nearer, with --agent."
            : result.isTruncated
                ? "It prints more than 1 GiB; ask an agent with a lower limits.archivedJobs."
                : result.errorOutput.isEmpty ? "Run it to see why." : String(result.errorText.prefix(2000))
        let remedy = arguments.first == "scale" ? " (--classes avoids this query)" : ""
        throw InputError(
            description: escapingControls("`\(program) \(arguments.joined(separator: " "))` failed\(remedy). \(why)")
        )
    }

    func decode<Value: Decodable>(_ type: Value.Type, from json: [UInt8]) throws -> Value {
        try JSONDecoder().decode(type, from: Data(json))
    }

    private func seconds() throws -> Double {
        let text = since ?? "4w"
        // Weeks are parsed here, because no other duration in Godwit accepts them.
        let weeks = text.hasSuffix("w") ? Double(text.dropLast()).map { $0 * 7 * 86400 } : nil
        guard let seconds = weeks ?? (try? Duration(text: text).inSeconds), (1...3.2e8).contains(seconds) else {
            throw ValidationError("--since: write 1s to 520w, like 4w, 28d or 12h, not '\(escapingControls(text))'.")
        }
        return seconds
    }
}
