import AgentConfiguration
import FeatureCore
import Ingress
import IngressAccess
import HAProxy
import SubsystemCore
import Certificates
import Cluster
import JobModel
import ClusterState
import Control
import Copies
import Datasets
import Files
import Gossip
import Jobs
import Peers
import Ports
import Replication
import Scaling
import Secrets
import Services
import Sites
import TLS
import Telemetry
import Users
import Methods

/// Builds each part of an agent from the shared base and the parts that it depends on.
struct ComponentFactory: Sendable {
    let base: AgentBase
    let dependencies: AgentDependencies
    let features: [Feature]
    private let copyMetrics: CopyMetrics
    private var settings: AssemblySettings { base.settings }
    var secrets: SecretManager { base.secrets(over: dependencies.link) }

    init(_ base: AgentBase, _ dependencies: AgentDependencies) {
        self.base = base
        self.dependencies = dependencies
        copyMetrics = CopyMetrics(registry: base.registry)
        features = Feature.all(
            FeatureContext(
                node: base.settings.nodeInfo,
                configuration: dependencies.network.configuration,
                replica: base.replica,
                hub: base.hub,
                link: dependencies.link,
                secrets: base.secrets(over: dependencies.link),
                files: dependencies.fileServices.files,
                datasets: dependencies.fileServices.content,
                host: dependencies.host,
                nodeFiles: dependencies.fileServices.nodeFiles,
                firewall: base.settings.controller.firewall,
                logger: base.logger,
                now: base.now
            )
        )
    }

    func fence() async -> LeaderFence {
        // After a disaster recovery, nodes of the old cluster may run jobs until their leases expire. Until then, even
        // the only node of the new cluster must not start containers without a lease.
        let awaitsOldLeases = await base.replica.state.awaitsOldLeases
        return LeaderFence(
            settings.fencing,
            lease: dependencies.lease,
            isAlone: base.isSingleNode && !awaitsOldLeases,
            logger: base.logger,
            clock: base.replica.clock
        )
    }

    func copyReplicator(_ files: FileService) -> CheckpointReplicator {
        var copies = settings.copies
        copies.jobsWithLogs = { [host = dependencies.host] in try await host.archivedJobs() }
        if dependencies.systemHost != nil {
            copies.requireSpace = { try await files.requireSpace(for: $0, keeping: nil) }
        }
        return CheckpointReplicator(
            node: base.node,
            replica: base.replica,
            checkpointStore: dependencies.checkpointStore,
            link: dependencies.link,
            hub: base.hub,
            settings: copies,
            metrics: copyMetrics,
            logger: base.logger,
            now: base.now
        )
    }

    func copySender() -> CopySender {
        CopySender(
            checkpointStore: dependencies.checkpointStore,
            bytesPerSecond: settings.rates.copies.rawValue,
            metrics: copyMetrics
        )
    }

    func controller(
        _ keeper: CheckpointReplicator,
        _ endpoint: MigrationEndpoint,
        _ fence: LeaderFence
    ) -> NodeController {
        NodeController(
            node: base.node,
            replica: base.replica,
            host: dependencies.host,
            checkpointStore: dependencies.checkpointStore,
            qos: settings.policy,
            hub: base.hub,
            metrics: base.metrics,
            settings: settings.controller,
            copies: keeper,
            decryptedSpecification: { try await secrets.specification(of: $0) },
            gangSecret: { try await secrets.gangSecret(of: $0) },
            link: PeerMigrationLink(peers: dependencies.link),
            endpoint: endpoint,
            fence: fence,
            featureHooks: features.flatMap(\.hooks),
            featureDrivers: Dictionary(uniqueKeysWithValues: features.flatMap(\.drivers).map { ($0, $1) }),
            logger: base.logger,
            now: base.now
        )
    }

    func gossip(_ controller: NodeController) -> GossipService {
        let startedAt = base.now()
        return GossipService(
            nodeInfo: settings.nodeInfo,
            replica: base.replica,
            peers: dependencies.link,
            directory: base.directory,
            routes: dependencies.relay,
            group: dependencies.group,
            profile: settings.gossip,
            registry: base.registry,
            logger: base.logger,
            now: base.now,
            summary: { await .current(settings.nodeInfo, controller, dependencies.monitor, startedAt: startedAt) }
        )
    }

    func leadership(_ gossip: GossipService) -> Leadership {
        Leadership(
            node: base.node,
            replica: base.replica,
            fencing: settings.fencing,
            suspects: { await gossip.suspects() },
            logger: base.logger,
            now: base.now
        )
    }

    func cluster(
        _ leadership: Leadership,
        _ fence: LeaderFence,
        _ gossip: GossipService,
        _ keeper: CheckpointReplicator
    ) -> ClusterNode {
        let node = settings.controller
        let missing = NodeFeature.labels(missing: node.missingFeatures)
        let permissionLabels =
            LinuxCapability.labels(allowing: node.allowedCapabilities) + node.hostAccess.labels
            + features.flatMap(\.nodeLabels)
        var offer = NodeOffer(
            vcpus: node.capacity,
            memory: node.memory,
            deviceCount: node.devices.count,
            takesJobs: node.startsContainers,
            network: node.network,
            platform: settings.platform,
            hasDiskSpace: { node.diskProblem() == nil && dependencies.hasCheckpointDisk() },
            mayVote: settings.mayVote,
            isIssuer: settings.issuerFolders.configured != nil,
            transientLabels: {
                keeper.labels + machineLabels + permissionLabels + issuerLabels
                    + (dependencies.proxy?.isEnabled == true ? [NodeRecord.ingressLabel] : [])
                    + (dependencies.host.abilities.mirroring?.isEnabled == true ? [NodeRecord.mirrorLabel] : [])
                    + missing + node.mounts.labels + node.kernelLimits.labels
                    + [NodeRecord.label(containerLimit: node.containerLimit)]
                    + (node.disk.map { [NodeRecord.label(disk: $0)] } ?? [])
                    + dependencies.fileServices.files.labels
            }
        )
        offer.gpus = node.gpus
        offer.gpuDevices = { dependencies.systemHost?.gpus.records }
        return ClusterNode(
            localNode: settings.nodeInfo,
            seeds: settings.seeds,
            replica: base.replica,
            hub: base.hub,
            leadership: leadership,
            fence: fence,
            directory: base.directory,
            peers: dependencies.link,
            gossip: gossip,
            offer: offer,
            voters: settings.voters,
            uplink: dependencies.uplink,
            logger: base.logger,
            now: base.now
        )
    }

    /// The labels that autoscaling reads.
    ///
    /// They give this node's providers, the end of its batch allocation, and when it must be running to renew its
    /// certificate.
    private var machineLabels: [Label] {
        let providerLabels =
            dependencies.providers.keys.map { NodeRecord.label(provider: $0) }
            + (dependencies.allocationEnd.map { [NodeRecord.label(allocationEnd: $0)] } ?? [])
        guard !settings.mayVote, let certificate = dependencies.tls?.context.certificate else { return providerLabels }
        // Every node has begun to renew its certificate by 60 % of the certificate's lifetime.
        return providerLabels + [NodeRecord.label(renewal: certificate.issuedAt + certificate.lifetime * 0.6)]
    }

    /// The labels of a voter that signs with its copy of the root CA.
    private var issuerLabels: [Label] {
        let folders = settings.issuerFolders
        return folders.configured == nil && folders.hasCopy ? [NodeRecord.issuerLabel, NodeRecord.issuerCopyLabel] : []
    }

    var certifier: Certifier {
        var certifier = Certifier(
            nodeInfo: settings.nodeInfo,
            replica: base.replica,
            link: dependencies.link,
            signer: dependencies.signer,
            logger: base.logger,
            now: base.now
        )
        certifier.tls = dependencies.tls?.context
        certifier.issuerFolders = settings.issuerFolders
        return certifier
    }

    var ingressCertificates: IngressCertificates {
        IngressCertificates(certifier: certifier) { [secrets] in try await secrets.secret($0, of: $1) }
    }

    func scaling(_ files: FileService) -> Subsystem {
        var scalingDependencies = ScalingDependencies(
            nodeInfo: settings.nodeInfo,
            replica: base.replica,
            link: dependencies.link,
            certifier: certifier,
            logger: base.logger,
            now: base.now
        )
        scalingDependencies.providers = dependencies.providers
        scalingDependencies.output = dependencies.outputFolders
        scalingDependencies.addresses = dependencies.addresses
        scalingDependencies.spaceCheck = { await files.spaceCheck(for: $0) }
        scalingDependencies.chargeLogs = { [host = dependencies.systemHost] in
            try await host?.chargeLogs(of: $0, to: $1)
        }
        return .scaling(scalingDependencies, notice: dependencies.reclaimNotice)
    }

    func ingressAccess(_ ingress: IngressService?) -> Subsystem {
        let access = RouteAccess(
            node: base.node,
            replica: base.replica,
            others: FullReplicas(replica: base.replica, directory: base.directory, link: dependencies.link),
            accessLog: dependencies.proxy?.accessLog,
            now: base.now
        )
        guard let proxy = ingress?.proxy, let settings = dependencies.proxy else {
            return .ingressAccess(access, service: nil)
        }
        return .ingressAccess(
            access,
            service: IngressAccessService(
                access,
                proxy: proxy,
                settings: settings,
                hub: base.hub,
                group: dependencies.group
            )
        )
    }

    func ingress() -> IngressService? {
        guard let proxy = dependencies.proxy, settings.nodeInfo.owner == nil else { return nil }
        return IngressService(
            node: base.node,
            settings: proxy,
            replica: base.replica,
            hub: base.hub,
            logger: base.logger,
            now: base.now,
            fetch: { [ingressCertificates] in try await ingressCertificates.fetch(service: $0, host: $1) }
        )
    }

    func sites() -> SiteService {
        SiteService(
            settings.nodeInfo,
            relay: dependencies.relay,
            replica: base.replica,
            peers: dependencies.link,
            directory: base.directory,
            fencing: settings.fencing
        )
    }

    /// The subsystem that serves user-owned nodes with their filtered views of the state and their tunnels.
    func ownedNodeSupport() -> Subsystem {
        let tunnel = dependencies.tls.map { tls in tls.peers.tunnelRoute(serve: tls.server.accept) } ?? .withoutTunnels
        return Subsystem(
            "owners",
            routes: ViewServer(replica: base.replica, hub: base.hub, now: base.now).routes + [tunnel]
        )
    }

    func containerListeners() -> Subsystem? {
        guard let tls = dependencies.tls else { return nil }
        let listeners = ContainerListeners(
            node: base.node,
            replica: base.replica,
            hub: base.hub,
            containers: dependencies.containers,
            logger: base.logger,
            group: dependencies.group,
            serve: tls.server.accept
        )
        return Subsystem("listeners", services: [listeners])
    }

    func departure() -> DepartureService {
        DepartureService(
            node: base.node,
            replica: base.replica,
            directory: base.directory,
            peers: dependencies.link,
            keys: base.keys,
            disconnect: { node in
                await dependencies.link.forget(node)
                base.refusals.forget(node)
            },
            logger: base.logger,
            now: base.now
        )
    }

    func maintenance(_ keeper: CheckpointReplicator) -> Subsystem {
        let maintenance = MaintenanceService(
            replica: base.replica,
            store: base.store,
            host: dependencies.host,
            logger: base.logger,
            now: base.now,
            archivedJobs: base.settings.archivedJobs,
            unknownJobs: { await keeper.unknownJobs.all },
            packLogs: { [host = dependencies.systemHost] in try await host?.packLogs() }
        )
        return Subsystem("upkeep", services: [maintenance, dependencies.monitor])
    }

    func trust() -> TrustService? {
        guard let tls = dependencies.tls else { return nil }
        return TrustService(
            replica: base.replica,
            tls: tls.context,
            server: tls.server,
            peers: tls.peers,
            sources: settings.nodeInfo.owner != nil
                ? nil : TrustSources(seeds: settings.seeds, directory: base.directory, link: dependencies.link),
            hub: base.hub,
            logger: base.logger,
            now: base.now
        )
    }

    func users(_ trust: TrustService?, jobs: [Route]) -> Subsystem {
        .users(
            on: settings.nodeInfo,
            replica: base.replica,
            signer: dependencies.signer,
            trust: trust,
            jobs: jobs,
            readSecret: { [secrets] in try await secrets.secret($0, of: $1) },
            logger: base.logger,
            now: base.now
        )
    }

    func certificates(_ trust: TrustService) -> Subsystem {
        let issuer = CertificateIssuer(
            node: base.node,
            folders: settings.issuerFolders,
            replica: base.replica,
            revocations: trust.tls.revocations,
            logger: base.logger,
            now: base.now
        )
        let renewal = RenewalService(
            node: base.node,
            replica: base.replica,
            tls: trust.tls,
            peers: dependencies.link,
            issuer: issuer,
            metrics: base.metrics,
            logger: base.logger,
            now: base.now
        )
        return .certificates(of: base.node, trust: trust, renewal: renewal, issuer: issuer)
    }

    /// Lets each feature add its subsystems.
    func assembleFeatures(_ controller: NodeController, _ gossip: GossipService) -> FeatureAssembly {
        let replica = base.replica
        let checks = AdmissionChain(
            replica: replica,
            secrets: JobSecrets(replica: replica, secretManager: secrets),
            notifyRules: settings.notify,
            resourceRules: settings.resourceRules,
            featureChecks: features.flatMap(\.admissionChecks),
            callers: CallerCredentials(replica: replica, signer: dependencies.signer, tls: dependencies.tls?.context),
            now: base.now
        )
        let submissions = Submissions(
            on: settings.nodeInfo,
            lookup: JobLookup(replica: replica, hub: base.hub),
            checks: checks,
            controller: controller,
            gossip: gossip,
            link: dependencies.link,
            metrics: base.metrics,
            now: base.now
        )
        var assembly = FeatureAssembly(controller: controller, submissions: submissions)
        for feature in features { feature.assemble(&assembly) }
        return assembly
    }

    func control(
        _ assembly: FeatureAssembly,
        _ leadership: Leadership,
        _ gossip: GossipService,
        _ departure: DepartureService,
        _ keeper: CheckpointReplicator,
        _ problems: AgentProblems
    ) -> [Subsystem] {
        let controller = assembly.controller
        let node = settings.nodeInfo
        let replica = base.replica
        let now = base.now
        let lookup = assembly.submissions.lookup
        let checks = assembly.submissions.checks
        let liveness = Liveness(
            node: node,
            replica: replica,
            controller: controller,
            leader: leadership,
            gossip: gossip,
            fencing: settings.fencing,
            now: now
        )
        let summaries = JobSummaries(
            node: node,
            replica: replica,
            controller: controller,
            liveness: liveness,
            otherNodes: PeerQueries(node, link: dependencies.link, timeout: settings.nodeTimeout),
            now: now
        )
        let trust = dependencies.tls.map { tls in TrustView(tls: tls.context) { tls.server.certificates } }
        let access = CheckpointAccess(store: dependencies.checkpointStore, link: dependencies.link, replicator: keeper)
        return [
            .submissions(assembly.submissions, services: assembly.serviceHandlers),
            .jobChanges(
                on: node,
                lookup: lookup,
                controller: controller,
                liveness: liveness,
                link: dependencies.link,
                now: now
            ),
            .jobQueries(
                on: node,
                lookup: lookup,
                summaries: summaries,
                secrets: assembly.submissions.secrets,
                topics: features.flatMap(\.pageTopics),
                store: base.store,
                output: dependencies.output,
                copies: outputCopyContext.map(OutputCopyReader.init),
                now: now
            ),
            .checkpoints(on: node, lookup: lookup, checks: checks, access: access, logger: base.logger, now: now),
            .nodes(
                on: node,
                replica: replica,
                summaries: summaries,
                resources: dependencies.monitor,
                departure: departure,
                problems: problems,
                now: now
            ),
            .status(on: node, replica: replica, summaries: summaries, problems: problems, trust: trust, now: now),
            .trust(on: node, replica: replica, view: trust, leader: leadership, now: now),
            .shares(replica: replica, controller: controller, now: now),
            .volumes(replica: replica, now: now),
        ]
    }
}
