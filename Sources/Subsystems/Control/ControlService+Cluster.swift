import SubsystemCore
import Certificates
import JobModel
import ClusterState
import ControlMessages
import Gossip
import Methods
import Peers
import Raft
import Replication
import SWIM
import TLS
import Transport

// The nodes, who leads them, and what administrators do with them.
extension ControlService {
    /// The node that a member of the group is; nil when nobody has told yet.
    func name(of member: RaftMemberID?, _ state: ClusterState) -> String? {
        guard let member else { return nil }
        if member == replica.member { return node.node.rawValue }
        return state.node(withMember: member.rawValue)?.node.rawValue
    }

    /// How a node stands, in the word that tables show.
    static func word(_ record: NodeRecord) -> String {
        switch record.state {
        case .active: record.isDraining ? "draining" : record.isCordoned ? "cordoned" : "alive"
        case .joining, .lost, .left: record.state.rawValue
        }
    }

    /// What gossip has told of the other nodes.
    func toldFacts() async -> [NodeID: NodeFactsSummary] {
        var told: [NodeID: NodeFactsSummary] = [:]
        for member in await gossip?.members() ?? [] where !member.facts.bytes.isEmpty {
            told[member.node] = try? NodeFactsSummary.decode(member.facts.bytes.span)
        }
        return told
    }

    /// A node as the replicated state and gossip know it; what only its agent knows is left out.
    func wire(_ record: NodeRecord, _ state: ClusterState, _ facts: NodeFactsSummary? = nil) -> WireNode {
        let jobs = state.activeJobs(on: record.node).filter { $0.state.mayHaveContainer && $0.node == record.node }
        var wire = WireNode()
        wire.name = record.node.rawValue
        wire.site = record.site.rawValue
        wire.role = record.role.rawValue
        wire.state = Self.word(record)
        wire.address = record.address
        wire.version = record.version
        wire.labels = state.shares.labels(of: record.node).wire
        wire.capacityVcpus = record.vcpus.rawValue
        wire.allocatedVcpus = jobs.reduce(0) { $0 + $1.allocation.rawValue }
        wire.memoryBytes = UInt64(max(0, record.memory.rawValue))
        wire.runningJobs = UInt32(jobs.count)
        if let facts, record.state == .active {
            wire.usedVcpus = facts.load.used.rawValue
            if facts.load.memoryTotal > .zero {
                wire.memoryBytes = UInt64(facts.load.memoryTotal.rawValue)
                wire.memoryUsedBytes = UInt64(max(0, facts.load.memoryUsed.rawValue))
            }
            // By the node's own wall clock.
            if facts.startedAt > 0 { wire.uptimeSeconds = max(0, now().seconds - Double(facts.startedAt)) }
            wire.kernel = facts.kernel
        }
        return wire
    }

    func clusterMembers(_ request: WireClusterMembersRequest, _ call: RPCCall) async throws -> WireClusterMembersReply {
        let age = await age()
        let state = await replica.state
        let group = await replica.status
        let moment = replica.clock()
        let gossiping = await gossip?.members() ?? []
        var reply = WireClusterMembersReply()
        reply.ageSeconds = age
        reply.answeredBy = node.node.rawValue
        for record in state.nodes {
            let member = RaftMemberID(rawValue: record.member)
            var wire = WireClusterMember()
            wire.node = record.node.rawValue
            wire.site = record.site.rawValue
            wire.role = record.role.rawValue
            wire.address = record.address
            wire.state = record.state.rawValue
            wire.consensus = consensusRole(of: member, group)
            wire.isCordoned = record.isCordoned
            wire.isDraining = record.isDraining
            wire.version = record.version
            wire.member = record.member
            if let known = gossiping.first(where: { $0.node == record.node }) {
                wire.gossip = known.status.description
                wire.incarnation = UInt64(known.incarnation.rawValue)
            }
            wire.joinedUnixSeconds = record.joined.seconds
            if record.node == node.node {
                wire.lastHeardSeconds = 0
            } else if let contact = group.peers.first(where: { $0.id == member })?.contact {
                wire.lastHeardSeconds = contact.duration(to: moment).inSeconds
            } else if member == group.leader, let contact = group.lastLeaderContact {
                wire.lastHeardSeconds = contact.duration(to: moment).inSeconds
            } else {
                wire.lastHeardSeconds = -1
            }
            reply.members.append(wire)
        }
        return reply
    }

    private func consensusRole(of member: RaftMemberID, _ group: ReplicaStatus) -> String {
        if member == group.leader { return "leader" }
        if group.membership.isVoter(member) { return "voter" }
        return group.membership.contains(member) ? "learner" : ""
    }

    func clusterVoters(_ request: WireClusterVotersRequest, _ call: RPCCall) async throws -> WireClusterVotersReply {
        let age = await age()
        let state = await replica.state
        let group = await replica.status
        let moment = replica.clock()
        var reply = WireClusterVotersReply()
        reply.ageSeconds = age
        reply.answeredBy = node.node.rawValue
        reply.leader = name(of: group.leader, state) ?? ""
        reply.term = group.term.rawValue
        reply.commitIndex = group.committed
        reply.appliedIndex = group.applied
        let members = group.membership.members.map { member in
            var wire = WireConsensusMember()
            wire.member = member.rawValue
            wire.node = name(of: member, state) ?? ""
            wire.site = state.node(withMember: member.rawValue)?.site.rawValue ?? ""
            wire.role = consensusRole(of: member, group)
            wire.isLeaving = group.membership.outgoingVoters.contains(member)
            wire.lastContactSeconds = -1
            if member == group.member, group.isLeader {
                wire.matchIndex = group.lastIndex
                wire.lastContactSeconds = 0
            } else if let peer = group.peers.first(where: { $0.id == member }) {
                wire.matchIndex = peer.match
                wire.lastContactSeconds = peer.contact.duration(to: moment).inSeconds
            }
            return wire
        }
        reply.members = members.sorted { left, right in
            let (isLeft, isRight) = (left.role == "learner", right.role == "learner")
            return isLeft == isRight ? left.node < right.node : isRight
        }
        return reply
    }

    // MARK: Acts of administrators

    func cordon(_ request: WireNodeCordonRequest, _ call: RPCCall) async throws -> WireNodeCordonReply {
        let record = try await act(on: request.node) { .node(.cordon(node: $0, by: user(call), time: now())) }
        var reply = WireNodeCordonReply()
        reply.node = wire(record, await replica.state)
        return reply
    }

    func drain(_ request: WireNodeDrainRequest, _ call: RPCCall) async throws -> WireNodeDrainReply {
        let record = try await act(on: request.node) {
            .node(.drain(node: $0, restartsJobs: request.now, by: user(call), time: now()))
        }
        let state = await replica.state
        var reply = WireNodeDrainReply()
        reply.node = wire(record, state)
        reply.jobsLeaving = UInt32(state.jobsLeft(on: record.node).count)
        reply.departures = departures(from: record, state)
        return reply
    }

    func undrain(_ request: WireNodeUndrainRequest, _ call: RPCCall) async throws -> WireNodeUndrainReply {
        let record = try await act(on: request.node) { .node(.undrain(node: $0, by: user(call), time: now())) }
        var reply = WireNodeUndrainReply()
        reply.node = wire(record, await replica.state)
        return reply
    }

    private func act(on name: String, _ command: (NodeID) -> Command) async throws -> NodeRecord {
        let id = NodeID(rawValue: name)
        _ = try await propose(command(id))
        guard let record = await replica.state.node(id) else {
            throw RPCFailure.noNode(name, await replica.state)
        }
        return record
    }

    func keyringList(_ request: WireKeyringListRequest, _ call: RPCCall) async throws -> WireKeyringListReply {
        let state = await replica.state
        var reply = WireKeyringListReply()
        reply.nodeCount = UInt32(state.nodes.count(where: \.state.isLive))
        if let stored = state.keyring {
            let keyring = try GossipKeyring.decode(stored.secret.bytes.span)
            reply.keys = keyring.keyNumbers.sorted(by: >).map { number in
                var wire = WireGossipKey()
                wire.id = UInt32(number)
                wire.isPrimary = number == keyring.sendingNumber
                wire.createdUnixSeconds = number == keyring.keyNumbers.max() ? stored.time.seconds : 0
                return wire
            }
        }
        return reply
    }

    /// Adds a key; the leader brings it into use when all have it, and then takes the older ones away.
    func keyringRotate(_ request: WireKeyringRotateRequest, _ call: RPCCall) async throws -> WireKeyringRotateReply {
        guard let stored = await replica.state.keyring else {
            throw RPCFailure(.conflict, "there is no keyring yet: a cluster of one has no gossip to seal")
        }
        var keyring = try GossipKeyring.decode(stored.secret.bytes.span)
        guard keyring.keyNumbers.count == 1 else {
            throw RPCFailure(.conflict, "a rotation is under way; `godwit cluster keyring list` shows when it is over")
        }
        let number = try keyring.addRandomKey()
        let next = StoredKeyring(
            version: stored.version + 1,
            secret: SecretBytes(keyring.encoded()),
            by: user(call),
            time: now()
        )
        _ = try await propose(.trust(.setKeyring(next)))
        var reply = WireKeyringRotateReply()
        reply.id = UInt32(number)
        reply.message =
            "Key \(number) is on its way to all agents; it is used in about ten seconds, and the older key goes ten seconds after that."
        return reply
    }

    func revoke(_ request: WireCertificateRevokeRequest, _ call: RPCCall) async throws -> WireCertificateRevokeReply {
        let subject: ClusterState::Revocation.Subject
        switch (request.identity.isEmpty, request.serial.isEmpty) {
        case (false, true): subject = .identity(request.identity)
        case (true, false): subject = .certificate(serial: request.serial.lowercased(), issuer: "")
        default: throw RPCFailure(.invalid, "name either an identity or a serial number")
        }
        let voter: NodeID? =
            switch subject {
            case .identity(let identity): PeerIdentity.node(inURI: identity)
            case .certificate(let serial, _): trust?.node(ofSerial: serial)
            }
        if let voter { try await takeVote(of: voter, isForced: request.force) }
        let revocation = ClusterState::Revocation(
            subject,
            by: user(call),
            time: now(),
            reason: request.reason.isEmpty ? nil : request.reason
        )
        _ = try await propose(.trust(.revoke(revocation)))
        var reply = WireCertificateRevokeReply()
        reply.revocation = wire(revocation)
        // After the revocation, so that the user adds no more. The role is no part of the name.
        if case .user(let cluster, let owner, _) = try? PeerIdentity(uri: request.identity, organizationalUnit: "read"),
            cluster == call.peer.cluster, await replica.state.objection(toVersion: 9) == nil
        {
            let (held, runningCount) = try await holdJobs(of: owner, call)
            (reply.heldCount, reply.held) = (UInt32(held.count), Array(held.prefix(20)))
            reply.runningCount = UInt32(runningCount)
        }
        return reply
    }

    /// Takes the vote of a node that is about to be shut out, so that no quorum counts on a vote that nobody listens
    /// to.
    ///
    /// - Throws: `RPCFailure` when the others cannot decide without that vote, unless that is what is wanted.
    func takeVote(of node: NodeID, isForced: Bool) async throws {
        guard let leader, await !leader.takeVote(of: node), !isForced else { return }
        throw RPCFailure(
            .conflict,
            "node \(node) votes, and without its vote those that answer are no majority: bring back or remove what does not answer "
                + "(`godwit cluster voters`) first, or use --force and `godwitd recover`"
        )
    }

    func revocations(_ request: WireRevocationListRequest, _ call: RPCCall) async throws -> WireRevocationListReply {
        var reply = WireRevocationListReply()
        reply.revocations = await replica.state.revocations.map { wire($0) }
        return reply
    }

    private func wire(_ revocation: ClusterState::Revocation) -> WireRevocation {
        var wire = WireRevocation()
        switch revocation.subject {
        case .identity(let identity): wire.identity = identity
        case .certificate(let serial, _): wire.serial = serial
        }
        wire.timeUnixSeconds = revocation.time.seconds
        wire.by = revocation.by.rawValue
        wire.reason = revocation.reason ?? ""
        return wire
    }
}

extension WireNode {
    /// Its agent does not answer: what it told before of the moment is of the past.
    mutating func fallSilent() {
        state = "suspect"
        (uptimeSeconds, usedVcpus, memoryUsedBytes) = (0, 0, 0)
    }
}
