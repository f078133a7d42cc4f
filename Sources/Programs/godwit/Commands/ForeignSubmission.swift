import ControlMessages
import ForeignJobs
import FoundationEssentials
import JobModel
import Methods

/// Brings a job of another system before an agent.
struct ForeignSubmission {
    /// How often another submission may be quicker to take the next name.
    private static let attemptLimit = 100

    let job: ForeignJob
    let source: WireDocument
    /// What became of the file when it is refused.
    let outcome: String
    let options: ClusterOptions
    let context: CommandContext

    /// Lists the remarks, and refuses a job that differs in more than is accepted.
    func announce(accepting accepted: [Difference]) throws {
        let lines = job.remarks.map {
            printable("\(source.name):\($0.line > 0 ? "\($0.line):" : "") \($0.text)") + "\n"
        }
        context.diagnostics.write(lines.joined())
        let names = job.differences(beyond: accepted)
        guard !names.isEmpty else { return }
        let all = (accepted + names).map(\.rawValue).joined(separator: ",")
        throw CommandFailure(
            .refused,
            "the \(job.kind.rawValue) would do something else here, so \(outcome); change it, or add --accept \(all)"
        )
    }

    /// Asks about the job under the first name that is free.
    func ask<Reply>(_ question: (WireDocument) async throws -> Reply) async throws -> Reply {
        var taken = job.isScheduled ? [] : try await takenNames()
        var (leftOut, attemptCount) = (Set<String>(), 0)
        while true {
            let name = job.name(beside: taken)
            var document = source
            document.name += " (converted)"
            document.content = Data(job.text(named: name, without: leftOut).utf8)
            do { return try await question(document) } catch let failure as CommandFailure {
                attemptCount += 1
                if failure.reason?.code == .nameTaken, !job.isScheduled, attemptCount < Self.attemptLimit {
                    taken.insert(name)
                } else if failure.reason?.code == .notifyForbidden,
                    leftOut.insert("notify").inserted
                {
                    let note = "\(source.name): note: no mail is sent: administrators do not allow its address here"
                    context.diagnostics.write(printable(note) + "\n")
                } else if Self.needsUpgrade(failure), leftOut.isDisjoint(with: ForeignJob.newerKeys) {
                    leftOut.formUnion(ForeignJob.newerKeys)
                    let note =
                        "until all nodes are upgraded, the time limit kills a job without a grace, a cancellation "
                        + "signals only its first process, and it may get fewer CPUs than it asks for"
                    context.diagnostics.write(printable("\(source.name): note: \(note)") + "\n")
                } else if failure.status == .forbidden, job.isScript, job.has("user"), leftOut.insert("user").inserted {
                    // Where administrators gave the user an account, the script runs as that, whatever its number.
                    continue
                } else {
                    throw failure.located(
                        in: document,
                        outcome: outcome,
                        options: options.outputOptions,
                        in: context
                    )
                }
            }
        }
    }

    /// Whether the agent, or another node of its cluster, is too old for a key.
    private static func needsUpgrade(_ failure: CommandFailure) -> Bool {
        failure.problems.contains { ForeignJob.newerKeys.contains($0.path) }
            || failure.reason?.code == .upgradeNeeded
    }

    /// The names of the jobs that have not ended; none for a user who may not list them.
    private func takenNames() async throws -> Set<String> {
        try await options.withConnection(in: context) { connection in
            var names: Set<String> = []
            do {
                try await WireJobListRequest().forEachPage {
                    try await connection.call(.jobList, $0)
                } _: { page in
                    names.formUnion(page.jobs.map(\.name))
                }
            } catch let failure as CommandFailure where failure.status == .forbidden {}
            return names
        }
    }
}
