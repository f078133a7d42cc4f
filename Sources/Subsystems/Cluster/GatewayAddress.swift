import AgentConfiguration
import ClusterModel
import ClusterState
import Replication

/// Chooses the address of a gateway with several interfaces, preferring the interface that faces its site's workers.
///
/// Other sites do not depend on this choice, because a gateway advertises its other addresses to them too.
package struct GatewayAddress: Sendable {
    /// How many workers' routes are looked up.
    private static let workerLimit = 16

    private let source: @Sendable (String) -> String?
    private var hosts = Memoized<NodeRecord, [String]>()

    /// `source` returns the local source address that this machine would use to reach a given IP address.
    package init(source: @escaping @Sendable (String) -> String?) { self.source = source }

    /// The address to use instead; nil if the current one faces a worker, or no route to a worker is known.
    mutating func replacement(for current: PeerAddress, at site: SiteID, among records: [NodeRecord]) -> PeerAddress? {
        let workerFacingHosts = hosts.value(of: records) { [source] records in
            let workers = records.filter { $0.site == site && $0.role == .worker && $0.state != .left }
            // The oldest first, so that neither a restart nor a new worker changes the choice.
            return workers.sorted { ($0.joined, $0.node) < ($1.joined, $1.node) }.prefix(Self.workerLimit)
                .compactMap { (try? PeerAddress($0.address).host).flatMap(source) }
        }
        guard let host = workerFacingHosts.first, !workerFacingHosts.contains(current.host) else { return nil }
        return try? PeerAddress(host).with(port: current.port ?? PeerAddress.standardPort)
    }
}
