package import ClusterModel

/// The scope of an intermediate CA: the nodes of one site or of all sites, and never users.
///
/// The scope is the URI name of its certificate, `spiffe://CLUSTER/delegate` or `spiffe://CLUSTER/site/SITE/delegate`,
/// and every handshake enforces it.
package struct IntermediateScope: Sendable, Hashable {
    /// The site whose nodes the CA may sign for; nil for all sites.
    package let site: SiteID?

    package init(site: SiteID?) { self.site = site }

    /// Reads a URI name; nil when it is not that of an intermediate CA.
    init?(uri: String) {
        guard let parts = URLParts(uri, scheme: "spiffe")?.segments else { return nil }
        guard parts.last == "delegate", isDNSLabel(parts[0]) else { return nil }
        if parts.count == 2 {
            site = nil
        } else if parts.count == 4, parts[1] == "site", isDNSLabel(parts[2]) {
            site = SiteID(rawValue: parts[2])
        } else {
            return nil
        }
    }

    func uri(in cluster: ClusterID) -> String {
        site.map { "spiffe://\(cluster)/site/\($0)/delegate" } ?? "spiffe://\(cluster)/delegate"
    }

    /// Whether the intermediate CA may issue for an identity.
    package func allows(_ identity: PeerIdentity) -> Bool {
        guard let site = identity.siteAndNode?.site else { return false }
        return self.site == nil || self.site == site
    }
}
