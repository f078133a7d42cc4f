import ClusterFile
import ClusterModel
import ClusterSetup
import LinuxSystem
import Providers
import Synchronization

/// An administrator's computer, whose ssh reaches machines that only record their scripts.
final class SiteBench: Sendable {
    static let ownHostKey = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOwn"

    let folder = "/tmp/godwit-site-\(UInt64.random(in: .min ... .max))"
    let logins = Mutex<[(script: String, host: Host)]>([])
    /// A part of the script that fails.
    let failing = Mutex<String?>(nil)
    let limits = Mutex(ManagedSite.Limits())

    init() throws {
        limits.withLock {
            $0.interval = .milliseconds(50)
            $0.request = .milliseconds(200)
        }
        try FileSystem.createFolder(folder, mode: 0o700)
        try FileSystem.replace(folder + "/godwit.deb", with: "first")
    }

    deinit { try? FileSystem.removeAll(folder) }

    /// A cluster whose only site has the nodes `front` and `back`, and the class `large`.
    func file(cloud: String = "provider: {kind: ec2}, options: {image: stock}") throws -> ClusterFile {
        try ClusterFile(
            yaml: """
                cluster: lab
                package: \(folder)/godwit.deb
                sites:
                  - name: aws
                    cloud: {\(cloud)}
                    nodes: [front, back]
                    classes: [{name: large, cpus: 4, memory: 8GiB, maximum: 3, options: {disk: 50GiB}}]
                """
        )
    }

    func site(_ file: ClusterFile, _ provider: any CloudProvider) throws -> ManagedSite {
        let limits = limits.withLock { $0 }
        return try ManagedSite(file.sites[0], of: file, provider: provider, folder: folder + "/records", limits: limits)
        {
            [self] script, host, _ in
            logins.withLock { $0.append((script, host)) }
            if let part = failing.withLock({ $0 }), script.contains(part) { throw SetupFailure("cut off") }
            return Self.ownHostKey + " root@\(host.name)\n"
        }
    }

    /// Does what `create` does in the cloud, as a new run.
    @discardableResult
    func create(_ file: ClusterFile, _ provider: any CloudProvider) async throws -> ManagedSite {
        let site = try site(file, provider)
        try await site.makeNetwork()
        for node in file.nodes { _ = try await site.start(node) }
        try await site.makeImages { [self] host in logins.withLock { $0.append(("install", host)) } }
        return site
    }

    /// The owner of the resources, as the first node's provider is told.
    func owner(of site: ManagedSite) async throws -> String {
        let text = String(decoding: try await site.providerFiles().last?.content ?? [], as: UTF8.self)
        return text.firstMatch(of: /owner: "?([a-z0-9-]+)/).map { String($0.1) } ?? ""
    }
}
