import AgentConfiguration
import ClusterModel
import ClusterState
import Peers
import Raft
import Replication
import SubsystemCore

/// Tells the voters this agent's address while it has no leader, since the address in the log may be out of date.
///
/// Each recipient replies with the voters' addresses that it knows. So even if all addresses have changed, the agents
/// find each other as long as their seeds (`cluster.join`) have one voter in common.
struct AddressAnnouncer: Sendable {
    let seeds: [PeerAddress]
    let replica: Replica
    let directory: PeerDirectory
    let peers: any PeerLink

    private static let timeout = Duration.seconds(3)
    private static let maximumDelay = Duration.seconds(5)
    /// The maximum number of addresses from replies that are tried in one round.
    private static let hintLimit = 16

    /// Runs until it is cancelled; a node with a view announces nothing, because it calls the leader itself.
    func run() async {
        var delay = Duration.zero
        while (try? await replica.idleBackoff.wait(.seconds(1), wakingOn: .cluster)) != nil {
            let status = await replica.status
            if status.isView || status.hasLeaderContact(at: replica.clock()) {
                delay = .zero
                continue
            }
            await announce()
            try? await Task.sleep(for: delay)
            delay = min(delay + .milliseconds(500), Self.maximumDelay)
        }
    }

    /// Announces this agent's address to the voters and seeds, and then to the addresses in their replies.
    func announce() async {
        let membership = await replica.status.membership
        guard let ownAddress = directory.ownAddress, !membership.isEmpty else { return }
        let voters = membership.voters.filter { $0 != replica.member }.compactMap(directory.node(of:))
        // Contact the seeds only if the address has changed. Each contact costs a TLS handshake, and the leader may be
        // silent because it is overloaded.
        let addressChanged = await replica.state.node(withMember: replica.member.rawValue)?.address != ownAddress.text()
        let seeds = addressChanged ? seeds : []
        let hints = await announce(ownAddress, to: voters, at: seeds)
        let tried = seeds + voters.flatMap(directory.addresses(of:))
        _ = await announce(ownAddress, to: [], at: Array(hints.subtracting(tried).prefix(Self.hintLimit)))
    }

    private func announce(
        _ ownAddress: PeerAddress,
        to nodes: [NodeID],
        at addresses: [PeerAddress]
    ) async -> Set<PeerAddress> {
        await withTaskGroup(of: [PeerAddress]?.self) { group in
            for node in nodes {
                group.addTask { try? await peers.announce(ownAddress, to: node, timeout: Self.timeout) }
            }
            for address in addresses where address != ownAddress {
                group.addTask { try? await peers.announce(ownAddress, at: address, timeout: Self.timeout) }
            }
            return await group.reduce(into: []) { $0.formUnion($1 ?? []) }
        }
    }
}

extension ClusterNode {
    /// Reports that this node has a new address and no leader, which announcements alone may not fix.
    func addressProblem() async -> Problem? {
        guard let current = registrar.advertised?.text(), let record = await replica.state.node(localNode.node),
            record.owner == nil,
            record.address != current, await router.leaderlessTime() != nil
        else { return nil }
        return Problem(
            Reason(.networkProblem, node: localNode.node),
            message:
                "The address of node \(localNode.node) has changed from \(record.address) to \(current), and it hears "
                + "no leader. If the voters' addresses have changed too, put the new ones into cluster.join on every "
                + "node, and restart the agents."
        )
    }
}
