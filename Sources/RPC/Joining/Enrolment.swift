import ClusterModel
import ControlMessages
import FoundationEssentials
import LinuxSystem
import Methods
import SwiftProtobuf
package import TLS
package import Transport

/// Gets the first certificate of a node or user, with the certificate of an autoscaled machine or with a token.
///
/// The key is made here, so whoever reads the token or the machine's user data later learns nothing of use.
package struct Enrolment: Sendable {
    /// Connects to the agent at an address.
    package typealias Connect = @Sendable (_ address: String, TLSContext) async throws -> RPCClient

    private let credential: IdentityBundle
    private let wanted: PeerIdentity
    /// The fingerprint of the CA that a token names; nil when the credential holds the CA.
    private let authority: String?
    private let deadline: Timestamp
    /// Holds the key until the answer is stored: the cluster repeats an answer only for the same key.
    private let keyFile: String

    /// How long the holder of a token tries while no agent can answer.
    private static let tokenTimeout = Duration.seconds(30)
    /// How long it tries while every agent refuses the handshake: they learn of a new invitation within a second.
    private static let refusalTimeout = Duration.seconds(5)

    /// For an autoscaled machine, which tries until its certificate expires; nil unless that is a newcomer's.
    package init?(newcomer bundle: IdentityBundle, file: String) {
        guard case .newcomer(let cluster, let site, let name, _) = bundle.identity else { return nil }
        credential = bundle
        authority = nil
        deadline = bundle.certificate.notAfter
        keyFile = file + ".key"
        wanted = .node(cluster: cluster, site: site, node: name, role: .worker)
    }

    /// For the holder of a token; `file` is where the identity will be stored.
    package init(_ token: InvitationToken, for identity: PeerIdentity, file: String) throws {
        credential = try token.key.bundle(in: token.cluster)
        wanted = identity
        authority = token.authority
        deadline = WallClock.now() + Self.tokenTimeout
        keyFile = file + ".key"
    }

    /// Asks the agents in turn until one answers, and hands the new identity to `store`.
    ///
    /// `tell` hears each new reason for which it goes on asking. After a failure the key stays on disk only if the
    /// cluster may have granted a certificate for it, so that the next run gets that one.
    package func run(
        at addresses: [String],
        connect: Connect,
        tell: (String) -> Void,
        store: (IdentityBundle) throws -> Void
    ) async throws -> IdentityBundle {
        guard !addresses.isEmpty else {
            throw RPCFailure(.invalid, "specify the agents to contact, with cluster.join or --join")
        }
        var mayBeGranted = FileSystem.exists(keyFile)
        defer { if !mayBeGranted { bestEffort("remove an unused key") { try FileSystem.removeAll(keyFile) } } }
        let pending = try PendingCertificate(of: credential, for: wanted, keyFile: keyFile)
        let tls = try TLSContext(.client, credential)
        let began = ContinuousClock.now
        var backoff = Backoff(first: .milliseconds(100), maximum: .seconds(authority == nil ? 5 : 1))
        var reportedReasons = Set<String>()
        while WallClock.now() < deadline {
            var refusalCount = 0
            for address in addresses {
                var isSent = false
                let identity: IdentityBundle
                do {
                    let client = try await connect(address, tls)
                    isSent = true
                    identity = try await complete(pending, with: ask(client, pending.request, tls))
                } catch {
                    let failure = error as? RPCFailure
                    if let failure, failure.code == .conflict { throw failure }
                    if isSent, failure?.wasNotBegun != true { mayBeGranted = true }
                    var reason = "\(address): \(error)"
                    if authority != nil, !isSent, failure?.code == .forbidden {
                        guard began.duration(to: .now) > Self.refusalTimeout else { continue }
                        refusalCount += 1
                        reason = "\(address) does not accept this invitation"
                    }
                    if reportedReasons.count < 100, reportedReasons.insert(reason).inserted { tell(reason) }
                    continue
                }
                mayBeGranted = true
                try store(identity)
                mayBeGranted = false
                return identity
            }
            if refusalCount == addresses.count {
                throw RPCFailure(
                    .forbidden,
                    "no agent knows this invitation: it has expired, or is of another cluster; ask for a new one"
                )
            }
            try await Task.sleep(for: backoff.next())
        }
        throw timeout
    }

    private var timeout: RPCFailure {
        guard authority != nil else {
            return RPCFailure(
                .forbidden,
                "it had until \(deadline) to ask; raise the --boot-limit of its class, or set its clock"
            )
        }
        return RPCFailure(
            .unavailable,
            "no agent issued a certificate within \(Self.tokenTimeout.text); fix the cause above, and run the same "
                + "command again"
        )
    }

    private func ask(_ client: RPCClient, _ request: [UInt8], _ tls: TLSContext) async throws -> [UInt8] {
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

    /// The holder of a token has not authenticated the agent, so this check of the answer is all that protects it.
    func complete(_ pending: PendingCertificate, with answer: [UInt8]) throws -> IdentityBundle {
        let named = try readAuthorities(pem: answer, place: "the answer").filter { $0.fingerprintDigits == authority }
        return try pending.completed(with: answer, trusting: named, now: WallClock.now())
    }
}
