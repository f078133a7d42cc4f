import ClusterModel
import ControlAPI
import ControlMessages
import FoundationEssentials
import Glibc
import LinuxSystem
import Methods
import SwiftProtobuf
import TLS

/// One agent, and the provider `workloads/provider`.
struct ProvidersFail: Scenario {
    static let name = "ProvidersFail"
    static let isLong = true
    static let promise =
        "a provider that refuses, or answers twice, late or never, costs no machine for long; users are told; a new "
        + "machine's certificate is good for one thing"

    func run(_ run: ScenarioRun) async throws {
        let authority = try CertificateAuthority.create(cluster: ClusterID(rawValue: "scenario"), now: WallClock.now())
        try authority.save(to: run.folder + "/ca")
        let (folder, program) = (run.folder + "/cloud", run.folder + "/provider")
        try FileSystem.createFolder(folder + "/machines", mode: 0o700)
        try FileSystem.writeAtomically(
            FileSystem.readText("integration/fixtures/workloads/provider"),
            to: program,
            mode: 0o700
        )
        try FileSystem.replace(folder + "/machines/late-1.00000000000000ff", with: "another-cluster\n")
        var membership = AgentMembership(authority: authority, seed: nil, partitionTimeout: .seconds(120))
        membership.settings = try await AgentCluster.scaling(
            run,
            authority: run.folder + "/ca",
            providers: [
                "cloud": "{kind: exec, start: \(program), stop: \(program), list: \(program), folder: \(folder)}"
            ]
        )
        let agent = try AgentProcess(run, name: "n1", membership: membership)
        let cluster = AgentCluster(run, agents: [agent], network: nil)
        do {
            let file = run.folder + "/providers/cloud.yaml"
            try FileSystem.move(file, to: file + ".off")
            try await cluster.start()
            try await cluster.admin.refused("scale set a --provider cloud", asking: agent, because: "restart its agent")
            try FileSystem.move(file + ".off", to: file)
            try await agent.end(SIGTERM)
            try await agent.start()
            try await cluster.admin.expectWords("--cpus", from: "scale set a --provider cloud", asking: agent)
            let story = Story(run: run, cluster: cluster, agent: agent, folder: folder)
            try await story.refuse()
            try await story.answerBadly()
            try await story.enrol()
            let left = try FileSystem.list(folder + "/machines")
            try expect(left == ["late-1.00000000000000ff"], "only another cluster's machine is to be left: \(left)")
        } catch {
            cluster.showLogs(lines: 30)
            throw error
        }
    }
}

private struct Story {
    let run: ScenarioRun
    let cluster: AgentCluster
    let agent: AgentProcess
    let folder: String

    private func set(_ name: String, _ more: String) async throws {
        let line = "scale set \(name) --provider cloud --option way=\(name) --cpus 1 --memory 1GiB --maximum 1 \(more)"
        try await cluster.admin.done(line, asking: agent)
    }

    private func remove(_ name: String) async throws {
        try await cluster.admin.done("scale set \(name) --minimum 0 --maximum 0", asking: agent)
        try await cluster.admin.done("scale resume \(name)", asking: agent)
        try await cluster.expectMachines([], of: name, asking: agent)
    }

    private func starts(of name: String) throws -> [(token: Substring, time: Double)] {
        let lines = try FileSystem.readText(folder + "/starts").split(separator: "\n")
        return lines.filter { $0.hasPrefix("\(name)-1 ") }.map { line in
            let words: [Substring] = line.split(separator: " ")
            return (words[1], Double(words[2]) ?? 0)
        }
    }

    func refuse() async throws {
        try await set("refuses", "--label gpu=yes --boot 1s --pause 1h")
        let job = """
            {name: due, image: {rootfsArchive: \(try await run.makeRoot())}, command: [/counter], constraints: {labels: {gpu: 'yes'}},
             objective: {cpuTime: 5s, frame: 10m}}
            """
        try FileSystem.replace(run.folder + "/job.yaml", with: job)
        let told = try await cluster.done("job submit \(run.folder)/job.yaml", asking: agent)
        try expect(
            told.contains("with one more `refuses`; without it no node can run it"),
            "the user was told: \(told)"
        )
        let story = try await cluster.expectWords(
            "No machine can be started in time",
            from: "job explain due",
            asking: agent
        )
        try expect(story.contains("the quota is used up"), "the user was not told why: \(story)")
        try await cluster.expectStatus("Class refuses tries again", "the quota is used up", asking: agent)

        try await set("refuses", "--pause 1s")
        let times = try await run.eventually("three more tries", within: .seconds(90)) {
            try starts(of: "refuses").count >= 4 ? starts(of: "refuses").map(\.time) : nil
        }
        try expect(times[2] - times[1] >= 2 && times[3] - times[2] >= 4, "the pauses do not grow: \(times)")
        try await cluster.done("job cancel due", asking: agent)
        try await remove("refuses")
        run.note("a refusal was told to the user, and tried again after growing pauses")
    }

    func answerBadly() async throws {
        let ways = ["twice", "never", "late"]
        for way in ways { try await set(way, "--minimum 1 --boot-limit 8s --pause 1h") }
        for way in ways {
            try await cluster.admin.expectWords("\(way)-1 was destroyed", from: "scale explain \(way)", asking: agent)
            try await cluster.admin.expectWords(
                "has not joined within 8",
                from: "scale explain \(way)-1",
                asking: agent
            )
        }
        let tokens = try starts(of: "twice").map(\.token)
        try expectInTime(tokens.count >= 2, "a start whose answer was lost was not repeated")
        try expect(Set(tokens).count == 1, "one machine was asked for with several tokens: \(tokens)")
        try FileSystem.replace(folder + "/go", with: "")
        try await cluster.admin.expectWords("Destroy an orphan late-1", from: "scale explain", asking: agent)
        for way in ways { try await remove(way) }
        run.note("machines that came twice, late and never were given up; the late one was removed as an orphan")
    }

    /// Plays the machine, with the certificate that its provider was given.
    func enrol() async throws {
        try await set("silent", "--minimum 1")
        let file = folder + "/silent-1.pem"
        let newcomer = try await run.eventually("the start of silent-1") { try IdentityBundle.load(file) }
        let life = newcomer.certificate.notAfter - WallClock.now()
        try expect(life <= .seconds(600), "the newcomer's certificate lasts \(life.text)")
        for line in ["status", "job list", "scale status", "scale stop silent-1"] {
            let answer = try await cluster.godwitInTime(line, asking: agent, identity: file)
            try expect(answer.status == 6, "a newcomer's `godwit \(line)` ended with \(answer.status): \(answer.text)")
        }
        let node = PeerIdentity.node(
            cluster: newcomer.identity.cluster,
            site: SiteID(rawValue: "here"),
            node: NodeID(rawValue: "silent-1"),
            role: .worker
        )
        func ask(_ pending: PendingCertificate) async throws -> IdentityBundle {
            let credentials = Credentials(
                identity: newcomer,
                agents: [AgentAddress(host: agent.host, port: agent.port)]
            )
            let client = try await ControlClient.connect(
                credentials,
                software: "integration",
                group: AgentProcess.group
            )
            let reply = await Result { try await client.call(.enrol, .with { $0.request = .init(pending.request) }) }
            await client.close()
            return try pending.completed(with: [UInt8](reply.get().certificates), now: WallClock.now())
        }
        func expectRefusal(_ pending: PendingCertificate, _ words: String) async throws {
            guard case .failure(let error) = await Result(catching: { try await ask(pending) }) else {
                throw Broken("a certificate was issued where '\(words)' was to be said")
            }
            if Verdict(of: error) == .late { throw error }
            try expect("\(error)".contains(words), "'\(words)' was not said, but: \(error)")
        }
        let own = try PendingCertificate(of: newcomer, for: node)
        for _ in 0..<2 { try expect(try await ask(own).identity == node, "the certificate is of somebody else") }
        try await expectRefusal(PendingCertificate(of: newcomer, for: node), "for another key")
        try await remove("silent")
        try await expectRefusal(own, "does not expect this machine")
        run.note("a newcomer got its certificate twice for one key, none for another, and nothing else")
    }
}

extension Result where Failure == any Error {
    fileprivate init(catching body: () async throws -> Success) async {
        do { self = .success(try await body()) } catch { self = .failure(error) }
    }
}
