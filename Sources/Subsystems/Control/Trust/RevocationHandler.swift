import Placement
import Raft
import Certificates
import ClusterState
import ControlMessages
import JobModel
import Methods
import Replication
import SubsystemCore
import TLS
import Transport

/// Revokes certificates and lists the revocations.
struct RevocationHandler: Sendable {
    let replica: Replica
    let trust: TrustView?
    let leader: Leadership?
    let now: @Sendable () -> Timestamp

    var routes: [Route] {
        [Route(.certificateRevoke, revoke), Route(.revocationList, revocations)]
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
        let warnings = await warnings(revoking: voter)
        if let voter { try await demoteVoter(of: voter, isForced: request.force) }
        let revocation = ClusterState::Revocation(
            subject,
            by: call.user,
            time: now(),
            reason: request.reason.isEmpty ? nil : request.reason
        )
        _ = try await replica.commit(.trust(.revoke(revocation)))
        var reply = WireCertificateRevokeReply()
        reply.revocation = wire(revocation)
        reply.warnings = warnings
        if voter == nil { reply.warnings += await replica.state.revocationWarnings }
        // The role "read" is a placeholder, since the identity URI contains no role.
        if case .user(let cluster, let owner, _) = try? PeerIdentity(uri: request.identity, organizationalUnit: "read"),
            cluster == call.peer.cluster
        {
            let locked = await replica.state.topLevelJobs { $0.submitter == owner && $0.blockers.lock != nil }
            reply.heldCount = UInt32(locked.count)
            reply.held = locked.prefix(20).map(\.specification.name)
            reply.isLocked = true
        }
        return reply
    }

    /// Warnings about the effect of losing this node as a voter; empty if it is not a voter.
    private func warnings(revoking node: NodeID?) async -> [String] {
        let (raftStatus, state) = await (replica.status, replica.state)
        guard let node, let member = state.node(node).map({ RaftMemberID(rawValue: $0.member) }),
            raftStatus.membership.isVoter(member)
        else { return [] }
        let remainingCandidates = state.members.filter {
            $0.node != node && $0.state == .active && state.access.mayVote($0.node)
                && $0.mayBecomeVoter(in: raftStatus.membership)
        }
        let role = member == raftStatus.leader ? "the leader; the other voters must elect a new one" : "a voter"
        var lines = ["Node \(node) was \(role)."]
        if raftStatus.membership.voters.count == 1 {
            lines = [
                "Node \(node) was the only voter. Give it a new certificate, or run `godwitd recover` on another node."
            ]
        } else if case let count = VoterPlan.desiredVoterCount(at: remainingCandidates.map(\.site)),
            count < raftStatus.membership.voters.count
        {
            lines.append(
                "The cluster goes from \(raftStatus.membership.voters.count) voters to \(count)"
                    + (count == 1 ? ", whose loss would stop it. " : ". ")
                    + (state.access.voters.isEmpty ? "Add a node" : "Name another node with `godwit access voters`")
                    + " to replace \(node)."
            )
        }
        return lines
    }

    /// Demotes a voter before its certificate is revoked, so that the quorum does not depend on it.
    ///
    /// - Throws: `RPCFailure` if the other reachable voters are not a quorum, unless `isForced` is set.
    func demoteVoter(of node: NodeID, isForced: Bool) async throws {
        guard let leader, await !leader.demoteVoter(of: node), !isForced else { return }
        throw RPCFailure(
            .conflict,
            "node \(node) votes, and without its vote the reachable voters are not a quorum: restore or remove the unreachable voters "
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
