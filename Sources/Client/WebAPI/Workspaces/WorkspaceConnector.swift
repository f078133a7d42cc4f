import ControlAPI
import ControlMessages
import Methods
import NIOHTTP1
import SwiftProtobuf
import Transport

/// Connects to the ports of workspaces (interactive apps such as notebooks), as `godwit forward` does.
///
/// A pass is a short-lived permission to connect to a port. Requests to the same workspace share a pass, because each
/// new pass adds an entry to the audit log.
actor WorkspaceConnector {
    typealias Connection = RPCExchange<WirePortConnectRequest, WirePortConnectReply>
    private typealias PassRequest = Task<WirePortOpenReply, any Error>

    private static let capacity = 1024

    /// By the ID of the workspace.
    private var passes: [String: (attempt: PassRequest, nextNumber: UInt32)] = [:]

    /// Opens a connection through `dedicatedClient`, or through `agent` if that is nil, and reads its first reply.
    func connect(
        to workspace: String,
        through agent: PooledConnection,
        dedicatedClient: ControlClient?
    ) async throws -> Connection {
        var retries = 1
        while true {
            let (attempt, number) = nextUse(of: workspace, agent)
            let pass: WirePortOpenReply
            do { pass = try await attempt.value } catch {
                discard(attempt, of: workspace)
                throw error
            }
            let request = WirePortConnectRequest.with {
                $0.node = pass.node
                $0.pass = pass.pass
                $0.number = number
            }
            let connection = (dedicatedClient ?? agent.client).exchange(.portConnect, request)
            do {
                _ = try await connection.nextReply()
                return connection
            } catch let failure as RPCFailure where [.notFound, .unavailable].contains(failure.code) {
                // The pass has expired, or the workspace has stopped or moved. No byte was sent yet.
                discard(attempt, of: workspace)
                guard retries > 0 else { throw failure }
                retries -= 1
            }
        }
    }

    private func nextUse(of workspace: String, _ agent: PooledConnection) -> (PassRequest, UInt32) {
        if passes[workspace] == nil, passes.count >= Self.capacity { _ = passes.popFirst() }
        let attempt =
            passes[workspace]?.attempt ?? Task(name: "web.pass") { try await Self.requestPass(to: workspace, agent) }
        let number = passes[workspace]?.nextNumber ?? 0
        passes[workspace] = (attempt, number &+ 1)
        return (attempt, number)
    }

    private func discard(_ attempt: PassRequest, of workspace: String) {
        if passes[workspace]?.attempt == attempt { passes[workspace] = nil }
    }

    private static func requestPass(to id: String, _ agent: PooledConnection) async throws -> WirePortOpenReply {
        // Wait in case the workspace is being migrated.
        let workspace = try await agent.call(
            .workspaceShow,
            .with {
                $0.workspace = id
                $0.waitSeconds = 20
            }
        )
        guard workspace.state == "running" else {
            throw APIError(.serviceUnavailable, "the workspace is \(workspace.state); reload the page to resume it")
        }
        return try await agent.call(
            .portOpen,
            .with {
                $0.job = workspace.jobID
                $0.port = workspace.port
            }
        )
    }
}

extension WorkspaceConnector.Connection {
    /// The next reply, or nil once the program has closed its side of the connection.
    func nextReply() async throws -> WirePortConnectReply? {
        var iterator = replies.makeAsyncIterator()
        return try await iterator.next().flatMap { $0.isLast ? nil : $0 }
    }
}
