import ClusterModel
import Overlay
package import Peers
import Synchronization
import TLS

// An uplink is the link from a user-owned node to the one agent that it dials. Streams over an uplink end at that agent
// and are not relayed. To reach other nodes, the `Peers` module tunnels through those streams.

extension Relay {
    /// This node's uplink, and the user-owned nodes that are linked to this node.
    package nonisolated var ownedLinks: OwnedLinks { shared.withLock { $0.owned } }

    var allLinks: [Link] { Array(links.values) + uplinks.values }

    /// The uplink that this agent has dialled, if its node is user-owned.
    var dialledUplink: Link? { uplinks.values.first { $0.dialInfo != nil } }

    nonisolated func isUplink(_ link: Link) -> Bool { owner != nil || link.certificate.identity.owner != nil }

    /// Publishes the live uplinks to other threads, and reports new neighbours.
    func publishUplinks() {
        var owned = OwnedLinks(isOwned: owner != nil)
        owned.neighbours = Set(uplinks.values.filter(\.isLive).map(\.peer.node))
        owned.uplink = dialledUplink.flatMap { $0.isLive ? $0.peer.node : nil }
        let before = shared.withLock { exchange(&$0.owned, with: owned) }
        for node in owned.neighbours.subtracting(before.neighbours) { running?.found(node) }
    }
}
