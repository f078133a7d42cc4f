import ClusterState
import ControlMessages
import FoundationEssentials
import JobModel
import NIO
import Replication
import SwiftProtobuf
import Synchronization
import TLS
import Transport

@testable import AgentTestSupport
@testable import Methods

extension ClusterBench {
    /// Runs a leader and two workers with views, whose file services use real folders.
    static func withWorkers(
        _ body: (_ leader: ClusterAgent, _ workers: [ClusterAgent]) async throws -> Void
    ) async throws {
        try await $hasNodeFiles.withValue(true) {
            try await with(["a"]) { bench, agents in
                let workers = [try await bench.worker("v", seeds: ["a"]), try await bench.worker("w", seeds: ["a"])]
                try await body(agents[0], workers)
            }
        }
    }

    /// Runs agents whose file services use real folders, and passes the first agent and all of them.
    static func withFiles(
        _ names: [String] = ["a"],
        _ body: (ClusterAgent, [ClusterAgent]) async throws -> Void
    ) async throws {
        try await $hasNodeFiles.withValue(true) {
            try await with(names) { _, agents in
                for agent in agents {
                    try await until { await agent.replica.state.usableStateVersion == ClusterState.newestVersion }
                }
                try await body(agents[0], agents)
            }
        }
    }
}

extension ClusterAgent {
    /// A user without the admin role, who owns nothing.
    static let otherUser = PeerIdentity.user(cluster: user.cluster, user: UserID(rawValue: "bo"), right: .submit)

    /// Submits a job for this node with further keys in JSON, and waits until it runs.
    func runJob(with keys: String) async throws -> JobRecord {
        let document = """
            {"name": "job", "image": {"rootfs": "/r"}, "command": ["work"], "constraints": {"node": "\(node)"},
             "resources": {"cpus": 0.1, "memory": "64MiB"}, \(keys)}
            """
        var request = WireJobSubmitRequest()
        request.document.name = "job.json"
        request.document.content = Data(document.utf8)
        request.idempotencyKey = "job"
        let id = try await JobID(rawValue: ClusterBench.oncePossible { try await ask(.jobSubmit, request) }.id)
        try await ClusterBench.until { await replica.state.job(id)?.state == .running }
        return try await replica.resolve(id.rawValue)
    }
}

/// Calls the handler of a bidirectional method; `isInterrupted` breaks the connection after the last request.
func callHandler<Request, Reply>(
    _ handler: (Request, AsyncThrowingMapSequence<RPCIncoming, Request>, Replies<Reply>) async throws -> Void,
    of method: Method<Request, Reply>,
    with requests: [Request],
    isInterrupted: Bool = false,
    as peer: PeerIdentity = ClusterAgent.user
) async throws -> [Reply] {
    let pending = Mutex(requests.dropFirst().map { ByteBuffer(message: $0) }[...])
    let incoming = RPCIncoming {
        let next = pending.withLock { $0.popFirst() }
        if next == nil, isInterrupted { throw CancellationError() }
        return next
    }
    let answers = Answers()
    let request = RPCRequest(method: method.descriptor.number, payload: ByteBuffer(), peer: peer, address: "192.0.2.7")
    let call = RPCCall(request: request, deadline: nil, sink: answers)
    try await handler(requests[0], incoming.decoded(as: Request.self), Replies(call: call))
    return try answers.all.map(method.reply)
}
