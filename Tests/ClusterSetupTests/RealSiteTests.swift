import ClusterFile
import ClusterModel
import ClusterSetup
import LinuxSystem
import Providers
import Synchronization
import Testing
import YAML

/// Against the servers of `integration/stages/providers/with-clouds`; `integration/test providers` runs these.
@Suite(.timeLimit(.minutes(5)))
struct RealSiteTests {
    private let folder: String
    private let bench: SiteBench

    init() throws {
        folder = try #require(ProcessRunner.environmentVariable("GODWIT_CLOUDS"), "run integration/test providers")
        bench = try SiteBench()
    }

    private func lines(_ name: String) throws -> [String] {
        try FileSystem.readText("\(folder)/\(name)").split(separator: "\n").map(String.init)
    }

    private func provider(_ document: DocumentNode) throws -> any Provider {
        try ProviderKind.provider(from: document, folder: bench.folder, environment: [:])
    }

    /// Makes a site twice, starts a gateway as the first node would, suspends and wakes a node, and returns the site.
    private func live(_ file: ClusterFile) async throws -> ManagedSite {
        let document = try #require(file.sites[0].cloud).provider
        let cloud = try #require(try provider(document) as? any CloudProvider)
        bench.limits.withLock { $0.request = .seconds(120) }
        let site = try await bench.create(file, cloud)
        let made = try await site.inventory()
        #expect(made.machines.map { $0.publicAddress != nil } == [true, false])
        #expect(try await bench.create(file, cloud).inventory() == made)

        let files = try await site.providerFiles()
        for entry in files {
            let text = String(decoding: entry.content, as: UTF8.self).replacing(
                "/etc/godwit/providers",
                with: bench.folder
            )
            try FileSystem.replace(entry.path.replacing("/etc/godwit/providers", with: bench.folder), with: text)
        }
        let pool = try provider(YAMLDocument.read(FileSystem.read(bench.folder + "/aws.yaml")))
        var launch = LaunchParameters(className: "large", options: try await site.options(for: file.classes[0]))
        launch.isGateway = true
        // OpenStack takes the size of the disk from the flavor.
        if launch.options["flavor"] != nil { launch.options["disk"] = nil }
        let worker = MachineIdentity(clusterID: "random", name: "large-1", token: "0123456789abcdef")
        // The route waits for the machine.
        while (try? await pool.start(worker, launch)) == nil {
            try await Task.sleep(for: .milliseconds(200))  // polls: the cloud
        }
        #expect(try await pool.list(of: "random") == [ProviderMachine(worker, .running)])

        try await site.suspend(file.nodes[0])
        #expect(try await site.start(file.nodes[0]) == made.machines[0])
        return site
    }

    @Test func destroyLeavesOnlyWhatMotoHadBefore() async throws {
        let before = try lines("ec2-site-resources")
        try #require(before.contains { $0.hasPrefix("i-") }, "the foreign machine")
        let endpoint = try FileSystem.readText("\(folder)/ec2-endpoint")
        let site = try await live(
            bench.file(
                cloud: """
                    provider: {kind: ec2, region: eu-central-1, endpoint: "\(endpoint)", caFile: \(folder)/ec2.pem,
                      credentials: \(folder)/ec2-site-credentials}, options: {image: ami-760aaa0f, type: t3.micro}
                    """.replacing("\n", with: "")
            )
        )
        let added = Set(try lines("ec2-site-resources")).subtracting(before).map { $0.prefix { $0 != "-" } }
        #expect(Set(added).isSuperset(of: ["i", "vpc", "subnet", "igw", "sg", "eipalloc", "ami", "snap", "vol"]))
        let earlier = try lines("ec2-site-changes").count
        try await site.destroy()
        #expect(try lines("ec2-site-resources") == before)
        // moto would also delete a subnet that is in use.
        let order =
            Array(repeating: "TerminateInstances", count: 3) + [
                "ReleaseAddress", "DeregisterImage", "DeleteSnapshot", "DetachInternetGateway", "DeleteInternetGateway",
                "DeleteSubnet", "DeleteSecurityGroup", "DeleteSecurityGroup", "DeleteVpc",
            ]
        #expect(Array(try lines("ec2-site-changes").dropFirst(earlier)) == order)
    }

    @Test func destroyLeavesNothingInOpenStack() async throws {
        let options = "image: 11111111-1111-4111-8111-111111111111, flavor: small"
        let site = try await live(
            bench.file(cloud: "provider: {kind: openstack, credentials: \(folder)/openrc}, options: {\(options)}")
        )
        #expect(try lines("openstack-resources").count { $0.contains("lab-") } == 7)
        try await site.destroy()
        #expect(try lines("openstack-resources").filter { $0.contains("lab-") } == [])
        #expect(try await site.inventory() == CloudInventory())
    }
}
