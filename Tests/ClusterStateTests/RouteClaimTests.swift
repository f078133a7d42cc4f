import ClusterState
import JobModel
import Testing

/// Users get the host names and ports that administrators list, and no others.
struct RouteClaimTests {
    private let bo = UserID(rawValue: "bo")

    private func set(_ target: RouteClaim.Target, for user: UserID? = nil, _ isAllowed: Bool = true) -> Command {
        .access(.setClaim(RouteClaim(target, user: user), isAllowed: isAllowed, by: Bench.user, time: Bench.at(0)))
    }

    @Test func `A claim covers its names, ports and user`() {
        var bench = Bench()
        bench.apply(set(.hosts("*.example.org"), for: bo))
        bench.apply(set(.ports(first: 9000, last: 9100)))
        func allows(_ host: String, _ user: UserID) -> Bool {
            bench.state.access.refusal(of: [.http(host: host, path: "/", certificate: nil)], for: user) == nil
        }
        #expect(allows("a.b.example.org", bo) && !allows("a.example.org", Bench.user))
        #expect(!allows("example.org", bo) && !allows("badexample.org", bo))
        let open = [8999, 9000, 9100, 9101].map {
            bench.state.access.refusal(of: [.tcp(port: $0, sendsProxyProtocol: false)], for: bo) == nil
        }
        #expect(open == [false, true, true, false])
        bench.apply(set(.hosts("*.example.org"), for: bo, false))
        #expect(!allows("a.example.org", bo))
    }

    @Test func `What is no host or port, or is not listed, is refused`() {
        var bench = Bench()
        for target in [
            RouteClaim.Target.hosts("*"), .hosts("a b"), .ports(first: 0, last: 5), .ports(first: 9, last: 8),
        ] {
            #expect(bench.refusal(set(target))?.code == .invalid)
        }
        #expect(bench.refusal(set(.hosts("example.org"), false))?.code == .notFound)
    }
}
