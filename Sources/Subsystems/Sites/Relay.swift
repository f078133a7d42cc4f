package import AgentConfiguration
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

/// What the configuration means to links.
package struct RelaySettings: Sendable {
    var seeds: [PeerAddress]
    var proxy: PeerAddress?
    /// `USER:PASSWORD`.
    var proxyCredentials: String?
    /// Time for a TCP connection, and again for each answer that begins it.
    var dialTimeout = Duration.seconds(2)
    /// A link that says nothing for so long, and its round trip, is silent: ways avoid it.
    var silenceLimit = Duration.milliseconds(450)
    /// After so long it is closed with its legs; also the time for a handshake or for opening a stream.
    var timeout = Duration.seconds(5)

    package init(seeds: [PeerAddress], proxy: PeerAddress? = nil, proxyCredentials: String? = nil) {
        self.seeds = seeds
        self.proxy = proxy
        self.proxyCredentials = proxyCredentials
    }
}

/// What the replicated state means to links.
struct Roster: Sendable, Equatable {
    /// Where an agent listens.
    struct Listing: Sendable, Equatable {
        var node: NodeID
        var address: PeerAddress
    }

    var stations: [Station] = []
    /// Of the agents that know links; an array, since a dictionary is not found unchanged at once.
    var listings: [Listing] = []
    var sites = SiteTable()
    /// Whether the agent hears no leader, so that all this may be old or empty.
    var isSeeking = false
}

/// An agent's links, the ways over them, and the streams that begin, pass or end here.
///
/// It runs on the event loop of all its channels, so that handlers and timers enter it without a task.
package actor Relay {
    nonisolated let eventLoop: any EventLoop
    nonisolated private let executor: any SerialExecutor
    /// Its event loop, so that no byte waits for a task.
    package nonisolated var unownedExecutor: UnownedSerialExecutor { unsafe executor.asUnownedSerialExecutor() }

    /// The most links, the most adverts, and the most connections of which nothing is known yet.
    static let limits = (links: 2048, adverts: 2048, strangers: 256)

    /// What other threads read.
    struct Shared {
        var ways: [NodeID: Way] = [:]
        var owned = OwnedLinks()
        var receive: (@Sendable ([UInt8], NodeID) -> Void)?
        var seedProblems: [String] = []
        var attachments: [NodeID: Attachment] = [:]
        var attachmentsChanged: (@Sendable () -> Void)?
    }

    nonisolated let own: Station
    /// Nil unless this agent's node is owned.
    nonisolated let owner: UserID?
    nonisolated let dialler: Dialler
    nonisolated let shared = Mutex(Shared())
    let tls: (server: TLSContext, client: TLSContext)
    let logger: Logger
    let now: @Sendable () -> Timestamp

    /// Nil before the start and after the end.
    var host: (server: RPCServer, found: @Sendable (NodeID) -> Void)?
    var roster = Roster()
    /// The roster's listings.
    private(set) var listed: [NodeID: PeerAddress] = [:]
    var plan = DialPlan([])
    var map = LinkMap()
    var adverts: [NodeID: (signed: WireSignedAdvert, advert: WireAdvert, at: Duration)] = [:]
    var sequence: UInt64 = 0
    var attached: [UInt8] = []
    var reviewed = (digest: UInt64(0), at: Duration.zero)
    var isAdvertDue = false
    var isSettling = false
    /// Since when no way leads to a site.
    var lostSince: [SiteID: Timestamp] = [:]

    var listening: [PeerAddress] = []
    /// Where other sites have dialled this node, which a forwarded port hides from it.
    var dialledAs: [SiteID: PeerAddress] = [:]
    /// Addresses at other sites that have given links, the latest last.
    var remembered: [PeerAddress] = []
    var attempts: [Target: Attempt] = [:]
    var strangers: [ObjectIdentifier: any Channel] = [:]
    var links: [ObjectIdentifier: Link] = [:]
    /// Those of which one end or both are owned; no advert names them, and no way passes them.
    var uplinks: [ObjectIdentifier: Link] = [:]
    var ticker: RepeatedTask?
    var tickedAt = Duration.zero
    var tidiedAt = Duration.zero

    var legs: [[UInt8]: Leg] = [:]
    /// Legs that came before the message that asks for them.
    var early: [[UInt8]: any Channel] = [:]
    var paces: [SiteID: SharedPace] = [:]
    /// Nodes that did not answer at their own addresses.
    var indirect: Set<NodeID> = []
    /// Connections for bulk that pass no link; a limit ends them.
    var unpaced: [ObjectIdentifier: (site: SiteID, client: RPCClient)] = [:]

    nonisolated var settings: RelaySettings { dialler.settings }
    nonisolated var ways: [NodeID: Way] { shared.withLock { $0.ways } }

    /// Makes the relay of the node whose contexts these are; it does nothing before `start`.
    package init(
        _ settings: RelaySettings,
        tls: (server: TLSContext, client: TLSContext),
        eventLoop: any EventLoop,
        logger: Logger,
        now: @escaping @Sendable () -> Timestamp
    ) {
        guard let own = Station(anyNode: tls.server.identity) else { preconditionFailure("only a node has links") }
        self.own = own
        self.eventLoop = eventLoop
        self.tls = tls
        self.logger = logger
        self.now = now
        owner = tls.server.identity.owner
        executor = eventLoop.executor
        dialler = Dialler(settings: settings, eventLoop: eventLoop)
        shared.withLock { $0.owned.isOwned = tls.server.identity.owner != nil }
    }

    /// Begins to take links; streams that end here go to `server`, and `found` is told of each node that got a way.
    package func start(_ server: RPCServer, at addresses: [PeerAddress], found: @escaping @Sendable (NodeID) -> Void) {
        host = (server, found)
        listening = addresses
    }

    /// Ends all links and streams for good.
    package func close() async {
        host = nil

        for leg in legs.values { end(leg, "this agent is stopping") }
        await dialler.close()
        // They must not wake on an event loop that has ended.
        for attempt in attempts.values { await attempt.task?.value }
    }

    /// Takes in what the state says, and dials whom it lacks; returns whether it has anything to do with links.
    @discardableResult
    func follow(_ new: Roster) -> Bool {
        if new != roster {
            roster = new
            listed = Dictionary(new.listings.map { ($0.node, $0.address) }) { first, _ in first }
            map.members = Dictionary(new.stations.map { ($0.node, $0) }) { first, _ in first }
            settle()
        }
        for (site, client) in unpaced.values where limit(to: site) != nil {
            guard let node = client.peer.node, ways[node] != nil else { continue }
            Task(name: "relay.limit") { await client.close() }
        }
        if eventLoop.uptime - tidiedAt >= .seconds(1) {
            tidiedAt = eventLoop.uptime
            tidyLinks()
            tidyAdverts()
        }
        reviewAttachments()
        dial()
        return owner != nil || plan.needsLinks || new.isSeeking || !links.isEmpty
    }

    /// Mbit/s.
    func limit(to site: SiteID) -> Int? { roster.sites.linkLimit(between: own.site, and: site) }

    @discardableResult
    func after(_ time: Duration, _ body: @escaping @Sendable (isolated Relay) -> Void) -> Scheduled<Void> {
        eventLoop.scheduleTask(in: TimeAmount(time)) { self.assumeIsolated(body) }
    }

    func whenClosed(_ channel: any Channel, _ body: @escaping @Sendable (isolated Relay) -> Void) {
        channel.closeFuture.whenComplete { _ in self.assumeIsolated(body) }
    }
}
