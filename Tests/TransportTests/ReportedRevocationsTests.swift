import ClusterModel
import TLS
import Testing

@testable import ControlAPI

/// What one agent can and cannot do to a client's memory of revocations.
struct ReportedRevocationsTests {
    private let honest = NodeID(rawValue: "knot")
    private let liar = NodeID(rawValue: "ruff")
    private var lines = ["knot ident"]
    private var knownRevocations: ReportedRevocations { ReportedRevocations(lines.joined(separator: "\n").utf8) }

    private mutating func tell(_ revocations: [Revocation], from node: NodeID, digest: UInt64 = 1) {
        lines += knownRevocations.lines(for: revocations, digest: digest, from: node)
    }

    private func reporters(_ serial: String, issued: Double = 0) throws -> [NodeID] {
        let identity = try PeerIdentity(uri: "spiffe://flock/site/coast/node/stint", organizationalUnit: "worker")
        return knownRevocations.reporters(
            of: CertificateSummary(
                identity: identity,
                serial: serial,
                issuedAt: Timestamp(seconds: issued),
                notAfter: .epoch
            )
        )
    }

    @Test mutating func `Neither silence nor a flood takes anything back, or keeps others from being knownRevocations`()
        throws
    {
        tell([.serial("aa")], from: liar)
        tell([], from: liar, digest: 2)
        tell((0...ReportedRevocations.lineLimit).map { .serial("\($0)") }, from: liar)
        #expect(lines.count == ReportedRevocations.lineLimit + 1)
        tell([.serial("aa")], from: honest)
        #expect(try reporters("aa") == [honest, liar])
    }

    @Test mutating func `Disbelieving one agent leaves what another has said`() throws {
        tell([.serial("aa"), .serial("bb")], from: liar)
        tell([.serial("aa")], from: honest)
        lines.append(ReportedRevocations.line(distrusting: liar))
        tell([.serial("cc")], from: liar)
        #expect(try ["aa", "bb", "cc"].map { try reporters($0) } == [[honest], [], []])
    }

    @Test mutating func `An agent is asked once for each change`() {
        tell([], from: liar, digest: 7)
        #expect(!knownRevocations.needsFetch(7, from: liar) && knownRevocations.needsFetch(8, from: liar))
        #expect(knownRevocations.needsFetch(7, from: honest) && !knownRevocations.needsFetch(0, from: honest))
    }

    @Test mutating func `Only names of nodes are kept, and a later certificate is good`() throws {
        let names = ["spiffe://flock/site/coast/node/stint", "spiffe://flock/user/ada", "x\nknot disbelieved\n"]
        tell(names.map { .identity($0, issuedUntil: Timestamp(seconds: 10)) }, from: honest)
        #expect(lines.count == 3)
        #expect(try reporters("aa", issued: 10) == [honest] && reporters("aa", issued: 11).isEmpty)
    }

    @Test mutating func `Machines that come and go do not fill the memory`() throws {
        lines.append(ReportedRevocations.line(distrusting: liar))
        tell([.serial("aa")], from: honest)
        for round in 1...150 {
            let until = Timestamp(seconds: Double(round))
            tell([.identity("spiffe://flock/site/coast/node/stint", issuedUntil: until)], from: honest, digest: 7)
        }
        lines = try #require(knownRevocations.compactedLines)
        #expect(lines.count == 4 && knownRevocations.compactedLines == nil)
        #expect(try [150, 151].map { try reporters("bb", issued: $0) } == [[honest], []])
        #expect(try reporters("aa", issued: 151) == [honest])
        #expect(!knownRevocations.needsFetch(7, from: honest) && !knownRevocations.needsFetch(8, from: liar))
    }
}
