import ControlAPI
import ControlMessages
import NIO
import TLS
import Transport

/// Compares the answers of a leader and a worker with the manual's table of RPC methods.
struct MethodPermissions {
    let rows: [(method: WireMethod, callers: [String])]
    private let cluster: AgentCluster

    init(_ cluster: AgentCluster) throws {
        self.cluster = cluster
        rows = try Permissions.table("permissions").compactMap { cells in
            Int(cells[1]).flatMap(WireMethod.init).map { ($0, cells[3].split(separator: ", ").map(String.init)) }
        }
        let missing = Set(WireMethod.allCases).subtracting(rows.map(\.method) + [.unspecified])
        try expect(missing.isEmpty, "the manual's table lacks \(missing)")
    }

    /// Calls every method, and describes each wrong answer.
    func differences(for caller: Caller, forwarding share: (Int) -> Bool) async throws -> [String] {
        let leader = try await caller.connect(to: cluster.agents[0])
        let worker = try await caller.connect(to: cluster.agents[1])
        let signer = try TLSContext(.client, caller.identity)
        var wrong: [String] = []
        for (number, (method, callers)) in rows.enumerated() {
            // Whether a node has the job is decided after the request is read.
            let isAllowed = [caller.group, "the \(caller.group) of the job", "anyone"].contains(where: callers.contains)
            func compare(_ answer: RPCFailure?, at place: String) {
                let isRefused = answer?.code == .forbidden && answer?.message.contains(remedy(caller, callers)) == true
                if isAllowed ? answer == nil || answer?.code == .invalid : isRefused { return }
                wrong.append("\(method), \(caller.name), at the \(place): \(answer?.message ?? "done")")
            }
            // No message begins with this byte, so a call that is let in has no effect.
            compare(try await failure(leader, method, ByteBuffer(bytes: [0xFF])), at: "leader")
            guard !isAllowed, share(number) else { continue }
            // A worker passes a request on with its signature, which needs a valid message.
            let signed = try SignedRequest.sign(ByteBuffer(), of: method, by: signer)
            compare(try await failure(worker, method, signed), at: "worker")
        }
        await leader.close()
        await worker.close()
        return wrong
    }

    /// Waits until no agent accepts a connection of the caller.
    func awaitRefusal(of caller: Caller) async throws {
        for agent in cluster.agents {
            try await cluster.run.eventually("the refusal of \(caller.name) by \(agent.name)") {
                do {
                    try await caller.connectOnce(to: agent).close()
                } catch let failure as RPCFailure where failure.code == .forbidden { return }
                throw NotYet("it is accepted")
            }
        }
    }

    /// Words that the refusal must contain.
    private func remedy(_ caller: Caller, _ callers: [String]) -> String {
        if caller.group == "owned nodes" { return "an owned node may ask only" }
        return ["nodes": "node certificate", "newcomers": "machines that are joining"][callers[0]]
            ?? "godwit user invite"
    }

    private func failure(
        _ client: ControlClient,
        _ method: WireMethod,
        _ payload: ByteBuffer
    ) async throws -> RPCFailure? {
        do {
            for try await _ in client.rpc.stream(method, payload: payload, timeout: .seconds(30)) { break }
            return nil
        } catch let failure as RPCFailure where ![.unavailable, .deadlineExceeded].contains(failure.code) {
            return failure
        }
    }
}
