import ClusterModel
import ControlAPI
import ControlMessages
import Glibc
import LinuxSystem
import Methods
import TLS

/// What administrators do with a cluster over its life, all of it on one day and while everybody works.
struct ClusterLife: Scenario {
    static let name = "ClusterLife"
    /// Its certificates are short-lived and of two CAs, and it drains a node of jobs that have mounts.
    static let setup = ClusterSetup(unixUser: 0, usesInvitations: false)
    static let isLong = true
    static let promise =
        "certificates renew themselves, gossip's key changes, a site brings its own authority, nodes are lost, leave, are removed and come back, "
        + "a user and a node are shut out: each act does what it says or says why not, status says what is wrong, no job is lost or runs twice"
    static let isUrgent = true

    func run(_ run: ScenarioRun) async throws {
        let network = try await ScenarioNetwork.make(count: 6)
        let (central, western) = (try authority(), try authority())
        try central.save(to: run.folder + "/ca")
        try western.save(to: run.folder + "/ca-west")
        let issuer = run.folder + "/issuer"
        let delegated = try await run.godwit("ca intermediate --folder \(run.folder)/ca --out \(issuer)")
        try expect(delegated.status == 0, "no issuer was made: \(delegated.text)")
        var agents: [AgentProcess] = []
        for number in 1...6 {
            var membership = AgentMembership(
                authority: number == 6 ? western : central,
                seed: agents.first.map { "\($0.host):\($0.port)" },
                partitionTimeout: .seconds(6),
                place: network.place(number)
            )
            membership.site = [1, 3].contains(number) ? Administration.east : Administration.west
            membership.role = number <= 2 ? .gateway : .worker
            membership.users = central
            membership.settings = ["cluster.voterAfter=15s"]
            if number < 6 { membership.lifetime = Administration.certificateLife }
            if number == 1 { membership.issuer = issuer }
            agents.append(try AgentProcess(run, name: "n\(number)", membership: membership))
        }
        let cluster = AgentCluster(run, agents: agents, network: network)
        do {
            let work = try await Workload(run, cluster)
            try await Administration(run: run, cluster: cluster, work: work, central: central, western: western).tell()
        } catch {
            cluster.showLogs()
            throw error
        }
    }

    private func authority() throws -> CertificateAuthority {
        try CertificateAuthority.create(cluster: ClusterID(rawValue: "scenario"), now: WallClock.now())
    }
}

/// The chapters of ``ClusterLife``, in order.
///
/// East are n1, which founds the cluster, is the gateway and has the issuer, and n3; west are n2, the gateway, n4 and
/// n5, and n6 with a certificate of the west's own authority.
private struct Administration {
    static let east = SiteID(rawValue: "east")
    static let west = SiteID(rawValue: "west")
    /// Half-way through it a certificate is renewed.
    static let certificateLife = Duration.seconds(60)

    let run: ScenarioRun
    let cluster: AgentCluster
    let work: Workload
    let central: CertificateAuthority
    let western: CertificateAuthority
    let began = ContinuousClock.now

    /// What is promised to happen "within seconds".
    private let seconds = Duration.seconds(10)
    private let pause = Duration.milliseconds(250)

    private func chapter(_ text: String) { run.note("[\(began.duration(to: .now).text)] \(text)") }

    /// The agent with this number.
    private func n(_ number: Int) -> AgentProcess { cluster.agents[number - 1] }

    func tell() async throws {
        try await cluster.start(first: 5)
        // Who votes is said, here and later: votes that are given by the clock would change under the chapters.
        try await cluster.admin.done("access voters n1", asking: n(1))
        chapter("two sites of a gateway each, with one and two workers, are members")
        try await work.submitLasting(9) { $0.isSuperset(of: ["n3", "n4", "n5"]) }
        await work.begin(jobsPerSecond: 1.5)
        let lost = try await kill(n(5))
        // It is not known to be lost yet.
        let early = try await cluster.admin.godwitInTime("node remove n5", asking: n(3))
        try expectInTime(early.status != 0 || lost.time.duration(to: .now) < .seconds(6), "n5 was lost already")
        try expect(early.status != 0 && early.text.contains("n5"), "`godwit node remove n5`: \(early.text)")
        async let keys: Void = changeKey()
        try await bringAuthority()
        try await shutOutUser()
        try await loseGateway()
        try await remove(n(5), lost)
        try await keys
        try await leave(n(4))
        let needed = try await keepNeededVote()
        try await shutOut(needed)

        try await work.settle(without: needed)
        try await work.expectNoneRanTwiceAtOnce()
        _ = try await run.eventually("the silence of \(needed.name), which is shut out, in gossip", every: pause) {
            try await member(needed.name, asking: n(2)).gossip == "dead" ? true : nil
        }
        chapter("all promises were kept; \(await work.summary(since: began))")
        try await cluster.stop()
    }

    /// An agent's log is read through another one, by administrators only.
    private func readLog(refusedTo viewer: String) async throws {
        let log = try await cluster.admin.done("node logs n4", asking: n(3))
        try expect(log.contains("cluster=scenario node=n4 version="), "this is not the log of n4: \(log)")
        let answer = try await cluster.admin.godwit("node logs n4", asking: n(3), identity: viewer)
        try expect(answer.status != 0, "a viewer has read an agent's log")
        try expectInTime(answer.text.contains("it requires the role admin"), "a viewer is told: \(answer.text)")
    }

    // MARK: Secrets

    /// A new key for gossip; meanwhile nobody is taken for dead because of it.
    private func changeKey() async throws {
        let start = ContinuousClock.now
        try await cluster.admin.done("cluster keyring rotate", asking: n(3))
        let made = try await n(1).administer { try await $0.call(.keyringList) }.keys.map(\.id).max() ?? 0
        try await cluster.admin.refused("cluster keyring rotate", asking: n(4), because: "a rotation is under way")
        _ = try await run.eventually("the end of the older key", within: .seconds(60), every: pause) {
            let keys = try await n(3).administer { try await $0.call(.keyringList) }.keys
            return keys.count == 1 && keys[0].id == made && keys[0].isPrimary ? true : nil
        }
        chapter("gossip's key is changed, \(start.duration(to: .now).text) after it was asked for")
    }

    /// The west gets an authority of its own, which vouches for its nodes and for nobody else.
    private func bringAuthority() async throws {
        let now = WallClock.now()
        func node(_ site: SiteID) throws -> IdentityBundle {
            try self.western.issueNode(NodeID(rawValue: "stranger"), site: site, role: .worker, now: now)
                .trusting([central.certificate])
        }
        let (western, eastern) = (try node(Self.west), try node(Self.east))
        let user = try self.western.issueUser(UserID(rawValue: "stranger"), right: .admin, now: now)
            .trusting([central.certificate])
        try expect(await !isLetIn(western, by: n(2)), "a node of an authority that nobody trusts was let in")
        let start = ContinuousClock.now
        try await cluster.admin.done("ca trust add \(run.folder)/ca-west/ca.crt --site west", asking: n(2))
        for agent in cluster.agents.prefix(4) {
            _ = try await run.eventually("trust of \(agent.name) in the west's authority", every: pause) {
                await isLetIn(western, by: agent) ? true : nil
            }
        }
        let trusted = start.duration(to: .now)
        try expectInTime(trusted < seconds, "the authority was trusted everywhere only after \(trusted.text)")
        try expect(await !isLetIn(eastern, by: n(1)), "the west's authority vouched for a node of the east")
        try expect(await !isLetIn(user, by: n(1)), "the west's authority vouched for a user")
        try await n(6).start()
        _ = try await run.eventually("the joining of n6", every: pause) {
            try await member("n6", asking: n(3)).state == "active" ? true : nil
        }
        let digits = self.western.certificate.fingerprintDigits.prefix(16)
        // The agent that leads looks at who is connected to it.
        _ = try await run.eventually("sight of n6 among those of the west's authority", every: pause) {
            let authorities = try await n(1).administer { try await $0.call(.authorityList) }.authorities
            return authorities.contains { $0.site == "west" && $0.nodes.contains("n6") } ? true : nil
        }
        try await cluster.admin.refused("ca trust remove \(digits)", asking: n(2), because: "n6", "shut out", "--force")
        chapter("an authority of the west is trusted everywhere \(trusted.text) after it was added; n6 joined with it")
    }

    /// Whoever watches is shut out in the middle of it, until there is a new certificate.
    private func shutOutUser() async throws {
        func identity(_ file: String) throws -> String {
            let path = "\(run.folder)/\(file).pem"
            try central.issueUser(UserID(rawValue: "viewer"), right: .read, now: WallClock.now())
                .trusting([western.certificate]).save(to: path)
            return path
        }
        let old = try identity("viewer")
        let output = run.folder + "/viewer.out"
        let file = try OwnedDescriptor(opening: output, O_WRONLY | O_CREAT | O_APPEND)
        let watching = try ProcessRunner.spawn(
            ProgramCommand(
                run.programs + "/godwit",
                ["job", "list", "--watch"] + cluster.words(asking: n(4), identity: old)
            ),
            standardOutput: file.rawValue,
            standardError: file.rawValue
        )
        _ = try await run.eventually("a list of jobs for the viewer") {
            try FileSystem.readText(output, limit: 1 << 20).contains("lasting-1") ? true : nil
        }
        try await readLog(refusedTo: old)
        let start = ContinuousClock.now
        try await cluster.admin.done("ca revoke user/viewer", asking: n(3))
        let status: Int32 = try await run.eventually("the end of what the viewer watched") {
            var status: Int32 = 0
            return unsafe waitpid(watching, &status, WNOHANG) == watching ? status : nil
        }
        let took = start.duration(to: .now)
        try expectInTime(took < seconds, "the viewer watched on for \(took.text)")
        let last = try FileSystem.readText(output, limit: 1 << 20).split(separator: "\n").last ?? ""
        try expect(status >> 8 & 0xff != 0 && last.hasPrefix("godwit: "), "the viewer was not told why: \(last)")
        run.note("  the viewer read: \(last)")
        for agent in [n(1), n(3)] {
            // Each agent looks at what was revoked by itself, so one may be a moment behind another.
            _ = try await run.eventually("a refusal by \(agent.name) of a user that was revoked", within: seconds) {
                let answer = try await cluster.godwit("job list", asking: agent, identity: old)
                return answer.status != 0 ? true : nil
            }
        }
        // Certificates are dated to the second.
        try await Task.sleep(for: .milliseconds(1100))
        let answer = try await cluster.godwitInTime("job list", asking: n(3), identity: try identity("viewer-anew"))
        try expect(answer.status == 0, "the viewer's new certificate is not taken: \(answer.text)")
        chapter("a user was shut out \(took.text) after it was revoked, and let in again with a new certificate")
    }

    /// Whether an agent answers who shows this certificate.
    private func isLetIn(_ identity: IdentityBundle, by agent: AgentProcess) async -> Bool {
        let credentials = Credentials(
            identity: identity,
            agents: [AgentAddress(host: agent.host, port: agent.port)]
        )
        do {
            let client = try await ControlClient.connect(
                credentials,
                software: "integration",
                connectTimeout: .seconds(5),
                group: AgentProcess.group
            )
            let answer = try? await client.call(.status)
            await client.close()
            return answer != nil
        } catch {
            return false
        }
    }

    // MARK: Nodes

    /// What an agent's jobs were when it was lost.
    private struct Loss {
        var jobs: [WireJobSummary]
        var time: ContinuousClock.Instant
    }

    private func member(_ node: String, asking agent: AgentProcess) async throws -> WireClusterMember {
        let members = try await agent.ask { try await $0.call(.clusterMembers) }.members
        guard let found = members.first(where: { $0.node == node }) else {
            throw NotYet("\(agent.name) knows no \(node), but \(members.map(\.node))")
        }
        return found
    }

    /// The lasting jobs of a node, one at least: a node that a busy machine held up has lost its own, and gets another.
    private func lasting(on agent: AgentProcess) async throws -> [WireJobSummary] {
        try await work.submitLasting(0) { $0.contains(agent.name) }
        return try await run.eventually("a lasting job on \(agent.name)", every: pause) {
            let jobs = try await cluster.running(asking: n(1))
            let found = jobs.filter { $0.node == agent.name && $0.name.hasPrefix("lasting-") }
            return found.isEmpty ? nil : found
        }
    }

    private func kill(_ agent: AgentProcess) async throws -> Loss {
        let jobs = try await lasting(on: agent)
        try await agent.end(SIGKILL)
        chapter("\(agent.name) is killed with \(jobs.count) lasting jobs")
        return Loss(jobs: jobs, time: .now)
    }

    /// Waits until jobs run elsewhere, and checks that nothing of them runs where they were.
    private func expectMoved(_ loss: Loss, from agent: AgentProcess) async throws -> Duration {
        _ = try await run.eventually(
            "the going on elsewhere of \(loss.jobs.count) jobs of \(agent.name)",
            within: .seconds(60),
            every: pause
        ) {
            let running = try await cluster.running(asking: n(1))
            let missing = loss.jobs.filter { job in !running.contains { $0.id == job.id && $0.node != agent.name } }
            if missing.isEmpty { return true }
            throw NotYet("missing are \(missing.map(\.name))")
        }
        let moved = loss.time.duration(to: .now)
        let processes = try loss.jobs.flatMap { try agent.runningProcesses(of: $0.id) }
        try expect(processes.isEmpty, "containers of \(agent.name) run on: processes \(processes)")
        return moved
    }

    /// The west's gateway dies; the east, which sees the west through it alone, knows within seconds.
    private func loseGateway() async throws {
        let start = ContinuousClock.now
        try await n(2).end(SIGKILL)
        _ = try await run.eventually("knowledge in the east that n2 is dead", every: pause) {
            ["suspect", "dead"].contains(try await member("n2", asking: n(3)).gossip) ? true : nil
        }
        let known = start.duration(to: .now)
        try expectInTime(known < seconds, "the east knew only after \(known.text) that the west's gateway is dead")
        try await cluster.expectStatus("n2", "answer and get", "no new jobs", asking: n(3))
        try await n(2).start()
        _ = try await run.eventually("knowledge in the east that n2 is back", every: pause) {
            try await member("n2", asking: n(3)).gossip == "alive" ? true : nil
        }
        chapter("the west's gateway was killed, known in the east after \(known.text), and is back")
    }

    /// A machine that was lost is taken out, and comes back as a new member.
    private func remove(_ agent: AgentProcess, _ loss: Loss) async throws {
        let before = try await member(agent.name, asking: n(3)).member
        let moved = try await expectMoved(loss, from: agent)
        chapter("\(agent.name)'s lasting jobs run elsewhere after \(moved.text)")
        try await cluster.expectStatus("\(agent.name) is lost", "Start the agent again", asking: n(3))
        try await cluster.admin.done("node remove \(agent.name)", asking: n(3))
        // It has been away for a good part of its certificate's life.
        let renewed = try await run.godwit("ca renew \(agent.folder)/node.pem --folder \(run.folder)/ca")
        try expect(renewed.status == 0, "\(agent.name)'s certificate was not renewed: \(renewed.text)")
        try await agent.launch()
        _ = try await agent.ending(within: .seconds(60))
        try await expectNoStart(agent)
        try FileSystem.removeAll(agent.stateFolder + "/left")
        try await agent.start()
        let after = try await run.eventually("\(agent.name) as a new member", every: pause) {
            let found = try await member(agent.name, asking: n(3))
            return found.state == "active" ? found.member : nil
        }
        try expect(after != before, "\(agent.name) has the number \(before) again")
        chapter("\(agent.name) was removed as member \(before) and is a new one, \(after)")
    }

    /// An agent whose node is not of the cluster any more says so, and what to do, instead of starting.
    private func expectNoStart(_ agent: AgentProcess) async throws {
        try await agent.launch()
        let status = try await agent.ending(within: .seconds(30))
        let last = try agent.logLines().last ?? ""
        try expect(
            status == 78 && last.contains("has left the cluster") && last.contains("remove \(agent.stateFolder)/left"),
            "\(agent.name), which has left, ended with status \(status): \(last)"
        )
        run.note("  \(agent.name): \(last)")
    }

    /// A node is emptied and goes for good.
    private func leave(_ agent: AgentProcess) async throws {
        let jobs = try await lasting(on: agent)
        try await cluster.admin.refused("node leave \(agent.name)", asking: n(1), because: "still has", "node drain")
        let start = ContinuousClock.now
        try await cluster.admin.done("node drain \(agent.name) --now", asking: n(3))
        try await cluster.expectStatus("1 draining", asking: n(1))
        let moved = try await expectMoved(Loss(jobs: jobs, time: start), from: agent)
        _ = try await run.eventually("the leaving of \(agent.name)", every: pause) {
            let answer = try await cluster.admin.godwit("node leave \(agent.name)", asking: n(2))
            try expect(!answer.text.contains("carried out before"), "a request was sent twice: \(answer.text)")
            // Connections end with their certificates of a minute, so the answer can be lost.
            if try answer.status == 0 || agent.logLines().contains(where: { $0.contains(" node.leaving ") }) {
                return true
            }
            throw NotYet(answer.text)
        }
        try expect(try await agent.ending(within: .seconds(40)) == 0, "\(agent.name) left and ended badly")
        try await expectNoStart(agent)
        chapter("\(agent.name)'s jobs ran elsewhere \(moved.text) after it was drained; it left, and its agent ended")
    }

    /// Who is needed for a majority is not shut out by mistake.
    ///
    /// - Returns: a voter beside the leader that nothing happened to.
    private func keepNeededVote() async throws -> AgentProcess {
        for number in [1, 2, 3] {
            _ = try await run.eventually("the renewal of the certificate of n\(number)", every: pause) {
                try n(number).logLines().contains { $0.contains(" identity.renewed") } ? true : nil
            }
        }
        let leader = n(1)
        try await giveVotes(ledBy: leader)
        chapter("three vote; certificates have renewed themselves")
        let (needed, dead) = (n(3), n(2))
        try await dead.end(SIGKILL)
        _ = try await run.eventually("a need of every vote that is left", every: pause) {
            let health = try await leader.administer { try await $0.call(.status) }.health
            return health.votersAnswering == health.voterCount / 2 + 1 ? true : nil
        }
        do {
            try await cluster.admin.refused(
                "ca revoke node/\(needed.name)",
                asking: leader,
                because: "votes",
                "--force"
            )
        } catch let broken as Broken {
            // A leader may revoke itself.
            try expectInTime(try cluster.leader() === leader, "n1 was held up, and \(needed.name) leads")
            throw broken
        }
        try await cluster.expectStatus("Voter", "not answer", "the cluster loses its quorum", asking: leader)
        try await dead.start()
        _ = try await run.eventually("answers of all voters", every: pause) {
            try await leader.administer { try await $0.call(.status) }.health.silentVoters.isEmpty ? true : nil
        }
        chapter("\(needed.name) was not shut out while \(dead.name) did not answer")
        return needed
    }

    /// Lets three vote; a leader that was held up and replaced gets the lead back as the only one that may vote.
    private func giveVotes(ledBy leader: AgentProcess) async throws {
        let all = [n(1), n(2), n(3), n(5), n(6)]
        for _ in 0..<4 {
            try await cluster.admin.done("access voters n1 n2 n3", asking: leader)
            try await cluster.expectVoters(3, within: .seconds(120))
            if try await cluster.agreedLeader(of: all).agent === leader { return }
            try await cluster.admin.done("access voters \(leader.name)", asking: leader)
            _ = try await run.eventually("the lead of \(leader.name)", every: pause) {
                try await cluster.agreedLeader(of: all).agent === leader ? true : nil
            }
        }
        throw OutOfTime("\(leader.name) does not keep the lead")
    }

    /// A node that is not trusted any more is out within seconds, whatever connections it has.
    private func shutOut(_ agent: AgentProcess) async throws {
        let jobs = try await lasting(on: agent)
        // It renews no more, and is to be refused for being revoked and not for having expired.
        let identity = try await run.eventually(
            "a fresh certificate of \(agent.name)",
            within: .seconds(60),
            every: pause
        ) {
            let identity = try IdentityBundle.load(agent.folder + "/node.pem")
            return identity.certificate.notAfter - WallClock.now() > .seconds(50) ? identity : nil
        }
        // Refused while the other voters are not heard.
        try await cluster.admin.expectWords(
            " revoked",
            from: "ca revoke node/\(agent.name) --reason stolen",
            asking: n(2)
        )
        let loss = Loss(jobs: jobs, time: .now)
        _ = try await run.eventually("the loneliness of \(agent.name)", every: pause) {
            let view = try await agent.administer { try await $0.call(.status) }
            return view.leader.isEmpty ? true : nil
        }
        let alone = loss.time.duration(to: .now)
        try expectInTime(alone < seconds, "\(agent.name) followed on for \(alone.text) after it was revoked")
        for other in [n(1), n(2), n(3), n(5), n(6)] where other !== agent {
            _ = try await run.eventually("a refusal of \(agent.name) by \(other.name)", within: seconds, every: pause) {
                await isLetIn(identity, by: other) ? nil : true
            }
        }
        try await work.finish()
        let moved = try await expectMoved(loss, from: agent)
        try await cluster.expectStatus("\(agent.name) is excluded", "revoked", "node remove", asking: n(2))
        try expectInTime(WallClock.now() + .seconds(3) < identity.certificate.notAfter, "the certificate has run out")
        try await cluster.admin.refused("status", asking: agent, because: "was revoked", "ca issue")
        _ = try await run.eventually("word of \(agent.name) on why it is alone", every: pause) {
            let problems = try await agent.administer { try await $0.call(.status) }.problems
            return problems.contains { $0.contains("it was revoked") } ? true : nil
        }
        chapter(
            "\(agent.name) was shut out \(alone.text) after it was revoked, and its \(loss.jobs.count) lasting jobs ran elsewhere after \(moved.text)"
        )
    }
}
