package import AgentConfiguration
import AgentMessages
package import ClusterModel
import ClusterState
import ControlMessages
package import Logging
package import NIO
import Overlay
import Peers
import Synchronization
package import TLS
package import Transport

/// The seeds, proxy and timeouts of links.
package struct RelaySettings: Sendable {
    var seeds: [PeerAddress]
    var proxy: PeerAddress?
    /// The proxy login, as `USER:PASSWORD`.
    var proxyCredentials: String?
    /// The timeout for a TCP connection, and for each response during its setup.
    var dialTimeout = Duration.seconds(2)
    /// Routes avoid a link that has been silent for this long plus its round-trip time.
    var silenceLimit = Duration.milliseconds(450)
    /// A link that has been silent for this long is closed, together with the streams that were opened over it.
    ///
    /// This is also the timeout for a TLS handshake and for opening a stream.
    var timeout = Duration.seconds(5)

    package init(seeds: [PeerAddress], proxy: PeerAddress? = nil, proxyCredentials: String? = nil) {
        self.seeds = seeds
        self.proxy = proxy
        self.proxyCredentials = proxyCredentials
    }
}

/// The part of the replicated state that the relay needs.
struct Roster: Sendable, Equatable {
    /// Where an agent listens.
    struct Listing: Sendable, Equatable {
        var node: NodeID
        var address: PeerAddress
    }

    var overlayNodes: [OverlayNode] = []
    /// The agents whose release supports links.
    ///
    /// This is an array because comparing an unchanged array takes constant time.
    var listings: [Listing] = []
    var sites = SiteTable()
    /// Whether the agent has no contact with a leader, in which case the other fields may be stale or empty.
    var isLeaderless = false
}

/// Owns an agent's links to other agents, the routes over them, and the streams that it opens, forwards or accepts.
///
/// The actor's executor is the NIO event loop of all its channels, so channel handlers and timers can call it
/// synchronously.
package actor Relay {
    nonisolated let eventLoop: any EventLoop
    nonisolated private let executor: any SerialExecutor
    /// The executor of the event loop, so that forwarding needs no thread switch.
    package nonisolated var unownedExecutor: UnownedSerialExecutor { unsafe executor.asUnownedSerialExecutor() }

    /// The maximum numbers of links, of adverts, and of unidentified connections.
    static let limits = (links: 2048, adverts: 2048, unidentified: 256)

    /// The state that other threads read without entering the actor.
    struct Shared {
        var routes: [NodeID: SourceRoute] = [:]
        var owned = OwnedLinks()
        var receive: (@Sendable ([UInt8], NodeID) -> Void)?
        var seedProblems: [String] = []
        var attachments: [NodeID: Attachment] = [:]
        var attachmentsChanged: (@Sendable () -> Void)?
    }

    nonisolated let localNode: OverlayNode
    /// The user who owns this node; nil for a member of the cluster.
    nonisolated let owner: UserID?
    nonisolated let dialler: Dialler
    nonisolated let shared = Mutex(Shared())
    let tls: (server: TLSContext, client: TLSContext)
    let logger: Logger
    let now: @Sendable () -> Timestamp

    /// The arguments of `start`; nil before that and after `close`.
    var running: (server: RPCServer, found: @Sendable (NodeID) -> Void)?
    var roster = Roster()
    /// The address of each node in `roster`.
    private(set) var memberAddresses: [NodeID: PeerAddress] = [:]
    var plan = DialPlan([])
    var map = LinkMap()
    var adverts: [NodeID: (signed: WireSignedAdvert, advert: WireAdvert, at: Duration)] = [:]
    var sequence: UInt64 = 0
    var ownAttachment: [UInt8] = []
    var lastVerification = (digest: UInt64(0), at: Duration.zero)
    var isAdvertDue = false
    var isRouteUpdateScheduled = false
    /// When each unreachable site lost its last route.
    var unreachableSince: [SiteID: Timestamp] = [:]

    var listenAddresses: [PeerAddress] = []
    /// The address at which each site has dialled this node; with port forwarding, this is not a local address.
    var externalAddresses: [SiteID: PeerAddress] = [:]
    /// Addresses at other sites that have accepted a link, the most recent last.
    var fallbackAddresses: [PeerAddress] = []
    var attempts: [Target: Attempt] = [:]
    var unidentifiedChannels: [ObjectIdentifier: any Channel] = [:]
    var links: [ObjectIdentifier: Link] = [:]
    /// The links with a user-owned node at either end; they appear in no advert and no route.
    var uplinks: [ObjectIdentifier: Link] = [:]
    var ticker: RepeatedTask?
    var tickedAt = Duration.zero
    var prunedAt = Duration.zero

    var segments: [[UInt8]: Segment] = [:]
    /// Connections that arrived before the request for their segment, by ticket.
    var earlyConnections: [[UInt8]: any Channel] = [:]
    var pacers: [SiteID: SharedPacer] = [:]
    /// Nodes that did not answer a direct connection.
    var indirectNodes: Set<NodeID> = []
    /// Direct bulk connections, which bypass pacing and are closed when a bandwidth limit is set.
    var unpacedClients: [ObjectIdentifier: (site: SiteID, client: RPCClient)] = [:]

    nonisolated var settings: RelaySettings { dialler.settings }
    nonisolated var routes: [NodeID: SourceRoute] { shared.withLock { $0.routes } }

    /// Makes the relay of the node that the TLS contexts identify; it does nothing before `start`.
    package init(
        _ settings: RelaySettings,
        tls: (server: TLSContext, client: TLSContext),
        eventLoop: any EventLoop,
        logger: Logger,
        now: @escaping @Sendable () -> Timestamp
    ) {
        guard let own = OverlayNode(anyNode: tls.server.identity) else { preconditionFailure("only a node has links") }
        self.localNode = own
        self.eventLoop = eventLoop
        self.tls = tls
        self.logger = logger
        self.now = now
        owner = tls.server.identity.owner
        executor = eventLoop.executor
        dialler = Dialler(settings: settings, eventLoop: eventLoop)
        shared.withLock { $0.owned.isOwned = tls.server.identity.owner != nil }
    }

    /// Starts accepting links.
    ///
    /// Streams that end here go to `server`. `found` is called for each node that becomes reachable.
    package func start(_ server: RPCServer, at addresses: [PeerAddress], found: @escaping @Sendable (NodeID) -> Void) {
        running = (server, found)
        listenAddresses = addresses
    }

    /// Closes all links and streams permanently.
    package func close() async {
        running = nil

        for segment in segments.values { closeSegment(segment, "this agent is stopping") }
        await dialler.close()
        // The dial tasks must not resume on an event loop that has shut down.
        for attempt in attempts.values { await attempt.task?.value }
    }

    /// Applies the current roster and dials missing peers; returns whether this agent has or needs links.
    @discardableResult
    func updateRoster(_ new: Roster) -> Bool {
        if new != roster {
            roster = new
            memberAddresses = Dictionary(new.listings.map { ($0.node, $0.address) }) { first, _ in first }
            map.members = Dictionary(new.overlayNodes.map { ($0.node, $0) }) { first, _ in first }
            updateRoutes()
        }
        for (site, client) in unpacedClients.values where bandwidthLimit(to: site) != nil {
            guard let node = client.peer.node, routes[node] != nil else { continue }
            Task(name: "relay.limit") { await client.close() }
        }
        if eventLoop.uptime - prunedAt >= .seconds(1) {
            prunedAt = eventLoop.uptime
            pruneLinks()
            refreshAdverts()
        }
        verifyAttachments()
        dial()
        return owner != nil || plan.needsLinks || new.isLeaderless || !links.isEmpty
    }

    /// The bandwidth limit to a site, in Mbit/s.
    func bandwidthLimit(to site: SiteID) -> Int? { roster.sites.linkLimit(between: localNode.site, and: site) }

    @discardableResult
    func after(_ time: Duration, _ body: @escaping @Sendable (isolated Relay) -> Void) -> Scheduled<Void> {
        eventLoop.scheduleTask(in: TimeAmount(time)) { self.assumeIsolated(body) }
    }

    func whenClosed(_ channel: any Channel, _ body: @escaping @Sendable (isolated Relay) -> Void) {
        channel.closeFuture.whenComplete { _ in self.assumeIsolated(body) }
    }
}
