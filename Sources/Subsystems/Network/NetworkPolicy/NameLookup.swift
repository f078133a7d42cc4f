import AgentMessages
import ClusterModel
import ClusterState
import ControlMessages
import FoundationEssentials
import Methods
package import Peers
import Replication
import Storage
import SwiftProtobuf

/// Asks a full replica for the DNS names that this node's view lacks, and caches the answers.
package actor NameLookup {
    /// How long an answer is reused while full replicas can be reached.
    private static let lifetime = Duration.milliseconds(500)
    /// How long a failed lookup is not repeated.
    private static let retryDelay = Duration.seconds(2)
    private static let cacheLimit = 1024

    private let fetch: @Sendable (String) async throws -> NetworkNameList
    private var cache: [String: (names: NetworkNameList?, hasFailed: Bool, until: ContinuousClock.Instant)] = [:]
    private var openLookups: [String: Task<Void, Never>] = [:]

    init(fetch: @escaping @Sendable (String) async throws -> NetworkNameList) { self.fetch = fetch }

    package init(directory: PeerDirectory, peers: any PeerLink) {
        fetch = { label in
            let request = WireNameLookupRequest.with { $0.label = label }
            let reply = try await directory.askFullReplicas(.nameLookup, request, over: peers)
            return try StateCoding.decode(NetworkNameList.self, from: Array(reply.names))
        }
    }

    /// The names that begin with a label; while no full replica answers, the last known ones, or else nil.
    func names(labelled label: String) async -> NetworkNameList? {
        if let known = cache[label], .now < known.until { return known.names }
        guard openLookups.count < Self.cacheLimit else { return cache[label]?.names }
        let lookup = openLookups[label] ?? Task(name: "names.lookup") { await self.refresh(label) }
        openLookups[label] = lookup
        // On a node that is cut off, only the first query waits for the timeouts.
        if cache[label]?.hasFailed != true { await lookup.value }
        return cache[label]?.names
    }

    private func refresh(_ label: String) async {
        let names = try? await fetch(label)
        openLookups[label] = nil
        if cache[label] == nil, cache.count >= Self.cacheLimit,
            let oldest = cache.min(by: { $0.value.until < $1.value.until })
        {
            cache[oldest.key] = nil
        }
        let until = ContinuousClock.now + (names == nil ? Self.retryDelay : Self.lifetime)
        cache[label] = (names ?? cache[label]?.names, names == nil, until)
    }

    /// The route with which a full replica answers.
    static func route(_ replica: Replica) -> Route {
        Route(.nameLookup) { request, _ in
            let names = try await replica.stateForLookup().networkNames(labelled: request.label)
            return try WireNameLookupReply.with { $0.names = Data(try StateCoding.encode(names)) }
        }
    }
}

extension Method<WireNameLookupRequest, WireNameLookupReply> {
    /// Returns the nodes and jobs whose DNS names begin with a label.
    static let nameLookup = Self(
        .nameLookup,
        routing: .local,
        permission: .node,
        lane: .cluster,
        lineage: .field(\.lineage),
        timeout: { _ in .seconds(1) }
    )
}
