import AgentConfiguration
import AgentMessages
package import ClusterModel
import ControlMessages
import FoundationEssentials
import NIO
import Overlay
import Synchronization
import TLS

/// Signed data that another node has included in its link-state advertisement (advert).
///
/// The container network exchanges its WireGuard public keys this way.
package struct Attachment: Sendable, Equatable {
    /// The site in the node's certificate.
    package let site: SiteID
    /// The payload, which the relay does not interpret.
    package let bytes: [UInt8]
    /// The node's possible addresses, the most likely first.
    package let hosts: [IPv4Address]
}

extension Relay {
    /// The attachments of all nodes whose certificates are still valid.
    package nonisolated var attachments: [NodeID: Attachment] { shared.withLock { $0.attachments } }

    /// Registers a callback for changes of ``attachments``.
    package nonisolated func watchAttachments(_ changed: @escaping @Sendable () -> Void) {
        shared.withLock { $0.attachmentsChanged = changed }
    }

    /// Publishes this node's attachment in its next advert.
    ///
    /// It replaces this node's previous attachment. If `bytes` is empty, other nodes keep the previous attachment.
    package nonisolated func attach(_ bytes: [UInt8]) {
        eventLoop.execute {
            self.assumeIsolated { relay in
                relay.ownAttachment = bytes
                relay.scheduleRouteUpdate(advertising: true)
            }
        }
    }

    /// Updates a node's attachment from its advert, or removes it if `signer` is nil.
    func updateAttachment(of node: NodeID, signer: OverlayNode?) {
        var attachment: Attachment?
        if let signer, let advert = adverts[node]?.advert {
            // Keep the old attachment. A restarted agent has not published one yet, but its kernel still uses the old
            // keys.
            guard !advert.attachment.isEmpty else { return }
            let seen = link(to: node).flatMap {
                $0.dialInfo?.isProxied == true ? nil : $0.channel.remoteAddress?.ipAddress
            }
            var hosts: [IPv4Address] = []
            for text in [seen] + advert.addresses.reversed().map({ try? PeerAddress($0).host }) {
                // A dual-stack socket reports an IPv4 peer as ::ffff:A.B.C.D.
                guard let host = text?.split(separator: ":").last.flatMap({ IPv4Address($0) }) else { continue }
                if host.isUnicastHost, !hosts.contains(host) { hosts.append(host) }
            }
            attachment = Attachment(site: signer.site, bytes: Array(advert.attachment), hosts: hosts)
        }
        shared.withLock {
            exchange(&$0.attachments[node], with: attachment) == attachment ? nil : $0.attachmentsChanged
        }?()
    }

    /// Verifies the signers again: at once after a revocation, and periodically because certificates expire.
    func verifyAttachments() {
        let digest = tls.server.revocations.digest
        guard !ownAttachment.isEmpty,
            digest != lastVerification.digest || eventLoop.uptime - lastVerification.at > .seconds(10)
        else {
            return
        }
        // This node's last advert may be signed with a certificate that has just been revoked, so sign a new advert.
        if digest != lastVerification.digest { scheduleRouteUpdate(advertising: true) }
        lastVerification = (digest, eventLoop.uptime)
        for node in attachments.keys {
            updateAttachment(of: node, signer: adverts[node].flatMap { signer(of: $0.signed) })
        }
    }
}
