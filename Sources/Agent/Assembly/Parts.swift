import Capabilities
import Certificates
import Cluster
import ClusterModel
import ClusterState
import Control
import Copies
import Files
import Gossip
import Jobs
import Peers
import Replication
import Scaling
import Secrets
import Sites
import TLS
import Telemetry

/// Makes each part of an agent from what all share and from the parts that it needs.
struct Parts: Sendable {
    let base: AgentBase
    let boundaries: Boundaries
    private let copyMetrics: CopyMetrics
    private var settings: AssemblySettings { base.settings }
    var secrets: SecretKeeper { base.secrets(over: boundaries.link) }

    init(_ base: AgentBase, _ boundaries: Boundaries) {
        (self.base, self.boundaries) = (base, boundaries)
        copyMetrics = CopyMetrics(registry: base.registry)
    }

    func fence() async -> LeaderFence {
        // After a recovery others may go on for a while with what this log says is ours.
        let isSettling = await base.replica.state.isSettling
        return LeaderFence(
            settings.fencing,
            lease: boundaries.lease,
            isAlone: base.isAlone && !isSettling,
            logger: base.logger,
            clock: base.replica.clock
        )
    }

    func keeper() -> CopyKeeper {
        CopyKeeper(
            node: base.node,
            replica: base.replica,
            images: boundaries.images,
            link: boundaries.link,
            hub: base.hub,
            settings: settings.copies,
            metrics: copyMetrics,
            logger: base.logger,
            now: base.now
        )
    }

    func files() -> FileService {
        FileService(
            node: base.node,
            replica: base.replica,
            link: boundaries.link,
            secrets: secrets,
            store: boundaries.fileStore,
            host: boundaries.systemHost,
            logger: base.logger,
            now: base.now
        )
    }

    func sender() -> CopySender {
        CopySender(images: boundaries.images, bytesPerSecond: settings.rates.copies.rawValue, metrics: copyMetrics)
    }

    func controller(_ keeper: CopyKeeper, _ desk: MigrationDesk, _ fence: LeaderFence) -> NodeController {
        NodeController(
            node: base.node,
            replica: base.replica,
            host: boundaries.host,
            images: boundaries.images,
            qos: settings.policy,
            hub: base.hub,
            metrics: base.metrics,
            settings: settings.controller,
            copies: keeper,
            unsealed: { try await secrets.specification(of: $0) },
            link: PeerMigrationLink(peers: boundaries.link),
            desk: desk,
            fence: fence,
            logger: base.logger,
            now: base.now
        )
    }

    func gossip(_ controller: NodeController) -> GossipService {
        let startedAt = base.now()
        return GossipService(
            facts: settings.facts,
            replica: base.replica,
            peers: boundaries.link,
            ways: boundaries.relay,
            group: boundaries.group,
            profile: settings.gossip,
            registry: base.registry,
            logger: base.logger,
            now: base.now,
            summary: { await .present(settings.facts, controller, boundaries.monitor, startedAt: startedAt) }
        )
    }

    func reign(_ gossip: GossipService) -> Reign {
        Reign(
            node: base.node,
            replica: base.replica,
            fencing: settings.fencing,
            suspects: { await gossip.suspects() },
            logger: base.logger,
            now: base.now
        )
    }

    func cluster(_ reign: Reign, _ fence: LeaderFence, _ gossip: GossipService, _ keeper: CopyKeeper) -> ClusterNode {
        let node = settings.controller
        var offer = NodeOffer(
            vcpus: node.capacity,
            memory: node.memory,
            deviceCount: node.devices.count,
            takesJobs: node.startsContainers,
            network: node.network,
            platform: settings.platform,
            hasRoom: { node.diskProblem() == nil && boundaries.hasCheckpointDisk() },
            mayVote: settings.mayVote,
            isIssuer: settings.issuerFolder != nil,
            passingLabels: {
                keeper.labels + machineLabels + LinuxCapability.labels(allowing: node.allowedCapabilities)
                    + (node.disk.map { [NodeRecord.label(disk: $0)] } ?? [])
                    + (boundaries.systemHost?.keptOutputProblem == nil ? [] : [NodeRecord.keptOutputLabel])
            }
        )
        offer.gpus = node.gpus
        return ClusterNode(
            facts: settings.facts,
            seeds: settings.seeds,
            replica: base.replica,
            reign: reign,
            fence: fence,
            directory: base.directory,
            peers: boundaries.link,
            gossip: gossip,
            offer: offer,
            logger: base.logger,
            now: base.now
        )
    }

    /// What the leader must know of this node to start machines, and to wake it in time if it is one.
    private var machineLabels: [JobSpecification.Label] {
        let offered = boundaries.providers.keys.map { NodeRecord.label(provider: $0) }
        guard !settings.mayVote, let certificate = boundaries.tls?.context.certificate else { return offered }
        // Every node has begun to ask by then.
        return offered + [NodeRecord.label(renewal: certificate.issued + certificate.lifetime * 0.6)]
    }

    func scaling(_ cluster: ClusterNode) -> Capability {
        var means = ScalingMeans(
            facts: settings.facts,
            replica: base.replica,
            link: boundaries.link,
            logger: base.logger,
            now: base.now
        )
        (means.providers, means.output) = (boundaries.providers, boundaries.outputFolders)
        (means.tls, means.issuerFolder) = (boundaries.tls?.context, settings.issuerFolder)
        return .scaling(means, notice: boundaries.reclaimNotice, enlist: { try await cluster.enlist() })
    }

    func sites() -> SiteService {
        SiteService(
            settings.facts,
            relay: boundaries.relay,
            replica: base.replica,
            peers: boundaries.link,
            fencing: settings.fencing
        )
    }

    func departure() -> DepartureService {
        DepartureService(
            node: base.node,
            replica: base.replica,
            directory: base.directory,
            peers: boundaries.link,
            keys: base.keys,
            forget: { node in
                await boundaries.link.forget(node)
                base.refusals.forget(node)
            },
            logger: base.logger,
            now: base.now
        )
    }

    func upkeep() -> Capability {
        let maintenance = MaintenanceService(
            replica: base.replica,
            store: base.store,
            host: boundaries.host,
            logger: base.logger,
            now: base.now,
            archivedJobs: base.settings.archivedJobs
        )
        return Capability("upkeep", services: [maintenance, boundaries.monitor])
    }

    func trust() -> TrustService? {
        guard let tls = boundaries.tls else { return nil }
        return TrustService(
            replica: base.replica,
            tls: tls.context,
            server: tls.server,
            peers: tls.peers,
            sources: TrustSources(seeds: settings.seeds, directory: base.directory, link: boundaries.link),
            logger: base.logger,
            now: base.now
        )
    }

    func certificates(_ trust: TrustService) -> Capability {
        let issuer = settings.issuerFolder.map { folder in
            CertificateIssuer(
                node: base.node,
                folder: folder,
                replica: base.replica,
                revocations: trust.tls.revocations,
                logger: base.logger,
                now: base.now
            )
        }
        let renewal = RenewalService(
            node: base.node,
            replica: base.replica,
            tls: trust.tls,
            peers: boundaries.link,
            issuer: issuer,
            metrics: base.metrics,
            logger: base.logger,
            now: base.now
        )
        return .certificates(of: base.node, trust: trust, renewal: renewal, issuer: issuer)
    }

    func control(
        _ controller: NodeController,
        _ reign: Reign,
        _ gossip: GossipService,
        _ departure: DepartureService,
        _ keeper: CopyKeeper,
        reportingOn others: [Capability]
    ) -> ControlService {
        ControlService(
            node: settings.facts,
            replica: base.replica,
            controller: controller,
            store: base.store,
            hub: base.hub,
            containerLogs: boundaries.output,
            resources: boundaries.monitor,
            metrics: base.metrics,
            leader: reign,
            fencing: settings.fencing,
            gossip: gossip,
            reported: { await others.problems() },
            trust: boundaries.tls.map { tls in TrustView(tls: tls.context) { tls.server.certificates } },
            departure: departure,
            checkpoints: CheckpointAccess(images: boundaries.images, link: boundaries.link, keeper: keeper),
            secrets: secrets,
            others: OtherNodes(settings.facts, link: boundaries.link, patience: settings.nodePatience),
            notifyRules: settings.notify,
            logger: base.logger,
            now: base.now
        )
    }
}
