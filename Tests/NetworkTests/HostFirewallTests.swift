import ClusterModel
import Testing

@testable import Tunnels

struct HostFirewallTests {
    private let rules = [HostRule("FORWARD", "-i godwit0"), HostRule("INPUT", "-p udp -m udp --dport 53")]
    private let own = "FORWARD -i godwit0 -m comment --comment godwit -j ACCEPT"

    private func changes(_ listed: String, _ wanted: [HostRule]) -> [String] {
        IPTablesRules(listed).changes(toHave: wanted).map { $0.joined(separator: " ") }
    }

    @Test func `A machine without a firewall gets no rule`() {
        #expect(changes("-P INPUT ACCEPT\n-P FORWARD ACCEPT\n-P OUTPUT ACCEPT", rules) == [])
    }

    @Test(arguments: ["-P FORWARD DROP", "-P FORWARD ACCEPT\n-A FORWARD -j REJECT"])
    func `A chain that may drop gets its rules once, and loses them again`(listed: String) {
        #expect(changes(listed, rules) == ["-I \(own)"])
        #expect(changes("\(listed)\n-A \(own)", rules) == [])
        #expect(changes("\(listed)\n-A \(own)", []) == ["-D \(own)"])
    }

    @Test func `Forward chains of nftables that drop are found, and those of iptables are left to it`() {
        let listed = """
            table ip filter {
            \tchain FORWARD {
            \t\ttype filter hook forward priority filter; policy drop;
            \t}
            }
            table inet mine {
            \tchain input {
            \t\ttype filter hook input priority filter; policy drop;
            \t}
            \tchain through {
            \t\ttype filter hook forward priority filter; policy drop;
            \t}
            }
            """
        let found = NftChain.droppingForwardChains(in: listed)
        #expect(found == [NftChain(family: "inet", table: "mine", name: "through")])
        #expect(found.first?.remedy.contains("nft insert rule inet mine through") == true)
    }

    @Test func `A program that runs out of time is not reported as a missing privilege`() async {
        let failure = await #expect(throws: FilterProgram.Failure.self) {
            try await FilterProgram.run("sleep", ["3600"], timeout: .milliseconds(50))
        }
        #expect(failure?.description.contains("did not end within") == true)
        #expect(failure?.description.contains("root") == false)
    }
}
