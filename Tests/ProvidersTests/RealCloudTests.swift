import HTTPClient
import LinuxSystem
import Providers
import Synchronization
import Testing

/// Against the servers of `integration/stages/providers/with-clouds`; `integration/test providers` runs these.
@Suite(.timeLimit(.minutes(5)))
struct RealCloudTests {
    private let folder: String
    private let machine = MachineIdentity(
        clusterID: String(repeating: "o", count: 40) + String(UInt32.random(in: 1_000_000_000 ... .max)),
        name: String(repeating: "n", count: 63),
        token: "0123456789abcdef"
    )
    private var instance = LaunchParameters(
        className: "small",
        options: ["image": "ami-760aaa0f", "type": "t3.micro"],
        seeds: ["a:1"],
        identity: ScriptedCloud.identity
    )
    private var server = LaunchParameters(
        className: "small",
        options: [
            "image": "11111111-1111-4111-8111-111111111111", "flavor": "small",
            "network": "22222222-2222-4222-8222-222222222222",
        ],
        identity: ScriptedCloud.identity
    )

    init() throws {
        folder = try #require(ProcessRunner.environmentVariable("GODWIT_CLOUDS"), "run integration/test providers")
    }

    private func ec2(_ change: (inout EC2Provider.Configuration) -> Void = { _ in }) throws -> EC2Provider {
        let endpoint = try FileSystem.readText("\(folder)/ec2-endpoint")
        var configuration = EC2Provider.Configuration(
            region: "us-east-1",
            endpoint: endpoint,
            credentials: .file("\(folder)/ec2-credentials")
        )
        (configuration.caFile, configuration.pageSize) = ("\(folder)/ec2.pem", 5)
        change(&configuration)
        return EC2Provider(configuration)
    }

    private func openStack(_ file: String = "openrc") -> OpenStackProvider {
        var configuration = OpenStackProvider.Configuration(credentials: .file("\(folder)/\(file)"))
        configuration.pageSize = 2
        // On a busy machine a server is built for longer than a call waits by default.
        configuration.timeouts.retryDelays = Array(repeating: .seconds(1), count: 120)
        return OpenStackProvider(configuration)
    }

    @Test func ec2Conforms() async throws {
        try await testContract(ec2 { $0.credentials = .file("\(folder)/ec2-site-credentials") }, instance)
    }

    @Test func ec2ScalesWithSixPermissions() async throws {
        try await testContract(ec2(), instance, isMachinesOnly: true)
    }

    @Test mutating func ec2ListsSpotMachinesOverSeveralPages() async throws {
        instance.options.merge(["spot": "true", "spotPrice": "0.05"]) { $1 }
        let provider = try ec2()
        let identities = (0..<7).map {
            MachineIdentity(clusterID: machine.clusterID, name: "spot-\($0)", token: machine.token)
        }
        for machineIdentity in identities { try await provider.start(machineIdentity, instance) }
        #expect(Set(try await provider.list(of: machine.clusterID).map(\.identity)) == Set(identities))
    }

    @Test mutating func ec2Refuses() async throws {
        let untrusting = try ec2 { $0.caFile = nil }
        await expectFailure(.refused, saying: "is not trusted") { _ = try await untrusting.list(of: "a") }
        let file = try CredentialFile(
            try FileSystem.readText("\(folder)/ec2-credentials") + "aws_secret_access_key = wrong\n"
        )
        let stranger = try ec2 { $0.credentials = .file(file.path) }
        await expectFailure(.refused, saying: "check the credentials") { _ = try await stranger.list(of: "a") }
        try file.write("")
        instance.options["image"] = "ami-00000000"
        await expectFailure(.refused, saying: "InvalidAMIID") { try await ec2().start(machine, instance) }
    }

    @Test func openStackConforms() async throws { try await testContract(openStack(), server) }

    @Test mutating func aServerWithoutAHostHasFailed() async throws {
        server.options["flavor"] = "2"
        let provider = openStack("openrc-application")
        try await provider.start(machine, server)
        while try await provider.list(of: machine.clusterID).allSatisfy({ $0.condition == .running }) {
            try await Task.sleep(for: .milliseconds(200))  // polls: Nova
        }
        let found = try await provider.list(of: machine.clusterID)
        #expect(found.map(\.identity) == [machine] && "\(found)".contains("failed(\"No valid host"))
        try await provider.destroy(machine)
    }

    @Test(arguments: [
        ("flavor", "greedy", "higher quota"), ("flavor", "smal", "did you mean 'small'?"),
        ("image", "99999999-1111-4111-8111-111111111111", "requested image"), ("keyName", "none", "key_name"),
    ])
    mutating func openStackRefuses(option: String, value: String, words: String) async throws {
        server.options[option] = value
        await expectFailure(.refused, saying: words) { try await openStack().start(machine, server) }
    }

    /// Shows an agent no server when it first looks, as if another were making one just then.
    private final class Blinkers: HTTPClient {
        let answers = Mutex<[String]>([])

        func send(_ request: HTTPRequest) async throws(HTTPError) -> HTTPResponse {
            var answer = try await CurlClient.shared.send(request)
            guard request.url.contains("/servers/detail") else { return answer }
            answers.withLock {
                if $0.isEmpty { answer.body = Array(#"{"servers":[]}"#.utf8) }
                $0.append(String(decoding: answer.body, as: UTF8.self))
            }
            return answer
        }

        var serverCount: Int { answers.withLock { $0.last?.ranges(of: "godwit-token:").count ?? 0 } }
    }

    @Test func twoAgentsLeaveOneServer() async throws {
        let blinkers = Blinkers()
        let configuration = OpenStackProvider.Configuration(credentials: .file("\(folder)/openrc"))
        let second = OpenStackProvider(configuration, http: blinkers)
        try await openStack().start(machine, server)
        try await second.start(machine, server)
        try #require(blinkers.serverCount == 2)
        while blinkers.serverCount > 1 {
            #expect(try await second.list(of: machine.clusterID) == [ProviderMachine(machine, .running)])
            try await Task.sleep(for: .milliseconds(200))  // polls: Nova
        }
        #expect(blinkers.serverCount == 1)
        try await second.destroy(machine)
    }
}
