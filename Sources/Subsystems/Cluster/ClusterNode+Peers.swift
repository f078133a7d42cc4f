package import AgentConfiguration
package import SubsystemCore
package import ClusterModel
import ClusterState
package import Peers
import Placement
package import Raft
import Replication
import Synchronization
package import TLS
import Transport

// Handlers for requests from other agents.
extension ClusterNode: PeerDelegate {
    package func receive(_ messages: [[UInt8]], from member: RaftMemberID) {
        let decoded = messages.compactMap { bytes -> Raft.Message? in
            guard let message = try? Raft.Message.decode(bytes.span), message.from == member else { return nil }
            return message
        }
        inboxContinuation.yield(decoded)
    }

    package func renewLease(of node: NodeID, _ request: LeaseRequest) async -> LeaseGrant? {
        await leadership.grant(request, to: node)
    }

    package func propose(_ commands: [[UInt8]], of identity: PeerIdentity) async throws -> ProposeReply {
        guard case .node(_, let site, let node, let role) = identity else {
            throw RPCFailure(.forbidden, "only a member of the cluster can propose commands")
        }
        do throws(Refusal) {
            if let position = try await replica.appendForwarded(commands, of: node, site: site, role: role) {
                return .appended(term: position.term, index: position.lastIndex)
            }
        } catch {
            throw RPCFailure(.forbidden, error.message, isSafeToRetry: true)
        }
        let leader = await replica.leader.flatMap(directory.node(of:))
        return .notLeader(leader: leader, address: leader.flatMap { directory.addresses(of: $0).first })
    }

    package func join(_ request: JoinRequest, from identity: PeerIdentity) async throws -> JoinReply {
        guard case .node(_, let site, let node, let role) = identity else {
            throw RPCFailure(.forbidden, "only a node can join a cluster")
        }
        guard await replica.isUpToDate() else { throw RPCFailure(.unavailable, "this agent does not lead; try again") }
        // Refuse a member ID that is still in the Raft group, because the ID of a voter that has just left still has a
        // vote.
        if await replica.status.membership.contains(request.member),
            await replica.state.node(node)?.member != request.member.rawValue
        {
            throw RPCFailure(
                .conflict,
                "member \(request.member) is another node; remove the state folder of node \(node) and join again"
            )
        }
        // Start a new node's loss timer now instead of at the start of the term, because its first lease request may be
        // late over a slow link.
        if await replica.state.node(node)?.state.isLive != true { _ = await leadership.renew(node) }
        // The joining node needs this node's record, which may be missing if a full disk blocked its registration.
        if await replica.state.node(localNode.node) == nil { await registrar.register() }
        guard await replica.state.node(localNode.node) != nil else {
            throw RPCFailure(.unavailable, "this agent has not registered yet; try again")
        }
        try await commit(
            .node(
                .registerNode(
                    NodeRegistration(
                        node: node,
                        member: request.member.rawValue,
                        site: site,
                        role: role,
                        address: request.address.text(),
                        vcpus: request.capacity,
                        memory: request.memory,
                        deviceCount: request.deviceCount,
                        takesJobs: role == .worker,
                        labels: request.labels.map { Label(key: $0.key, value: $0.value) },
                        version: request.version,
                        speaks: request.supportedFormat,
                        isReady: false,
                        time: now()
                    )
                )
            )
        )
        // Register this node again: a gateway may switch to an address that faces the joining node, and the reply must
        // carry that address.
        await registrar.register()
        directory.learn(node, member: request.member, address: request.address, from: .joined)
        cache.withLock { $0.isAdmittingSecondMember = true }
        defer { cache.withLock { $0.isAdmittingSecondMember = false } }
        fence.update(isSingleNode: false, applied: await replica.status.applied)
        try await addLearnerIfPlanned(node)
        await updateDirectory()
        let status = await replica.status
        let state = await replica.state
        let records = status.membership.members.compactMap { state.node(withMember: $0.rawValue) }
        return JoinReply(
            members: records.compactMap { record in
                guard let address = try? PeerAddress(record.address) else { return nil }
                let member = RaftMemberID(rawValue: record.member)
                return PeerMember(
                    node: record.node,
                    member: member,
                    address: address,
                    isVoter: status.membership.isVoter(member)
                )
            },
            leader: localNode.node,
            keyring: [],
            index: status.lastIndex,
            lineage: state.lineage
        )
    }

    private func commit(_ command: Command) async throws {
        if let refusal = try await replica.propose(command).refusal { throw RPCFailure(refusal) }
    }

    /// Adds a node as a Raft learner if another full replica is wanted, batched with other nodes that are joining.
    ///
    /// Retries while another membership change is in progress.
    private func addLearnerIfPlanned(_ node: NodeID) async throws {
        let state = await replica.state
        let group = await replica.status.membership.members
        guard let record = state.node(node) else { return }
        let member = RaftMemberID(rawValue: record.member)
        let isWanted = cache.withLock { cache in
            let size = cache.joiningMembers.union(group).subtracting([member]).count
            guard replicaPlan.joinsWithLog(record, groupSize: size) else { return false }
            cache.joiningMembers.insert(member)
            return true
        }
        guard isWanted else { return }
        defer { cache.withLock { _ = $0.joiningMembers.remove(member) } }
        let deadline = replica.clock() + .seconds(10)
        while true {
            let status = await replica.status
            if status.membership.contains(member) { return }
            do throws(MembershipError) {
                let others = cache.withLock {
                    $0.joiningMembers.filter { $0 != member && !status.membership.contains($0) }
                }
                let steps = ([member] + others.sorted()).map { MembershipChange.Step.learner($0) }
                _ = try await replica.changeMembership(MembershipChange(steps))
                return
            } catch {
                guard case .changeInProgress = error, replica.clock() < deadline else {
                    throw RPCFailure(.unavailable, "the node cannot become a member now: \(error)")
                }
                try await Task.sleep(for: .milliseconds(20))
            }
        }
    }

    package func recordLeaderClaim(by node: NodeID, at address: PeerAddress) {
        locator.recordClaim(by: node, at: address)
    }

    package func hasLeft(_ node: NodeID, member: RaftMemberID) -> Bool {
        cache.withLock { $0.removedMembers[node] == member }
    }

    package func runtimeStatus() -> PeerRuntimeStatus {
        cache.withLock(\.cachedStatus)
            ?? PeerRuntimeStatus(
                member: nil,
                term: 0,
                isLeader: false,
                leader: nil,
                appliedIndex: 0,
                version: productVersion,
                time: now()
            )
    }
}
