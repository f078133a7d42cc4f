import ClusterState
import ControlMessages
import JobModel
import Jobs
import Methods
import NIO
import Peers
import Raft
import Replication
import SubsystemCore
import SwiftProtobuf
import TLS
import Transport

// What `godwit status` says when it is run against a worker.
extension StatusHandler {
    /// Whether a worker is answering the current call from its view.
    var isOnWorker: Bool { FullReplicas.current != nil }

    /// Adds what only this worker knows to a reply that passes through it.
    func completeOnWorker(_ bytes: ByteBuffer, for request: RPCRequest) async throws -> ByteBuffer {
        guard await replica.isView else { return bytes }
        var reply = try Method.status.reply(bytes)
        if reply.isPartialReply {
            await markAsCutOff(&reply)
        } else if request.peer.node == node.node {
            // A full replica surveys the other agents only for users.
            let reported = reply.reportedProblems
            let own = await agentProblems.all().filter { own in !reported.contains { $0.message == own.message } }
            reply.report(own + reported, now: now())
        }
        return ByteBuffer(message: reply)
    }

    /// Removes the figures that a view cannot give, and reports that no full replica answers.
    private func markAsCutOff(_ reply: inout WireStatusReply) async {
        let state = await replica.state
        let members = await replica.status.membership.members
        let replicas = members.compactMap { state.node(withMember: $0.rawValue) }
        let addresses = replicas.map { "\($0.node) at \($0.address)" }.sorted().joined(separator: ", ")
        let timeout = Duration.seconds(reply.health.partitionTimeoutSeconds)
        let message =
            "Node \(node.node) is cut off: no voter or standby answers it. It knows only its own jobs, and cannot tell "
            + "whether the rest of the cluster works. After \(timeout.text) without a leader its jobs are frozen, unless "
            + "they set 'onPartition: continue'. Check its network, and whether these agents run: \(addresses). It "
            + "reconnects by itself."
        // Clients would conclude from the health figures that the quorum is lost.
        reply.clearHealth()
        reply.leader = ""
        reply.nodeCount = 0
        reply.jobsQueued = 0
        reply.jobsEnded = 0
        reply.capacityVcpus = controller.settings.capacity.rawValue
        let problem = Problem(Reason(.leaderUnreachable, node: node.node), message: message)
        reply.report([problem] + reply.reportedProblems, now: now())
    }
}
