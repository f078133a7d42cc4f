import FeatureCore
import Ingress
import IngressAccess
import Monitoring
import SubsystemCore
import Certificates
import Cluster
import ClusterState
import JobModel
import Control
import Copies
import Datasets
import Files
import Gossip
import Jobs
import Network
import Notifications
import Peers
import Ports
import Records
import Secrets
import ServiceLifecycle
import Services
import Sites

/// An agent assembled from its subsystems, for `godwitd run` and for test clusters.
struct Assembly: Sendable {
    /// The subsystems, in the order in which their services start.
    let subsystems: [Subsystem]
    let leader: LeaderLoop
    let routes: RouteTable
    /// Answers everything that arrives at the agent's port.
    let handler: RoutingHandler
    let readiness: AgentReadiness
    let fence: LeaderFence
    let replicator: CheckpointReplicator
    let controller: NodeController
    let cluster: ClusterNode
    let departure: DepartureService
    let sites: SiteService
    let network: NetworkService
    let ingress: IngressService?
    let trust: TrustService?
    let problems: AgentProblems
    let monitoring: ClusterEndpoint

    /// Makes the parts; none of their services runs yet.
    ///
    /// The agent of a single-node cluster also registers its node, takes over its running containers and starts
    /// accepting requests here. In a larger cluster that happens later, once the agent has found the other agents.
    init(_ base: AgentBase, _ dependencies: AgentDependencies) async throws {
        let parts = ComponentFactory(base, dependencies)
        let settings = base.settings
        let isOwned = settings.nodeInfo.owner != nil
        func unlessUserOwned(_ subsystem: Subsystem) -> Subsystem {
            isOwned ? subsystem.forwardingOnly : subsystem
        }
        let endpoint = MigrationEndpoint(
            bytesPerSecond: settings.rates.migrations.rawValue,
            facts: dependencies.migrationFacts,
            processes: dependencies.processes
        )
        let files = dependencies.fileServices.files
        let content = dependencies.fileServices.content
        let hostErasers: [any CopyEraser] = dependencies.systemHost.map { [$0] } ?? []
        content.eraseOtherCopies(with: hostErasers + parts.features.flatMap(\.copyErasers))
        fence = await parts.fence()
        replicator = parts.copyReplicator(files)
        controller = parts.controller(replicator, endpoint, fence)
        let gossip = parts.gossip(controller)
        let leadership = parts.leadership(gossip)
        let serviceLoads = ServiceLoads(replica: base.replica, leadership: leadership, now: base.now)
        cluster = parts.cluster(leadership, fence, gossip, replicator)
        departure = parts.departure()
        cluster.onRecovery { [departure] in departure.stopAgent(toRejoinAt: $0) }
        sites = parts.sites()
        let networking = parts.network(cluster)
        network = networking.service
        trust = parts.trust()
        // Load the trusted CAs and revocations before any port opens.
        await trust?.reconcile()

        ingress = parts.ingress()
        let serviceReporter = ServiceReporter(
            node: base.node,
            loads: serviceLoads,
            hub: base.hub,
            directory: base.directory,
            link: dependencies.link,
            proxy: ingress,
            caller: dependencies.fileServices.serviceCaller,
            addressUses: dependencies.addressUses,
            logger: base.logger,
            usage: { [controller] in await controller.takeInstanceUsage() }
        )
        let ingressInquiry = IngressInquiry(node: base.node, ingress: ingress, link: dependencies.link)
        let auditor = RequestAuditor(node: base.node, replica: base.replica, logger: base.logger, now: base.now)
        let coreSubsystems: [Subsystem?] = [
            // Services come before jobs, so that a service instance that wakes from sleep is placed in the same
            // reconcile pass.
            unlessUserOwned(.services(loads: serviceLoads, reporter: serviceReporter)),
            .jobs(controller: controller),
            .migrations(endpoint: endpoint),
            .gpus(controller: controller) { [cluster] in await cluster.registrar.registerInBackground() },
            unlessUserOwned(.secrets(parts.secrets, store: base.store, logger: base.logger, now: base.now)),
            .files(files),
            unlessUserOwned(.datasetContent(content)),
            unlessUserOwned(.volumeFiles(content)),
            unlessUserOwned(parts.backups()),
            .copies(replicator: replicator, sender: parts.copySender()),
            .workerQueries(replica: base.replica, link: dependencies.link),
            .siteSettings(cluster),
            .cluster(cluster, departure: departure, voters: settings.voters, keys: base.keys, refusals: base.refusals),
            unlessUserOwned(.gossip(gossip)),
            unlessUserOwned(.sites(sites)),
            unlessUserOwned(
                .archive(
                    ArchiveService(
                        replica: base.replica,
                        store: base.store,
                        link: dependencies.link,
                        logger: base.logger
                    ),
                    limits: settings.limits
                )
            ),
            unlessUserOwned(
                .records(
                    replica: base.replica,
                    link: dependencies.link,
                    auditor: auditor,
                    logger: base.logger,
                    now: base.now
                )
            ),
            unlessUserOwned(
                .notifications(
                    NotificationService(
                        replica: base.replica,
                        notifier: Notifier(settings.notify, sendmail: settings.sendmail),
                        decryptedSpecification: { [secrets = parts.secrets] in try await secrets.specification(of: $0)
                        },
                        now: base.now
                    )
                )
            ),
            unlessUserOwned(
                .datasetCatalog(
                    replica: base.replica,
                    notifier: Notifier(settings.notify, sendmail: settings.sendmail),
                    logger: base.logger,
                    now: base.now
                )
            ),
            parts.ownedNodeSupport(),
            parts.maintenance(replicator),
            trust.map(parts.certificates),
            .enrolment(parts.certifier),
            .ingressCertificates(parts.ingressCertificates),
            parts.scaling(files),
            .access(of: base.node, replica: base.replica, leader: leadership, now: base.now),
            .ports(
                of: base.node,
                replica: base.replica,
                link: dependencies.link,
                group: dependencies.group,
                containers: dependencies.containers
            ),
            parts.containerListeners(),
            ingress.map(Subsystem.ingress),
            parts.ingressAccess(ingress),
            .ingressStatus(ingressInquiry),
            .monitoring(base.registry, replica: base.replica),
            .nodeLogs(base.recentLines, of: base.node, replica: base.replica),
        ]
        var features = parts.assembleFeatures(controller, gossip)
        features.serviceHandlers.load = { await serviceLoads.current }
        features.serviceHandlers.recordActivity = { await serviceLoads.recordActivity(of: $0) }
        features.serviceHandlers.askIngress = { await ingressInquiry.ask($0, $1) }
        features.serviceHandlers.pinImage = { try await files.pinned($0, for: $1, of: $2) }
        let internalSubsystems =
            coreSubsystems.compactMap(\.self) + features.subsystems + parts.unknownData(replicator, content)
            + (networking.subsystems + parts.redundancy(trust)).map(unlessUserOwned)
        problems = AgentProblems(node: settings.nodeInfo, replica: base.replica, controller: controller) {
            await internalSubsystems.problems()
        }
        let control = parts.control(features, leadership, gossip, departure, replicator, problems)
        subsystems =
            internalSubsystems + control + [unlessUserOwned(parts.users(trust, jobs: control.flatMap(\.routes)))]

        leader = LeaderLoop(
            subsystems.flatMap(\.controllers),
            leadership: leadership,
            replica: base.replica,
            hub: base.hub,
            logger: base.logger
        )
        readiness = AgentReadiness(
            problems: { [cluster] in
                [cluster.joinProblem].compactMap(\.self) + base.refusals.problems.map(\.message)
                    + (dependencies.relay?.seedProblems ?? [])
            },
            refuses: { [trust] in trust?.refuses($0) ?? false }
        )
        let subsystemRoutes = RouteTable(
            subsystems.flatMap(\.routes),
            directory: base.directory,
            readiness: readiness,
            metrics: base.metrics
        )
        monitoring = ClusterEndpoint(
            on: settings.nodeInfo,
            replica: base.replica,
            registry: base.registry,
            routes: subsystemRoutes,
            link: dependencies.link
        )
        routes = subsystemRoutes.adding(monitoring.route)
        handler = RoutingHandler(
            node: base.node,
            routes: routes,
            link: dependencies.link,
            routing: cluster.router,
            authenticator: Authenticator(
                node: base.node,
                replica: base.replica,
                signer: dependencies.signer,
                now: base.now
            ),
            auditor: isOwned ? nil : auditor,
            leaderTimeout: settings.leaderTimeout
        )
        await cluster.updateDirectory()
        base.raftLink.connect(
            PeerRaftLink(peers: dependencies.link) { [directory = base.directory] in directory.node(of: $0) }
        )
        guard base.isSingleNode else { return }
        await cluster.registrar.registerSingleNode(at: dependencies.address)
        await network.prepare()
        try await controller.adoptContainers()
        readiness.markReady()
    }

    /// All services in start order; the leader loop stops before the services that it controls.
    var services: [any Service] { subsystems.flatMap(\.services) + [leader] }
}
