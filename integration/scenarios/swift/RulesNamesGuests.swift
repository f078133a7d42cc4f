import ClusterModel
import Glibc
import LinuxSystem
import TLS

/// Who reaches whom in the cluster's network, and by which name.
struct RulesNamesGuests: NetworkScenario {
    static let name = "RulesNamesGuests"
    /// These are the rules for an administrator's containers; IsolatedNetworks has those for the others.
    static let setup = ClusterSetup(role: .admin)
    static let promise =
        "containers find each other by name; machines and guests reach what a rule allows, through any gateway"
    static let nodes = ["north1", "north2", "north3", "south1", "south2"]
    static let layout = ["north:public", "south:nat"]

    func tell(_ sites: ThreeSites) async throws {
        try await sites.start()
        try await say("network set south --lan 10.2.0.0/24 --gateway-address 10.2.0.200", sites)
        let (web, endpoint) = (try await sites.container("web", on: "north3"), sites.machine("south4"))
        // For another user's job of that name: it opens nothing.
        try await say("site firewall add --from job:other/web --to 10.1.0.4", sites)
        try await endpoint.run("ip route add 10.208.0.0/12 via 10.2.0.200")
        for machine in ["south2", "south4", "north4", "laptop"] { try await sites.machine(machine).serve() }
        try await defaults(web, endpoint, sites)
        try await guests(web, endpoint, sites)
        try await rules(web, endpoint, sites)
    }

    private func defaults(_ web: Host, _ endpoint: Host, _ sites: ThreeSites) async throws {
        let plain = try await sites.container("plain", on: "north3", lines: "")
        let (node, server) = (sites.machine("north3"), sites["north3"].folder + "/run/name-server.pid")
        try await node.run("until [ -s \(server) ]; do sleep 0.05; done")
        // Both come back by themselves.
        try await node.run("nft flush ruleset; kill -KILL $(cat \(server))")
        try await node.run("until nft list table inet godwit-rules >/dev/null 2>&1; do sleep 0.1; done")
        for container in [web, plain] {
            let found = try await find("web", in: container)
            try expect(found == [web.address, web.address6], "\(container.name) finds web at \(found)")
        }
        for name in ["plain", "south2.south"] {
            for address in try await find(name, in: web) { try await sites.expectWay(from: web, to: address) }
        }
        // The laptop stands for the internet, and has no way back but to the node.
        try await sites.machine("north").run("iptables -I FORWARD -s 10.1.0.3 -d 198.18.0.100 -j ACCEPT")
        try await sites.machine("laptop").run("ip route add 10.1.0.3 via 198.18.0.1")
        try await sites.expectWay(from: web, to: "198.18.0.100")
        try await expectClosed((endpoint, web.address, 7000), (web, endpoint.address, 7000), (web, "10.1.0.4", 7000))
        try await say("site firewall add --from job:web --to 10.1.0.4", sites)
        try await sites.expectWay(from: web, to: "10.1.0.4")
        try await say("site firewall add --from containers --to job:web --port 7001 --deny", sites)
        try await awaitClosed(plain, web.address6, port: 7001)
        try await sites.expectWay(from: plain, to: web.address6)
        try await expectOwnAddressOnly(web, sites)
        sites.chapter("containers find and reach each other, and a site's machines only by a rule")
    }

    /// A neighbour that sends under a container's IPv6 address is dropped, and counted.
    private func expectOwnAddressOnly(_ web: Host, _ sites: ThreeSites) async throws {
        let other = try await sites.container("other", on: "north3")
        let gateway = try await find("north3.north", in: other)[1]
        try await other.run("ip address add \(web.address6)/128 dev eth0 nodad")
        try await sites.run.eventually("a dropped packet under the address of web") {
            try await other.run("ping -c 1 -W 0.2 -I \(web.address6) \(gateway) || true")
            let line = try await sites.machine("north3").run("nft list chain inet godwit-rules inner | grep @senders")
            guard !line.contains("packets 0 ") else { throw NotYet(line) }
        }
        try await say("job cancel other --grace 1ms", sites)
    }

    private func guests(_ web: Host, _ endpoint: Host, _ sites: ThreeSites) async throws {
        let (laptop, file) = (sites.machine("laptop"), "\(sites.run.folder)/ada\(getpid()).conf")
        let said = try await say(
            "site vpn add ada --gateway north2 --endpoint 198.19.1.2:7421 --qr --out \(file)",
            sites
        )
        try expect(said.contains("█") && !said.contains("PrivateKey"), "the command said: \(said)")
        // A client that comes too early tries again only after five seconds.
        try await sites.machine("north2").run("until ip route show table 7420 | grep -q gwg; do sleep 0.05; done")
        let quick = "WG_QUICK_USERSPACE_IMPLEMENTATION=\(WireGuardProgram.path ?? "") wg-quick"
        try await laptop.run("[ $(stat -c %a \(file)) = 600 ]; \(quick) up \(file) >\(file).log 2>&1")
        let gateway = try await ask("south2.south", from: laptop)[0]
        try await laptop.run("until ping -c1 -W1 10.208.0.1 >/dev/null; do sleep 0.1; done")
        try await expectClosed((laptop, web.address, 7000), (laptop, gateway, 7000))
        for site in ["north", "south"] {
            try await say("site firewall add --from vpn:ada --to site:\(site) --port 7000", sites)
        }
        for address in [web.address, web.address6, gateway, endpoint.address] {
            try await sites.expectWay(from: laptop, to: address, bytes: 20_000)
        }
        let line = "site vpn add bob --gateway north2 --until 5s"
        let brief = try await sites.cluster.godwitInTime(line, asking: sites["north1"])
        try expectInTime(!brief.text.contains("That date is in the past"), "`godwit \(line)`: \(brief.text)")
        try expect(brief.status == 0, "`godwit \(line)`: \(brief.text)")
        try await say("site vpn remove ada", sites)
        try await awaitClosed(laptop, "10.208.0.1", port: nil)
        try await laptop.run("\(quick) down \(file)")
        sites.chapter("a guest reached what it was allowed, until it was removed")
    }

    private func rules(_ web: Host, _ endpoint: Host, _ sites: ThreeSites) async throws {
        try await say("site firewall add --from 10.2.0.4 --to names", sites)
        try await expect(
            ask("web", from: endpoint).contains(web.address),
            "the site's resolver is told another address"
        )
        try await say("site firewall add --from 10.2.0.0/24 --to job:web --port 7000 --port 7000/udp", sites)
        try await sites.expectWay(from: endpoint, to: web.address, by: "udp", bytes: 4000)
        try await expectClosed((endpoint, web.address, 7001), (web, endpoint.address, 7000))
        let stream = try await endpoint.stream(to: web.address)
        for gateway in ["south1", "south2"] {
            try await sites.unplug(gateway)
            _ = try await stream.flow(sites.run)
            try await sites.plug(gateway)
        }
        try await stream.finish(sites.run)
        // The container's node alone is enough.
        for gateway in ["south1", "south2", "north1", "north2"] {
            try await sites.machine(gateway).run("nft flush chain inet godwit-rules judge")
        }
        try await expectClosed((endpoint, web.address, 7001))
        try await sites.expectAnswer("site vpn list", at: "north1", has: "no VPN clients")
        try await sites.expectAnswer(
            "site firewall list",
            at: "north1",
            has: "7 allow 10.2.0.0/24 job:tester/web 7000/tcp, 7000/udp"
        )
        try await say("site firewall remove 7", sites)
        try await awaitClosed(endpoint, web.address, port: 7000)
        sites.chapter("a connection that a rule allows outlived both gateways in turn")
    }

    @discardableResult
    private func say(_ line: String, _ sites: ThreeSites) async throws -> String {
        try await sites.cluster.done(line, asking: sites["north1"])
    }

    /// With the container's own files.
    private func find(_ name: String, in container: Host) async throws -> [String] {
        try await addresses(
            of: name,
            at: container,
            by: "chroot \(container.namespace().dropLast("ns/net".count))root /talk"
        )
    }

    /// As a machine that has the cluster's server in its resolv.conf.
    private func ask(_ name: String, from machine: Host) async throws -> [String] {
        let (talk, root) = (try await Host.talk(machine.scenario), machine.scenario.folder + "/resolver")
        try await machine.run(
            "mkdir -p \(root)/etc; cp \(talk) \(root); echo nameserver 10.208.0.1 >\(root)/etc/resolv.conf"
        )
        return try await addresses(of: name, at: machine, by: "chroot \(root) /talk")
    }

    private func addresses(of name: String, at host: Host, by talk: String) async throws -> [String] {
        try await host.scenario.eventually("both addresses of \(name) at \(host.name)") {
            let found = try await host.run("RES_OPTIONS=timeout:1 \(talk) find \(name).godwit.").split(separator: "\n")
            return found.count == 2 ? found.sorted().map(String.init) : nil
        }
    }

    private func expectClosed(_ ways: (Host, String, Int)...) async throws {
        try await withThrowingTaskGroup(of: Void.self) { group in
            for (host, address, port) in ways {
                for kind in ["tcp", "udp"] {
                    group.addTask {
                        try await expect(
                            !host.reaches(address, port: port, by: kind),
                            "\(host.name) reaches \(address) at \(port)/\(kind)"
                        )
                    }
                }
            }
            try await group.waitForAll()
        }
    }

    /// Without a port it pings.
    private func awaitClosed(_ host: Host, _ address: String, port: Int?) async throws {
        try await host.scenario.eventually("the end of the way from \(host.name) to \(address)") {
            let isOpen =
                if let port { try await host.reaches(address, port: port) } else {
                    try await host.run("ping -c1 -W1 \(address) || true").contains("bytes from")
                }
            if isOpen { throw NotYet("it answers") }
        }
    }
}
