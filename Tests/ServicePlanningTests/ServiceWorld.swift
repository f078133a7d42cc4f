import ClusterState
import JobModel
import Placement
import ServicePlanning
import Testing

/// One service on simulated nodes and proxies, with the real state machine, scheduler, scaler and rollout.
///
/// Every tick checks the rollout's invariants, so a test only has to drive it.
struct ServiceWorld {
    /// What the program of a version does.
    enum Program: String, CaseIterable { case good, crashes, neverReady, failsRequests }

    private static let tick = Duration.milliseconds(250)
    private static let user = UserID(rawValue: "ada")
    static let nodes = (1...4).map { NodeID(rawValue: "n\($0)") }
    /// The first two nodes have a proxy.
    private static let proxies = nodes.prefix(2)

    var settings = ServiceSettings()
    var secrets: [SecretUse] = []
    var gpus = 0
    var volumes: [VolumeMount] = []
    /// The folders of the image's `VOLUME`.
    var imageVolumes: [String] = []
    /// Whether files are applied as by a release that knows no exclusive volumes.
    var skipsAdmission = false
    /// The instances whose programs have got their stop signal.
    private(set) var signalled: [JobID] = []
    /// The most instances that had a container or slept.
    private(set) var mostWriters = 0
    /// Whether clients send requests.
    var hasTraffic = true
    /// The connections that each instance has from clients that use no proxy.
    var directConnections = 0
    /// Whether clients connect to the service's stable address.
    var usesAddress = false
    /// Whether nodes leave a checkpoint open once they have begun it.
    var stallsCheckpoints = false
    /// What each serving instance reports.
    var usage: InstanceUsage?
    var failsCheckpoints = false
    /// Nodes whose agents do nothing.
    var silent: Set<NodeID> = []
    var random: SeededGenerator
    private(set) var state = ClusterState()
    private(set) var now = Timestamp(seconds: 1_700_000_000)
    /// The most instances that were neither retired nor on a silent node.
    private(set) var mostInstances = 0
    private var planner = ServicePlanner()
    private var scheduler = Scheduler()
    private var load: ServiceLoad
    /// By proxy and instance: when its last request ends.
    private var busyUntil: [NodeID: [JobID: Timestamp]] = [:]
    private var applied = 0

    var service: ServiceView? { state.services.first { $0.record.specification.name == "shop" } }
    var instances: [JobRecord] { service?.instances ?? [] }
    var status: ServiceStatus { service?.status ?? ServiceStatus() }
    /// The versions of the instances that get requests, in ascending order.
    var serving: [Int] { instances.filter(\.isServing).compactMap(\.instance?.version).sorted() }

    init(instances: ServiceSettings.Instances, seed: UInt64 = 1) {
        random = SeededGenerator(seed: seed)
        load = ServiceLoad(collectingSince: now)
        settings.instances = instances
        settings.port = 8080
        settings.routes = [.http(host: "shop.example.org", path: "/", certificate: nil)]
        settings.update.progressTimeout = .seconds(12)
        settings.sleep.after = .seconds(10)
        for node in Self.nodes { register(node) }
    }

    mutating func register(_ node: NodeID) {
        let number = (Self.nodes.firstIndex(of: node) ?? Self.nodes.count) + 1
        let registration = NodeRegistration(
            node: node,
            member: UInt64(number),
            site: SiteID(rawValue: "north"),
            address: "10.0.0.\(number):7420",
            vcpus: 16,
            memory: .gibibytes(16),
            deviceCount: 4,
            labels: Self.proxies.contains(node) ? [NodeRecord.ingressLabel] : [],
            time: now
        )
        must(.node(.registerNode(registration)))
    }

    mutating func must(_ command: Command, location: SourceLocation = #_sourceLocation) {
        if let refusal = state.apply(command).refusal {
            Issue.record("\(refusal): \(command)", sourceLocation: location)
        }
    }

    // MARK: Users and faults

    mutating func apply(_ program: Program = .good, location: SourceLocation = #_sourceLocation) {
        var job = JobSpecification(name: "shop", kind: .batch, image: .rootFolder(path: "/" + program.rawValue))
        (job.service, job.checkpoint.recovery, job.files.secrets, job.resources.gpus) = (
            settings, .restart, secrets, gpus
        )
        job.volumes = volumes.filter { $0.perInstance == nil }
        job.instanceVolumes = volumes.filter { $0.perInstance != nil }
        do { if !skipsAdmission { job = try state.admitVolumeWriter(job, of: Self.user) } } catch {
            Issue.record("\(error)", sourceLocation: location)
        }
        applied += 1
        let id = JobID(rawValue: "shop\(1000 + applied)aaaa")
        must(
            .service(.applyService(Submission(id: id, specification: job, submitter: Self.user, time: now))),
            location: location
        )
    }

    /// Proposes what a user asks of the service.
    mutating func ask(location: SourceLocation = #_sourceLocation, _ command: (JobID, UserID, Timestamp) -> Command) {
        guard let id = service?.record.id else { return }
        must(command(id, Self.user, now), location: location)
    }

    /// A new leader knows only the state.
    mutating func elect() {
        (planner, scheduler, load) = (ServicePlanner(), Scheduler(), ServiceLoad(collectingSince: now))
    }

    mutating func exit(_ job: JobRecord, _ exit: ContainerExit = .exited(code: 1)) {
        must(.job(.exited(job: job.id, incarnation: job.incarnation, exit: exit, consumed: nil, time: now)))
        for proxy in Self.proxies { busyUntil[proxy]?[job.id] = nil }
    }

    // MARK: Time

    mutating func run(_ seconds: Double, location: SourceLocation = #_sourceLocation) {
        for _ in 0..<Int(seconds / Self.tick.inSeconds) {
            now = now + Self.tick
            for job in instances { work(on: job) }
            for node in state.nodes.map(\.node) where !silent.contains(node) { report(from: node) }
            lead(location)
            scheduler.sync(to: state, suspects: silent, now: now)
            for command in scheduler.plan() { must(command, location: location) }
        }
    }

    private mutating func lead(_ location: SourceLocation) {
        load.prune(keeping: Set(state.services.map(\.record.id)), now: now)
        for command in planner.commands(state, load: load, suspects: silent, now: now) {
            let before = instances
            must(.service(command), location: location)
            guard let service else { continue }
            switch command {
            case .retireInstance(let id, _, _, _):
                guard let job = before.first(where: { $0.id == id }), isReachable(job), !service.isRemoving,
                    service.bounds != .everyNode
                else { break }
                let promised = service.status.desired - service.updatePolicy.unavailable
                #expect(instances.count(where: isReachable) >= promised, "\(command)", sourceLocation: location)
            case .stopInstance(let id, _):
                guard let job = before.first(where: { $0.id == id }), job.state.mayHaveContainer else { break }
                let since = job.instance?.retirement?.since ?? now
                let isBusy = busyUntil.values.contains { $0[id] ?? now > now }
                #expect(
                    !isBusy || now - since >= service.settings.update.drainTimeout,
                    "\(command)",
                    sourceLocation: location
                )
            default: break
            }
        }
        let active = instances.count { $0.instance?.retirement == nil && $0.node.map(silent.contains) != true }
        mostWriters = max(mostWriters, instances.count { $0.state.mayHaveContainer || $0.isAsleep })
        mostInstances = max(mostInstances, active)
    }

    private func isReachable(_ job: JobRecord) -> Bool { job.isServing && job.node.map(silent.contains) == false }

    private func program(of job: JobRecord) -> Program {
        Program.allCases.first { job.specification.image == .rootFolder(path: "/" + $0.rawValue) } ?? .good
    }

    /// What the node of an instance does in one tick.
    private mutating func work(on job: JobRecord) {
        guard let node = job.state == .queued ? job.assignedNode : job.node, !silent.contains(node) else { return }
        let id = job.id
        let incarnation = job.incarnation
        switch job.state {
        case .queued where job.attempts.notBefore ?? now <= now:
            // The node may have been drained or lost since the assignment.
            _ = state.apply(.job(.begin(job: id, node: node, time: now)))
        case .starting where !job.specification.unkeptFolders(among: imageVolumes).isEmpty:
            let report = ImageVolumeReport(
                job: id,
                incarnation: incarnation,
                folders: imageVolumes,
                localPath: "/var/lib/godwit",
                localLimit: .gibibytes(80),
                time: now
            )
            if let refusal = state.apply(.volume(.addImageVolumes(report: report))).refusal, refusal.code != .stale {
                exit(job, .notStarted(reason: refusal.message))
            }
        case .starting, .restoring: must(.job(.started(job: id, incarnation: incarnation, time: now)))
        case .stopping:
            if job.incarnationStarted != nil { signalled.append(id) }
            exit(job, .signalled(number: 15, isOutOfMemory: false))
        case .running where job.instance?.isStopping == true: checkpoint(job, on: node)
        case .running where program(of: job) == .crashes: exit(job)
        case .running where job.instance?.readySince == nil && job.instance?.retirement == nil:
            guard Int.random(in: 0..<3, using: &random) > 0 else { return }
            let health: ServiceCommand.Health = program(of: job) == .neverReady ? .notReady("status 503") : .ready
            must(.service(.reportHealth(job: id, incarnation: incarnation, health: health, time: now)))
        default: break
        }
    }

    private mutating func checkpoint(_ job: JobRecord, on node: NodeID) {
        must(.checkpoint(.beginCheckpoint(job: job.id, incarnation: job.incarnation, time: now)))
        if stallsCheckpoints { return }
        if failsCheckpoints {
            let generation = job.checkpoints.lastGeneration.next
            return must(
                .checkpoint(
                    .checkpointFailed(
                        job: job.id,
                        generation: generation,
                        reason: "a GPU",
                        isInterrupted: false,
                        time: now
                    )
                )
            )
        }
        let entry = CatalogEntry(
            generation: state.job(job.id)?.checkpoints.lastGeneration ?? job.checkpoints.lastGeneration,
            taken: now,
            node: node,
            incarnation: job.incarnation,
            frozen: .zero,
            total: .zero,
            raw: .zero,
            stored: .zero,
            consumed: .zero,
            completedIterations: 0
        )
        must(.checkpoint(.checkpointRecorded(job: job.id, entry: entry, time: now)))
    }

    /// Sends requests to the serving instances, and tells the leader; one report in ten is lost.
    private mutating func report(from proxy: NodeID) {
        guard let service else { return }
        var traffic = ProxyTraffic()
        for job in service.instances where Self.proxies.contains(proxy) {
            var server = ProxyTraffic.Server()
            server.isEnabled = isReachable(job)
            if server.isEnabled, hasTraffic {
                let end = now + .seconds(Double.random(in: 0...2, using: &random))
                let last = busyUntil[proxy]?[job.id] ?? now
                busyUntil[proxy, default: [:]][job.id] = max(last, end)
                server.requests = 10
                server.errors = program(of: job) == .failsRequests ? 5 : 0
            }
            server.inFlight = busyUntil[proxy]?[job.id] ?? now > now ? 1 : 0
            traffic.servers[job.id] = server
        }
        traffic.waiting = hasTraffic && !service.instances.contains(where: isReachable) ? 1 : 0
        var report = ServiceReport()
        report.period = Self.tick
        report.usedAddresses = usesAddress ? state.stableAddress(of: service).map { [$0] } ?? [] : []
        report.proxy = Self.proxies.contains(proxy) ? [service.record.id: traffic] : nil
        for job in service.instances where job.node == proxy && job.instance?.retirement != nil {
            report.usage[job.id, default: InstanceUsage()].connections = directConnections
        }
        for job in service.instances where job.node == proxy && job.isServing { report.usage[job.id] = usage }
        if Int.random(in: 0..<10, using: &random) > 0 { load.receive(report, from: proxy, now: now) }
    }
}
