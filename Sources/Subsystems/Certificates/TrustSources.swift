package import AgentConfiguration
import AgentMessages
import ClusterModel
import ClusterState
import ControlMessages
import Methods
import NIO
package import Peers
import Raft
import Replication
import SwiftProtobuf
import Transport

/// Fetches the trusted CAs from other agents while this agent has no contact with a leader.
///
/// The Raft log lists the trusted CAs, but an agent accepts the log only from a leader whose CA it already trusts. To
/// break that cycle, the agent takes the list from any voter, since a voter could write the log anyway. A new node
/// takes the list from a seed, an agent whose address its administrator configured.
package struct TrustSources: Sendable {
    private let seeds: [PeerAddress]
    private let directory: PeerDirectory
    private let link: any PeerLink

    private static let timeout = Duration.seconds(2)

    package init(seeds: [PeerAddress], directory: PeerDirectory, link: any PeerLink) {
        self.seeds = seeds
        self.directory = directory
        self.link = link
    }

    func fullReplicas(of replica: Replica) -> FullReplicas {
        FullReplicas(replica: replica, directory: directory, link: link)
    }

    /// Asks the next source in rotation for changes after an index; nil if it has none or does not answer.
    func fetchChanges(attempt: Int, after index: LogIndex, _ status: ReplicaStatus) async -> WireTrustFetchReply? {
        let voters = status.membership.voters.filter { $0 != status.member }.compactMap(directory.node(of:)).sorted()
        let request = WireTrustFetchRequest.with { $0.index = index }
        var reply: WireTrustFetchReply?
        if !status.hasJoined, !seeds.isEmpty {
            let bytes = try? await link.call(
                Method.trustFetch.descriptor,
                payload: ByteBuffer(message: request),
                at: seeds[attempt % seeds.count],
                until: .now + Self.timeout
            )
            reply = try? bytes.map { try WireTrustFetchReply(serializedBytes: Array($0.readableBytesView)) }
        } else if !voters.isEmpty {
            reply = try? await link.call(
                .trustFetch,
                request,
                on: voters[attempt % voters.count],
                timeout: Self.timeout
            )
        }
        guard let reply, reply.index > index, reply.lineage == directory.lineage ?? reply.lineage else { return nil }
        return reply
    }

    /// Answers other agents' requests, from committed state only.
    static func route(_ replica: Replica) -> Route {
        Route(.trustFetch) { request, _ in
            let (state, applied) = await replica.stateForTrust(resolvedThrough: .max)
            guard applied > request.index else { return WireTrustFetchReply() }
            var reply = Trust(state).wire
            reply.index = applied
            reply.lineage = state.lineage
            return reply
        }
    }
}

extension ReplicaStatus {
    /// Whether this agent has received the log or a view, and so knows the voters.
    var hasJoined: Bool { isView ? applied > 0 : membership.contains(member) }
}

extension Method<WireTrustFetchRequest, WireTrustFetchReply> {
    /// Fetches the trusted CAs and revocations.
    ///
    /// A new node may call this before it is a member.
    static let trustFetch = Self(.trustFetch, routing: .local, permission: .node, on: .cluster, lane: .cluster)
}
