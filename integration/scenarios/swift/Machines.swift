import ClusterModel
import ControlAPI
import ControlMessages
import Glibc
import LinuxSystem
import Methods
import SwiftProtobuf
import TLS

/// Three voters that run no jobs, and in the site of the machines n4, which alone has the provider and the issuer.
struct MachinesComeAndGo: Scenario {
    static let name = "MachinesComeAndGo"
    /// The first node must have no issuer.
    static let setup = ClusterSetup(usesInvitations: false)
    static let promise =
        "machines come for a burst and for a deadline, although the leader and a booting agent are killed; jobs leave "
        + "them by moving, output outlasts them, and none is left; "
        + "one is stopped, one reclaimed, and one woken to renew its certificate"
    /// Its agents use most of a core as long as it lasts, so other scenarios beside it run out of time.
    static let needsWholeMachine = true

    func run(_ run: ScenarioRun) async throws {
        let network = try await ScenarioNetwork.make(count: 4)
        try await network.makeBridges()
        let authority = try CertificateAuthority.create(cluster: ClusterID(rawValue: "scenario"), now: WallClock.now())
        try authority.save(to: run.folder + "/ca")
        let provider = """
            {kind: local, folder: \(run.folder)\(ScenarioRun.machines), bridge: br0, subnet: \(network.subnet).0/24,
             range: \(network.subnet).100-\(network.subnet).199, settings: [cluster.partitionTimeout=120s,
             checkpoints.minimumFree=1MiB, "machines.noticeAddress=http://\(network.subnet).254:8080"]}
            """
        let scaling = try await AgentCluster.scaling(run, authority: run.folder + "/ca", providers: ["local": provider])
        let agents = try (1...4).map { number in
            var membership = AgentMembership(
                authority: authority,
                seed: number == 1 ? nil : network.place(1).address,
                partitionTimeout: .seconds(120),
                place: network.place(number)
            )
            membership.settings = ["cluster.voterAfter=1s"]
            membership.role = .gateway
            if number == 4 {
                membership.settings += scaling + ["cluster.voter=never"]
                membership.site = SiteID(rawValue: "cloud")
            }
            return try AgentProcess(run, name: "n\(number)", membership: membership)
        }
        let cluster = AgentCluster(run, agents: agents, network: network)
        do {
            try await Story(run: run, cluster: cluster, root: run.makeRoot()).tell(noticesAt: network.subnet + ".254")
        } catch {
            run.note((try? await cluster.admin.godwit("scale explain", asking: agents[3]).text) ?? "")
            cluster.showLogs()
            throw error
        }
    }
}

private struct Story {
    let run: ScenarioRun
    let cluster: AgentCluster
    let root: String

    private var endpoint: AgentProcess { cluster.agents[3] }
    private var work: String { run.folder + "/work" }
    private var machines: String { run.folder + ScenarioRun.machines }

    func tell(noticesAt address: String) async throws {
        try run.makeUserFolder(work)
        try FileSystem.replace(work + "/reclaimed", with: "")
        _ = try ProcessRunner.spawn(
            ProgramCommand(
                "sh",
                [
                    "-c",
                    "exec python3 integration/fixtures/workloads/notices.py \(address) \(work)/reclaimed 2>/dev/null",
                ]
            )
        )
        try await cluster.start()
        try await cluster.expectVoters(3, within: .seconds(60))
        try await cluster.admin.refused(
            "scale set burst --provider cloud",
            asking: endpoint,
            because: "No agent has provider cloud"
        )
        try await cluster.admin.refused("scale set burst --provider local", asking: endpoint, because: "--cpus")
        try await administer(
            "scale set burst --provider local --option bootDelay=2s --cpus 1 --memory 1GiB --maximum 3 --boot 3s "
                + "--site cloud --idle 1h --pause 1s --price 3.6 --currency EUR --label keeps-files=yes"
        )
        try await burst()
        try await deadline()
        try await leaveByMoving()
        try await renewWhileSuspended()

        try await administer("scale set burst --maximum 0")
        try await cluster.expectMachines([], of: "burst", asking: endpoint)
        try await administer("scale remove burst")
        let left = try FileSystem.list(machines).filter { !$0.hasPrefix(".") }
        try expect(left.isEmpty, "machines are left: \(left)")
        try await cluster.expectWords("task 4", from: "job logs burst[4]", asking: endpoint)
        try await run.eventually("a status without the machines that went") {
            let status = try await endpoint.administer { try await $0.call(.status) }
            let lines = status.problems + status.health.lostNodes + status.health.suspectNodes
            guard lines.isEmpty else { throw NotYet("\(lines)") }
        }
    }

    @discardableResult
    private func done(_ line: String) async throws -> String { try await cluster.done(line, asking: endpoint) }

    @discardableResult
    private func administer(_ line: String) async throws -> String {
        try await cluster.admin.done(line, asking: endpoint)
    }

    /// Returns what the user is told.
    @discardableResult
    private func submit(_ keys: String) async throws -> String {
        try FileSystem.replace(work + "/job.yaml", with: "{image: {rootfsArchive: \(root)}, \(keys)}")
        return try await done("job submit \(work)/job.yaml")
    }

    private func burst() async throws {
        let (first, _) = try await cluster.agreedLeader(of: cluster.agents)
        for index in 0..<6 { try FileSystem.replace("\(work)/hold-\(index)", with: "") }
        try await submit(
            "name: burst, command: [/ends, task, /work], mounts: [{source: \(work), target: /work}], "
                + "resources: {cpus: 1}, array: {indices: 0-5}"
        )
        let agent: Int32 = try await run.eventually("the boot of burst-2", within: .seconds(60)) {
            let text = try FileSystem.readText(machines + "/burst-2/machine.json")
            guard text.contains(#""phase":"running""#) else { return nil }
            return text.firstMatch(of: /"pid":(\d+)/).flatMap { Int32($0.1) }
        }
        kill(agent, SIGKILL)
        try expectInTime(try FileSystem.readText(machines + "/burst-2/agent.log").isEmpty, "burst-2 had booted")
        try await first.end(SIGKILL)
        run.note("the leader \(first.name) and the agent of burst-2 are killed while three machines boot")
        try await cluster.expectMachines(["on", "on", "on"], of: "burst", asking: endpoint)
        try await first.start()
        let story = try await administer("scale explain")
        try expect(story.contains("Machine burst-2 has failed"), "nothing is said of burst-2: \(story)")
        try expect(story.contains("(3.6 EUR an hour): job burst["), "no reason or price is given: \(story)")
        try expectInTime(story.ranges(of: "Start burst-").count == 4, "machines were started again: \(story)")

        let identity = try IdentityBundle.load(machines + "/burst-3/node.pem")
        try expect(identity.identity.node?.rawValue == "burst-3", "burst-3 is \(identity.identity)")
        try identity.save(to: work + "/burst-3.pem")
        for index in 0..<6 { try FileSystem.removeAll("\(work)/hold-\(index)") }
        try await cluster.expectWords("6 done", from: "job show burst", asking: endpoint)
        try await cluster.admin.expectWords("Machine burst-1 may be stopped in", from: "scale plan", asking: endpoint)
        // A job that comes first calls the going off.
        try FileSystem.replace(work + "/hold-", with: "")
        try run.makeUserFolder(work + "/results")
        try await submit(
            "name: late, command: [/ends, task, /work], mounts: [{source: \(work), target: /work}], "
                + "output: \(work)/results/late"
        )
        try await node(of: "late")
        // Its output cannot be stored, and must neither hold the machine nor go with it.
        try FileSystem.removeAll(work + "/results")
        try await administer("scale set burst --idle 1s")
        try await cluster.expectMachines(["on"], of: "burst", asking: endpoint)
        try FileSystem.removeAll(work + "/hold-")
        try await cluster.expectMachines([], of: "burst", asking: endpoint)
        try run.makeUserFolder(work + "/results")
        try await done("output retry late")
        let printed = try FileSystem.readText(work + "/results/late/stdout")
        try expect(printed.contains("task"), "the kept output is '\(printed)'")
        let starts = try FileSystem.readText(work + "/starts").split(separator: "\n")
        try expect(starts.count == 7 && Set(starts).count == 7, "these started: \(starts)")
        _ = try await run.eventually("a refusal of the certificate of burst-3") {
            try await cluster.godwit("status", asking: endpoint, identity: work + "/burst-3.pem").status == 6
                ? true : nil
        }
        run.note("three machines ran six tasks, each once, and went; their certificates are refused")
    }

    private func deadline() async throws {
        let told = try await submit(
            "name: due, command: [/counter, '0.2', '1'], resources: {cpus: 1}, objective: {cpuTime: 5s, frame: 5m}"
        )
        try expect(
            told.contains("waits for a machine: on time with one more `burst`, about"),
            "the user was told: \(told)"
        )
        run.note(told)
        try await cluster.expectWords("before the deadline", from: "job explain due", asking: endpoint)
        try await cluster.expectMachines([], of: "burst", asking: endpoint)
        try await submit(
            "name: next, after: [due], command: [/ends], resources: {cpus: 1}, objective: {cpuTime: 5s, frame: 5m}"
        )
        try await cluster.expectWords("On time with one more `burst`", from: "job explain --all next", asking: endpoint)
        try await cluster.expectWords("before the deadline", from: "job explain next", asking: endpoint)
        try await cluster.expectMachines([], of: "burst", asking: endpoint)
        let sweep = try await submit(
            "name: sweep, command: [/ends], array: 2, resources: {cpus: 1}, objective: {cpuTime: 1m, frame: 100s}"
        )
        try expectInTime(
            sweep.contains("waits for a machine: on time with two more `burst`, about"),
            "the user was told: \(sweep)"
        )
        run.note(sweep)
        try await cluster.expectWords("2 done", from: "job show sweep", asking: endpoint)
        try await cluster.expectMachines([], of: "burst", asking: endpoint)
    }

    /// A job leaves a machine that is stopped by hand, and then one that its provider takes back.
    private func leaveByMoving() async throws {
        try await administer("scale start burst --count 2")
        try await cluster.expectMachines(["on", "on"], of: "burst", asking: endpoint)
        try await submit("name: stay, command: [/counter, '1', '0'], checkpoint: {recovery: restore}")
        let first = try await node(of: "stay")
        try await administer("scale stop \(first)")
        let second = try await node(of: "stay", after: first)
        try await cluster.expectMachines(
            first == "burst-1" ? ["off", "on"] : ["on", "off"],
            of: "burst",
            asking: endpoint
        )

        try await administer("scale start \(first)")
        try await cluster.expectMachines(["on", "on"], of: "burst", asking: endpoint)
        try await administer("scale resume \(second)")
        let settings = try FileSystem.readText("\(machines)/\(second)/agent.yaml")
        let address = settings.firstMatch(of: /198\.\d+\.\d+\.1\d\d/).map { String($0.0) } ?? ""
        try FileSystem.replace(work + "/reclaimed", with: address)
        try await node(of: "stay", after: second)
        try await cluster.expectMachines(["on"], of: "burst", asking: endpoint)
        try FileSystem.replace(work + "/reclaimed", with: "")
        try await cluster.admin.expectWords(
            "its provider reclaims it",
            from: "scale explain \(second)",
            asking: endpoint
        )
        let seen = try await run.eventually("all output of the job") {
            counts(try await endpoint.ask { try await $0.output("stay") })
        }
        try expectInTime(!seen.isEmpty && seen == Array(0..<seen.count), "the job did not count on: \(seen)")
        try await done("job cancel --grace 1ms stay")
        try await administer("scale resume burst")
        run.note("a job moved off two machines that went, and counted to \(seen.count) without a gap")
    }

    /// Waits until a job runs, on another node than it did.
    @discardableResult
    private func node(of name: String, after earlier: String = "") async throws -> String {
        try await run.eventually("the running of \(name)", within: .seconds(120), every: .milliseconds(200)) {
            let job = try await endpoint.ask { try await $0.job(name) }.job
            guard try job.runs(), job.node != earlier else { throw NotYet("it is \(job.state) on \(job.node)") }
            return job.node
        }
    }

    private func renewWhileSuspended() async throws {
        try await administer(
            "scale set nap --provider local --site cloud --cpus 1 --memory 1GiB --maximum 1 --suspend --idle 1s "
                + "--certificate-life 40s"
        )
        try await administer("scale start nap")
        try await cluster.expectMachines(["on"], of: "nap", asking: endpoint)
        let first = try IdentityBundle.load(machines + "/nap-1/node.pem").certificate.notAfter
        try await administer("scale resume nap")
        try await cluster.admin.expectWords(
            "Wake nap-1: its certificate is to be renewed",
            from: "scale explain nap",
            asking: endpoint
        )
        _ = try await run.eventually("the renewal of nap-1") {
            try IdentityBundle.load(machines + "/nap-1/node.pem").certificate.notAfter > first ? true : nil
        }
        try await cluster.expectMachines(["suspended"], of: "nap", asking: endpoint)
        try await administer("scale set nap --maximum 0")
        try await cluster.expectMachines([], of: "nap", asking: endpoint)
        run.note("a suspended machine was woken, renewed its certificate and was suspended again")
    }
}
