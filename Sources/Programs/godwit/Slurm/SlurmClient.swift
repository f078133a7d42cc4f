import ControlAPI
import ControlMessages
import ForeignJobs
import JobClient
import JobModel
import Methods
import Reports
import SlurmCLI
import SwiftProtobuf
import TLS

/// Implements Slurm's commands with requests to the cluster.
struct SlurmClient: Sendable {
    /// How long to retry, which must outlast an election or an agent restart.
    ///
    /// Workflow engines abort a whole workflow on a single error.
    private static let retrySeconds = 60.0
    static let request = ConnectionRequest(agents: [], identity: nil, timeout: nil)

    let command: String
    let context: CommandContext
    private(set) var caller: SlurmCaller
    /// The credentials, or the error from loading them.
    ///
    /// The error is thrown only on use, because some commands need no credentials.
    let credentials: Result<Credentials, any Error>

    init(_ command: String, in context: CommandContext) {
        self.command = command
        self.context = context
        credentials = Result { try ControlConnection.credentials(for: Self.request) }
        let loadedCredentials = try? credentials.get()
        let submitter = context.submitter
        caller = SlurmCaller(
            user: loadedCredentials?.userName ?? submitter.userName,
            aliases: [submitter.userName, String(submitter.user.prefix { $0 != ":" })],
            cluster: loadedCredentials?.identity.identity.cluster.rawValue ?? "",
            clock: SlurmClock(now: Int(context.now()), offset: context.calendar.offsetSeconds),
            environment: context.environment
        )
    }

    /// Lets the host names of the caller's job stand for its nodes, if one of the arguments has such a name.
    func resolvingHostNames(in arguments: [String]) async throws -> SlurmClient {
        let names = (context.environment("SLURM_JOB_NODELIST") ?? "").split(separator: ",").map(String.init)
        let words = Set(arguments.flatMap { $0.split(whereSeparator: ",=".contains) }.map(String.init))
        // `scontrol show hostnames` needs no cluster.
        let listsHosts = command == "scontrol" && arguments.contains { $0.lowercased().hasPrefix("host") }
        guard !listsHosts, !words.isDisjoint(with: names),
            let number = context.environment("GODWIT_JOB_NUMBER")
                ?? context.environment(SlurmAllocation.environmentVariable)
        else { return self }
        let reply = try await withConnection { try await $0.call(.jobShow, .with { $0.job.nameOrID = "#" + number }) }
        var client = self
        for (name, member) in zip(names, reply.members.isEmpty ? [reply.job] : reply.members) {
            client.caller.nodeAliases[name] = member.node
        }
        return client
    }

    /// The first selected job that has not ended.
    func job(_ selection: SlurmSelection) async throws -> SlurmJob {
        guard let job = selection.select(try await jobs(selection)).first else {
            throw SlurmError("Invalid job id specified; 'squeue' lists the jobs that have not ended")
        }
        return job
    }

    /// Retries `body` for up to `retrySeconds` while no agent or no leader answers.
    func retrying<Value>(_ body: () async throws -> Value) async throws -> Value {
        let deadline = context.now() + Self.retrySeconds
        var backoff = Backoff(first: .milliseconds(50), maximum: .seconds(2))
        while true {
            do { return try await body() } catch let failure as CommandFailure
                where [.unreachable, .timedOut].contains(failure.status) && context.now() < deadline
            {
                let pause = backoff.next()
                // Print only on a terminal, because some workflow engines treat any text on stderr as a failure.
                if context.diagnostics.isTerminal, pause == .milliseconds(400) {
                    context.diagnostics.write("\(command): \(oneLine(failure.message)); retrying for a minute\n")
                }
                try await context.sleep(pause)
            }
        }
    }

    func withConnection<Value>(_ body: (any AgentConnection) async throws -> Value) async throws -> Value {
        try await retrying { try await context.connect(Self.request).closing(after: body) }
    }

    /// Fetches a superset of the selected jobs, which the caller must filter.
    func jobs(_ selection: SlurmSelection) async throws -> [SlurmJob] {
        var request = WireJobRowsRequest()
        request.jobs = selection.references
        request.users = selection.users
        if let since = selection.endedSince { request.endedSinceUnixSeconds = Double(since) }
        // Do not filter by name prefix on the agent if the name has a dot or bracket, because it may then name a job in
        // a workflow or a run of a schedule.
        if selection.names.count == 1, let name = selection.names.first, !name.contains(where: ".[".contains) {
            request.namePrefix = SbatchCall.namePrefix(of: name)
        }
        return try await withConnection { connection in
            var jobs: [SlurmJob] = []
            try await connection.stream(.jobRows, request) {
                jobs += $0.rows.map { SlurmJob($0, now: caller.clock.callTime) }
            }
            return jobs
        }
    }

    func cluster() async throws -> SlurmCluster {
        try await withConnection {
            try await SlurmCluster(nodes: $0.call(.nodeList).nodes, shares: $0.call(.sharesShow))
        }
    }

    @discardableResult
    func print(_ lines: [String]) throws -> ExitStatus {
        try context.output.send(lines.map { $0 + "\n" }.joined())
        return .success
    }

    func squeue(_ arguments: [String]) async throws -> ExitStatus {
        let command = try Squeue(arguments, caller: caller)
        return try print(command.lines(await jobs(command.selection)))
    }

    func sacct(_ arguments: [String]) async throws -> ExitStatus {
        let command = try Sacct(arguments, caller: caller)
        return try print(command.lines(await jobs(command.selection)))
    }

    func seff(_ arguments: [String]) async throws -> ExitStatus {
        let command = try Seff(arguments, caller: caller)
        return try print(command.lines(await jobs(command.selection)))
    }

    func sinfo(_ arguments: [String]) async throws -> ExitStatus {
        let command = try Sinfo(arguments, caller: caller)
        return try print(command.lines(await cluster()))
    }

    func sacctmgr(_ arguments: [String]) async throws -> ExitStatus {
        let command = try Sacctmgr(arguments, caller: caller)
        let accounts = try await withConnection { try await $0.call(.sharesShow).accounts }
        let userAccounts = accounts.filter { $0.name == command.user || $0.members.contains(command.user) }.map(\.name)
        return try print(command.lines(accounts: userAccounts.isEmpty ? [command.user] : userAccounts))
    }
}
