import ClusterModel
import NIO
import Peers
import SWIM
import Synchronization

/// Sends the datagrams of the cross-site gossip pool over the links between sites, or by UDP if there is no route.
///
/// That pool (a SWIM group) is also called the common pool.
final class CrossSiteGossip: Sendable {
    /// A member of the cluster, and its own address.
    struct Entry: Sendable {
        let node: NodeID
        let site: SiteID
        let endpoint: MemberEndpoint?
    }

    private struct Table {
        var nodes: [MemberEndpoint: Entry] = [:]
        var endpoints: [NodeID: MemberEndpoint] = [:]
        /// The addresses of this site.
        var local: Set<MemberEndpoint> = []
    }

    private let localNode: NodeID
    private let site: SiteID
    private let routes: any PeerRoutes
    private let table = Mutex(Table())

    init(localNode: NodeID, site: SiteID, routes: any PeerRoutes) {
        self.localNode = localNode
        self.site = site
        self.routes = routes
    }

    /// A placeholder address for a node that has the same private address as an older node at another site.
    ///
    /// It lies in the IPv6 discard prefix 100::/64, so it cannot collide with a real address.
    static func alias(_ node: NodeID) -> MemberEndpoint {
        MemberEndpoint(ipv6High: 0x0100 << 48, low: MemberKey(node).rawValue, port: 1)
    }

    /// Rebuilds the address table from the members, which must be in the order in which they joined.
    func updateMembers(_ entries: [Entry]) {
        var newTable = Table(local: Set(entries.filter { $0.site == site }.compactMap(\.endpoint)))
        for entry in entries {
            let alias = Self.alias(entry.node)
            let uniqueEndpoint = entry.endpoint.flatMap {
                (newTable.nodes[$0]?.site ?? entry.site) == entry.site ? $0 : nil
            }
            newTable.endpoints[entry.node] = uniqueEndpoint ?? alias
            for endpoint in [alias, uniqueEndpoint ?? alias] { newTable.nodes[endpoint] = entry }
        }
        table.withLock { $0 = newTable }
    }

    /// A node's endpoint in the common pool.
    func endpoint(of node: NodeID) -> MemberEndpoint? { table.withLock { $0.endpoints[node] } }

    /// The node with this endpoint in the common pool.
    func node(at endpoint: MemberEndpoint) -> NodeID? { table.withLock { $0.nodes[endpoint]?.node } }

    /// Creates the transport of the common pool, which delivers received datagrams on `eventLoop`.
    func link(fallback port: any GossipLink, eventLoop: any EventLoop) -> any GossipLink {
        Link(gossip: self, port: port, eventLoop: eventLoop)
    }

    private struct Link: GossipLink {
        let gossip: CrossSiteGossip
        let port: any GossipLink
        let eventLoop: any EventLoop

        func start(_ receive: @escaping @Sendable ([UInt8], MemberEndpoint) -> Void) {
            port.start(receive)
            gossip.routes.receiveDatagrams { bytes, node in
                if let source = gossip.endpoint(of: node) { eventLoop.execute { receive(bytes, source) } }
            }
        }

        func send(_ bytes: [UInt8], to destination: MemberEndpoint) {
            guard let entry = gossip.table.withLock({ $0.nodes[destination] }) else {
                return port.send(bytes, to: destination)
            }
            // With an alias, UDP would deliver the datagram or its reply to the other node that has this address.
            let usesAlias =
                destination == alias(entry.node) || gossip.endpoint(of: gossip.localNode) == alias(gossip.localNode)
            if usesAlias || entry.site != gossip.site, gossip.routes.send(bytes, to: entry.node) { return }
            guard let endpoint = entry.endpoint,
                entry.site == gossip.site || !gossip.table.withLock({ $0.local.contains(endpoint) })
            else { return }
            port.send(bytes, to: endpoint)
        }

        func close() async {
            gossip.routes.receiveDatagrams { _, _ in }
            await port.close()
        }
    }
}
