import ClusterFile
import ClusterModel
import LinuxSystem
import Providers
import Synchronization
import Testing

@testable import ClusterSetup

struct ManagedSiteTests {
    private let bench: SiteBench
    private let file: ClusterFile
    private let cloud = InMemoryProvider()

    init() throws {
        bench = try SiteBench()
        file = try bench.file()
    }

    private var names: [String] { get async { await cloud.machines.keys.map(\.name).sorted() } }

    private func failure(_ body: () async throws -> Void) async -> String {
        do { try await body() } catch { return "\(error)" }
        return "no failure"
    }

    @Test func onlyTheFirstMachineIsPublicAndNoneTrustsItsUserData() async throws {
        let machines = try await bench.create(file, cloud).inventory().machines
        let front = try #require(machines.first { $0.name.rawValue == "front" })
        let back = try #require(machines.first { $0.name.rawValue == "back" })
        #expect(front.host?.ssh.host == front.publicAddress)
        #expect(back.publicAddress == nil)
        #expect(back.host?.jump == [front.host].compactMap(\.self))
        #expect(back.host?.hostKeys == [SiteBench.ownHostKey])
        #expect(await cloud.routes["10.208.0.0/12"]?.name == "front")
        let logins = bench.logins.withLock { $0 }.filter { $0.host.name == front.name }
        #expect(logins.map(\.host.hostKeys.count) == [1, 2, 1])
        #expect(logins[0].host.hostKeys != [SiteBench.ownHostKey])
        #expect(logins[1].script.contains(CloudInit.firstHostKeyFiles[1]))
        #expect(try !FileSystem.list(bench.folder + "/records").contains { $0.hasSuffix("first-key") })
    }

    @Test(arguments: ["cloud-init status", "try-reload-or-restart", "cloud-init clean"])
    func aRunThatWasCutOffIsFinishedByTheNext(part: String) async throws {
        bench.failing.withLock { $0 = part }
        #expect(await failure { try await bench.create(file, cloud) }.hasPrefix("cut off"))
        #expect(await !names.contains { $0.hasPrefix("golden") }, "a builder is not left running")
        bench.failing.withLock { $0 = nil }
        let first = try await bench.create(file, cloud).inventory()
        #expect(await names == ["back", "front"])
        bench.logins.withLock { $0 = [] }
        #expect(try await bench.create(file, cloud).inventory() == first)
        #expect(bench.logins.withLock { $0.isEmpty })
    }

    @Test func anImageIsCleanedLastAndMadeAgainForAnotherPackage() async throws {
        let site = try await bench.create(file, cloud)
        let scripts = bench.logins.withLock { $0 }.filter { $0.host.name.rawValue.hasPrefix("golden") }.map(\.script)
        #expect(Array(scripts.suffix(2)) == ["install", ManagedSite.cleaningScript])
        let before = try await site.options(for: file.classes[0])
        #expect(before["image"]?.contains("/image/golden-") == true)
        #expect(before["disk"] == "50GiB")
        try FileSystem.replace(bench.folder + "/godwit.deb", with: "second")
        #expect(await failure { _ = try await site.options(for: file.classes[0]) }.contains("no golden image yet"))
        #expect(try await bench.create(file, cloud).options(for: file.classes[0])["image"] != before["image"])
    }

    @Test func aSuspendedMachineWakesAtItsAddress() async throws {
        let site = try await bench.create(file, cloud)
        let before = try await site.inventory()
        for node in file.nodes.reversed() { try await site.suspend(node) }
        #expect(try await site.inventory().machines.allSatisfy { $0.host == nil })
        #expect(await failure { _ = try await site.start(file.nodes[1]) }.contains("does not run"))
        for node in file.nodes { _ = try await site.start(node) }
        #expect(try await site.inventory() == before)
    }

    @Test func aFailedMachineThatMayHoldDataIsKept() async throws {
        let site = try await bench.create(file, cloud)
        let back = try #require(await cloud.machines.keys.first { $0.name == "back" })
        await cloud.set(back, to: .failed("no host"))
        #expect(await failure { _ = try await site.start(file.nodes[1]) }.contains("Repair or delete it"))
        #expect(await names == ["back", "front"])
    }

    @Test func anotherClusterOfTheSameNameIsLeftAlone() async throws {
        let before = try await bench.create(file, cloud).inventory()
        let colleague = try SiteBench()
        let site = try colleague.site(file, cloud)
        #expect(await failure { try await site.makeNetwork() }.contains("choose another name"))
        #expect(await failure { try await site.suspend(file.nodes[0]) }.contains("choose another name"))
        let refusal = await failure { try await site.destroy() }
        #expect(try await bench.site(file, cloud).inventory() == before)

        // The remedy for lost records.
        let id = try #require(refusal.firstMatch(of: /with the ID (\w+)/)).1
        try FileSystem.createFolder(colleague.folder + "/records")
        try FileSystem.replace(colleague.folder + "/records/id", with: "\(id)\n")
        try await site.destroy()
        #expect(await names == [])
    }

    @Test func aSiteIsNotCreatedAgainInAnotherRegion() async throws {
        let elsewhere = InMemoryProvider()
        var ofOtherSite = try await bench.create(file, cloud).network()
        ofOtherSite.name = "other-" + ofOtherSite.name
        _ = try await elsewhere.createNetwork(ofOtherSite, options: [:])
        let refusal = await failure { _ = try await bench.create(file, elsewhere) }
        #expect(await elsewhere.machines.isEmpty)

        try FileSystem.removeAll(String(try #require(refusal.firstMatch(of: /anew, delete (\S+)/)).1))
        try await bench.create(file, elsewhere).destroy()
        #expect(try await bench.create(file, elsewhere).inventory().machines.count == 2)
    }

    @Test func aForeignMachineKeepsTheNetworkAndIsNotTouched() async throws {
        let site = try await bench.create(file, cloud)
        let launch = LaunchParameters(className: "", options: try await site.options(for: file.classes[0]))
        let owner = try await bench.owner(of: site)
        let pool = SiteProvider(cloud, network: CloudNetwork(owner: owner, name: "aws"), route: nil)
        try await pool.start(MachineIdentity(clusterID: "any", name: "large-1", token: "1"), launch)
        #expect(try await pool.list(of: "any").map(\.identity.name) == ["large-1"], "nodes would be orphans")
        #expect(try await site.inventory().others.contains("machine large-1"))
        #expect(try await site.inventory().running == ["back", "front", "large-1"])
        let foreign = MachineIdentity(clusterID: "other", name: "foreign", token: "2")
        try await cloud.start(foreign, launch)
        #expect(await failure { try await site.destroy() }.contains("is in use"))
        #expect(await names == ["foreign"])
        #expect(await Set(cloud.resources(of: owner).map(\.kind)) == [.firewall, .network])
        await cloud.destroy(foreign)
        try await site.destroy()
        #expect(try await site.inventory() == CloudInventory())
    }

    @Test func aMachineWithoutATokenIsNotTakenForANode() async throws {
        let site = try bench.site(file, cloud)
        let unmarked = MachineIdentity(clusterID: try await bench.owner(of: site), name: "front", token: "")
        await cloud.set(unmarked, to: .running)
        try await bench.create(file, cloud)
        try await site.suspend(file.nodes[0])
        try await site.destroy()
        #expect(await cloud.list(of: unmarked.clusterID) == [ProviderMachine(unmarked, .running)])
    }

    @Test func theFirewallFollowsTheFile() async throws {
        let narrow = try bench.file(cloud: "provider: {kind: ec2}, allow: [192.0.2.0/24]")
        try await bench.site(narrow, cloud).makeNetwork()
        let ports = await cloud.networks.values.flatMap(\.openPorts).map(\.description)
        #expect(
            ports == ["tcp:22:192.0.2.0/24", "tcp:443:0.0.0.0/0", "tcp:7420:192.0.2.0/24", "udp:7421:192.0.2.0/24"]
        )
        let moved = try bench.site(bench.file(cloud: "provider: {kind: ec2}, network: 10.1.0.0/24"), cloud)
        #expect(await failure { try await moved.makeNetwork() }.contains("cannot be changed"))
    }

    @Test func aNodeGetsOnlyTheCredentialsThatTheFileNames() async throws {
        let keys = "[a]\naws_access_key_id=A\naws_secret_access_key=mine\n[b]\naws_secret_access_key=other\n"
        try FileSystem.replace(bench.folder + "/aws", with: keys)
        let environment = ["HOME": bench.folder, "AWS_ACCESS_KEY_ID": "E", "AWS_SECRET_ACCESS_KEY": "session"]
        func files(_ provider: String) async throws -> [String: String] {
            let file = try bench.file(cloud: "provider: {\(provider)}")
            let files = try await siteCloud(for: file.sites[0], of: file, environment: environment).providerFiles()
            return Dictionary(
                uniqueKeysWithValues: files.map { ($0.path, String(decoding: $0.content, as: UTF8.self)) }
            )
        }
        let sent = try await files("kind: ec2, region: eu-central-1, credentials: ~/aws, profile: a")
        let stem = "/etc/godwit/providers/aws"
        #expect(sent[stem + ".credentials"] == "[default]\naws_access_key_id = A\naws_secret_access_key = mine\n")
        #expect(sent[stem + ".yaml"]?.contains(stem + ".credentials") == true)
        #expect(sent[stem + ".yaml"]?.contains("profile") == false)
        #expect(
            await failure { _ = try await files("kind: ec2, region: eu-central-1") }.contains("credentials: is missing")
        )
        let programs = "kind: exec, start: /usr/bin/true, stop: /usr/bin/true"
        #expect(await failure { _ = try await files(programs) }.contains("cannot make networks"))
    }
}
