import AgentConfiguration
package import ClusterModel
import ControlMessages
import FoundationEssentials
import NIO
import Overlay
import Synchronization
import TLS

/// What another node has signed with its advert for the network of containers.
package struct Attachment: Sendable, Equatable {
    /// As its certificate says.
    package let site: SiteID
    /// Not looked into here.
    package let bytes: [UInt8]
    /// Where that node may be, the likeliest first.
    package let hosts: [IPv4Address]
}

extension Relay {
    /// Those of all whose certificates still hold.
    package nonisolated var attachments: [NodeID: Attachment] { shared.withLock { $0.attachments } }

    /// Has `changed` called whenever they change.
    package nonisolated func watchAttachments(_ changed: @escaping @Sendable () -> Void) {
        shared.withLock { $0.attachmentsChanged = changed }
    }

    /// Tells all nodes these bytes, in the place of the last; after none they keep those.
    package nonisolated func attach(_ bytes: [UInt8]) {
        eventLoop.execute {
            self.assumeIsolated { relay in
                relay.attached = bytes
                relay.settleSoon(advertising: true)
            }
        }
    }

    /// Nil for `signer` takes the node's attachment away.
    func noteAttachment(of node: NodeID, signer: Station?) {
        var attachment: Attachment?
        if let signer, let advert = adverts[node]?.advert {
            // An agent that has started anew has none yet, while its kernel still carries under the last.
            guard !advert.attachment.isEmpty else { return }
            let seen = link(to: node).flatMap {
                $0.approach?.isProxied == true ? nil : $0.channel.remoteAddress?.ipAddress
            }
            var hosts: [IPv4Address] = []
            for text in [seen] + advert.addresses.reversed().map({ try? PeerAddress($0).host }) {
                // A port that takes both families shows ::ffff:A.B.C.D.
                guard let host = text?.split(separator: ":").last.flatMap({ IPv4Address($0) }) else { continue }
                if host.isForInterfaces, !hosts.contains(host) { hosts.append(host) }
            }
            attachment = Attachment(site: signer.site, bytes: Array(advert.attachment), hosts: hosts)
        }
        shared.withLock {
            exchange(&$0.attachments[node], with: attachment) == attachment ? nil : $0.attachmentsChanged
        }?()
    }

    /// Checks the signers again: at once after a revocation, and now and then since certificates expire.
    func reviewAttachments() {
        let digest = tls.server.revocations.digest
        guard !attached.isEmpty, digest != reviewed.digest || eventLoop.uptime - reviewed.at > .seconds(10) else {
            return
        }
        // What was revoked may be the certificate that this node had until lately.
        if digest != reviewed.digest { settleSoon(advertising: true) }
        reviewed = (digest, eventLoop.uptime)
        for node in attachments.keys {
            noteAttachment(of: node, signer: adverts[node].flatMap { signer(of: $0.signed) })
        }
    }
}
