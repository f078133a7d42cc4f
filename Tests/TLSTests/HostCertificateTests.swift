import ClusterModel
import Testing

@testable import TLS

/// What a proxy is given for a host name.
struct HostCertificateTests {
    @Test func `A host's certificate has its chain, and is no identity in the cluster`() throws {
        let root = try Cluster().authority
        let issued = try root.issueIntermediate(now: thisSecond).issue(host: "shop.example.org", now: thisSecond)
        let chain = try PEMContents(Array(issued.pem.utf8)).certificates
        #expect(chain.count == 2 && chain[0].authority(among: [root.certificate], through: [chain[1]]) != nil)
        #expect(throws: TLSError.self) { try chain[0].identity }
        #expect(throws: TLSError.self) { try root.issue(host: "a,URI:spiffe://flock/user/ada", now: thisSecond) }
    }

    @Test func `A certificate has a defect for another host name, and outside its lifetime`() throws {
        let now = thisSecond
        let issued = try Cluster().authority.issue(host: "shop.example.org", now: now)
        let day = Duration.seconds(86_400)
        #expect(issued.defect(for: "shop.example.org", at: now) == nil)
        #expect(issued.defect(for: "example.org", at: now) == "is for other host names")
        #expect(issued.defect(for: "shop.example.org", at: now + day * 91)?.hasPrefix("expired at") == true)
        #expect(issued.defect(for: "shop.example.org", at: now - day * 2)?.hasPrefix("is valid only from") == true)
    }

    @Test func `Only certificates and their key are kept of a secret`() throws {
        let authority = try Cluster().authority
        let (one, other) = (
            try authority.issue(host: "a", now: thisSecond), try authority.issue(host: "b", now: thisSecond)
        )
        #expect(try HostCertificate(pem: Array("password\n\(one.pem)global\n".utf8)).pem == one.pem)
        let certificate = try PEMContents(Array(one.pem.utf8)).certificates[0].pem
        for text in ["", "password", certificate, certificate + other.pem] {
            #expect(throws: TLSError.self) { try HostCertificate(pem: Array(text.utf8)) }
        }
    }
}
