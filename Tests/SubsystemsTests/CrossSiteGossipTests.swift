import AgentConfiguration
import JobModel
import NIO
import Peers
import SWIM
import Synchronization
import TLS
import Testing
import Transport

@testable import Gossip

struct CrossSiteGossipTests {
    /// Both the port and the links; all but `far` have a way.
    private final class Recorder: PeerRoutes, GossipLink {
        typealias Attempt = @Sendable (ConnectionRoute) async throws -> RPCClient
        let sent = Mutex<[String]>([])
        let ownedLinks = OwnedLinks()

        func send(_ bytes: [UInt8], to destination: MemberEndpoint) {
            sent.withLock { $0.append("udp \(destination.port)") }
        }

        func send(_ datagram: [UInt8], to node: NodeID) -> Bool {
            guard node.rawValue != "far" else { return false }
            sent.withLock { $0.append(node.rawValue) }
            return true
        }

        func connect(to node: NodeID, isBulk: Bool, attempt: Attempt) throws -> RPCClient { throw CancellationError() }
        func connect(at address: PeerAddress, attempt: Attempt) throws -> RPCClient { throw CancellationError() }
        func receiveDatagrams(_ receive: @escaping @Sendable ([UInt8], NodeID) -> Void) {}
        func certificates() -> Set<CertificateSummary> { [] }
        func disconnect(_ certificates: Set<CertificateSummary>) {}
        func start(_ receive: @escaping @Sendable ([UInt8], MemberEndpoint) -> Void) {}
        func close() {}
    }

    @Test func `Gateways with the same address are told apart, and UDP is left for those without a way`() throws {
        let nodes: [(String, UInt16)] = [("a1", 1), ("a2", 2), ("b1", 1), ("c1", 1), ("far", 3)]
        let entries = nodes.map { name, port in
            CrossSiteGossip.Entry(
                node: NodeID(rawValue: name),
                site: SiteID(rawValue: String(name.prefix(1))),
                endpoint: MemberEndpoint(ipv4: 1, port: port)
            )
        }
        let recorder = Recorder()
        let gossip = CrossSiteGossip(localNode: entries[0].node, site: entries[0].site, routes: recorder)
        gossip.updateMembers(entries)
        #expect(gossip.endpoint(of: entries[0].node) == entries[0].endpoint)
        let link = gossip.link(fallback: recorder, eventLoop: MultiThreadedEventLoopGroup.singleton.next())
        for entry in entries.dropFirst() { link.send([], to: try #require(gossip.endpoint(of: entry.node))) }
        #expect(recorder.sent.withLock { $0 } == ["udp 2", "b1", "c1", "udp 3"])
    }
}
