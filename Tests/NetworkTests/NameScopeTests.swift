import Foundation
import JobModel
import Testing

@testable import ClusterState
@testable import Network
@testable import Tunnels

/// Which names the containers of an owner and a stack get.
struct NameScopeTests {
    private static let ada = UserID(rawValue: "ada")

    private func addresses(of name: String, in hosts: String?) -> [String] {
        let lines = (hosts ?? "").split(separator: "\n").map { $0.split(separator: " ") }
        return lines.filter { $0.dropFirst().contains(name[...]) }.map { String($0[0]) }
    }

    @Test(
        arguments: [
            ("blue", "db", 1), ("green", "db", 2), (nil, "db", 3), ("red", "db", 3), ("blue", "db.godwit", 1),
            ("blue", "db.secret.godwit", 1), ("blue", "green-db", 2), (nil, "db.green", 2), (nil, "db.blue.svc", 1),
            ("green", "db.blue.svc.cluster.local", 1), ("blue", "db.default.svc.cluster.local", 3),
            ("green", "my_sql", 2),
            (nil, "my_sql", nil), (nil, "my_sql.blue", 1), ("blue", "store", 3), (nil, "blue-db", 1),
        ] as [(String?, String, Int?)]
    )
    func `A short name means the stack's own service first`(stack: String?, name: String, number: Int?) throws {
        var cluster = try ViewedNetwork()
        let plain = try cluster.applyService("db", of: "ada") { $0.aliases = ["store", "blue-db"] }.record
        let records = ["blue", "green"].map { stack in
            var specification = plain.specification
            specification.name = "\(stack)-db"
            specification.stack = StackMember(stack: stack, name: "db")
            specification.service?.aliases = ["my_sql"]
            return JobRecord(Submission(id: plain.id, specification: specification, submitter: Self.ada, time: .epoch))
        }
        let names = (records + [plain]).enumerated().map {
            NetworkName($1, at: IPv4Address(rawValue: UInt32($0 + 1)), of: nil)
        }
        let scope = NameScope(owner: Self.ada, stack: stack, isIsolated: true)
        let hosts = scope.hosts(own: names, opened: [], in: NetworkSettings(), domain: "secret.godwit")
        #expect(addresses(of: name, in: hosts) == (number.map { ["0.0.0.\($0)"] } ?? []))
    }

    @Test func `A scope has its owner's names, and others only through a rule`() throws {
        var cluster = try ViewedNetwork()
        let instance = try cluster.addInstance(of: cluster.applyService("db", of: "ada").record.id, on: 1)
        let node = try cluster.start("client", of: "bo", on: 1).node
        let far = try cluster.start("far", of: "bo", on: 4).node
        func hosts(of user: String, on node: NodeID) throws -> String? {
            let view = try #require(cluster.views[node])
            let rules = view.networkPolicy.rules
            let all = view.networkNames.hosts(of: view.nameScopes(on: node), rules: rules, in: NetworkSettings()) {
                "of-\($0).godwit"
            }
            return all.first { $0.key.owner.rawValue == user }?.value
        }
        #expect(try addresses(of: "db", in: hosts(of: "ada", on: node)) == ["10.208.0.2"])
        #expect(try addresses(of: "db.instances.godwit", in: hosts(of: "ada", on: node)).first == "\(instance.address)")
        #expect(try hosts(of: "bo", on: node)?.contains("db") == false)
        try cluster.addRule(from: "account:bo", to: "job:ada/db")
        #expect(try addresses(of: "db.ada", in: hosts(of: "bo", on: far)) == ["10.208.0.2"])
        #expect(try addresses(of: "db", in: hosts(of: "bo", on: far)) == [])
    }

    @Test func `A restarted agent keeps each scope on its port`() async throws {
        let folder = FileManager.default.temporaryDirectory.appending(path: UUID().uuidString)
        defer { try? FileManager.default.removeItem(at: folder) }
        let scopes = [nil, "blue"].map { NameScope(owner: Self.ada, stack: $0, isIsolated: true) }
        var containers: [NameScope: [PlacedAddress]] = [:]
        for (number, scope) in scopes.enumerated() {
            let address = IPv4Address(rawValue: UInt32(number))
            containers[scope] = [
                PlacedAddress(address: address, node: ViewedNetwork.nodes[0], job: JobID(rawValue: "j"), name: "j")
            ]
        }
        func ports(starting order: [NameScope]) async throws -> [IPv4Address: UInt16] {
            let servers = ScopedNameServers(file: folder.path + "/scopes") { _, _ in InMemoryNameServer() }
            for scope in order { try await servers.serve([scope: ""], at: NetworkSettings().gateway) }
            return await servers.ports(of: containers)
        }
        let first = try await ports(starting: scopes)
        #expect(Set(first.values).count == 2)
        #expect(try await ports(starting: scopes.reversed()) == first)
    }

    @Test func `Only dotted names without an IPv6 address are local, and the names below them are not`() {
        let hosts = "10.0.0.1 app app.godwit\n10.0.0.2 job.godwit\nfd00::2 job.godwit\n"
        #expect(Dnsmasq.localDomains(for: hosts) == "server=/app.godwit/\nserver=/*.app.godwit/#\n")
    }
}
