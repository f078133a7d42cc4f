import GPU
import Ingress
import HAProxy
import HTTPServer
import Monitoring
import AgentConfiguration
import SubsystemCore
import Certificates
import Cluster
import JobModel
import ClusterState
import Containers
import Control
import Copies
import Datasets
import Files
import Jobs
import Joining
import LinuxSystem
import Logging
import NIO
import Network
import Peers
import Ports
import Providers
import Replication
import ServiceLifecycle
import Sites
import TLS
import Telemetry
import Transport
import Tunnels
import UnixSignals

/// An agent on a real machine, which adds a listening port, signals and systemd notifications to its subsystems.
struct SystemAgent: Sendable {
    let host: SystemContainerHost
    private let configuration: AgentConfiguration
    private let base: AgentBase
    private let group: any EventLoopGroup
    private let relay: Relay
    private let peers: PeerConnections
    private let assembly: Assembly
    private let server: RPCServer
    /// The TLS settings of the HTTPS port; nil if that port is disabled.
    private let https: HTTPListener.Security?

    init(
        _ configuration: AgentConfiguration,
        _ base: AgentBase,
        engine: ContainersConfiguration.Engine,
        criu: CRIUFacts?,
        inventory: GPUInventory,
        monitor: ResourceMonitor,
        group: any EventLoopGroup
    ) async throws {
        self.configuration = configuration
        self.base = base
        self.group = group
        let tls = try ReloadableTLSContext(path: configuration.identity.bundle)
        https =
            configuration.https.port == 0
            ? nil
            : .mutual(
                tls.server,
                showing: try ServerCertificate(folder: configuration.folders.state, node: base.node, now: base.now())
            )
        relay = Relay(
            try AgentProgram.relaySettings(configuration),
            tls: (tls.server, tls.client),
            eventLoop: group.next(),
            logger: base.logger,
            now: base.now
        )
        peers = PeerConnections(
            node: base.node,
            member: base.replica.member,
            directory: base.directory,
            software: "godwitd \(productVersion)",
            group: group,
            routes: relay,
            generator: SeededGenerator(seed: .random(in: .min ... .max)),
            tls: { tls.client },
            observe: { event in
                base.refusals.record(event)
                if case .closed(let node) = event {
                    Task(name: "replica.disconnected") { await base.replica.lostConnection(to: node) }
                }
                AgentProgram.log(event, base.logger)
            }
        )
        var containers = ContainersConfiguration.derived(from: configuration)
        containers.engine = engine
        let nodeFiles = try NodeFiles(containers, logger: base.logger)
        let fileServices = FileServices(base, configuration, link: peers, nodeFiles: nodeFiles)
        let batch = configuration.machines.allocationEnd == nil ? try AgentProgram.batchSystem(configuration) : nil
        let mirroring = batch.map { queue, folder in
            Mirroring(
                queue: queue,
                folder: folder,
                cluster: base.settings.nodeInfo.cluster,
                node: base.node,
                configuration
            )
        }
        let host = try SystemContainerHost(
            configuration,
            engine: engine,
            criu: criu,
            capacity: base.settings.controller.capacity,
            inventory: inventory,
            nodeFiles: nodeFiles,
            supplier: fileServices.files,
            datasets: fileServices.content,
            mirroring: mirroring,
            logger: base.logger
        )
        await host.gpus.refresh()
        self.host = host
        let lateServer = LateBoundServer()
        let images = try AgentProgram.checkpointStore(configuration, base.replica, base.secrets(over: peers))
        var dependencies = AgentDependencies(
            host: host,
            output: host,
            fileServices: fileServices,
            checkpointStore: images,
            link: peers,
            address: try AgentProgram.advertisedAddress(configuration, port: configuration.listen.port),
            signer: tls.server,
            lease: LeaseFile(path: containers.leaseFile),
            monitor: monitor,
            group: group,
            network: (SystemNetwork(), configuration),
            filter: Nftables(),
            nameServer: Dnsmasq(addressFile: containers.nameServerFile),
            isolatedNameServer: Dnsmasq(
                addressFile: configuration.folders.runtime + "/isolated-name-server",
                port: NetworkSettings.isolatedDNSPort
            ),
            scopedNameServer: { [folder = configuration.folders.runtime] port, upstreamPort in
                Dnsmasq(addressFile: "\(folder)/\(port)-name-server", port: port, upstreamPort: upstreamPort)
            },
            serviceTraffic: SystemServiceTraffic(),
            userDomain: { try host.userDomains.domain(of: $0) },
            hasCheckpointDisk: { images.disk.mountProblem() == nil },
            migrationFacts: { host.migrationFacts(of: $0) },
            processes: { host.processes(of: $0) },
            containers: JobContainers(
                processes: { host.processes(of: $0) },
                run: { try host.run($0, in: $1, container: $2, terminal: $3) }
            ),
            tls: (tls, lateServer, peers),
            relay: relay
        )
        dependencies.hostFirewall = SystemHostFirewall()
        dependencies.allocationEnd = configuration.machines.allocationEnd
        dependencies.addresses = { [advertised = dependencies.address] in
            AgentProgram.linkAddresses(configuration, advertised: advertised, ports: [configuration.listen.port])
                .map { $0.text() }
        }
        dependencies.providers = try AgentProgram.providers(configuration, batch: batch)
        if let notice = configuration.machines.noticeAddress.map(SpotNotice.init(address:)) {
            dependencies.reclaimNotice = { try await notice.read() != nil }
        }
        dependencies.outputFolders = OutputFolders(stateFolder: configuration.folders.state)
        dependencies.systemHost = host
        dependencies.uplink = { [relay] in relay.ownedLinks.uplink }
        dependencies.proxy = ProxySettings(
            folder: configuration.folders.runtime + "/ingress",
            address: configuration.ingress.address,
            httpPort: configuration.ingress.httpPort,
            httpsPort: configuration.ingress.httpsPort
        )
        dependencies.proxy?.headerLimit = configuration.ingress.headerLimit
        dependencies.proxy?.clientTimeout = configuration.ingress.clientTimeout
        dependencies.proxy?.loginURL = configuration.ingress.loginURL
        dependencies.proxy?.accessLog = AccessLog(folder: configuration.folders.state + "/access-logs")
        assembly = try await Assembly(base, dependencies)
        var serverSettings = AgentProgram.serverConfiguration(
            configuration,
            handler: assembly.handler,
            logger: base.logger
        )
        serverSettings.isStarting = { [gate = assembly.readiness] in gate.isStarting }
        serverSettings.agents = { [directory = base.directory, site = base.settings.nodeInfo.site] in
            Array(directory.failoverAddresses(near: site).prefix(KnownAgents.limit))
        }
        serverSettings.makePreTLSHandler = { [relay] in relay.greetingReader() }
        server = RPCServer(configuration: serverSettings, tls: tls.server, group: group, handler: assembly.handler)
        lateServer.connect(server)
    }

    /// Listens, joins the cluster and runs until shutdown.
    ///
    /// Returns the reason if the node has left the cluster permanently.
    func run() async throws -> String? {
        let address = try await server.start(host: configuration.listen.address, port: configuration.listen.port)
        let ownAddress = try AgentProgram.advertisedAddress(
            configuration,
            port: address.port ?? configuration.listen.port
        )
        let registrar = assembly.cluster.registrar
        registrar.setAdvertisedAddress(ownAddress, choice: gatewayAddress)
        let linkTask = try await startLinks(ownAddress, port: address.port ?? configuration.listen.port)
        defer { linkTask.cancel() }
        let receiveTask = Task(name: "cluster.intake") { await assembly.cluster.receiveMessages() }
        defer { receiveTask.cancel() }
        let addressTask = Task(name: "cluster.address") { await trackAddressChanges(from: ownAddress) }
        defer { addressTask.cancel() }
        let oldCopies = OldStateCopies(folder: configuration.folders.state)
        let copiesTask = Task(name: "state.copies") { await oldCopies.watch(base.replica, logger: base.logger) }
        defer { copiesTask.cancel() }
        let node = base.node
        let cluster = base.settings.nodeInfo.cluster
        let notifier = NotifierService(ServiceNotifier(), logger: base.logger) {
            let place =
                "node \(node) of cluster \(cluster) answers on \((registrar.advertised ?? ownAddress).text())"
            return await base.replica.status.waitDescription(from: base.settings.seeds).map {
                "waits for \($0); \(place)"
            }
                ?? place
        }
        if try await joinCluster(notifying: notifier) {
            RejoinMarker(folder: configuration.folders.state).remove()
            // An unnamed service would be described by reflection, which is slow and unfit for a log.
            let namedServices = (services + [shutdown, notifier]).map {
                ServiceGroupConfiguration.ServiceConfiguration(service: $0, serviceName: "\(type(of: $0))")
            }
            let serviceGroup = ServiceGroup(
                configuration: .init(
                    services: namedServices,
                    gracefulShutdownSignals: [.sigterm, .sigint],
                    logger: base.logger
                )
            )
            base.logger.notice(
                "agent.ready",
                metadata: [
                    "node": "\(node)", "cluster": "\(cluster)", "address": "\(address)", "version": "\(productVersion)",
                ]
            )
            assembly.departure.onEnd { Task(name: "agent.end") { await serviceGroup.triggerGracefulShutdown() } }
            try await serviceGroup.run()
        } else {
            await server.shutdown(grace: .zero)
        }
        if assembly.departure.reason != nil, rejoinAddresses.isEmpty, base.settings.nodeInfo.owner == nil {
            await assembly.ingress?.remove()
            await assembly.network.remove()
        }
        await base.replica.close()
        await peers.shutdown()
        linkTask.cancel()
        await linkTask.value
        await relay.close()
        return assembly.departure.reason
    }

    private var choosesAddress: Bool {
        configuration.cluster.advertise == nil && (try? PeerAddress(configuration.listen.address)) == nil
    }

    /// Advertises another address of the machine while the original address is gone, as after a new DHCP lease.
    private func trackAddressChanges(from first: PeerAddress) async {
        guard choosesAddress, gatewayAddress == nil, base.settings.nodeInfo.owner == nil else { return }
        while (try? await Ticker.wait(.seconds(5))) != nil {
            let hosts = Machine.addresses().filter { $0.contains(":") == first.host.contains(":") }
            guard let host = hosts.contains(first.host) ? first.host : hosts.first,
                let address = try? PeerAddress(host).with(port: first.port ?? configuration.listen.port)
            else { continue }
            assembly.cluster.registrar.changeAddress(to: address)
        }
    }

    /// The automatic address selection; nil unless this is a gateway without a configured address.
    private var gatewayAddress: GatewayAddress? {
        guard base.settings.nodeInfo.role == .gateway, choosesAddress else { return nil }
        let isIPv4Only = configuration.listen.address == "0.0.0.0"
        return GatewayAddress { isIPv4Only && $0.contains(":") ? nil : Machine.address(toward: $0) }
    }

    /// Opens `listen.secondPort`, and maintains the links to other sites until the returned task is cancelled.
    private func startLinks(_ ownAddress: PeerAddress, port: Int) async throws -> Task<Void, Never> {
        var ports = [port]
        if ![0, port].contains(configuration.listen.secondPort) {
            try await server.start(host: configuration.listen.address, port: configuration.listen.secondPort)
            ports.append(configuration.listen.secondPort)
        }
        let addresses = AgentProgram.linkAddresses(configuration, advertised: ownAddress, ports: ports)
        await relay.start(server, at: addresses) { [peers] in peers.routeAppeared(to: $0) }
        return Task(name: "sites.follow") {
            await assembly.sites.syncRelay(savingAddressesTo: configuration.folders.state + "/gateways")
        }
    }

    /// Joins the cluster, adopts the node's containers and starts accepting users' requests.
    ///
    /// Returns false if the node was removed from the cluster in the meantime.
    private func joinCluster(notifying notifier: NotifierService) async throws -> Bool {
        if base.isSingleNode { return true }
        let notifyTask = Task(name: "service.notify") { await notifier.reportWaiting() }
        // Watch the identity file while joining, so that an agent with an expired certificate can join as soon as the
        // file is renewed.
        let trustTask = Task(name: "cluster.trust") { await assembly.trust?.watch() }
        defer {
            notifyTask.cancel()
            trustTask.cancel()
        }
        let isMember = try await assembly.departure.runUnlessRemoved {
            try await assembly.cluster.joinAndCatchUp(within: configuration.cluster.partitionTimeout)
            try await FormatMigration(of: assembly.cluster).run()
            if base.settings.nodeInfo.owner == nil { await assembly.network.prepare() }
            try await assembly.controller.adoptContainers()
        }
        await assembly.trust?.reconcile()
        if isMember { assembly.readiness.markReady() }
        return isMember
    }

    /// Where to join at the next start, if the agent has stopped because its cluster was recovered.
    var rejoinAddresses: [PeerAddress] { assembly.departure.rejoinAddresses }

    /// Whether this node holds a valid lease.
    var hasLease: Bool { assembly.fence.mayRun }

    /// The service that checkpoints the jobs when the machine shuts down or the agent's batch allocation ends.
    private var shutdown: any Service {
        guard configuration.machines.allocationEnd == nil else {
            return PilotShutdownService(node: base.node, replica: base.replica, controller: assembly.controller)
        }
        let limit = configuration.shutdown.checkpointTime
        return ShutdownService(notifier: ServiceNotifier(), controller: assembly.controller, limit: limit)
    }

    /// All services in start order.
    ///
    /// They stop in reverse order.
    private var services: [any Service] {
        var services = assembly.services
        services.append(
            ControlServerService(server: server, grace: configuration.shutdown.grace, replica: base.replica)
        )
        services.append(LeadershipService(replica: base.replica))
        if configuration.metrics.isEnabled {
            let endpoint = LocalEndpoint(registry: base.registry, state: { [base] in await base.replica.state }) {
                await assembly.problems.all()
            }
            let address = configuration.metrics.address
            let port = configuration.metrics.port
            let listener = HTTPListener(host: address, port: port, group: group, respond: endpoint.respond)
            services.append(MetricsListener(listener: listener, logger: base.logger))
        }
        if let https {
            let address = configuration.https.address
            let port = configuration.https.port
            services.append(
                HTTPListener(
                    host: address,
                    port: port,
                    group: group,
                    security: https,
                    respond: assembly.monitoring.respond
                )
            )
        }
        return services
    }
}
