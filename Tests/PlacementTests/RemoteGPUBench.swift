import JobModel
import ClusterState
import JobFile
import Placement
import Testing
import YAML

/// A cluster with its network on, in which node 1 has no GPU and node 2 has one of 16 GiB.
struct RemoteGPUBench {
    static let profile = "image: /server\nport: 9000\nresources: {memory: 1GiB}\nclientEnv: {AT: '${SERVER}:9000'}"
    static let remote = "resources: {gpus: {memory: 6GiB, shared: true, remote: allowed}}"
    /// A job that cannot have a local GPU.
    static let client = remote + "\nconstraints: {node: node1}"

    var bench = Bench()
    private(set) var seconds = 1.0
    /// Kept between passes, as on a leader.
    private var scheduler = Scheduler()

    var state: ClusterState { bench.state }
    var now: Timestamp { Bench.at(seconds) }
    var servers: [JobRecord] { state.liveJobs.filter(\.isGPUServer) }

    init(gpuSite: String = "north") {
        addNode(1, site: "north", gpus: [])
        addNode(2, site: gpuSite, gpus: [16])
        bench.apply(.network(.setNetwork(NetworkSettings(), by: Bench.user, time: Bench.at(0))))
        for node in state.nodes {
            let underlay = IPAddress(IPv4Address(rawValue: 0xC000_0200 + UInt32(node.member)))
            var report = NetworkReport(node: node.node, site: node.site, underlay: underlay)
            report.isReady = true
            bench.apply(.network(.reportNetwork(report)))
        }
    }

    private mutating func addNode(_ number: Int, site: String, gpus: [Int64]) {
        bench.node(number) { node in
            node.speaks = ClusterState.newestVersion
            node.site = SiteID(rawValue: site)
            node.deviceCount = gpus.count
            node.gpuDevices = gpus.isEmpty ? nil : GPUSharingTests.devices(gpus)
        }
    }

    /// Submits a job file as admission does, and runs a pass.
    mutating func submit(_ number: Int, _ keys: String) throws {
        let document = try YAMLDocument.read(Array("name: job-\(number)\nimage: /i\n\(keys)\n".utf8))
        var job = try JobSpecificationParser.parse(document, folder: "/", now: now)
        if job.resources.gpuFallback?.remote != nil {
            let file = try YAMLDocument.read(Array(Self.profile.utf8))
            job.resources.gpuOptions.remoteProfile = try RemoteGPUProfile(file, name: "test", folder: "/")
        }
        var submission = Submission(id: Bench.id(number), specification: job, submitter: Bench.user, time: now)
        if job.hasFlow { submission.flow = Flow() }
        bench.apply(job.hasFlow ? .flow(.submitTogether(first: submission, others: [])) : .job(.submit(submission)))
        plan()
    }

    /// Lets time pass, and runs a pass.
    mutating func plan(after pause: Double = 0.01, suspects: Set<NodeID> = []) {
        seconds += pause
        scheduler.sync(to: state, suspects: suspects, now: now)
        for command in scheduler.plan() { bench.apply(command) }
    }

    func job(_ number: Int) throws -> JobRecord { try #require(state.job(Bench.id(number))) }

    func server(of number: Int) throws -> JobRecord {
        let id = try #require(try job(number).resources.remoteGPU?.peer)
        return try #require(state.job(id))
    }

    /// Does what the nodes do with all assigned jobs.
    mutating func startAll() {
        for job in state.liveJobs where job.state == .queued {
            if let node = job.assignedNode { bench.apply(.job(.begin(job: job.id, node: node, time: now))) }
        }
        for job in state.liveJobs where job.state == .starting {
            bench.apply(.job(.started(job: job.id, incarnation: job.incarnation, time: now)))
            if job.isGPUServer {
                bench.apply(.job(.gpuServerReady(job: job.id, incarnation: job.incarnation, time: now)))
            }
        }
    }

    mutating func end(_ job: JobRecord, _ exit: ContainerExit) {
        bench.apply(.job(.exited(job: job.id, incarnation: job.incarnation, exit: exit, consumed: nil, time: now)))
    }
}
