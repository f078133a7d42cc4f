import ClusterModel
import ControlAPI
import ControlMessages
import Glibc
import LinuxSystem
import TLS

/// A user with the right `submit` gets, step by step, what an administrator allows by the remedies of the refusals.
struct SubmitIsNotRoot: Scenario {
    static let name = "SubmitIsNotRoot"
    static let promise = "a user's job has only allowed paths, as the user's account, and nobody's has the node's key"

    func run(_ run: ScenarioRun) async throws {
        let desk = try await Desk(run)
        let data = run.folder + "/data"
        try FileSystem.createFolder(data)
        try FileSystem.writeAtomically("", to: data + "/closed", mode: 0o600)
        for folder in [run.folder, data] { _ = unsafe chmod(folder, 0o755) }

        let reader = try desk.job("reader", "/ends, open, /given/closed", mounting: data)
        try await desk.refuse("job plan \(reader)", saying: "godwit access accounts set bob")
        try await desk.refuse("access accounts set bob 1000:1000", saying: "admin")
        try await desk.cluster.refused("access accounts set bob 0:0", asking: desk.agent, because: "--allow-root")
        try await desk.administer("access accounts set bob 1000:1000")
        for remedy in ["access paths add \(data) --user bob --writable", "access paths add \(desk.root) --user bob"] {
            try await desk.refuse("job submit \(reader)", saying: "`godwit \(remedy)`")
            try await desk.administer(remedy)
        }
        try await desk.submit(reader)
        try await desk.wait(for: "job logs reader", saying: "user 1000 group 1000 /given/closed is closed")

        try await desk.administer(
            "job submit " + desk.job("key", "/ends", mounting: desk.agent.folder + "/node.pem", on: "n2")
        )
        try await desk.wait(for: "job show key", saying: "open to no job")
        try await move(desk, mounting: data)

        try await desk.administer("access open paths")
        try await desk.cluster.expectStatus(
            "healthy",
            "n1: trusted like the authority",
            "godwit access close",
            asking: desk.agent
        )
        try await desk.administer("access close")
        try await desk.administer("access voters n2")
        try await desk.wait(for: "status", saying: "learns n2: trusted like the authority")
    }

    /// As the account 0, since CRIU needs CAP_SYS_RESOURCE for any other.
    private func move(_ desk: Desk, mounting data: String) async throws {
        try await desk.administer("access accounts set bob 0:0 --allow-root")
        try await desk.submit(desk.job("mover", #"/counter, "1000", "0", "48""#, mounting: data))
        try await desk.wait(for: "job logs mover", saying: "count 2")
        try await desk.administer("job migrate mover")
        try await desk.administer("job checkpoint mover --stop")
        try await desk.administer("access paths remove \(data) --user bob")
        try await desk.cluster.refused("job restore mover", asking: desk.agent, because: "may not use \(data)")
        try await desk.administer("access paths add \(data) --writable")
        _ = try await desk.cluster.run.eventually("the restore") {
            try await desk.agent.ask { try await $0.job("mover").job.runs() } ? true : nil
        }
    }
}

/// Two agents, of which the user bob and an administrator ask the one that does not lead.
private struct Desk {
    let cluster: AgentCluster
    let root: String
    private let identity: String

    var agent: AgentProcess { cluster.agents[1] }

    init(_ run: ScenarioRun) async throws {
        (root, identity) = (try await run.makeRoot(), run.folder + "/bob.pem")
        cluster = try AgentCluster(run, count: 2, partitionTimeout: .seconds(30), settings: [AgentCluster.votesSoon])
        try agent.users.issueUser(UserID(rawValue: "bob"), right: .submit, now: WallClock.now()).save(to: identity)
        try await cluster.start()
        try await wait(for: "status", saying: "2 alive")
    }

    /// Writes a job's file, and returns its path.
    func job(_ name: String, _ command: String, mounting source: String, on node: String? = nil) throws -> String {
        let file = "\(cluster.run.folder)/\(name).yaml"
        let only = node.map { "constraints: {node: \($0)}" } ?? ""
        let text = """
            name: \(name)
            image: {rootfs: \(root)}
            command: [\(command)]
            mounts: [{source: \(source), target: /given}]
            \(only)
            """
        try FileSystem.writeAtomically(text, to: file)
        return file
    }

    func administer(_ line: String) async throws { try await cluster.done(line, asking: agent) }

    func submit(_ file: String) async throws {
        let answer = try await ask("job submit \(file)")
        try expect(answer.status == 0, "bob's job was refused: \(answer.text)")
    }

    func refuse(_ line: String, saying words: String) async throws {
        let answer = try await ask(line)
        try expect(answer.status == 6 && answer.text.contains(words), "`godwit \(line)`: \(answer)")
        cluster.run.note(answer.text)
    }

    func wait(for line: String, saying words: String) async throws {
        try await cluster.run.eventually("'\(words)' from `godwit \(line)`", every: .milliseconds(200)) {
            let text = try await cluster.godwit(line, asking: agent).text
            if !text.contains(words) { throw NotYet(text) }
        }
    }

    private func ask(_ line: String) async throws -> ProgramAnswer {
        let answer = try await cluster.godwit(line, asking: agent, identity: identity)
        try expectInTime(![5, 7].contains(answer.status), "`godwit \(line)`: \(answer.text)")
        return answer
    }
}
