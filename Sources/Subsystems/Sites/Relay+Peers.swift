package import AgentConfiguration
import AgentMessages
package import ClusterModel
import ControlMessages
import FoundationEssentials
import NIO
import Overlay
package import Peers
import SwiftProtobuf
import Synchronization
package import TLS
package import Transport

extension Relay: PeerRoutes {
    /// The most routes that one connection attempt tries.
    private static let routeLimit = 3

    // Connects to a node, directly or through gateways. It is nonisolated because a cancelled attempt may outlast the
    // event loop.
    package nonisolated func connect(
        to node: NodeID,
        isBulk: Bool,
        attempt: @Sendable (ConnectionRoute) async throws -> RPCClient
    ) async throws -> RPCClient {
        if ownedLinks.neighbours.contains(node) {
            return try await attempt(.over(stream(toNeighbour: node), place: "node \(node)"))
        }
        guard let route = routes[node], let site = route.overlayNodes.last?.site, site != localNode.site else {
            return await trackDirect(try await attempt(.direct(within: nil)), isBulk: isBulk)
        }
        // Try a direct connection only for multi-hop routes. A one-hop route is just as short as a direct connection,
        // and its link's heartbeats detect failures sooner.
        if route.overlayNodes.count > 2, settings.proxy == nil,
            await mayConnectDirectly(to: node, at: site, isBulk: isBulk)
        {
            if let client = try? await attempt(.direct(within: route.roundTrip * 1.5 + .milliseconds(50))) {
                return await trackDirect(client, isBulk: isBulk)
            }
            try Task.checkCancellation()
            await recordReachability(node, isIndirect: true)
        }
        var avoided: Set<NodeID> = []
        var failure: any Error = RPCFailure(.unavailable, "no link leads to site \(site)")
        for _ in 0..<Self.routeLimit where !Task.isCancelled {
            guard let route = await (avoided.isEmpty ? routes : map.routes(from: localNode, avoiding: avoided))[node]
            else {
                break
            }
            do {
                let channel = try await stream(along: route, isBulk: isBulk)
                return try await attempt(.over(channel, place: "node \(node) of site \(site)"))
            } catch let refusal as RPCFailure where refusal.code == .forbidden && route.overlayNodes.count == 2 {
                throw refusal
            } catch { failure = error }
            // Avoid this route's nodes in the next attempt, because a gateway may send heartbeats and yet relay
            // nothing.
            avoided.formUnion(route.nodes.dropFirst())
        }
        try Task.checkCancellation()
        await recordReachability(node, isIndirect: false)
        throw failure
    }

    private func mayConnectDirectly(to node: NodeID, at site: SiteID, isBulk: Bool) -> Bool {
        guard !indirectNodes.contains(node), !isBulk || bandwidthLimit(to: site) == nil else { return false }
        guard let address = memberAddresses[node] else { return true }
        return !roster.overlayNodes.contains { $0.site == localNode.site && memberAddresses[$0.node] == address }
    }

    private func recordReachability(_ node: NodeID, isIndirect: Bool) {
        if isIndirect { indirectNodes.insert(node) } else { indirectNodes.remove(node) }
    }

    /// Records a direct connection to another site, so that it can be closed if a bandwidth limit is set later.
    private func trackDirect(_ client: RPCClient, isBulk: Bool) -> RPCClient {
        guard let peer = OverlayNode(client.peer), peer.site != localNode.site else { return client }
        indirectNodes.remove(peer.node)
        guard isBulk, !Task.isCancelled else { return client }
        let id = ObjectIdentifier(client)
        unpacedClients[id] = (peer.site, client)
        client.whenClosed { self.eventLoop.execute { self.assumeIsolated { $0.unpacedClients[id] = nil } } }
        return client
    }

    package nonisolated func connect(
        at address: PeerAddress,
        attempt: @Sendable (ConnectionRoute) async throws -> RPCClient
    ) async throws -> RPCClient {
        guard settings.proxy != nil else { return try await attempt(.direct(within: nil)) }
        do {
            return try await attempt(.over(dialler.connect(to: address, throughProxy: true), place: address.text()))
        } catch let failure as DialFailure {
            // The address may belong to this site, which the proxy does not serve.
            if let client = try? await attempt(.direct(within: nil)) { return client }
            throw RPCFailure(.unavailable, failure.description, isSafeToRetry: true)
        }
    }

    package nonisolated func send(_ datagram: [UInt8], to node: NodeID) -> Bool {
        guard let route = routes[node]?.nodes, route.count > 1 else { return false }
        let message = WireLinkDatagram.with {
            $0.way = route.map(\.rawValue)
            $0.sealed = Data(datagram)
        }
        eventLoop.execute { self.assumeIsolated { $0.link(to: route[1])?.send(.datagram(message)) } }
        return true
    }

    package nonisolated func receiveDatagrams(_ receive: @escaping @Sendable ([UInt8], NodeID) -> Void) {
        shared.withLock { $0.receive = receive }
    }

    package func certificates() -> Set<CertificateSummary> { Set(allLinks.map(\.certificate)) }

    package func disconnect(_ certificates: Set<CertificateSummary>) {
        lastVerification.at = .zero
        for link in allLinks where certificates.contains(link.certificate) { link.close() }
    }
}
