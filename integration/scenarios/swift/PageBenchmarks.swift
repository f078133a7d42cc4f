import AgentMessages
import ClusterModel
import ControlAPI
import ControlMessages
import LinuxSystem
import Methods
import SwiftProtobuf
import TLS

/// What open pages cost, and how soon they show a change.
struct PageCostBenchmark: BrowserScenario {
    static let name = "PageCostBenchmark"
    static let promise = "none; it measures the CPU and memory that five open pages cost, and the delay of a change"
    static let module = "page_cost"
    static let nodes = ["north1", "north2", "north3"]
    static let needsWholeMachine = true
    static let isBenchmark = true
}

/// The first view of a large cluster.
struct PageScaleBenchmark: BrowserScenario {
    static let name = "PageScaleBenchmark"
    static let promise = "none; it measures the first view with 100,000 jobs and 500 nodes"
    static let module = "page_scale"
    static let nodes = ["north3"]
    static let settings = ["cluster.partitionTimeout=1h"]
    static let needsWholeMachine = true
    static let isBenchmark = true

    private static let (jobCount, nodeCount, laneCount) = (100_000, 500, 32)
    /// As an agent declares it.
    private static let join = Method<WireJoinRequest, WireJoinReply>(.join, routing: .local, permission: .node)

    /// Half of the jobs wait and half have ended; the other nodes have joined, but have no agents.
    func prepare(_ sites: ThreeSites) async throws {
        // The checks then copy the state of that earlier run.
        guard environmentVariable("GODWIT_FILLED") == nil else { return }
        let (agent, folder) = (sites.cluster.agents[0], sites.run.folder)
        // At the default rate, the submissions and cancellations would take 25 minutes.
        try await sites.cluster.admin.done("access rate 100000", asking: agent)
        try await agent.ask { client in
            try await withThrowingDiscardingTaskGroup { lanes in
                for lane in 0..<Self.laneCount {
                    lanes.addTask {
                        for number in stride(from: lane, to: Self.jobCount, by: Self.laneCount) {
                            let document = """
                                {name: job-\(number), image: "registry.invalid/never:1", command: [/bin/true],
                                 constraints: {labels: {rack: none}}}
                                """
                            let id = try await client.submit(document, folder: folder, allowInfeasible: true)
                            guard number.isMultiple(of: 2) else { continue }
                            _ = try await client.call(.jobCancel, .with { $0.job.nameOrID = id })
                        }
                    }
                }
            }
        }
        for number in 1..<Self.nodeCount {
            let (node, site) = (NodeID(rawValue: "absent\(number)"), SiteID(rawValue: "north"))
            let identity = try agent.authority.issueNode(node, site: site, role: .worker, now: WallClock.now())
            let credentials = Credentials(
                identity: identity,
                agents: [AgentAddress(host: agent.host, port: agent.port)]
            )
            let client = try await ControlClient.connect(
                credentials,
                software: "integration",
                group: AgentProcess.group
            )
            let request = WireJoinRequest.with {
                ($0.address, $0.member) = ("\(agent.host):\(20000 + number)", UInt64(1000 + number))
                ($0.capacityVcpus, $0.memoryBytes, $0.version, $0.speaks) = (64, 256 << 30, productVersion, 10)
            }
            _ = try await client.call(Self.join, request)
            await client.close()
        }
    }
}
