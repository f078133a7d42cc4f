import ClusterModel
import ControlAPI
import ControlMessages
import Glibc
import Methods

/// The gateway's first address faces the outside, and its worker has no route to it.
struct GatewayInterfaces: SitesScenario {
    static let name = "GatewayInterfaces"
    static let promise = "a gateway with two addresses uses the one that its workers reach, also after a restart"
    static let nodes = ["north1", "north3"]
    static let layout = ["north:nat"]

    func tell(_ sites: ThreeSites) async throws {
        let gateway = sites["north1"]
        try await ScenarioNetwork.mustRun(
            "nsenter",
            ["--net=/run/netns/\(ThreeSites.label)-north1", "ip", "-batch", "-"],
            input:
                "address del 10.1.0.1/24 dev eth0\naddress add 192.0.2.1/24 dev eth0\naddress add 10.1.0.1/24 dev eth0\n"
        )
        await gateway.use(programs: sites.run.programs, settings: ["listen.address=0.0.0.0"])
        try await gateway.start()
        try await sites.expectAnswer("cluster members -o json", at: "north1", has: "192.0.2.1:7420")
        try await sites["north3"].start(within: .seconds(60))
        try await expectReached(sites)
        try await gateway.end(SIGTERM)
        try await gateway.start(within: .seconds(60))
        try await expectReached(sites)
    }

    /// Both nodes are active and hear each other's gossip.
    private func expectReached(_ sites: ThreeSites) async throws {
        try await sites.cluster.expectEqualViews(within: .seconds(60))
        try await sites.expectAnswer("cluster members -o json", at: "north3", has: "10.1.0.1:7420")
    }
}
