import AgentConfiguration
import Foundation
import JobModel
import LinuxSystem
import NIO
import TLS
import Testing

@testable import Agent

/// What `godwitd doctor --bundle` collects.
@Suite(.timeLimit(.minutes(5)))
struct SupportBundleTests {
    @Test func `No planted secret is in the bundle of a node whose agent does not answer`() async throws {
        let folder = "/tmp/godwit-bundle-test-\(UInt64.random(in: 0 ... .max))"
        try FileSystem.createFolder(folder + "/state", mode: 0o700)
        defer { try? FileSystem.removeAll(folder) }
        let server = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .childChannelInitializer { $0.close() }.bind(host: "127.0.0.1", port: 0).get()
        let now = WallClock.now()
        let identity = try CertificateAuthority.create(cluster: ClusterID(rawValue: "flock"), now: now)
            .issueNode(NodeID(rawValue: "n1"), site: SiteID(rawValue: "coast"), role: .worker, now: now)
        try identity.save(to: folder + "/node.pem")
        let files = [
            "sealing.key": "PLANTED", "state/state.sqlite": "PLANTED", "proxy": "ada:PLANTED",
            "log": """
            warning fetch.failed error="https://ada:PLANTED@files.example/PLANTED?sig=PLANTED refused" job=train
            info request token=PLANTED password="PLANTED" header="Bearer PLANTED" login=ada:PLANTED
            info pasted godwit1-\(String(repeating: "PLANTED", count: 8)) \u{1B}[2J
            """,
        ]
        for (name, text) in files { try FileSystem.writeAtomically(text, to: "\(folder)/\(name)", mode: 0o600) }
        var configuration = AgentConfiguration(role: .worker)
        (configuration.folders.state, configuration.identity.bundle) = (folder, folder + "/node.pem")
        configuration.listen.address = "127.0.0.1"
        configuration.listen.port = try #require(server.localAddress?.port)
        configuration.cluster.proxyCredentials = folder + "/proxy"
        configuration.notify.urls = ["https://hooks.example/services/PLANTED"]

        let text = await SupportBundle(configuration: configuration, capabilities: [], logPath: folder + "/log").text()
        try await server.close()
        let keyLines = try identity.pem.split(separator: "\n").map(String.init).filter { $0.count > 20 }
        for secret in ["PLANTED", "\u{1B}"] + keyLines { #expect(!text.contains(secret)) }
        for fact in [
            ", expires 2", "cluster.partitionTimeout: 30s", "hooks.example", "files.example", "job=train",
            "state/state.sqlite: mode 600", "===== agent =====\nnot available",
        ] {
            #expect(text.contains(fact), "\(fact) in \(text)")
        }
        let bare = await SupportBundle(configuration: nil, capabilities: [], logPath: folder + "/none").text()
        #expect(bare.contains("godwitd config check") && bare.contains("===== log =====\nnot available"))
    }
}
