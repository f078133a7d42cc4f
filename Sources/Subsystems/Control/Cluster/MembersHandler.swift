import SWIM
import ClusterState
import ControlMessages
import Gossip
import JobModel
import Methods
import Raft
import Replication
import SubsystemCore
import TLS
import Transport

/// Answers `cluster members` and `cluster voters`.
struct MembersHandler: Sendable {
    let node: LocalNodeInfo
    let replica: Replica
    let gossip: GossipService?

    var routes: [Route] {
        [Route(.clusterMembers, clusterMembers), Route(.clusterVoters, clusterVoters)]
    }

    func clusterMembers(_ request: WireClusterMembersRequest, _ call: RPCCall) async throws -> WireClusterMembersReply {
        let age = await replica.staleness(on: node)
        let state = await replica.state
        let raftStatus = await replica.status
        let moment = replica.clock()
        let gossipMembers = await gossip?.members() ?? []
        var reply = WireClusterMembersReply()
        reply.ageSeconds = age
        reply.answeredBy = node.node.rawValue
        for record in state.members {
            let member = RaftMemberID(rawValue: record.member)
            var wire = WireClusterMember()
            wire.node = record.node.rawValue
            wire.site = record.site.rawValue
            wire.role = record.role.rawValue
            wire.address = record.address
            wire.state = record.state.rawValue
            wire.consensus = consensusRole(of: member, raftStatus)
            wire.isCordoned = record.isCordoned
            wire.isDraining = record.isDraining
            wire.version = record.version
            wire.member = record.member
            if let gossipMember = gossipMembers.first(where: { $0.node == record.node }) {
                wire.gossip = gossipMember.status.description
                wire.incarnation = UInt64(gossipMember.incarnation.rawValue)
            }
            wire.joinedUnixSeconds = record.joined.seconds
            if record.node == node.node {
                wire.lastHeardSeconds = 0
            } else if let contact = raftStatus.peers.first(where: { $0.id == member })?.lastContact {
                wire.lastHeardSeconds = contact.duration(to: moment).inSeconds
            } else if member == raftStatus.leader, let contact = raftStatus.lastLeaderContact {
                wire.lastHeardSeconds = contact.duration(to: moment).inSeconds
            } else {
                wire.lastHeardSeconds = -1
            }
            reply.members.append(wire)
        }
        return reply
    }

    private func consensusRole(of member: RaftMemberID, _ raftStatus: ReplicaStatus) -> String {
        if member == raftStatus.leader { return "leader" }
        if raftStatus.membership.isVoter(member) { return "voter" }
        return raftStatus.membership.contains(member) ? "learner" : ""
    }

    func clusterVoters(_ request: WireClusterVotersRequest, _ call: RPCCall) async throws -> WireClusterVotersReply {
        let age = await replica.staleness(on: node)
        let state = await replica.state
        let raftStatus = await replica.status
        let moment = replica.clock()
        var reply = WireClusterVotersReply()
        reply.ageSeconds = age
        reply.answeredBy = node.node.rawValue
        reply.leader = replica.name(of: raftStatus.leader, on: node, state) ?? ""
        reply.term = raftStatus.term.rawValue
        reply.commitIndex = raftStatus.committed
        reply.appliedIndex = raftStatus.applied
        let members = raftStatus.membership.members.map { member in
            var wire = WireConsensusMember()
            wire.member = member.rawValue
            wire.node = replica.name(of: member, on: node, state) ?? ""
            wire.site = state.node(withMember: member.rawValue)?.site.rawValue ?? ""
            wire.role = consensusRole(of: member, raftStatus)
            wire.isLeaving = raftStatus.membership.outgoingVoters.contains(member)
            wire.lastContactSeconds = -1
            if member == raftStatus.member, raftStatus.isLeader {
                wire.matchIndex = raftStatus.lastIndex
                wire.lastContactSeconds = 0
            } else if let peer = raftStatus.peers.first(where: { $0.id == member }) {
                wire.matchIndex = peer.match
                wire.lastContactSeconds = peer.lastContact.duration(to: moment).inSeconds
            }
            return wire
        }
        reply.members = members.sorted { left, right in
            let leftIsLearner = left.role == "learner"
            let rightIsLearner = right.role == "learner"
            return leftIsLearner == rightIsLearner ? left.node < right.node : rightIsLearner
        }
        return reply
    }
}
