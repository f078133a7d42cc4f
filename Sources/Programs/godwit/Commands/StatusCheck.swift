import ArgumentParser
import ControlMessages
import JobClient
import JobModel
import Methods
import Reports

/// The options shared by `godwit status` and `godwit cluster status`.
struct StatusOptions: ParsableArguments {
    @Flag(help: "Act as a monitoring plug-in: exit with 0 (OK), 1 (WARNING), 2 (CRITICAL) or 3 (UNKNOWN).")
    var check = false

    @OptionGroup var watching: WatchOptions

    /// Prints the status, or with `--check` acts as a monitoring plug-in.
    func run(_ options: ClusterOptions, in context: CommandContext) async throws -> ExitStatus {
        guard check else {
            try await options.printRepeatedly(every: watching.period, in: context) {
                try await $0.call(.status)
            } table: {
                $1.status($0)
            }
            return .success
        }
        guard !watching.watch else { throw CommandFailure(.usage, "--check asks only once; leave out --watch") }
        do {
            let reply = try await options.withConnection(in: context) { try await $0.call(.status) }
            let style = options.outputOptions.presentation(on: context.output, in: context)
            let verdict = HealthSummary(reply, style)
            let text =
                options.outputOptions.output == .json
                ? try jsonText(reply, isIndented: context.output.isTerminal) : Self.report(reply, verdict)
            try context.output.send(text)
            return ExitStatus(rawValue: Int32(verdict.health.nagiosExitCode))
        } catch var failure as CommandFailure {
            // An agent that does not answer is an outage. Any other failure says nothing about the cluster.
            let level = [.unreachable, .timedOut].contains(failure.status) ? 2 : 3
            failure.status = ExitStatus(rawValue: Int32(level))
            guard options.outputOptions.output != .json else { throw failure }
            try context.output.send("GODWIT \(Self.states[level]) - \(Self.withoutPipes(failure.message))\n")
            return failure.status
        }
    }

    private static let states = ["OK", "WARNING", "CRITICAL", "UNKNOWN"]

    /// Formats Nagios plug-in output: a summary with performance data, then one line for each problem.
    private static func report(_ reply: WireStatusReply, _ verdict: HealthSummary) -> String {
        var codes: [String] = []
        for code in verdict.problems.map(\.reason.code.rawValue) where !codes.contains(code) { codes.append(code) }
        let summary =
            "cluster \(reply.cluster): \(verdict.summary)"
            + (codes.isEmpty ? "" : " (\(codes.joined(separator: ", ")))")
        // `U` is the plug-in format's word for an unknown value.
        func figure(_ value: UInt32) -> String { verdict.isCutOff ? "U" : String(value) }
        let performanceData =
            "problems=\(verdict.problems.count) nodes=\(figure(reply.nodeCount)) "
            + "jobs_running=\(figure(reply.jobsRunning)) jobs_queued=\(figure(reply.jobsQueued)) "
            + "jobs_at_risk=\(figure(reply.jobsAtRisk))"
        let first = "GODWIT \(states[verdict.health.nagiosExitCode]) - \(withoutPipes(summary)) | \(performanceData)"
        return ([first] + verdict.problems.map { withoutPipes($0.line) }).joined(separator: "\n") + "\n"
    }

    /// Replaces `|`, which starts the performance data in a monitoring plug-in's output.
    private static func withoutPipes(_ text: String) -> String { String(oneLine(text).map { $0 == "|" ? "/" : $0 }) }
}
