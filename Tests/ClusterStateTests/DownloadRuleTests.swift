import ClusterState
import JobModel
import Testing

/// Which addresses a node downloads from for an isolated job; only the rule is asked, and nothing connects.
struct DownloadRuleTests {
    @Test func `Local addresses need a rule, and only for an isolated job`() throws {
        var bench = Bench()
        bench.submit(Bench.specification { $0.container.isIsolated = true })
        bench.submit(Bench.specification("plain"), number: 2)
        func allows(_ address: String, port: UInt16 = 80, job number: Int = 1) throws -> Bool {
            let job = try #require(bench.state.job(Bench.id(number)))
            return bench.state.refusal(ofDownloadFrom: address, port: port, for: job, on: Bench.node) == nil
        }
        for address in ["127.0.0.2", "0.0.0.0", "169.254.1.1", "::1", "::ffff:127.0.0.1", "fe80::1", "nonsense"] {
            #expect(try !allows(address) && allows(address, job: 2), "\(address)")
        }
        for address in ["192.0.2.1", "10.1.0.7", "2001:db8::1"] { #expect(try allows(address), "\(address)") }
        let open = OpenAddress(try #require(IPv4Prefix("127.0.0.2/32")), port: 80)
        bench.apply(.access(.setAddress(open, isOpen: true, by: Bench.user, time: .epoch)))
        #expect(try allows("127.0.0.2") && !allows("127.0.0.2", port: 81))
    }
}
