import JobModel
import ControlAPI
import ControlMessages
import FoundationEssentials
import LinuxSystem
import Methods
import SwiftProtobuf
import TLS
import Transport

/// Sets a cluster up with `godwitd init` and `join`; each node is named after its machine of `harness/sites`.
struct ClusterSetup: Sendable {
    static let sites = ["north", "south", "west"]
    static let founder = "north3"

    let context: BenchmarkContext
    /// The archive that all jobs have as their image.
    let image: WireEnclosure

    /// Makes the machines, with these words for `harness/sites up`, and the image.
    init(_ context: BenchmarkContext, layout: [String]) async throws {
        self.context = context
        _ = try context.program("godwit-shim")
        try context.changeSites("up", layout)
        let root = try await context.makeRoot()
        let sum = try await context.run("tar -c -C \(root) . | tee \(root).tar | sha256sum", on: Self.founder)
        image = .with {
            $0.need = .image
            $0.path = root + ".tar"
            $0.sha256 = String(sum.prefix(64))
        }
    }

    /// The site's number and the machine's: south3 is 23.
    static func number(of node: String) -> Int {
        10 * ((sites.firstIndex { node.hasPrefix($0) } ?? 0) + 1) + (Int(node.suffix(1)) ?? 0)
    }

    static func address(of node: String) -> String { "10.\(number(of: node) / 10).0.\(number(of: node) % 10)" }

    func folder(of node: String) -> String { "\(home)/\(node)" }

    /// What `godwit --identity` takes for the user who submits the jobs.
    var userIdentity: String { context.submitsAsAdministrator ? administratorIdentity : home + "/tester.pem" }

    private var administratorIdentity: String { home + "/godwit/contexts/bench/identity.pem" }
    private var home: String { context.folder + "/state" }

    /// Sets a node up, unless that was done before, and returns the command that runs its agent.
    ///
    /// All but the founder join through `seed`, whose agent must be running. Settings are words `section.key=value`.
    func prepare(
        _ node: String,
        role: String = "worker",
        seed: String = address(of: founder),
        settings: [String]
    ) async throws -> ProgramCommand {
        let (program, configuration) = (try context.program("godwitd"), folder(of: node) + "/agent.yaml")
        let words = ["--net=/run/netns/\(context.label)-\(node)", program, "run", "--config", configuration]
        let command = ProgramCommand("nsenter", words, startsSession: true)
        if FileSystem.exists(configuration) { return command }
        let common = [
            "folders.runtime=\(context.runtimeFolder)/\(node)", "checkpoints.tmpfs=\(context.memoryFolder)/\(node)",
            "cgroup.parent=\(context.cgroupParent)", "cluster.advertise=\(Self.address(of: node))",
            "cluster.voterAfter=5s", "metrics.port=7421",
        ]
        let place = "--site \(node.dropLast()) --role \(role)"
        let options =
            "--name \(node) --folder \(folder(of: node))" + (common + settings).map { " --set \($0)" }.joined()
        if node == Self.founder {
            try await context.run(
                "XDG_CONFIG_HOME=\(home) \(program) init --cluster bench \(place) \(options)",
                on: node
            )
            try CertificateAuthority.load(from: folder(of: node) + "/ca")
                .issueUser(UserID(rawValue: "tester"), right: .submit, now: WallClock.now())
                .save(to: home + "/tester.pem")
        } else {
            let reply = try await administer("node invite \(place) --address \(seed):7420 --output json")
            try await context.run("\(program) join \(WireInviteReply(jsonString: reply).token) \(options)", on: node)
        }
        return command
    }

    /// Runs `godwit` as the administrator.
    @discardableResult
    func administer(_ line: String) async throws -> String {
        let options = "--identity \(administratorIdentity) --agent \(Self.address(of: Self.founder))"
        return try await context.run("\(context.program("godwit")) \(line) \(options)", on: Self.founder)
    }

    /// Connects to an agent as soon as that has found its cluster.
    func connect(to node: String) async throws -> AgentConnection {
        func client(_ identity: String) async throws -> ControlClient {
            let agent = AgentAddress(host: Self.address(of: node), port: 7420)
            let credentials = Credentials(identity: try IdentityBundle.load(identity), agents: [agent])
            return try await context.eventually("a connection to \(node)") {
                try? await ControlClient.connect(credentials, software: "godwit-bench", group: BenchmarkAgents.loops)
            }
        }
        let administrator = try await client(administratorIdentity)
        _ = try await context.eventually("an answer of \(node)") { try? await administrator.call(.status) }
        return AgentConnection(setup: self, client: try await client(userIdentity), administrator: administrator)
    }
}

extension BenchmarkContext {
    /// Runs a command of `harness/sites` on this benchmark's machines.
    func changeSites(_ verb: String, _ words: [String]) throws {
        let result = try ProcessRunner.runBlocking(
            ProgramCommand("integration/harness/sites", [verb, label] + words),
            timeout: .seconds(60)
        )
        guard result.isSuccess else {
            throw BenchmarkFailure("integration/harness/sites \(verb): \(result.errorMessage)")
        }
    }

    /// Runs a line of sh(1) on a machine, and returns its output.
    @discardableResult
    func run(_ line: String, on machine: String) async throws -> String {
        let command = ProgramCommand("nsenter", ["--net=/run/netns/\(label)-\(machine)", "sh", "-ec", line])
        let result = try await ProcessRunner.run(command, timeout: .seconds(120))
        guard result.isSuccess else { throw BenchmarkFailure("`\(line)` on \(machine): \(result.errorMessage)") }
        return result.outputText
    }
}
