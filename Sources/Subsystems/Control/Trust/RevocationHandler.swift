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
        if request.identity.contains("/user/"), let formatUpgrade = await replica.state.versionRaise(for: .accessLocks)
        {
            _ = try await replica.commit(formatUpgrade)
        }
        _ = try await replica.commit(.trust(.revoke(revocation)))
        var reply = WireCertificateRevokeReply()
        reply.revocation = wire(revocation)
        reply.warnings = warnings
        if voter == nil { reply.warnings += await replica.state.revocationWarnings }
        // Hold jobs only after the revocation, so that the user cannot submit more. The role "read" is a placeholder,
        // since the identity URI contains no role.
        if case .user(let cluster, let owner, _) = try? PeerIdentity(uri: request.identity, organizationalUnit: "read"),
            cluster == call.peer.cluster, await replica.state.mayUse(.jobControl)
        {
            let (held, runningCount) = try await holdJobs(of: owner, call)
            reply.heldCount = UInt32(held.count)
            reply.held = Array(held.prefix(20))
            reply.runningCount = UInt32(runningCount)
            reply.isLocked = await replica.state.has(.accessLocks)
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

    /// Holds all of a user's jobs that have no container; returns their names, and how many jobs keep running.
    ///
    /// Since state format 11, the revocation itself locks all of the user's jobs.
    func holdJobs(of owner: UserID, _ call: RPCCall) async throws -> (held: [String], runningCount: Int) {
        if case let state = await replica.state, state.has(.accessLocks) {
            return (state.topLevelJobs { $0.submitter == owner && $0.lock != nil }.map(\.specification.name), 0)
        }
        let jobs = await replica.state.jobs(in: .live).filter { $0.submitter == owner }
        let ids = Set(jobs.map(\.id))
        // A command on a parent also applies to its children.
        let waitingJobs = jobs.filter { !$0.state.mayHaveContainer && $0.parent.map(ids.contains) != true }
        let hold = JobControl(.hold, by: call.user, isAdministrator: true, time: now())
        // The hold is refused if all of the jobs have started or ended meanwhile.
        do {
            _ = try await replica.commit(each: JobControlHandler.commands(hold, for: waitingJobs.map(\.id)))
        } catch is Refusal {}
        let state = await replica.state
        let held = waitingJobs.filter { state.job($0.id)?.hold != nil }.map(\.specification.name)
        return (held, jobs.count { state.job($0.id)?.state.mayHaveContainer == true })
    }
}
