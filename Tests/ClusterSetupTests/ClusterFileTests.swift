import ClusterFile
import ClusterModel
import Testing

@testable import ClusterSetup

struct ClusterFileTests {
    private static let site = "sites: [{name: main, nodes: [n1]}]"
    private static let cloud = "cloud: {provider: {kind: ec2}}"

    private func problems(_ yaml: String) -> [DocumentProblem] {
        do { _ = try ClusterFile(yaml: yaml) } catch { return (error as? DocumentProblems)?.problems ?? [] }
        return []
    }

    @Test func `The shortest file has the network and the page`() throws {
        let file = try ClusterFile(
            yaml: "cluster: lab\nsites: [{name: main, nodes: [\"ada@N1.example.org:22\", 10.0.0.2]}]"
        )
        #expect(file.nodes.map(\.name.rawValue) == ["n1", "node-10-0-0-2"])
        #expect(file.nodes.map(\.role) == [.worker, .worker])
        #expect(file.firstNode.ssh == SSHDestination(user: "ada", host: "N1.example.org", port: 22))
        #expect(file.network == [])
        #expect(file.web?.certificate == .selfSigned)
    }

    @Test func `With several sites, each first node is a gateway that runs jobs`() throws {
        let file = try ClusterFile(
            yaml: "cluster: lab\nsites: [{name: a, nodes: [a1, a2]}, {name: b, nodes: [b1, {ssh: b2, role: gateway}]}]"
        )
        #expect(file.nodes.map(\.role) == [.gateway, .worker, .worker, .gateway])
        #expect(file.nodes.map { $0.settings["limits.schedulesJobs"] } == ["true", nil, nil, nil])
    }

    @Test func `Paths begin at the file or at home`() throws {
        let file = try ClusterFile(yaml: "cluster: lab\npackage: ../g.deb\nssh: {key: ~/.ssh/id}\n\(Self.site)")
        #expect(file.package == .file("/g.deb"))
        #expect(file.ssh.key == "/home/ada/.ssh/id")
    }

    @Test(arguments: [
        ("sites: []", "sites", "needs a site"),
        ("sites: [{name: main, hosts: [n1]}]", "sites[0].hosts", "did you mean 'nodes'?"),
        ("sites: [{name: main, nodes: [-oProxyCommand=x]}]", "sites[0].nodes[0].ssh", "[USER@]HOST[:PORT]"),
        ("sites: [{name: main, nodes: [\"n1; reboot\"]}]", "sites[0].nodes[0].ssh", "[USER@]HOST[:PORT]"),
        ("sites: [{name: main, nodes: [n1.a, n1.b]}]", "sites[0].nodes[1]", "the node 'n1' occurs twice"),
        (
            "sites: [{name: main, nodes: [n1, {name: n2, ssh: n1}]}]", "sites[0].nodes[1]",
            "machine 'n1:22' occurs twice"
        ),
        ("sites: [{name: main, \(cloud), nodes: [{name: a, ssh: b}]}]", "sites[0].nodes[0].ssh", "the cloud makes"),
        (
            "sites: [{name: a, \(cloud), nodes: [{name: a, options: {spot: true}}]}]", "sites[0].nodes[0].options",
            "spot"
        ),
        ("sites: [{name: a, nodes: [n1]}, {name: b, \(cloud)}]", "sites[1].nodes", "role: gateway"),
        (
            "sites: [{name: a, \(cloud), nodes: [n1], classes: [{name: c, cpus: 1, memory: 1GiB, maximum: 1, minimum: 2}]}]",
            "sites[0].classes[0].minimum", "above the maximum"
        ),
        (
            "sites: [{name: a, \(cloud), nodes: [c-1], classes: [{name: c, cpus: 1, memory: 1GiB, maximum: 1}]}]",
            "sites", "would name a machine c-1"
        ),
        ("\(site)\npackage: https://example.org/g.deb", "packageSha256", "is missing"),
        ("\(site)\nsettings: {log.levle: debug}", "settings.log.levle", "did you mean 'log.level'?"),
        ("\(site)\nsettings: {identity.issuer: /x}", "settings.identity.issuer", "when the node joins"),
        ("\(site)\nweb: {url: \"http://example.org\"}", "web.url", "https://"),
        ("\(site)\nweb: {node: n2}", "web.node", "no node 'n2'"),
        ("\(site)\nweb: {certificate: a.pem}", "web.key", "is missing"),
        ("\(site)\nnetwork: false\nworkspaces: [jupyter]", "network", "need the cluster network"),
        ("\(site)\nstorage: [{name: s, path: \"/srv/a b\"}]", "storage[0].path", "an absolute path"),
        ("\(site)\naccounts: [{name: a, sites: [moon]}]", "accounts[0].sites[0].name", "no site 'moon'"),
        (
            "\(site)\nlogin: [{name: s, issuer: i, clientId: c, admit: [{role: admin}]}]", "login[0].admit[0]",
            "exactly one"
        ),
    ])
    func `A mistake is reported at its key`(yaml: String, path: String, words: String) {
        let found = problems("cluster: lab\n" + yaml)
        #expect(found.contains { $0.path == path && $0.message.contains(words) }, "\(found)")
    }

    @Test func `All problems are reported at once, with their lines`() {
        let found = problems("cluster: Lab\n\(Self.site)\naccounts: [{name: a, jobs: many}]")
        #expect(found.map(\.position.line) == [1, 3])
    }

    @Test func `No change of a character ends the parser or the planner`() {
        var generator = SeededGenerator(seed: 73)
        var accepted = 0
        for _ in 0..<300 {
            var text = Array(OperationTests.yaml)
            text[Int.random(in: text.indices, using: &generator)] =
                Array("-0 9[}:.x").randomElement(using: &generator) ?? "x"
            guard let file = try? ClusterFile(yaml: String(text)) else { continue }
            accepted += 1
            let planner = SetupPlanner(file: file, found: Findings())
            #expect((try? planner.machines() + planner.nodes() + planner.settings())?.stages.isEmpty == false)
            #expect(CostEstimate(file).month.lowerBound == 0)
        }
        #expect(accepted > 10)
    }

    @Test func `Budgets limit the cost of a month, but not below the minimum`() throws {
        let machine = "cpus: 1, memory: 1GiB, price: 2, maximum: 10"
        let file = try ClusterFile(
            yaml: """
                cluster: lab
                sites:
                  - name: a
                    \(Self.cloud)
                    nodes: [{name: n1, price: 0.5}, n2]
                    classes:
                      - {name: open, \(machine)}
                      - {name: daily, \(machine), dayBudget: 24}
                      - {name: kept, \(machine), minimum: 1, monthBudget: 100}
                """
        )
        let costs = CostEstimate(file)
        #expect(costs.items.map(\.month) == [365...365, 0...0, 0...14_600, 0...730, 1460...1460])
        #expect(costs.hour == 2.5...60.5)
    }

    @Test(arguments: [("spare: 3", 3), ("spareCpus: 9", 3), ("spare: 1, minimum: 2", 2), ("spare: 20", 10)])
    func `Spare machines count in the cost of an idle cluster`(keys: String, count: Int) throws {
        let entry = "{name: c, cpus: 4, memory: 1GiB, price: 2, maximum: 10, \(keys)}"
        let file = try ClusterFile(
            yaml: "cluster: lab\nsites: [{name: a, \(Self.cloud), nodes: [n], classes: [\(entry)]}]"
        )
        #expect(CostEstimate(file).hour == Double(2 * count)...20)
        #expect(CostEstimate(file).month == Double(1460 * count)...14_600)
    }
}
