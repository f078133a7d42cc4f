import ClusterState
import JobModel
import Testing

struct UsageCostTests {
    @Test func `A job pays for its share of an autoscaled machine`() throws {
        var cloud = Cloud()
        cloud.set { ($0.price, $0.currency) = (8, "EUR") }
        cloud.submit(runs: 1000)
        cloud.run(300)
        let usage = try #require(cloud.state.openUsage(at: cloud.time).first)
        // The machine has 4 vCPUs.
        #expect(usage.amounts.cpuHours > 0 && abs(usage.amounts.cost - usage.amounts.cpuHours * 2) < 1e-9)
        #expect(usage.currency == "EUR" && usage.site == "north")
    }
}
