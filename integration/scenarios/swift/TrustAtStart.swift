import ClusterModel
import ControlAPI
import ControlMessages
import Glibc
import LinuxSystem
import Methods
import TLS

/// Authorities and revocations hold while agents start, and in the command line.
///
/// n1 leads and is of a second authority, which only the files of n2 and n3 hold; these three vote. n4 joins through
/// n2. n5 tells an address at which it is not, and n6 tries to join through n1.
struct TrustAtStart: Scenario {
    static let name = "TrustAtStart"
    /// An administrator manages several CAs, and no job runs.
    static let setup = ClusterSetup(role: .admin, enablesNetwork: false, usesInvitations: false)
    static let promise =
        "a starting agent learns its leader's authority and lets nobody in who was revoked; `godwit` refuses a revoked agent"

    func run(_ run: ScenarioRun) async throws {
        let (first, second) = (try authority("first", run), try authority("second", run))
        var agents: [AgentProcess] = []
        for number in 1...6 {
            var membership = AgentMembership(
                authority: number == 1 ? second : first,
                seed: number == 1 ? nil : "127.0.0.1:\(agents[[4, 5].contains(number) ? 1 : 0].port)",
                partitionTimeout: .seconds(6)
            )
            membership.users = [2, 3].contains(number) ? second : first
            membership.settings = [number <= 3 ? "cluster.voterAfter=1s" : "cluster.voter=never"]
            // n5 is a standby, because the leader must reach a node only to send it the log.
            if number == 5 { membership.settings = ["cluster.advertise=127.0.0.1:\(agents[2].port)"] }
            agents.append(try AgentProcess(run, name: "n\(number)", membership: membership))
        }
        let cluster = AgentCluster(run, agents: agents, network: nil)
        do {
            try await join(cluster)
            try await comeBack(cluster)
            try await expectWaiting(cluster)
            try await revokeAgent(cluster)
            try await startAlone(cluster)
        } catch {
            cluster.showLogs()
            throw error
        }
    }

    private func authority(_ name: String, _ run: ScenarioRun) throws -> CertificateAuthority {
        let authority = try CertificateAuthority.create(cluster: ClusterID(rawValue: "scenario"), now: WallClock.now())
        try authority.save(to: "\(run.folder)/\(name)")
        return authority
    }

    /// The identity file of a new administrator.
    private func user(_ name: String, _ cluster: AgentCluster) throws -> String {
        let path = "\(cluster.run.folder)/\(name).pem"
        try cluster.agents[3].credentials(name).identity.save(to: path)
        return path
    }

    private func join(_ cluster: AgentCluster) async throws {
        try await cluster.start(first: 3)
        try await cluster.done("ca trust add \(cluster.run.folder)/second/ca.crt", asking: cluster.agents[0])
        _ = try await cluster.run.eventually("three voters") {
            try await cluster.agents[0].ask { try await $0.call(.status) }.health.voterCount == 3 ? true : nil
        }
        try await cluster.agents[3].start()
        for agent in cluster.agents.suffix(2) { try await agent.launch() }
        cluster.run.note("n4 joined, although its file lacks the leader's authority")
    }

    /// While n4 is away the leader changes to a third authority, and a user is revoked.
    private func comeBack(_ cluster: AgentCluster) async throws {
        let (run, leader, away) = (cluster.run, cluster.agents[0], cluster.agents[3])
        let (eve, third) = (try user("eve", cluster), try authority("third", run))
        try await away.end(SIGKILL)
        try await cluster.done("ca trust add \(run.folder)/third/ca.crt", asking: leader)
        try await cluster.done("ca revoke user/eve", asking: leader)
        let file = leader.folder + "/node.pem"
        try third.renew(IdentityBundle.load(file), now: WallClock.now()).replace(file)
        try await expectLogged("identity.reloaded", by: leader)
        try await away.launch()
        try await expectNeverIn(eve, at: away, cluster)
        _ = try await run.eventually("a leader of n4") {
            try await away.ask { try await $0.call(.status) }.leader.isEmpty ? nil : true
        }
        run.note("n4 came back to a leader of an authority that its view did not know")
    }

    private func expectWaiting(_ cluster: AgentCluster) async throws {
        let (unreached, stranger) = (cluster.agents[4], cluster.agents[5])
        // By then a member would have given up waiting.
        try await expectLogged("cluster.catchup.waiting", by: unreached)
        try await cluster.expectStatus("this agent is starting", "cluster.advertise", asking: unreached)
        try await cluster.expectStatus("this agent is starting", "append its ca.crt", asking: stranger)
        let file = stranger.folder + "/node.pem"
        try IdentityBundle.load(file).trusting(loadCertificates(cluster.run.folder + "/third/ca.crt")).replace(file)
        try await expectLogged("agent.ready", by: stranger)
    }

    private func revokeAgent(_ cluster: AgentCluster) async throws {
        let (honest, revoked, bob) = (cluster.agents[1], cluster.agents[3], try user("bob", cluster))
        let serial = try IdentityBundle.load(revoked.folder + "/node.pem").certificate.serial
        try await cluster.done("ca revoke \(serial)", asking: honest)
        _ = try await cluster.run.eventually("the administrator's learning of it") {
            _ = try await cluster.godwit("job list", asking: honest)
            let heard = try FileSystem.readText(cluster.agents[0].folder + "/tester.pem.revoked")
            return heard.contains("n2 serial") ? true : nil
        }
        try await cluster.refused("status", asking: revoked, because: "was revoked", "--distrust n2")
        try await cluster.done("job list --agent 127.0.0.1:\(revoked.port)", asking: honest)
        _ = try await cluster.run.eventually("another user's learning of it, in passing") {
            _ = try await cluster.godwit("job list", asking: honest, identity: bob)
            return FileSystem.exists(bob + ".revoked") ? true : nil
        }
        let answer = try await cluster.godwitInTime("job list", asking: revoked, identity: bob)
        try expect(answer.status == 6, "a user who had heard of it still asked n4: \(answer.text)")
        // The agent knows of its own revocation, and would say so.
        try await cluster.done("ca revocations --distrust n2 --distrust n4", asking: honest)
        try await cluster.done("job list", asking: revoked)
        _ = try await cluster.run.eventually("a new key of the gossip", every: .milliseconds(200)) {
            try await honest.ask { try await $0.call(.keyringList) }.keys.contains { $0.id > 1 } ? true : nil
        }
    }

    /// The revocation is the last entry, and no leader is there to say that it was committed.
    private func startAlone(_ cluster: AgentCluster) async throws {
        let (agent, mallory) = (cluster.agents[1], try user("mallory", cluster))
        // Without n3 the entry is acknowledged only when n2 has it.
        try await cluster.agents[2].end(SIGKILL)
        try await cluster.done("ca revoke user/mallory", asking: agent)
        for agent in cluster.agents { try await agent.end(SIGKILL) }
        try await agent.launch()
        try await expectNeverIn(mallory, at: agent, cluster)
        cluster.run.note("n2, without a leader, refuses whom the last entry of its log has revoked")
    }

    /// Asks until the certificate is refused; before that the agent may only be out of reach.
    private func expectNeverIn(_ identity: String, at agent: AgentProcess, _ cluster: AgentCluster) async throws {
        _ = try await cluster.run.eventually("a refusal by \(agent.name)", every: .milliseconds(10)) {
            let answer = try await cluster.godwit("job list", asking: agent, identity: identity)
            try expect(answer.status != 0, "\(agent.name) answered a user who is revoked")
            return answer.status == 6 && answer.text.contains("revoked") ? true : nil
        }
    }

    private func expectLogged(_ event: String, by agent: AgentProcess) async throws {
        _ = try await agent.run.eventually("\(event) of \(agent.name)", every: .milliseconds(200)) {
            try agent.logLines().contains { $0.contains(" \(event) ") } ? true : nil
        }
    }
}
