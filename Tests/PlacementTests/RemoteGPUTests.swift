import JobModel
import ClusterState
import Placement
import Testing

/// Jobs that accept a remote GPU or none, from their placement to their end.
struct RemoteGPUTests {
    private static let killed = ContainerExit.signalled(number: 9, isOutOfMemory: false)
    private static let terminated = ContainerExit.signalled(number: 15, isOutOfMemory: false)

    private var cluster = RemoteGPUBench()

    private mutating func startPair(_ keys: String = "") throws -> JobRecord {
        try cluster.submit(0, RemoteGPUBench.client + "\n" + keys)
        cluster.startAll()
        return try cluster.server(of: 0)
    }

    // MARK: Placement

    @Test mutating func aLocalGPUComesFirst() throws {
        try cluster.submit(0, RemoteGPUBench.remote)
        #expect(try cluster.job(0).assignedNode == Bench.node(2))
        #expect(try cluster.job(0).assignment?.gpus?.ids == ["g0"])
        #expect(cluster.servers.isEmpty)
    }

    @Test mutating func theServerHoldsTheShareAndTheClientNothing() throws {
        let server = try startPair("timeLimit: 1h")
        let client = try cluster.job(0)
        #expect(server.specification.name == "job-0@gpu")
        #expect(server.node == Bench.node(2))
        #expect(server.demand.gpus == 0.375)
        #expect(server.shareAccount == client.shareAccount)
        #expect(server.specification.scheduling.timeLimit == .seconds(4500))
        #expect(client.node == Bench.node(1))
        #expect(client.demand.gpus == 0)
        #expect(client.resources.remoteGPU?.isReady == true)
        #expect(client.resources.remoteGPU?.peerAddress == server.address?.address)
    }

    @Test mutating func aShareThatNoDeviceCouldHoldIsNotSaidToWaitForAFreeOne() throws {
        let keys = "resources: {gpus: {memory: 32GiB, shared: true, remote: allowed}}\nconstraints: {node: node1}"
        try cluster.submit(0, keys)
        let job = try cluster.job(0)
        #expect(job.waitReason?.code == .noEligibleNode)
        var scheduler = Scheduler()
        scheduler.sync(to: cluster.state, suspects: [], now: cluster.now)
        #expect(scheduler.dryRun(of: job.specification, by: Bench.user, limit: 100).eventualNode == nil)
    }

    @Test mutating func aClientThatFindsNoGPUWaitsAndHoldsUpNoOtherJob() throws {
        for number in 0...2 { try cluster.submit(number, RemoteGPUBench.client) }
        try cluster.submit(
            3,
            "constraints: {node: node1}\nnetwork: {address: automatic}\ncheckpoint: {recovery: restart}"
        )
        #expect(cluster.servers.count == 2)
        #expect(try cluster.job(2).waitReason?.code == .insufficientGPUs)
        #expect(try cluster.job(3).assignedNode == Bench.node(1))

        cluster.startAll()
        let server = try cluster.server(of: 0)
        cluster.end(try cluster.job(0), .exited(code: 0))
        cluster.plan()
        #expect(try cluster.job(2).assignment == nil, "the stopping server still has its share")
        cluster.end(server, Self.killed)
        cluster.plan()
        #expect(try cluster.job(2).assignedNode == Bench.node(1))
        #expect(cluster.state.job(server.id)?.state == .completed)
    }

    @Test mutating func aGPUOfAnotherSiteIsNotUsed() throws {
        cluster = RemoteGPUBench(gpuSite: "south")
        try cluster.submit(0, RemoteGPUBench.client)
        #expect(try cluster.job(0).assignment == nil)
        let order = GPUAssignment(
            job: Bench.id(0),
            node: Bench.node(1),
            source: .remote(server: Bench.node(2)),
            gpus: nil,
            reason: "Forced.",
            time: cluster.now
        )
        let before = cluster.state
        let outcome = cluster.bench.state.apply(.job(.assignGPUs(order)))
        #expect(outcome.refusal != nil)
        #expect(cluster.state == before)
    }

    @Test mutating func noServerStartsForAClientThatDoesNotFit() throws {
        try cluster.submit(0, "resources: {memory: 8GiB}\nconstraints: {node: node1}")
        try cluster.submit(1, "resources: {memory: 1GiB, gpus: {remote: allowed}}\nconstraints: {node: node1}")
        #expect(cluster.servers.isEmpty)
        #expect(try cluster.job(1).waitReason?.code == .insufficientMemory)
    }

    @Test(arguments: [1, 2])
    mutating func theQuotaCoversClientAndServerTogether(jobs: Int) throws {
        var account = ShareAccount(name: AccountID(rawValue: Bench.user.rawValue))
        account.quota.jobs = jobs
        cluster.bench.apply(.share(.setAccountShare(account, by: Bench.user, time: cluster.now)))
        try cluster.submit(0, RemoteGPUBench.client)
        #expect(cluster.servers.count == jobs - 1)
        #expect((try cluster.job(0).assignment != nil) == (jobs == 2))
    }

    @Test mutating func eachTaskHasAServerOfItsOwn() throws {
        try cluster.submit(0, RemoteGPUBench.client + "\narray: {indices: 1-5}")
        #expect(cluster.servers.map(\.specification.name).sorted() == ["job-0[1]@gpu", "job-0[2]@gpu"])
    }

    @Test mutating func anOptionalGPUIsChosenAgainAtEachPlacement() throws {
        for number in 0...1 { try cluster.submit(number, "resources: {gpus: {optional: true}}") }
        #expect(try cluster.job(0).assignment?.gpus?.ids == ["g0"])
        #expect(try cluster.job(1).assignedNode != nil)
        #expect(try cluster.job(1).specification.resources.gpus == 0)

        cluster.startAll()
        cluster.end(try cluster.job(0), .exited(code: 0))
        cluster.end(try cluster.job(1), .lost)
        cluster.plan()
        #expect(try cluster.job(1).assignment?.gpus?.ids == ["g0"])
        cluster.startAll()
        cluster.end(try cluster.job(1), .lost)
        #expect(try cluster.job(1).specification.resources.gpus == 0)
    }

    // MARK: Ending together

    @Test mutating func aKilledServerCostsNoRetryAndIsReplaced() throws {
        let server = try startPair()
        cluster.end(server, Self.killed)
        #expect(try cluster.job(0).state == .stopping)
        // A program that ends in good order on its stop signal has still not done its work.
        cluster.end(try cluster.job(0), .exited(code: 0))
        #expect(try cluster.job(0).state == .queued)
        #expect(try cluster.job(0).attempts.retriesUsed == 0)
        cluster.plan()
        #expect(try cluster.server(of: 0).id != server.id)
    }

    @Test(arguments: [ContainerExit.exited(code: 0), .outOfGPUMemory(used: .gibibytes(7), limit: .gibibytes(6))])
    mutating func aServerThatFailsFailsItsClient(exit: ContainerExit) throws {
        let server = try startPair()
        cluster.end(server, exit)
        cluster.end(try cluster.job(0), Self.terminated)
        #expect(try cluster.job(0).state == .failed)
        #expect(try cluster.job(0).message.contains("'job-0@gpu' on node node2"))
    }

    @Test mutating func aServerThatCannotStartFailsAClientThatHasNotBegun() throws {
        try cluster.submit(0, RemoteGPUBench.client)
        let id = try cluster.server(of: 0).id
        cluster.bench.apply(.job(.begin(job: id, node: Bench.node(2), time: cluster.now)))
        cluster.end(try cluster.server(of: 0), .notStarted(reason: "no image"))
        #expect(try cluster.job(0).state == .failed)
        #expect(try cluster.job(0).message.contains("no image"))
    }

    @Test mutating func cancellingTheServerCancelsItsClient() throws {
        let server = try startPair()
        cluster.bench.apply(.job(.requestCancel(job: server.id, grace: nil, by: Bench.user, time: cluster.now)))
        cluster.end(try cluster.job(0), Self.terminated)
        #expect(try cluster.job(0).state == .cancelled)
    }

    @Test mutating func aServerIsPausedOnlyWithItsClient() throws {
        let server = try startPair()
        let pause = JobControl(.pause, by: Bench.user, time: cluster.now)
        let outcome = cluster.bench.state.apply(.steer(.steer(pause, jobs: [server.id])))
        #expect(outcome.refusal != nil)
        cluster.bench.apply(.steer(.steer(pause, jobs: [Bench.id(0)])))
        #expect(try cluster.server(of: 0).isPaused)
    }

    @Test mutating func theFirewallAdmitsOnlyTheClientAndOnlyWhileItRuns() throws {
        func elements() throws -> [String: [String]] {
            let machine = Firewall.Machine(interfaces: [], sitePort: 1, tunnelPort: 2, nonForwardingFamilies: [])
            let plan = try #require(cluster.state.networkPlan(of: Bench.node(2)))
            return Firewall(plan, rules: [], incomingAddresses: [], on: machine).table.elements
        }
        let server = try #require(try startPair().address?.address)
        let client = try #require(try cluster.job(0).address?.address)
        #expect(try elements()["workspaces_ip"] == ["\(server)/32"])
        #expect(try elements()["sole_clients"] == ["\(client) . \(server)"])
        cluster.end(try cluster.job(0), .exited(code: 0))
        #expect(try elements()["workspaces_ip"] == ["\(server)/32"])
        #expect(try elements()["sole_clients"] == [])
    }

    @Test(arguments: 0..<10 as Range<UInt64>)
    mutating func noOrderOfEventsLeavesAClientOrAServerAlone(seed: UInt64) throws {
        var draws = seed
        func draw(_ bound: Int) -> Int {
            draws = draws &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return Int(draws >> 33) % bound
        }
        let exits: [ContainerExit] = [.exited(code: 0), .exited(code: 1), .lost, Self.killed]
        var serverCount = 0
        for step in 0..<150 {
            let live = cluster.state.liveJobs
            let job: JobRecord? = live.isEmpty ? nil : live[draw(live.count)]
            switch (draw(7), job) {
            case (0, _) where live.count < 8, (_, nil):
                try cluster.submit(step, RemoteGPUBench.client + "\nretries: {limit: 1}")
            case (1, _): cluster.startAll()
            case (2, let job?) where job.state.mayHaveContainer, (3, let job?) where job.state.mayHaveContainer:
                cluster.end(job, exits[draw(exits.count)])
            case (4, let job?) where draw(3) == 0:
                cluster.bench.apply(.job(.requestCancel(job: job.id, grace: nil, by: Bench.user, time: cluster.now)))
            case (5, let job?) where job.state == .queued && job.assignment != nil:
                cluster.bench.apply(.job(.unassign(job: job.id, reason: "Taken back.", time: cluster.now)))
            default: cluster.plan(after: 5, suspects: draw(4) == 0 ? [Bench.node(1 + draw(2))] : [])
            }
            serverCount = max(serverCount, cluster.servers.count)
            for job in cluster.state.liveJobs where job.state != .stopping {
                let peer = job.resources.remoteGPU.flatMap { cluster.state.job($0.peer) }
                let isPaired = peer?.resources.remoteGPU?.peer == job.id && peer?.assignment != nil
                #expect(isPaired == (job.assignment != nil), "step \(step): \(job.specification.name)")
                if job.isGPUServer { #expect(job.assignment != nil, "step \(step)") }
            }
        }
        #expect(serverCount == 2)
    }
}
