package import ClusterModel
import StateCore

/// A site's settings for placement and data residency.
///
/// In a ``SiteChange``, nil leaves a value unchanged. In a ``SiteRecord``, nil means the default.
package struct SitePolicy: Sendable, Codable, Equatable {
    /// The site's placement preference, from -100 to 100.
    ///
    /// Sites with higher values are preferred.
    package var preference: Int?
    /// The price of a vCPU hour, in the same currency at all sites.
    package var price: Double?
    /// The networks whose servers count as inside the site, and may store the output of jobs that are restricted to it.
    package var storageNetworks: [IPv4Prefix]?

    package init(preference: Int? = nil, price: Double? = nil, storageNetworks: [IPv4Prefix]? = nil) {
        self.preference = preference
        self.price = price
        self.storageNetworks = storageNetworks
    }

    /// Whether a preference or price is set, so that placement must rank the sites.
    package var ranksSites: Bool { preference != nil || price != nil }

    func check() throws(Refusal) {
        guard (-100...100).contains(preference ?? 0) else {
            throw Refusal(.invalid, "A site's preference is a whole number from -100 to 100.")
        }
        guard (0.0...1e6).contains(price ?? 0) else {
            throw Refusal(.invalid, "A site's price is a number from 0 to 1000000.")
        }
        let networks = storageNetworks ?? []
        guard networks.count <= 64, networks.allSatisfy({ (1...32).contains($0.length) }) else {
            throw Refusal(.invalid, "A site has at most 64 storage networks, each with a prefix of 1 to 32 bits.")
        }
    }

    /// The policy after a change; nil if it has only defaults.
    func applying(_ change: SitePolicy) -> SitePolicy? {
        var new = self
        if let value = change.preference { new.preference = value == 0 ? nil : value }
        if let value = change.price { new.price = value == 0 ? nil : value }
        if let value = change.storageNetworks { new.storageNetworks = value.isEmpty ? nil : value.map(\.network) }
        return new == SitePolicy() ? nil : new
    }

    /// The values that are not nil, for messages.
    var summary: String {
        var parts: [String] = []
        if let preference { parts.append("preference \(preference)") }
        if let price { parts.append("price \(price)") }
        if let networks = storageNetworks?.map(\.network.description) {
            parts.append("storage networks " + (networks.isEmpty ? "none" : networks.joined(separator: ",")))
        }
        return parts.joined(separator: ", ")
    }
}
