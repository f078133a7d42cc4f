import ArgumentParser
import ClusterFile
import ClusterModel
import Foundation
import Testing
import YAML

@testable import ClusterSetup
@testable import godwit

struct ClusterFileCommandTests {
    /// A file with every key that stands for an option.
    private static let everything = """
        cluster: lab
        currency: EUR
        network: {range: 10.208.0.0/12, mtu: 1400}
        sites:
          - {name: campus, nodes: [{ssh: n1, labels: {disk: ssd}}]}
          - name: aws
            cloud: {provider: {kind: ec2}}
            classes:
              - {name: door, role: gateway, cpus: 500m, memory: 1500000000, maximum: 1, idle: none, dayBudget: none}
              - {name: large, cpus: 16, memory: 30GiB, gpus: 1, gpuModel: A100, gpuMemory: 40GiB, minimum: 1, maximum: 4,
                 spare: 1, spareCpus: 2, idle: 1h30m, suspend: false, boot: 90s, bootLimit: 20m, price: 0.81,
                 dayBudget: 10, monthBudget: 100, labels: {a: b}}
        login:
          - {name: sso, issuer: "https://sso.test", clientId: g, clientSecretFile: s, caFile: c, scopes: a b,
             groupsClaim: g, nameClaim: n, userinfo: true, deviceFlow: false, loginFor: 1h, membershipFor: 7d,
             unixUsers: 20000-29999,
             admit: [{group: /a, role: admin, account: a, cpus: 2, memory: 1GiB, gpus: 1, jobs: 3}, {email: a@b.test},
                     {domain: b.test}, {subject: x}]}
        storage: [{name: homes, path: /srv/homes, home: 1GiB, userLimit: 2GiB}]
        workspaces: [jupyter, ./own.yaml]
        accounts:
          - {name: a, weight: 0.5, cpus: 8, memory: none, gpus: 0.5, jobs: 2, timeLimit: 2d, highestPriority: 5,
             shareWork: true, members: [ada], sites: [campus, {name: aws, preference: -5, cpus: 64, gpus: 2}]}
          - {name: b, sites: []}
        """

    /// Runs a command on a temporary file, beside an empty package.
    private func run(_ words: [String], on yaml: String) async throws -> Run {
        let folder = FileManager.default.temporaryDirectory.appending(path: UUID().uuidString).path
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: folder) }
        try File.replace(folder + "/lab.yaml", with: Array(yaml.utf8))
        try File.replace(folder + "/godwit_0.7.0_amd64.deb", with: [])
        let credentials = "[default]\naws_access_key_id = test\naws_secret_access_key = test\n"
        try File.replace(folder + "/aws-credentials", with: Array(credentials.utf8), mode: 0o600)
        return await execute(["cluster"] + words + [folder + "/lab.yaml"], variables: ["HOME": folder])
    }

    private func example() throws -> String {
        try String(contentsOfFile: "\(repository)/agents/examples/cluster/cloud.yaml", encoding: .utf8)
    }

    @Test func `Every planned command is one that godwit accepts`() throws {
        let file = try ClusterFile(YAMLDocument.read(Array(Self.everything.utf8)), folder: "/lab")
        let planner = SetupPlanner(file: file, found: Findings())
        var commands = file.classes.map { planner.command(for: $0, options: ["type": "a=b"]) }
        for case .command(let words, _) in (planner.settings() + planner.reopening()).stages.joined().map(\.action) {
            commands.append(words)
        }
        #expect(commands.count == 16)
        for words in commands {
            #expect(throws: Never.self, "\(words)") { try Godwit.parseAsRoot(words) }
        }
    }

    @Test func `The manual's example is planned with its cost`() async throws {
        let run = try await run(["plan", "--offline"], on: example())
        #expect(run.diagnostics == "")
        #expect(run.output.contains("Cost: 0.03 to 16.23 EUR per hour, 21.90 to 1521.90 EUR per month"))
        try expectGolden(run.output, "cluster-plan.txt")
    }

    @Test func `The reference has every key`() throws {
        let page = try String(contentsOfFile: "\(repository)/agents/docs/reference/cluster-file.md", encoding: .utf8)
        let names = ClusterFile.keys.compactMap { $0.split(separator: ".").last }
        #expect(names.filter { !page.contains("`\($0)`") } == [])
    }

    @Test func `A mistake is shown in its line`() async throws {
        let run = try await run(["create"], on: "cluster: lab\nsites: [{name: a, nodes: [n1.invalid]}]\nacounts: []\n")
        #expect(run.status == .failure)
        #expect(run.diagnostics.contains("lab.yaml:3:1: acounts: unknown key 'acounts'; did you mean 'accounts'?"))
    }

    @Test(
        arguments: [
            ("type: t3.small", "instance_type: t3.small", "the options of node door: unknown option 'instance_type'"),
            ("type: c7i.4xlarge", "type: c7i.4xlarge, disk: 50", "the options of class large: the option 'disk' is"),
            ("allow: [192.0.2.0/24]", "allow:", "allow: needs a network"),
            ("kind: ec2", "kind: azure", "program: /usr/share/godwit/providers/azure"),
        ]
    )
    func `A mistake about a cloud is found without asking it`(old: String, new: String, message: String) async throws {
        let run = try await run(["plan", "--offline"], on: example().replacing(old, with: new))
        #expect(run.status == .failure)
        #expect(run.diagnostics.contains(message), "\(run.diagnostics)")
    }

    @Test func `A missing file is found before any machine is contacted`() async throws {
        let yaml = "cluster: lab\nsites: [{name: a, nodes: [n1.invalid]}]\nworkspaces: [./absent.yaml]\n"
        let run = try await run(["create"], on: yaml)
        #expect(run.status != .success)
        #expect(run.diagnostics.contains("absent.yaml"))
    }
}
