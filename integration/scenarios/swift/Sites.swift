import ClusterModel
import ControlAPI
import ControlMessages
import Glibc
import LinuxSystem
import Methods

/// The line of a site with voters and a job is dead for a minute.
struct SiteCutOff: SitesScenario {
    static let name = "SiteCutOff"
    /// The cluster network needs UDP, which west lacks.
    static let setup = ClusterSetup(enablesNetwork: false)
    static let isLong = true
    static let promise =
        "the jobs of a site that is cut off go on for the time that was set, then start elsewhere and never run twice; "
        + "both sides say so, and all heals by itself"
    static let settings = [AgentCluster.votesSoon]

    func tell(_ sites: ThreeSites) async throws {
        let (cluster, work) = (sites.cluster, try await Workload(sites.run, sites.cluster))
        try await sites.start()
        try await cluster.admin.done("site set west --partition-timeout 35s", asking: sites["south3"])
        try await sites.place(on: "west3") { [try await work.submit("far", seconds: 100_000, ends: false).id] }
        try await sites.expectSpreadVoters()

        try await ThreeSites.network("cut", "west")
        let (cut, end) = (MonotonicClock.nanoseconds(), ContinuousClock.now + .seconds(60))
        sites.chapter("west is cut off")
        try await cluster.expectStatus("Site west is cut off since", "jobs", asking: sites["south3"])
        try await cluster.expectStatus("cut off since", asking: sites["west3"])
        try await sites.expectAnswer("job explain far", at: "north3", has: "Site west is cut off since")
        try await work.submit("meanwhile", seconds: 0.5, through: [sites["south3"]], within: .seconds(30))
        try await sites.expectRunning("far", on: "north3", "south3", within: .seconds(80))
        let wentOn = Duration.nanoseconds((try work.record(of: "far").lives.first?.last ?? 0) - cut)
        try expectInTime((.seconds(20) ... .seconds(40)).contains(wentOn), "far went on for \(wentOn.text) of 35 s")
        sites.chapter("its job went on for \(wentOn.text), and runs elsewhere now")
        try await Task.sleep(until: end)

        try await ThreeSites.network("mend", "west")
        sites.chapter("the line is mended")
        try await sites.expectWhole()
        sites.chapter("the cluster is whole")
        try await sites.expectAnswer("job explain far", at: "west3", has: "Site west is cut off since")
        try await sites.place(on: "west3") { [try await work.submit("back", seconds: 100_000, ends: false).id] }
        try await work.settle()
        try await work.expectNoneRanTwiceAtOnce()
    }
}

/// Each of six gateways is killed, and one is revoked, while jobs are submitted in all sites.
struct GatewaysInTurn: SitesScenario {
    static let name = "GatewaysInTurn"
    /// The cluster network needs UDP, which west lacks.
    static let setup = ClusterSetup(enablesNetwork: false)
    static let isLong = true
    static let promise =
        "either gateway of a site carries all its traffic, behind NAT and through an HTTP proxy too: no job notices "
        + "when one is killed or revoked"
    static let settings = [AgentCluster.votesSoon]

    func tell(_ sites: ThreeSites) async throws {
        let (run, cluster) = (sites.run, sites.cluster)
        let workers = ThreeSites.names.map { sites[$0 + "3"] }
        let work = try await Workload(run, AgentCluster(run, agents: workers, network: nil), pinsJobs: true)
        try await sites.start()
        try await work.submitLasting(3) { $0.count == 3 }
        try await sites.expectSpreadVoters()
        run.note(try await sites.expectAnswer("site list", at: "west3", has: "north", "south", "reached"))
        try await sites.expectAnswer("site show west", at: "south3", has: "proxy")
        await work.begin(jobsPerSecond: 0.5)
        for name in Self.nodes where name.last != "3" {
            try await sites[name].end(SIGKILL)
            try await expectTraffic(sites, work, without: name, "killed")
            try await sites[name].start(within: .seconds(40))
            try await sites.expectWhole()
        }

        try await cluster.admin.expectWords(
            " revoked",
            from: "ca revoke node/west1 --reason stolen",
            asking: sites["south3"]
        )
        try await expectTraffic(sites, work, without: "west1", "revoked")
        try await sites.expectAnswer("status", at: "north3", has: "west1 is excluded")
        // Its agent still runs, and would carry streams if anybody let it.
        try await run.eventually("the end of the connections of west1", every: .milliseconds(500)) {
            let words = [
                "--net=/run/netns/godwit-scenario-\(getpid())-west1", "ss", "-Htn", "state", "established", "dport",
                "443",
            ]
            let open = try await ProcessRunner.run(ProgramCommand("nsenter", words), timeout: .seconds(20))
            guard open.isSuccess, open.outputText.isEmpty else { throw NotYet(open.outputText + open.errorText) }
        }
        try await work.finish()
        try await work.settle()
        try expectInTime(
            try await work.expectNoneRanTwiceAtOnce() == 0,
            "jobs began anew, though each site kept a gateway"
        )
    }

    /// The way from south to west leads over the other gateway of that site, and its worker can write.
    private func expectTraffic(_ sites: ThreeSites, _ work: Workload, without gone: String, _ how: String) async throws
    {
        let (began, site) = (ContinuousClock.now, String(gone.dropLast()))
        var request = WireSiteTraceRequest()
        (request.from, request.to) = ("south3", "west3")
        let way = try await sites.run.eventually("a way without \(gone)", every: .milliseconds(200)) {
            let hops = try await sites["south3"].ask { try await $0.call(.siteTrace, request).hops.map(\.node) }
            guard !hops.contains(gone), hops.contains(site + (gone.last == "1" ? "2" : "1")) else {
                throw NotYet("it is \(hops)")
            }
            return hops.joined(separator: " > ")
        }
        try await work.submit("\(how)-\(gone)", seconds: 0.5, through: [sites[site + "3"]], within: .seconds(30))
        sites.chapter("\(gone) is \(how): \(way) and a write after \(began.duration(to: .now).text)")
    }
}

/// A job moves from behind NAT to behind a proxy, over a third site.
struct DeadlineAcrossSites: SitesScenario {
    static let name = "DeadlineAcrossSites"
    /// The cluster network needs UDP, which west lacks.
    static let setup = ClusterSetup(enablesNetwork: false)
    static let promise =
        "between two sites that nobody can dial, checkpoints are copied and a job moves to keep its deadline"
    static let nodes = ["north1", "south1", "south3", "west2", "west3"]
    static let settings = ["qos.capacity=\(DeadlinesAreSaved.capacity)"]
    static let isLong = true

    func tell(_ sites: ThreeSites) async throws {
        let (rescue, root) = (DeadlinesAreSaved(), try await sites.run.makeRoot())
        let workers = AgentCluster(sites.run, agents: [sites["south3"], sites["west3"]], network: nil)
        try await sites.start()
        for worker in workers.agents { try rescue.shrink(worker) }
        let jobs = try await sites.place(on: "south3") { try await rescue.submitPair(root: root, on: sites["south3"]) }
        try await workers.done("job checkpoint first", asking: sites["west3"])
        var request = WireCheckpointShowRequest()
        request.job.nameOrID = "first"
        try await sites.run.eventually("a copy in another site", within: .seconds(50), every: .milliseconds(500)) {
            let holders = try await sites["north1"].ask { try await $0.call(.checkpointShow, request) }.checkpoint
                .checkpoint.holders
            guard holders.contains(where: { !$0.hasPrefix("south") }) else { throw NotYet("it is on \(holders)") }
            sites.chapter("a checkpoint is on \(holders)")
        }
        try await rescue.expectSaved(sites.run, workers, jobs, sites.chapter)
    }
}

/// A cluster of an earlier release gets its second site, whose administrator makes two mistakes.
struct SecondSite: SitesScenario {
    static let name = "SecondSite"
    /// West lacks the UDP of the cluster network, and its gateway has its certificate before it meets the firewall.
    static let setup = ClusterSetup(enablesNetwork: false, usesInvitations: false, isUpgrade: true)
    static let promise =
        "a cluster of one site is upgraded and joined by another while its job runs on; a firewall in the way and a "
        + "clock that is off are named"
    static let nodes = ["north1", "north3", "west2", "west3"]
    // Longer than any restart may take.
    static let settings = ["cluster.partitionTimeout=120s"]

    func tell(_ sites: ThreeSites) async throws {
        let (run, gateway) = (sites.run, sites["west2"])
        if run.options.programsBefore == nil {
            say("not tried: an upgrade from an earlier release (--before) in SecondSite\n")
        }
        let north = AgentCluster(run, agents: [sites["north1"], sites["north3"]], network: nil)
        let work = try await Workload(run, north)
        for agent in north.agents { await agent.use(programs: run.options.programsBefore ?? run.programs) }
        try await north.start()
        try await work.submitLasting(1) { $0 == ["north3"] }
        for (agent, settings) in zip(north.agents, [["listen.secondPort=443"], []]) {
            try await agent.end(SIGTERM)
            await agent.use(programs: run.programs, settings: settings)
            try await agent.start(within: .seconds(40))
        }
        sites.chapter("north is upgraded")

        await gateway.use(programs: run.programs)
        try await gateway.launch()
        sites.chapter(
            try await sites.expectAnswer("status", at: "west2", has: "firewall", "443", "198.19.1.1", "outgoing")
        )
        try await gateway.end(SIGTERM)
        await gateway.use(programs: run.programs, settings: ["cluster.proxy=10.3.0.254:3128"])
        for agent in [gateway, sites["west3"]] { try await agent.start(within: .seconds(40)) }
        try await sites.expectWhole()
        try await sites.place(on: "west3") { [try await work.submit("far", seconds: 100_000, ends: false).id] }
        try await north.done("job logs far", of: run.options.programsBefore, asking: sites["north3"])
        sites.chapter("west has joined through its proxy, and runs a job")
        try await work.settle()
        try expect(try await work.expectNoneRanTwiceAtOnce() == 0, "a job began anew")

        try await gateway.end(SIGTERM)
        try await gateway.putClockAhead()
        try await gateway.start(within: .seconds(40))
        try await north.expectStatus("The clock of node west2", "ahead", asking: sites["north1"])
    }
}
