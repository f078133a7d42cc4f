import SubsystemCore
import JobModel
import ClusterState
import Control
import Copies
import Logging
import Peers
import Replication
import Secrets
import Storage
import TLS
import Telemetry

/// The state that all subsystems of an agent share.
///
/// It is opened first, because peer connections and checkpoint stores need the Raft replica.
struct AgentBase: Sendable {
    let settings: AssemblySettings
    let store: any StateStoring
    let keys: NodeKeyring
    let replica: Replica
    let hub = ChangeHub()
    let directory = PeerDirectory()
    let refusals = PeerRefusals()
    let raftLink = LateBoundRaftLink()
    let registry: MetricsRegistry
    let metrics: AgentMetrics
    let logger: Logger
    /// The most recent lines of `logger`.
    let recentLines: RecentLines
    let now: @Sendable () -> Timestamp
    /// Whether this agent was the whole cluster when it started.
    let isSingleNode: Bool

    var node: NodeID { settings.nodeInfo.node }

    /// Provides the job secrets that this node is allowed to read.
    func secrets(over link: any PeerLink) -> SecretManager {
        SecretManager(node: node, keys: keys, replica: replica, link: link, directory: directory)
    }

    /// Opens the replica; `clock` measures leases.
    init(
        _ settings: AssemblySettings,
        store: any StateStoring,
        keys: NodeKeyring,
        registry: MetricsRegistry,
        logger: Logger,
        recentLines: RecentLines,
        clock: @escaping @Sendable () -> ContinuousClock.Instant = { .now },
        now: @escaping @Sendable () -> Timestamp
    ) async throws {
        self.settings = settings
        self.store = store
        self.registry = registry
        self.logger = logger
        self.now = now
        self.keys = keys
        self.recentLines = recentLines
        metrics = AgentMetrics(registry: registry)
        replica = try await Replica(
            store: store,
            features: .all,
            link: raftLink,
            bootstraps: settings.seeds.isEmpty,
            raft: settings.raft,
            metrics: metrics,
            logger: logger,
            snapshotInterval: settings.snapshotInterval,
            proposalTimeout: settings.proposalTimeout,
            summary: \.archivedSummary,
            clock: clock
        )
        if settings.nodeInfo.owner != nil { await replica.becomeView() }
        try await replica.state.requireResidency(of: settings.nodeInfo.node, at: settings.nodeInfo.site)
        isSingleNode = await replica.isOnlyMember
        await replica.setChangeListener { [hub] jobs in hub.publish(jobs) }
        directory.lineage = await replica.lineage
        guard isSingleNode else { return }
        // A new cluster enforces its security settings with its very first command, so that after a crash it is either
        // secured or still empty. An upgraded cluster is not mistaken for a new one, because earlier releases stored a
        // key at their first start, so their state is never empty.
        if await replica.state == ClusterState() {
            let securitySettings = SecuritySetting.allCases.filter { $0 != .privacy }
            try await replica.propose(
                .access(.setGates(securitySettings, closed: true, by: nil, time: now(), startsPrivate: true))
            )
        }
        if await replica.state.limits != settings.limits {
            try await replica.propose(.job(.configure(settings.limits)))
        }
        try await keys.bootstrap(singleNode: replica, as: node, at: now())
        let steps = try CheckpointKeyController.steps(await replica.state, at: now()) { try SecureRandom.bytes($0) }
        for case .propose(let command, let notice, let metadata) in steps {
            if try await replica.propose(command).acceptance != nil, let notice {
                logger.notice(notice, metadata: metadata)
            }
        }
    }
}

extension ClusterState {
    /// Refuses to move a node to another site if its disk may hold data that is restricted to its old site.
    func requireResidency(of name: NodeID, at site: SiteID) throws {
        guard let old = node(name)?.site, old != site,
            datasets.all.contains(where: { $0.sites.map { $0.contains(old) && !$0.contains(site) } == true })
        else { return }
        throw AgentProgram.Failure(
            "the certificate moves node \(name) to site \(site), but its disk may hold data that must stay at \(old). "
                + "Start it with its old certificate and let it leave; then erase folders.state and its volumes",
            exitCode: 78
        )
    }
}
