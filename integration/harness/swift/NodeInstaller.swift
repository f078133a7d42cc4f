import ClusterModel
import LinuxSystem
import TLS

/// Gives a new agent its certificate and its configuration.
struct NodeInstaller: Sendable {
    let run: ScenarioRun
    let node: String
    let folder: String
    let membership: AgentMembership
    /// Words `section.key=value` for the configuration file.
    let settings: [String]

    /// `godwitd` is the command that runs that program on the node's machine.
    func install(with godwitd: [String], adding more: [String]) async throws {
        guard run.setup.usesInvitations, membership.seed == nil || membership.founder != nil else {
            return try installByHand()
        }
        let place = "--site \(membership.site) --role \(membership.role.rawValue)"
        var line = "init --cluster \(membership.authority.cluster) --admin \(ClusterSetup.administrator) \(place)"
        var token: Substring = ""
        if let founder = membership.founder, let seed = membership.seed {
            let said = try await founder.asCluster.admin.done("node invite \(place) --address \(seed)", asking: founder)
            token = said.split(separator: " ").first { $0.hasPrefix("godwit1-") } ?? ""
            line = "join -"
        } else {
            // `init` takes a CA that is there, so that the scenario can issue users before any agent runs.
            try membership.authority.save(to: folder + "/ca")
        }
        var words = ["-u", "XDG_CONFIG_HOME", "HOME=\(folder)/home"] + godwitd
        words += "\(line) --name \(node) --folder \(folder)".split(separator: " ").map(String.init)
        words += (settings + more).flatMap { ["--set", $0] }
        let command = ProgramCommand("env", words)
        let result = try await ProcessRunner.run(command, input: Array(token.utf8), timeout: .seconds(55))
        // `join` gives up on agents that are too busy to answer, or to learn of the invitation.
        let isLate = result.hasTimedOut || !token.isEmpty && !result.isSuccess
        try expectInTime(!isLate, "`godwitd \(line)` on \(node) did not get through: \(result.errorMessage)")
        try expect(result.isSuccess, "`godwitd \(line)` on \(node): \(result.errorMessage)")
    }

    private func installByHand() throws {
        try membership.authority.issueNode(
            NodeID(rawValue: node),
            site: membership.site,
            role: membership.role,
            now: WallClock.now(),
            lifetime: membership.lifetime
        ).trusting([(membership.users ?? membership.authority).certificate]).save(to: folder + "/node.pem")
        var sections: [Substring: String] = [:]
        for setting in settings {
            let parts = setting.split(maxSplits: 2) { $0 == "." || $0 == "=" }
            sections[parts[0], default: ""] += "  \(parts[1]): \(parts[2])\n"
        }
        try FileSystem.writeAtomically(sections.map { "\($0):\n\($1)" }.joined(), to: folder + "/agent.yaml")
    }
}
