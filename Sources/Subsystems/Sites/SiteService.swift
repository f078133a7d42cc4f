import AgentConfiguration
package import SubsystemCore
import ClusterModel
package import ClusterState
import ControlMessages
import LinuxSystem
import Logging
import Methods
import Overlay
package import Peers
import Raft
package import Replication

/// Keeps an agent's relay in step with the replicated state, and answers requests about sites.
package struct SiteService: Sendable {
    let localNode: OverlayNode
    /// The agent's relay, or nil on an in-memory network, where all nodes reach each other directly.
    let relay: Relay?
    let replica: Replica
    let peers: any PeerLink
    let directory: PeerDirectory
    let fencing: FencingConfiguration

    /// How long the relay keeps a list of members, for each member, because a new list makes it visit all of them.
    private static let listingPausePerMember = Duration.microseconds(300)

    package init(
        _ node: LocalNodeInfo,
        relay: Relay?,
        replica: Replica,
        peers: any PeerLink,
        directory: PeerDirectory,
        fencing: FencingConfiguration
    ) {
        localNode = OverlayNode(node.node, site: node.site, isGateway: node.role == .gateway)
        self.relay = relay
        self.replica = replica
        self.peers = peers
        self.directory = directory
        self.fencing = fencing
    }

    /// Passes the cluster's members and sites to the relay until the task is cancelled.
    ///
    /// This must start before the node joins the cluster and must outlast all services, because both need the relay's
    /// links. The file at `path` stores addresses that have worked, in case the seeds are gone at the next start.
    package func syncRelay(savingAddressesTo path: String) async {
        guard let relay else { return }
        var saved = ((try? FileSystem.readText(path)) ?? "").split(separator: "\n").compactMap {
            try? PeerAddress(String($0))
        }
        await relay.addFallbackAddresses(saved)
        var roster = Roster()
        var contactCache = ContactCache()
        var listed: (contacts: [NodeContact], records: [NodeRecord]) = ([], [])
        var nextListing = ContinuousClock.now
        while !Task.isCancelled {
            let status = await replica.status
            let state = await replica.state
            if nextListing <= .now, case let members = contactCache.contacts(in: state),
                (members, state.nodes) != listed
            {
                nextListing = .now + Self.listingPausePerMember * members.count
                listed = (members, state.nodes)
                roster.overlayNodes = members.map(OverlayNode.init)
                roster.listings = members.compactMap {
                    record in
                    try? Roster.Listing(node: record.node, address: PeerAddress(record.address))
                }
            }
            roster.sites = state.sites
            roster.isLeaderless = !status.hasLeaderContact(at: replica.clock() - directory.seedDelay)
            let isBusy = await relay.updateRoster(roster)
            if isBusy {
                // Connect to the other voters in advance, so that an election does not wait for streams to open.
                if status.membership.isVoter(status.member), await relay.plan.needsLinks {
                    for voter in status.membership.voters { peers.prepare(voter) }
                }
                saved = await save(relay, to: path, unless: saved)
            }
            try? await replica.idleBackoff.wait(
                isBusy ? .milliseconds(250) : .seconds(1),
                wakingOn: isBusy ? nil : .cluster
            )
        }
    }

    private func save(_ relay: Relay, to path: String, unless saved: [PeerAddress]) async -> [PeerAddress] {
        let addresses = await relay.fallbackAddresses
        guard addresses != saved else { return saved }
        do { try FileSystem.writeAtomically(addresses.map { $0.description + "\n" }.joined(), to: path) } catch {
            relay.logger.warning("link.addresses.failed", metadata: ["error": "\(error)"])
        }
        return addresses
    }
}

extension Subsystem {
    /// Lists sites and the routes between them, and reports why a site is unreachable.
    package static func sites(_ service: SiteService) -> Subsystem {
        let routes = [
            Route(.siteList) { _, _ in await service.list() },
            Route(.siteShow) { request, _ in try await service.show(request.site) },
            Route(.siteTrace) { request, _ in try await service.trace(request) },
            Route.nodeLookup(in: service.replica),
        ]
        return Subsystem("sites", routes: routes) {
            await service.problems().map { Problem(Reason(.siteProblem), message: $0) }
        }
    }
}

extension OverlayNode {
    init(_ contact: NodeContact) { self.init(contact.node, site: contact.site, isGateway: contact.isGateway) }
}
