package import AgentConfiguration
import ClusterModel
import ControlMessages
import FoundationEssentials
import LinuxSystem
import Methods
import NIO
import SwiftProtobuf
package import TLS
import Transport

/// How a new machine comes by the certificate of its node.
///
/// Its key is made here, so who reads the machine's user data later has nothing of use.
package struct Enrolment: Sendable {
    private let bundle: IdentityBundle
    private let node: PeerIdentity
    private let file: String
    /// Holds the key until the answer is stored: the cluster signs for one key only.
    private var keyFile: String { file + ".key" }

    /// Nil unless the identity in the file is that of a newcomer.
    package init?(_ bundle: IdentityBundle, file: String) {
        guard case .newcomer(let cluster, let site, let name, _) = bundle.identity else { return nil }
        (self.bundle, self.file) = (bundle, file)
        node = .node(cluster: cluster, site: site, node: name, role: .worker)
    }

    /// Asks until there is an answer or the newcomer's certificate has expired, and replaces the file.
    ///
    /// `tell` hears each new reason for which it goes on asking.
    package func run(at seeds: [PeerAddress], tell: (String) -> Void) async throws -> IdentityBundle {
        guard !seeds.isEmpty else {
            throw RPCFailure(.invalid, "specify the agents to contact, with cluster.join or --join")
        }
        let pending = try PendingCertificate(of: bundle, for: node, keyFile: keyFile)
        var (pause, told) = (Duration.milliseconds(100), Set<String>())
        while WallClock.now() < bundle.certificate.notAfter {
            for seed in seeds {
                do {
                    let own = try await pending.completed(with: ask(seed, pending.request), now: WallClock.now())
                    try own.replace(file)
                    try FileSystem.removeAll(keyFile)
                    return own
                } catch let failure as RPCFailure where failure.code == .conflict {
                    throw failure
                } catch {
                    let reason = "\(seed.text()): \(error)"
                    if told.count < 100, told.insert(reason).inserted { tell(reason) }
                }
            }
            try await Task.sleep(for: pause)
            pause = min(pause * 2, .seconds(5))
        }
        throw RPCFailure(
            .forbidden,
            "it had until \(bundle.certificate.notAfter) to ask; raise the --boot-limit of its class, or set its clock"
        )
    }

    private func ask(_ seed: PeerAddress, _ request: [UInt8]) async throws -> [UInt8] {
        let (tls, group) = (try TLSContext(.client, bundle), MultiThreadedEventLoopGroup(numberOfThreads: 1))
        defer { group.shutdownGracefully { _ in } }
        let client = try await RPCClient.connect(
            host: seed.host,
            port: seed.port ?? PeerAddress.standardPort,
            tls: tls,
            configuration: RPCClientConfiguration(software: "godwitd \(productVersion)"),
            group: group
        )
        do {
            let method = Method.enrol
            let payload = try method.payload(.with { $0.request = Data(request) }, signedBy: tls)
            let reply = try await method.reply(client.call(.enrol, payload: payload, timeout: .seconds(30)))
            await client.close()
            return [UInt8](reply.certificates)
        } catch {
            await client.close()
            throw error
        }
    }
}
