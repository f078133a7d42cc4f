import ClusterModel
import Testing

@testable import Tunnels

struct FirewalldTests {
    @Test func `Only the ports that no rule or range opens are reported`() {
        let firewall = Firewalld("\ttcp dport 22 accept\n\tudp dport 7419-7420 ct state { new, untracked } accept")
        let report = firewall.reports(ports: ["22/tcp", "7420/tcp", "7420/udp", "7421/udp"])[0]
        #expect(report.detail == "no zone opens 7420/tcp, 7421/udp")
    }

    @Test(arguments: [
        ("goto filter_FWD_public", false), (#"iifname "ib0" goto filter_FWD_trusted"#, false),
        ("goto filter_FWD_trusted", true), (#"iifname "godwit*" goto filter_FWD_trusted"#, true),
    ])
    func `Containers pass if their interfaces have a zone, or the default zone is trusted`(rule: String, passes: Bool) {
        #expect(Firewalld(rule).forwardsContainers == passes)
    }
}
