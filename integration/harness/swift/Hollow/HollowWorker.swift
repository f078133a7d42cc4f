import AgentConfiguration
import AgentMessages
import Cluster
import ClusterState
import ControlMessages
import Gossip
import JobModel
import Jobs
import LinuxSystem
import Logging
import Peers
import QoS
import Raft
import Replication
import Storage
import SubsystemCore
import TLS

/// A worker without a machine, as in Kubemark.
///
/// It has its own certificate and connections, and runs the agent's code for joining, its view, its lease and its
/// jobs. It has no port, gossip, disk or containers.
struct HollowWorker: Sendable {
    private static let firstPort = 10_000
    private static let memory = ByteCount.gibibytes(64)

    let fence: LeaderFence
    let host: TimerHost
    private let fleet: HollowFleet
    private let info: LocalNodeInfo
    private let replica: Replica
    private let fencing: FencingConfiguration
    private let logger: Logger
    private let hub = ChangeHub()
    private let directory = PeerDirectory()

    /// Joins the cluster; the worker then runs until the process ends.
    init(joiningAs number: Int, in fleet: HollowFleet) async throws {
        self.fleet = fleet
        info = LocalNodeInfo(
            cluster: fleet.authority.cluster,
            site: SiteID(rawValue: fleet.settings.sites[number % fleet.settings.sites.count]),
            node: NodeID(rawValue: "hollow-\(number)"),
            role: .worker,
            kernel: "hollow",
            capabilities: [],
            startedAt: .now
        )
        var logger = fleet.logger
        logger[metadataKey: "worker"] = "\(number)"
        self.logger = logger
        fencing = FencingConfiguration(partitionTimeout: .seconds(fleet.settings.partitionTimeoutSeconds))
        fence = LeaderFence(fencing, lease: nil, isAlone: false, logger: logger)
        host = TimerHost(node: info.node)
        replica = try await Replica(
            store: DiscardingStateStore(),
            bootstraps: false,
            metrics: fleet.metrics,
            logger: logger
        )
        await replica.setChangeListener { [hub] in hub.publish($0) }
        directory.lineage = await replica.lineage

        let controller = makeController()
        let cluster = try makeClusterNode(over: makeConnections())
        cluster.registrar.setAdvertisedAddress(try PeerAddress(fleet.settings.host).with(port: Self.firstPort + number))
        Task(name: "hollow.view") { await cluster.receiveMessages() }
        try await cluster.joinAndCatchUp(within: fencing.partitionTimeout)
        try await controller.adoptContainers()
        // On real machines, no lease waits for the jobs of other nodes.
        Task(name: "hollow.lease", priority: .high) { try await cluster.run() }
        Task(name: "hollow.jobs", priority: .low) { await controller.run() }
    }

    private func makeConnections() throws -> PeerConnections {
        let identity = try fleet.authority.issueNode(info.node, site: info.site, role: .worker, now: WallClock.now())
        let tls = try TLSContext(.client, identity)
        return PeerConnections(
            node: info.node,
            member: replica.member,
            directory: directory,
            software: "godwitd \(productVersion)",
            group: fleet.group,
            generator: SeededGenerator(seed: .random(in: .min ... .max)),
            tls: { tls },
            observe: { [replica] event in
                guard case .closed(let node) = event else { return }
                Task(name: "replica.disconnected") { await replica.lostConnection(to: node) }
            }
        )
    }

    private func makeClusterNode(over peers: PeerConnections) throws -> ClusterNode {
        let now: @Sendable () -> Timestamp = { WallClock.now() }
        let unstartedGossip = GossipService(
            nodeInfo: info,
            replica: replica,
            peers: peers,
            routes: nil,
            group: fleet.group,
            profile: .lan,
            registry: fleet.registry,
            logger: logger,
            now: now,
            summary: { NodeFactsSummary() }
        )
        let leadership = Leadership(node: info.node, replica: replica, fencing: fencing, logger: logger, now: now)
        leadership.reports.record(report, of: info.node)
        let vcpus = VCPUCount(fleet.settings.vcpus)
        return ClusterNode(
            localNode: info,
            seeds: try fleet.settings.seeds.map { try PeerAddress($0) },
            replica: replica,
            hub: hub,
            leadership: leadership,
            fence: fence,
            directory: directory,
            peers: peers,
            gossip: unstartedGossip,
            offer: NodeOffer(vcpus: vcpus, memory: Self.memory, deviceCount: 0, takesJobs: true, mayVote: false),
            logger: logger,
            now: now
        )
    }

    /// What the worker sends with its lease requests.
    private var report: WireNodeReport {
        var report = WireNodeReport()
        report.problemsRevision = 1
        report.usage.kernel = info.kernel
        if let message = fleet.settings.problem {
            var problem = WireProblem()
            problem.severity = "warning"
            problem.message = message
            report.problems = [problem]
        }
        return report
    }

    private func makeController() -> NodeController {
        var settings = NodeControllerSettings(capacity: VCPUCount(fleet.settings.vcpus), memory: Self.memory)
        // Equal periods would make all workers of this process tick, and report to the leader, at the same moment.
        settings.period = .seconds(fleet.settings.samplingSeconds * Double.random(in: 0.75...1.25))
        settings.controlPeriod = settings.period
        settings.leaseCheckPeriod = settings.period / 2
        // The store would discard the samples.
        settings.recordPeriod = .seconds(3600)
        return NodeController(
            node: info.node,
            replica: replica,
            host: host,
            checkpointStore: fleet.checkpointStore,
            qos: QoS::QoSConfiguration(),
            hub: hub,
            metrics: fleet.metrics,
            settings: settings,
            fence: fence,
            logger: logger,
            now: { WallClock.now() }
        )
    }
}
