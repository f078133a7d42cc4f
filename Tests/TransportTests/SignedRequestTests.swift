import ClusterModel
import ControlMessages
import Foundation
import Methods
import NIO
import SwiftProtobuf
import TLS
import Testing
import Transport

/// Signatures with real keys, judged as a handshake judges certificates.
struct SignedRequestTests {
    private let now = Timestamp(seconds: Date().timeIntervalSince1970 - 1)
    private let cluster = ClusterID(rawValue: "flock")
    private let site = SiteID(rawValue: "coast")
    private let ada = UserID(rawValue: "ada")
    private let authority: CertificateAuthority
    private let node: IdentityBundle

    init() throws {
        authority = try CertificateAuthority.create(cluster: cluster, now: now)
        node = try authority.issueNode(NodeID(rawValue: "a"), site: site, role: .worker, now: now)
    }

    private func submission(of bundle: IdentityBundle) throws -> RPCRequest {
        let payload = try Method.jobSubmit.payload(
            .with { $0.document.name = "job" },
            signedBy: TLSContext(.client, bundle)
        )
        return RPCRequest(method: .jobSubmit, payload: payload, peer: bundle.identity)
    }

    private func signer(_ request: RPCRequest, _ judge: TLSContext) -> PeerIdentity? {
        try? SignedRequest(request)?.signer(verifiedBy: judge)
    }

    @Test func `A proof outlives an agent that reads and writes the request, and no change`() throws {
        let judge = try TLSContext(.server, node)
        let request = try submission(of: authority.issueUser(ada, right: .submit, now: now))
        var message: WireJobSubmitRequest = try request.decode()
        func passed(as method: WireMethod = .jobSubmit) -> RPCRequest {
            RPCRequest(method: method, payload: ByteBuffer(message: message), peer: request.peer)
        }
        #expect(!message.idempotencyKey.isEmpty)
        #expect(signer(passed(), judge) == request.peer)
        #expect(signer(passed(as: .jobPlan), judge) == nil)
        message.allowInfeasible = true
        #expect(signer(passed(), judge) == nil)
    }

    @Test func `A verdict ends with its authority`() throws {
        let other = try CertificateAuthority.create(cluster: cluster, now: now)
        let judge = try TLSContext(.server, node, trusting: [other.certificate])
        let request = try submission(of: other.issueUser(ada, right: .admin, now: now))
        #expect(signer(request, judge) == request.peer)
        try judge.use(node)
        #expect(signer(request, judge) == nil)
    }

    @Test func `Only whom a handshake lets in can sign`() throws {
        let ofSite = try CertificateAuthority.create(cluster: cluster, now: now)
        let stranger = try CertificateAuthority.create(cluster: cluster, now: now)
        let judge = try TLSContext(.server, node, trusting: [ofSite.certificate])
        let good = [
            try authority.issueUser(ada, right: .admin, now: now), try ofSite.issueUser(ada, right: .admin, now: now),
            try authority.issueIntermediate(now: now).issueNode(
                NodeID(rawValue: "b"),
                site: site,
                role: .worker,
                now: now
            ),
        ]
        for bundle in good { #expect(signer(try submission(of: bundle), judge) == bundle.identity) }
        judge.revocations.replace(with: [.serial(good[0].certificate.serial), .serial(good[2].chain[0].serial)])
        judge.revocations.bind(authorities: [ofSite.certificate.fingerprintDigits: site])
        let bad = [
            try stranger.issueUser(ada, right: .admin, now: now),
            try authority.issueUser(ada, right: .admin, now: now - .seconds(100), lifetime: .seconds(50)),
        ]
        for bundle in good + bad { #expect(signer(try submission(of: bundle), judge) == nil) }
    }
}
