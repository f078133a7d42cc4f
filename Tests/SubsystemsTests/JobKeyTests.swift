import Certificates
import JobModel
import TLS
import Testing

/// A restarted job does not keep the key of its token.
struct JobKeyTests {
    @Test func aNewKeyReplacesTheOldOne() throws {
        let owner = PeerIdentity.user(cluster: ClusterID(rawValue: "c"), user: UserID(rawValue: "ada"), right: .submit)
        var job = JobSpecification(name: "a", kind: .batch, image: .rootFolder(path: "/r"))
        job.environment = [.init(name: "A", value: "1")]
        let old = try job.replaceJobKey(for: owner, trusting: [])
        let new = try job.replaceJobKey(for: owner, trusting: [])
        try #require(job.environment.map(\.name) == ["A", "GODWIT_JOB_KEY"])
        let certificates = try readCertificates(pem: Array(job.environment[1].value.utf8))
        #expect(new != old)
        #expect(certificates.map(\.keyHash) == [new])
    }
}
