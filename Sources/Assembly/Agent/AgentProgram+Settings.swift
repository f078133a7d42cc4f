import AgentConfiguration
import SubsystemCore
import Certificates
import Cluster
import JobModel
import ClusterState
import Containers
import Control
import Copies
import Glibc
import ImageStore
import Jobs
import LinuxSystem
import Logging
import Peers
import Placement
import QoS
import Replication
import ResourceSamples
import Secrets
import Sites
import Transport

// Derives the settings of each part of the agent from the configuration.
extension AgentProgram {
    static func assemblySettings(
        _ configuration: AgentConfiguration,
        _ facts: LocalNodeInfo,
        devices: [DeviceSample],
        platform: NodePlatform?
    ) throws -> AssemblySettings {
        let hasBridge = facts.capabilities.contains { $0.name == "network.bridge" && $0.isPresent }
        let network = hasBridge ? configuration.network.nodeNetwork : nil
        var settings = AssemblySettings(
            nodeInfo: facts,
            seeds: configuration.cluster.join,
            controller: try nodeSettings(configuration, devices: devices, network: network)
        )
        settings.snapshotInterval = configuration.limits.snapshotEntries
        settings.limits.liveJobs = configuration.limits.jobs
        settings.limits.endedJobs = configuration.limits.endedJobs
        settings.archivedJobs = configuration.limits.archivedJobs
        settings.limits.endedRetention = configuration.limits.endedRetention
        settings.fencing = FencingConfiguration(partitionTimeout: configuration.cluster.partitionTimeout)
        settings.voters = VoterPlan(stabilizationTime: configuration.cluster.voterAfter)
        settings.mayVote = configuration.cluster.voter == .auto
        settings.policy = policyConfiguration(configuration)
        settings.copies = copySettings(configuration)
        settings.rates = (configuration.checkpoints.copyRate, configuration.checkpoints.migrationRate)
        settings.gossip = configuration.gossip.profile
        settings.notify = configuration.notify
        settings.sendmail = configuration.programs.sendmail
        settings.platform = platform
        settings.resourceRules = ResourceRules(
            defaultMemory: configuration.limits.defaultMemory,
            processLimit: configuration.limits.processes
        )
        settings.controller.missingFeatures = NodeFeature.missing(in: facts.capabilities)
        settings.controller.hostAccess.allowsBuilds =
            facts.owner == nil
            && facts.capabilities.contains { $0.name == BuildContainer.prerequisiteName && $0.isPresent }
        if facts.owner != nil { settings.controller.missingFeatures.insert(.checkpoints) }
        settings.issuerFolders = IssuerFolders(
            configured: configuration.identity.issuer.isEmpty ? nil : configuration.identity.issuer,
            stateFolder: configuration.folders.state
        )
        return settings
    }

    static func nodeSettings(
        _ configuration: AgentConfiguration,
        devices: [DeviceSample],
        network: NodeNetwork?
    ) throws -> NodeControllerSettings {
        let own = VCPUCount(Double(Machine.processorCount))
        let jobCapacity =
            configuration.qos.capacity > .zero ? configuration.qos.capacity : own - configuration.qos.reserve
        guard jobCapacity.rawValue >= 0.1 else {
            throw Failure("qos.reserve leaves \(jobCapacity) of \(own) vCPUs for jobs; reserve less", exitCode: 78)
        }
        let slice = Privileges.current.isRoot ? try? CgroupSlice(in: .detect(), path: configuration.cgroup.parent) : nil
        let memory = min(try Machine.memory().total, slice?.memoryLimit ?? .bytes(.max))
        var settings = NodeControllerSettings(
            capacity: jobCapacity,
            memory: configuration.limits.memory > .zero ? configuration.limits.memory : memory,
            devices: devices.map(\.index)
        )
        for device in devices {
            settings.deviceKinds[device.index] = GPUKind(model: device.name, memory: device.memoryTotal)
        }
        settings.period = configuration.sampling.period
        settings.controlPeriod = configuration.qos.controlPeriod
        settings.recordPeriod = configuration.sampling.recordPeriod
        settings.cpuPolicyStore = CPUPolicyStore(path: configuration.folders.runtime + "/policy.json")
        settings.startsContainers = configuration.limits.schedulesJobs
        settings.network = network
        settings.allowedCapabilities = configuration.limits.capabilities
        settings.hostAccess.devices = configuration.limits.devices
        settings.hostAccess.allowsNetwork = configuration.limits.hostNetwork
        settings.hostAccess.allowsNesting = configuration.limits.nestedContainers && Privileges.current.isRoot
        let disk = StateDisk(
            folder: configuration.folders.state,
            reserve: (try? FileSystem.space(at: configuration.folders.state).reserve) ?? .zero
        )
        settings.disk = configuration.limits.disk > .zero ? configuration.limits.disk : disk.freeSpace
        settings.stateFolder = configuration.folders.state
        settings.diskProblem = { disk.problem() }
        settings.physicalMemory = slice == nil ? nil : memory
        settings.mounts = MountMonitor { try await PathProbe.shared.state(of: $0) }
        settings.crashes = CrashLog(path: configuration.folders.runtime + "/crashes")
        settings.processorTimes = { try? Machine.processors().all }
        settings.containerLimit = configuration.limits.containers
        settings.checkpointLimit = configuration.checkpoints.concurrency
        settings.intervalByCost = true
        return settings
    }

    static func copySettings(_ configuration: AgentConfiguration) -> CopySettings {
        var settings = CopySettings()
        let period = configuration.checkpoints.scrubPeriod
        settings.scrubPeriod = period > .zero ? period : nil
        settings.scrubRate = configuration.checkpoints.scrubRate.rawValue
        settings.unknownJobsPath = configuration.folders.state + "/unknown-jobs.json"
        return settings
    }

    static func checkpointStore(
        _ configuration: AgentConfiguration,
        _ replica: Replica,
        _ secrets: SecretManager
    ) throws -> SystemCheckpointStore {
        let threads = configuration.checkpoints.compressionThreads
        return SystemCheckpointStore(
            store: try ImageStore(
                folder: configuration.folders.state + "/checkpoints",
                configuration: ImageStoreConfiguration(
                    workerThreads: threads == 0 ? nil : threads,
                    contentHashes: true,
                    reserve: configuration.checkpoints.minimumFree
                )
            ),
            spaceLimit: configuration.checkpoints.spaceLimit,
            keys: { await replica.state.checkpointKeys },
            openKey: { try await secrets.checkpointKey(of: $0, for: $1) }
        )
    }

    /// The address at which other agents reach this agent.
    static func advertisedAddress(_ configuration: AgentConfiguration, port: Int) throws -> PeerAddress {
        if let configured = configuration.cluster.advertise { return configured.with(port: configured.port ?? port) }
        if let own = try? PeerAddress(configuration.listen.address) { return own.with(port: port) }
        let addresses = Machine.addresses()
        guard let first = addresses.first, let address = try? PeerAddress(first) else {
            return try PeerAddress("127.0.0.1").with(port: port)
        }
        return address.with(port: port)
    }

    /// The candidate addresses at which other sites may reach this agent.
    ///
    /// All are advertised, because only the other sites can test which one works.
    static func linkAddresses(
        _ configuration: AgentConfiguration,
        advertised: PeerAddress,
        ports: [Int]
    ) -> [PeerAddress] {
        let bound = try? PeerAddress(configuration.listen.address)
        let hosts = bound.map { [$0] } ?? Machine.addresses().prefix(4).compactMap { try? PeerAddress($0) }
        var seen: Set<PeerAddress> = []
        return ([advertised] + ([advertised] + hosts).flatMap { ports.map($0.with(port:)) }).filter {
            seen.insert($0).inserted
        }
    }

    static func relaySettings(_ configuration: AgentConfiguration) throws -> RelaySettings {
        let cluster = configuration.cluster
        let secret = try cluster.proxyCredentials.map { path in
            guard let status = FileSystem.status(path, followingLinks: true), status.mode & 0o077 == 0,
                let line = try? FileSystem.readLine(path), line.contains(":")
            else {
                throw Failure(
                    "cluster.proxyCredentials cannot be used: write USER:PASSWORD into \(path), and run `chmod 600 \(path)`",
                    exitCode: 78
                )
            }
            return line
        }
        return RelaySettings(seeds: cluster.join, proxy: cluster.proxy, proxyCredentials: secret)
    }

    static func policyConfiguration(_ configuration: AgentConfiguration) -> QoS::QoSConfiguration {
        var policy = QoS::QoSConfiguration()
        policy.workUncertainty = configuration.qos.workUncertainty
        policy.deadlineGuard = configuration.qos.deadlineGuard
        policy.minimumAllocation = configuration.qos.minimumAllocation.rawValue
        policy.paperInterval = configuration.qos.paperInterval
        return policy
    }

    static func serverConfiguration(
        _ configuration: AgentConfiguration,
        handler: RoutingHandler,
        logger: Logger
    ) -> RPCServerConfiguration {
        var limits = RPCLimits.agent
        limits.maximumConnections = min(configuration.limits.connections, descriptorsForConnections)
        return RPCServerConfiguration(
            software: "godwitd \(productVersion)",
            limits: limits,
            observe: { event in
                switch event {
                case .opened(let peer, let address):
                    logger.debug("connection.opened", metadata: ["peer": "\(peer)", "address": "\(address)"])
                case .refused(let address, let reason):
                    logger.info("connection.refused", metadata: ["address": "\(address)", "reason": "\(reason)"])
                case .closed(let address, let reason):
                    logger.info("connection.closed", metadata: ["address": "\(address)", "reason": "\(reason)"])
                }
            },
            isLongRunning: handler.isLongRunning
        )
    }

    /// Three quarters of the limit on open files, so that the database and the containers always get descriptors.
    ///
    /// The agent does not raise that limit, because containers inherit it.
    private static var descriptorsForConnections: Int {
        var limit = rlimit()
        guard unsafe getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0 else { return .max }
        return Int(clamping: limit.rlim_cur / 4 * 3)
    }

    static func log(_ event: PeerEvent, _ logger: Logger) {
        switch event {
        case .refused(let node, let failure):
            logger.error("peer.refused", metadata: ["by": "\(node)", "reason": "\(failure.message)"])
        case .certificateRefused(let node, let failure):
            logger.error(
                "peer.certificate.refused",
                metadata: ["node": "\(node)", "reason": "\(failure.message)"]
            )
        case .connected, .closed, .unreachable: logger.debug("peer", metadata: ["event": "\(event)"])
        }
    }
}
