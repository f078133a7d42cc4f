import ControlMessages
import FoundationEssentials
import JobModel
import Methods
import SwiftProtobuf
import Transport

/// Carries the bytes of an ssh client to a server that the node starts in a job or workspace.
package struct SSHConnection: Sendable {
    /// Shows a line of text to the user.
    package typealias Reporter = @Sendable (String) async throws -> Void

    /// The end of the host names that ssh hands to Godwit.
    package static let hostSuffix = ".godwit"
    /// Long enough for autoscaling to start a machine.
    private static let wakeLimit = Duration.seconds(15 * 60)
    private static let activityInterval = Duration.seconds(1)

    private let name: String
    private let agent: any AgentConnection
    private let workspaceID: String?
    private let call: RPCExchange<WirePortConnectRequest, WirePortConnectReply>
    private let report: Reporter
    private let activity = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))

    /// Starts the server in the caller's workspace of this name, which is woken if need be, or else in the job.
    package init(to host: String, through agent: any AgentConnection, report: @escaping Reporter) async throws {
        let name = host.hasSuffix(Self.hostSuffix) ? String(host.dropLast(Self.hostSuffix.count)) : host
        var workspace = try await Self.workspace(name, agent)
        if let found = workspace { workspace = try await Self.wake(found, agent, report) }
        let pass = try await agent.call(
            .jobExec,
            .with {
                $0.job.nameOrID = workspace?.jobID ?? name
                $0.command = SSHServer.command
            }
        )
        call = try agent.exchange(
            .portConnect,
            .with {
                $0.node = pass.node
                $0.pass = pass.pass
            }
        )
        workspaceID = workspace?.id
        self.name = name
        self.agent = agent
        self.report = report
    }

    /// Sends bytes of the client, and returns false if the connection has ended; ``receive(_:)`` then says why.
    package func send(_ bytes: [UInt8]) async -> Bool {
        activity.continuation.yield()
        return (try? await call.send(.with { $0.data = Data(bytes) })) == true
    }

    /// Tells the server that the client has gone.
    package func finish() { call.finish() }

    /// Passes the server's bytes on until it ends, and keeps a workspace awake while the client sends any.
    package func receive(_ output: ([UInt8]) async throws -> Void) async throws {
        let reporting = Task(name: "ssh.activity") { try await reportActivity() }
        defer {
            reporting.cancel()
            call.cancel()
        }
        var hasAnswered = false
        for try await reply in call.replies {
            if reply.isLast {
                if let problem = Self.problem(exitCode: reply.exitCode, hasAnswered: hasAnswered, in: name) {
                    throw RPCFailure(.conflict, problem)
                }
                return
            }
            for line in String(decoding: reply.errorData, as: UTF8.self).split(whereSeparator: \.isNewline) {
                try await report(String(line))
            }
            guard !reply.data.isEmpty else { continue }
            hasAnswered = true
            try await output(Array(reply.data))
        }
        throw RPCFailure(.unavailable, "the connection to '\(name)' was lost; connect again")
    }

    /// Explains the server's exit code; nil if the client has ended the connection.
    static func problem(exitCode: Int32, hasAnswered: Bool, in name: String) -> String? {
        guard hasAnswered else {
            return "the ssh server did not start in '\(name)' (exit status \(exitCode)); its node needs Godwit 0.6.0 "
                + "or newer, and the job must be below its limits of memory and processes"
        }
        return switch exitCode {
        // Dropbear exits with 1 if the client leaves without a word.
        case 0, 1: nil
        // SIGHUP.
        case 129: "'\(name)' is being migrated, suspended or put to sleep; connect again"
        default:
            "'\(name)' has ended, or its ssh server was killed; `godwit job explain \(name)` shows the job's history"
        }
    }

    private func reportActivity() async throws {
        guard let workspaceID else { return }
        let request = WireWorkspaceShowRequest.with {
            $0.workspace = workspaceID
            $0.isUsed = true
        }
        for await _ in activity.stream {
            // A report that is lost, as in a change of leader, is repeated.
            do { _ = try await agent.call(.workspaceShow, request) } catch { activity.continuation.yield() }
            try await Task.sleep(for: Self.activityInterval)
        }
    }

    private static func workspace(_ name: String, _ agent: any AgentConnection) async throws -> WireWorkspace? {
        do {
            return try await agent.call(.workspaceList).workspaces.first { [$0.name, $0.id, $0.jobID].contains(name) }
        } catch let failure as any AgentFailure where failure.isRefusal {
            // A caller who cannot list workspaces has none, and the next call explains a missing role.
            return nil
        }
    }

    private static func wake(
        _ workspace: WireWorkspace,
        _ agent: any AgentConnection,
        _ report: Reporter
    ) async throws -> WireWorkspace {
        if workspace.state == "running" { return workspace }
        let name = workspace.name
        try await report("workspace '\(name)' is \(workspace.state); waiting until it runs")
        var current = try await agent.call(.workspaceOpen, .with { $0.workspace = workspace.id })
        var lastMessage = ""
        let deadline = ContinuousClock.now + wakeLimit
        while current.state != "running" {
            guard !current.isFailing, !["asleep", "removing"].contains(current.state), .now < deadline else {
                let remedy = "`godwit service explain \(current.id)` has its history"
                throw RPCFailure(.conflict, "workspace '\(name)' is \(current.state); \(remedy). \(current.message)")
            }
            current = try await agent.call(
                .workspaceShow,
                .with {
                    $0.workspace = workspace.id
                    $0.waitSeconds = 2
                    $0.isUsed = true
                }
            )
            guard current.state != "running", !["", lastMessage].contains(current.message) else { continue }
            lastMessage = current.message
            try await report("\(current.state): \(lastMessage)")
        }
        return current
    }
}
