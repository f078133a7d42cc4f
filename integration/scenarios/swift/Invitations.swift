import Glibc
import LinuxSystem

/// A cluster is made with `init`, `invite` and `join` alone.
///
/// n1 has the CA; n1, n2 and n3 vote. The gateway w1 and the worker w2 are a second site.
struct Invitations: Scenario {
    static let name = "Invitations"
    static let promise =
        "a token admits whom it was made for and nobody else, also after a failed try or a new leader; "
        + "`init`, `invite` and `join` make two sites and a user"

    func run(_ run: ScenarioRun) async throws {
        let lab = InvitationLab(run: run)
        // The cgroups of its nodes then have the names that the end of a scenario removes.
        let founding = try "godwitd init --cluster scenario-\(getpid()) " + lab.setup("n1")
        try await found(lab, with: founding)
        let first = try lab.start("n1")
        try await lab.expect("godwit invite list", says: "no invitations")
        try await addWorkers(lab)
        try await refuseEnded(lab)
        let user = try await lab.invite("user invite ada")
        try await lab.expect("godwit user list", says: "invited")
        // The founder has only a certificate.
        try await lab.expect("godwit user list", says: "admin")
        let gateway = try await lab.invite("node invite --site west --role gateway")
        try await changeLeader(lab, stopping: first)
        try await addUser(lab, token: user)
        try await addSite(lab, token: gateway)
    }

    private func found(_ lab: InvitationLab, with command: String) async throws {
        let (identity, authority) = (lab.run.folder + "/n1/node.pem", lab.run.folder + "/n1/ca/ca.key")
        try await lab.done(command)
        let key = try FileSystem.read(authority)
        let issued = lab.run.folder + "/by-hand"
        for line in ["issue --user bo --out \(issued).pem", "renew \(issued).pem", "intermediate --out \(issued)"] {
            try await lab.done("godwit ca \(line)")
        }
        // What a kill before the last write leaves.
        try FileSystem.removeAll(identity)
        try await lab.done(command)
        let first = try FileSystem.read(identity)
        try await lab.done(command)
        try expect(FileSystem.read(identity) == first, "a repeated init has replaced the node's certificate")
        try expect(FileSystem.read(authority) == key, "a repeated init has replaced the CA")
        for other in ["--cluster other", "--site other", "--role gateway", "--name other"] {
            try await lab.refused("\(command) \(other)", because: "set up already")
        }
    }

    private func repeatJoin(_ lab: InvitationLab, usedUp token: String) async throws {
        let folder = lab.run.folder + "/n2"
        let identity = try FileSystem.read(folder + "/node.pem")
        try await lab.done("godwitd join \(token) --folder \(folder)")
        try await lab.done("godwitd join --folder \(folder) --set limits.endedJobs=4321")
        try expect(FileSystem.read(folder + "/node.pem") == identity, "a repeated join has replaced the certificate")
        try expect(FileSystem.readText(folder + "/agent.yaml").contains("endedJobs: 4321"), "--set was not applied")
        let foreign = try await lab.invite("node invite --site elsewhere")
        try await lab.refused("godwitd join \(foreign) --folder \(folder)", because: "set up already")
        try await lab.refused("godwitd init --cluster scenario-\(getpid()) --folder \(folder)", because: "first node")
    }

    private func addWorkers(_ lab: InvitationLab) async throws {
        let token = try await lab.invite("node invite --uses 2")
        try await lab.refused("godwitd join \(token) \(lab.setup("n2")) --name n1", because: "has a node n1 already")
        try await lab.refused("godwitd join \(token.dropLast(5)) \(lab.setup("n2"))", because: "copy it again")
        try expect(!FileSystem.exists(lab.run.folder + "/n2"), "a refused join has left its folder")
        try await lab.done("godwitd join - \(lab.setup("n2"))", input: token)
        try await lab.refused("godwitd join \(token) \(lab.setup("n3")) --name n2", because: "has taken the name n2")

        // Without its CA the cluster counts the use and cannot answer, and the command is killed meanwhile.
        let (authority, file) = (lab.run.folder + "/n1/ca", lab.run.folder + "/token")
        try FileSystem.writeAtomically(token, to: file, mode: 0o600)
        try FileSystem.move(authority, to: authority + ".away")
        let joining = try "godwitd join --token-file \(file) " + lab.setup("n3")
        let interrupted = try lab.spawn(joining, log: lab.run.folder + "/interrupted.log")
        try await lab.expect("godwit invite list", says: "2/2")
        try await lab.end(interrupted, SIGKILL)
        try await lab.refused("godwit node invite", because: "identity.issuer")
        try FileSystem.move(authority + ".away", to: authority)
        try await lab.done(joining)
        try await lab.expect("godwit cluster events", says: "Node n3 redeemed invitation")
        try expect(!FileSystem.exists(lab.run.folder + "/n3/node.pem.key"), "the spare copy of the key is left")
        try await lab.refused("godwitd join \(token) \(lab.setup("n4"))", because: "used up")
        try await repeatJoin(lab, usedUp: token)
        for node in ["n2", "n3"] { _ = try lab.start(node) }
        for node in ["n2", "n3"] { try await lab.expectActive(node) }
        lab.run.note("two workers joined with one token, one of them at its second try")
    }

    private func refuseEnded(_ lab: InvitationLab) async throws {
        let expired = try await lab.invite("node invite --for 1s")
        let said = try await lab.done("godwit node invite")
        let words = said.split(whereSeparator: \.isWhitespace).map(String.init)
        guard let id = words.drop(while: { $0 != "Invitation" }).dropFirst().first else {
            throw Broken("no ID: \(said)")
        }
        try await lab.done("godwit invite revoke \(id)")
        try await lab.refused("godwitd join \(words[2]) \(lab.setup("n4"))", because: "was revoked")
        try await lab.expect("godwit invite list", says: "expired")
        try await lab.refused("godwitd join \(expired) \(lab.setup("n4"))", because: "expired at")
    }

    private func changeLeader(_ lab: InvitationLab, stopping first: Int32) async throws {
        try await lab.expect("godwit status -o json", says: #""voterCount":3"#)
        try await lab.end(first, SIGKILL)
        _ = try await lab.run.eventually("a new leader") {
            try ["n2", "n3"].first { try FileSystem.readText(lab.log(of: $0)).contains(" leader.elected ") }
        }
        _ = try lab.start("n1")
        try await lab.expectActive("n1")
    }

    private func addUser(_ lab: InvitationLab, token: String) async throws {
        try await lab.refused("godwitd join \(token) \(lab.setup("n4"))", because: "is for a user")
        try await lab.done("godwit join \(token)", as: "ada")
        try await lab.done("godwit secret list", as: "ada")
        try await lab.refused("godwit node invite", as: "ada", because: "admin")
        try await lab.refused("godwit join \(token)", as: "eve", because: "used up")
        for name in ["ada", "admin"] { try await lab.refused("godwit user invite \(name)", because: "--existing") }
        let again = try await lab.invite("user invite ada --role read --existing")
        try await lab.refused("godwit join \(again)", as: "ada", because: "--replace")
        try await lab.done("godwit join \(again) --context reader", as: "ada")
        try await lab.refused("godwit secret list", as: "ada", because: "submit")
        let kept = try await lab.done("godwit user invite ada --existing -o json")
        try expect(kept.contains(#""role":"read""#), "--existing has changed the role: \(kept)")
        try await lab.refused("godwit user invite stranger --existing --link https://lab.example", because: "--role")
        let assumed = try await lab.done("godwit user invite stranger --existing -o json")
        try expect(assumed.contains(#""role":"submit""#), "the default of 0.5.0 has changed: \(assumed)")
        try expect(assumed.contains("does not know the role"), "a role was assumed without a warning: \(assumed)")
        try expect(!kept.contains("does not know the role"), "a known role has a warning: \(kept)")
        lab.run.note("a user joined under another leader than the one that invited her")
    }

    private func addSite(_ lab: InvitationLab, token: String) async throws {
        try await lab.done("godwitd join \(token) \(lab.setup("w1")) --set cluster.voter=never")
        _ = try lab.start("w1")
        try await lab.expectActive("w1")
        let worker = try await lab.invite("node invite --site west")
        try await lab.done("godwitd join \(worker) \(lab.setup("w2")) --set cluster.voter=never")
        _ = try lab.start("w2")
        try await lab.expectActive("w2")
        let shown = try await lab.done("godwit ca show \(lab.run.folder)/w2/node.pem -o json")
        try expect(shown.contains(#""site":"west","node":"w2","role":"worker""#), "w2 has the certificate \(shown)")
        lab.run.note("a worker joined through the gateway of its site, which has no issuer and no vote")
    }
}

/// Runs both programs as people do, each with a home of their own.
private struct InvitationLab {
    let run: ScenarioRun

    /// The options that keep a node apart from the others.
    func setup(_ node: String) throws -> String {
        "--folder \(run.folder)/\(node) --name \(node) --port \(try AgentProcess.freePort()) "
            + "--set listen.address=127.0.0.1 --set cluster.voterAfter=1s"
    }

    func log(of node: String) -> String { "\(run.folder)/\(node)/agent.log" }

    private func command(_ line: String, as user: String = "admin") -> ProgramCommand {
        let words = line.split(separator: " ").map(String.init)
        return ProgramCommand(
            "\(run.programs)/\(words[0])",
            Array(words.dropFirst()),
            environment: ["HOME=\(run.folder)/home-\(user)", "PATH=/usr/bin:/bin"]
        )
    }

    private func answer(_ line: String, as user: String, input: String = "") async throws -> (Bool, String) {
        let result = try await ProcessRunner.run(
            command(line, as: user),
            input: Array(input.utf8),
            timeout: .seconds(80)
        )
        let text = result.outputText + "\n" + result.errorText
        // `godwit` ends so for what is unreachable and what timed out.
        let isLate = if case .exited(let status) = result.exit { [5, 7].contains(status) } else { result.hasTimedOut }
        try expectInTime(!isLate && !text.contains("no agent issued a certificate within"), "`\(line)`: \(text)")
        return (result.isSuccess, text)
    }

    @discardableResult
    func done(_ line: String, as user: String = "admin", input: String = "") async throws -> String {
        let (isDone, text) = try await answer(line, as: user, input: input)
        guard isDone else { throw Broken("`\(line)` failed: \(text)") }
        return text
    }

    func refused(_ line: String, as user: String = "admin", because words: String) async throws {
        let (isDone, text) = try await answer(line, as: user)
        guard !isDone, text.contains(words) else { throw Broken("`\(line)` was not refused with '\(words)': \(text)") }
    }

    /// Returns the token.
    func invite(_ line: String) async throws -> String {
        let text = try await done("godwit \(line)")
        guard let token = text.split(whereSeparator: \.isWhitespace).first(where: { $0.hasPrefix("godwit1-") }) else {
            throw Broken("`godwit \(line)` printed no token: \(text)")
        }
        return String(token)
    }

    func expect(_ line: String, says words: String) async throws {
        _ = try await run.eventually("'\(words)' from `\(line)`", every: .milliseconds(200)) {
            try await answer(line, as: "admin").1.contains(words) ? true : nil
        }
    }

    func expectActive(_ node: String) async throws {
        _ = try await run.eventually("node \(node) being active", every: .milliseconds(200)) {
            try await answer("godwit cluster members", as: "admin").1.split(separator: "\n").first { line in
                let words = line.split(separator: " ")
                return words.prefix(2).contains(node[...]) && words.contains("active")
            }
        }
    }

    func spawn(_ line: String, log: String) throws -> Int32 { try spawn(command(line), log: log) }

    private func spawn(_ command: ProgramCommand, log: String) throws -> Int32 {
        let file = try OwnedDescriptor(opening: log, O_WRONLY | O_CREAT | O_APPEND)
        return try ProcessRunner.spawn(command, standardOutput: file.rawValue, standardError: file.rawValue)
    }

    func start(_ node: String) throws -> Int32 {
        let folder = "\(run.folder)/\(node)"
        let words = [run.programs + "/godwitd", "run", "--config", folder + "/agent.yaml"]
        return try spawn(ServiceManager.command(words, folder: folder), log: log(of: node))
    }

    func end(_ process: Int32, _ signal: Int32) async throws {
        kill(process, signal)
        _ = try await run.eventually("the end of process \(process)") {
            waitpid(process, nil, WNOHANG) == 0 ? nil : true
        }
    }
}
