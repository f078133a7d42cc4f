import Reports
import ControlMessages

extension Presentation {
    /// The overlay network's address ranges, sites, nodes and problems.
    func network(_ reply: WireNetworkReply) -> [String] {
        guard reply.enabled else { return ["the network is off; `godwit network enable` switches it on"] }
        var sites = Table(
            columns: ["SITE", "SUBNET", "LANS", "GATEWAY ADDRESSES"].map { .init(title: $0, isOptional: true) }
        )
        sites.rows = reply.sites.map { site in
            [.init(site.site, .strong), .init(site.subnet)]
                + [site.lans, site.gatewayAddresses].map { Table.Cell($0.joined(separator: ", ")) }
        }
        var nodes = Table(columns: ["NODE", "SITE", "ADDRESS", "IPV6", "STATE"].map { .init(title: $0) })
        nodes.rows = reply.nodes.map { node in
            let state = (node.ready ? "ready" : "not ready") + (node.gateway ? ", gateway" : "")
            return [
                .init(node.node, .strong), .init(node.site), .init(node.address), .init(node.address6),
                .init(state, node.ready ? .good : .bad),
            ]
        }
        let head = oneLine("\(reply.range) and \(reply.range6), gateway \(reply.gateway), MTU \(reply.mtu)")
        let blocks = [[head], sites.lines(self), nodes.lines(self), reply.problems.map { oneLine($0) }]
        return Array(blocks.filter { !$0.isEmpty }.joined(separator: [""]))
    }
}
