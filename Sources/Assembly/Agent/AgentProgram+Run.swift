import AgentConfiguration
import SubsystemCore
import Certificates
import Cluster
import JobModel
import ClusterState
import Containers
import Control
import GPU
import Jobs
import LinuxSystem
import Logging
import Metrics
import NIO
import Replication
import ResourceSamples
import Secrets
import Storage
import TLS
import Telemetry

// `godwitd run`: opens the machine's resources, and runs the assembled agent.
extension AgentProgram {
    /// Runs the agent until it is told to stop.
    ///
    /// `settings` are arguments of the form `section.key=value`, which override the file and the environment.
    package static func run(configurationPath: String, settings: [String] = []) async throws {
        var (configuration, storedBundle) = try readIdentity(configurationPath: configurationPath, settings: settings)
        configuration.cluster.join.insert(
            contentsOf: RejoinMarker(folder: configuration.folders.state).addresses,
            at: 0
        )
        let watchdog = PilotWatchdog(configuration.machines)
        let bundle = try await enrol(storedBundle, configuration)
        // An autoscaled gateway learns its role only now, and the defaults depend on it.
        if bundle.identity != storedBundle.identity, case .node(_, _, _, .gateway) = bundle.identity {
            (configuration, _) = try readIdentity(configurationPath: configurationPath, settings: settings)
        }
        try await run(configuration, bundle, watchdog)
    }

    private static func run(
        _ configuration: AgentConfiguration,
        _ bundle: IdentityBundle,
        _ watchdog: PilotWatchdog?
    ) async throws {
        guard let node = bundle.identity.node, let site = bundle.identity.siteAndNode?.site else {
            throw Failure(
                "\(configuration.identity.bundle) is the certificate of \(bundle.identity), and an agent needs a node certificate; make it "
                    + "with `godwit ca issue --node NAME --site SITE --role worker`",
                exitCode: 78
            )
        }
        guard bundle.identity.owner == nil || !configuration.cluster.join.isEmpty else {
            throw Failure("an owned node needs an agent to dial: set cluster.join, or give --join", exitCode: 78)
        }
        let marker = DepartureMarker(folder: configuration.folders.state)
        if let message = marker.startupError { throw Failure(message, exitCode: 78) }
        if !configuration.identity.issuer.isEmpty {
            do { _ = try CertificateAuthority.load(from: configuration.identity.issuer) } catch {
                throw Failure("identity.issuer cannot be used: \(error)", exitCode: 78)
            }
        }
        let registry = MetricsRegistry()
        let past = StructuredLogHandler.SharedHistory()
        let logger = bootstrap(configuration, registry: registry, past: past)
        try UserFolders.prepare(configuration)
        try prepareFolders(configuration)

        if Privileges.current.isRoot, let problem = await CRIUKernelCache.renew(criuCandidates(configuration)) {
            logger.debug("criu.cache.failed", metadata: ["error": "\(problem)"])
        }
        let (probed, engine) = await probe(configuration)
        let reports = probed.prerequisites
        for report in reports where !report.isPresent {
            logger.log(
                level: report.isRequired ? .warning : .info,
                "node.capability.missing",
                metadata: ["capability": "\(report.name)", "cost": "\(report.cost)", "remedy": "\(report.remedy)"]
            )
        }
        var facts = LocalNodeInfo(
            cluster: bundle.identity.cluster,
            site: site,
            node: node,
            role: NodeRole(rawValue: bundle.identity.organizationalUnit) ?? .worker,
            kernel: Machine.kernelRelease,
            capabilities: reports,
            startedAt: .now
        )
        facts.owner = bundle.identity.owner
        facts.recheckPrerequisites = { [state = configuration.folders.state] in
            [NodeProbe.stateSpace(in: state)]
                + (Privileges.current.isRoot ? [UserNamespace.prerequisiteReport(in: state)] : [])
        }
        let cgroups = Privileges.current.isRoot ? try? CgroupHierarchy.detect() : nil
        let inventory = GPUInventory(limitsCgroup: cgroups?.unifiedMountPoint.map { $0 + configuration.cgroup.parent })
        let monitor = await ResourceMonitor(inventory: inventory)
        let devices = await monitor.reading.devices.filter { $0.problem == nil }
        let settings = try assemblySettings(configuration, facts, devices: devices, platform: probed.facts.platform)
        try settings.controller.crashes?.startRecording()
        let store = try await openStore(configuration, logger: logger)
        let base = try await AgentBase(
            settings,
            store: store,
            keys: try NodeKeyring(folder: configuration.folders.state),
            registry: registry,
            logger: logger,
            recentLines: past.lines,
            now: { WallClock.now() }
        )
        do { try StartedMarker(configuration).mark() } catch {
            logger.warning("node.marker.failed", metadata: ["error": "\(error)"])
        }
        if configuration.limits.nestedContainers {
            logger.warning(
                "node.nesting.allowed",
                metadata: [
                    "cost": "a job can use more of the kernel, and hide deleted files from its disk limit",
                    "remedy": "set `limits.nestedContainers` only for users whom you would give a login on this node",
                ]
            )
        }
        let group = MultiThreadedEventLoopGroup(numberOfThreads: min(4, Machine.processorCount))
        let agent = try await SystemAgent(
            configuration,
            base,
            engine: engine,
            criu: probed.facts.criu,
            inventory: inventory,
            monitor: monitor,
            group: group
        )
        try await ClusterDefaults.applyStored(in: configuration.folders.state, to: base)
        watchdog?.observe { agent.hasLease }
        let departure = try await agent.run()
        agent.host.releaseHelpers()
        try await store.close()
        if let departure, !agent.rejoinAddresses.isEmpty {
            try RejoinMarker(folder: configuration.folders.state).prepare(toJoinAt: agent.rejoinAddresses)
            throw Failure(
                "\(departure) Start this agent again, unless systemd does: it then joins as a new member",
                exitCode: RejoinMarker.exitCode
            )
        }
        if let departure {
            // The agent may have stopped before it saw the loss of its vote.
            try settings.issuerFolders.removeCopy()
            try marker.recordDeparture(departure, now: base.now())
            logger.notice("node.left", metadata: ["reason": "\(departure)"])
        }
        try await group.shutdownGracefully()
        logger.notice("agent.stopped")
    }

    /// Opens and upgrades the state store.
    ///
    /// A single node may write the new format immediately, so its old state is copied first to allow a rollback.
    private static func openStore(_ configuration: AgentConfiguration, logger: Logger) async throws -> StateStore {
        let (store, stored) = try await StateStore.open(folder: configuration.folders.state + "/state")
        if let message = StartedMarker(configuration).startupError(for: stored) {
            try await store.close()
            throw Failure(message, exitCode: 78)
        }
        if let copy = try await store.upgrade(
            to: ClusterState.newestVersion,
            keepsCopy: stored.isSingleNodeCluster(with: .all)
        ) {
            logger.notice("state.copied", metadata: ["folder": "\(copy)"])
        }
        return store
    }

    /// Reads the configuration and the node's certificate.
    ///
    /// The configuration may be read twice, because it gives the certificate's path, and its defaults depend on the
    /// role in that certificate.
    static func readIdentity(
        configurationPath: String,
        settings: [String]
    ) throws -> (AgentConfiguration, IdentityBundle) {
        let first = try readConfiguration(path: configurationPath, role: .worker, settings: settings)
        let bundle: IdentityBundle
        do { bundle = try IdentityBundle.load(first.identity.bundle) } catch {
            throw Failure("the node's certificate cannot be used: \(error)", exitCode: 78)
        }
        guard case .node(_, _, _, let role) = bundle.identity, role != .worker else { return (first, bundle) }
        return (try readConfiguration(path: configurationPath, role: role, settings: settings), bundle)
    }

    private static func bootstrap(
        _ configuration: AgentConfiguration,
        registry: MetricsRegistry,
        past: StructuredLogHandler.SharedHistory
    ) -> Logger {
        let level = Logger.Level(rawValue: configuration.log.level.rawValue) ?? .info
        let format: StructuredLogHandler.Format = configuration.log.format == .json ? .json : .text
        LoggingSystem.bootstrap { label in
            StructuredLogHandler(label: label, level: level, format: format, history: past) {
                WallClock.now().description
            }
        }
        MetricsSystem.bootstrap(registry)
        let logger = Logger(label: "godwitd")
        BestEffortLog.bootstrap { step, subject, reason in
            var metadata: Logger.Metadata = ["step": "\(step)", "error": "\(reason)"]
            if let subject { metadata["subject"] = "\(subject)" }
            logger.warning("step.failed", metadata: metadata)
        }
        return logger
    }

    private static func prepareFolders(_ configuration: AgentConfiguration) throws {
        for (folder, mode) in [
            (configuration.folders.state, mode_t(0o700)), (configuration.folders.runtime, 0o700),
            (configuration.checkpoints.tmpfs, 0o700),
        ] {
            do { try FileSystem.createFolder(folder, mode: mode) } catch {
                throw Failure("\(error); give the agent folders that it may write (folders.*)")
            }
        }
        try PrivateFolder.require(
            configuration.checkpoints.tmpfs,
            setting: "checkpoints.tmpfs",
            because: "it holds the memory of jobs during a checkpoint"
        )
    }
}
