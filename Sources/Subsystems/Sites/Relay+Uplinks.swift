import ClusterModel
import Overlay
package import Peers
import Synchronization
import TLS

// The links of owned nodes. Each dials one agent, and its streams end there; `Peers` tunnels through them to the rest.

extension Relay {
    /// This node's uplink, and the owned nodes that have a link to it.
    package nonisolated var ownedLinks: OwnedLinks { shared.withLock { $0.owned } }

    var everyLink: [Link] { Array(links.values) + uplinks.values }

    /// The one that this agent has dialled, if its node is owned.
    var dialledUplink: Link? { uplinks.values.first { $0.approach != nil } }

    nonisolated func isUplink(_ link: Link) -> Bool { owner != nil || link.certificate.identity.owner != nil }

    /// Tells other threads which of them stand.
    func publishUplinks() {
        var owned = OwnedLinks(isOwned: owner != nil)
        owned.neighbours = Set(uplinks.values.filter(\.isLive).map(\.peer.node))
        owned.uplink = dialledUplink.flatMap { $0.isLive ? $0.peer.node : nil }
        let before = shared.withLock { exchange(&$0.owned, with: owned) }
        for node in owned.neighbours.subtracting(before.neighbours) { host?.found(node) }
    }
}
