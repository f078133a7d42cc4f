import JobModel
import ClusterState
import Testing

struct GatewayElectionTests {
    private var now = ContinuousClock.now
    private var gateways: [GatewayElection] = []

    /// Lets two seconds pass, in which those without a rank neither hear nor are heard; says how long none of the
    /// others held.
    private mutating func gap(ranks: [UInt8?]) -> Duration {
        let live = ranks.indices.filter { ranks[$0] != nil }
        var gap = Duration.zero
        for turn in 0..<150 {
            let own = turn % 3
            now += GatewayElection.period / 3
            _ = gateways[own].tick(rank: ranks[own] ?? 2, now: now)
            for other in live where other != own && live.contains(own) {
                gateways[other].receive(gateways[own].localHeartbeat, now: now)
            }
            if !live.contains(where: { gateways[$0].localHeartbeat.holdsAddresses }) {
                gap += GatewayElection.period / 3
            }
        }
        return gap
    }

    @Test mutating func `One holds, a planned change leaves no gap, and a death a short one`() {
        gateways = (1...3).map { GatewayElection(IPv4Address(rawValue: $0), holds: false, now: now) }
        let story: [(what: String, ranks: [UInt8?], holders: [Int], milliseconds: Int)] = [
            ("start", [2, 2, 2], [0], 210), ("drain", [1, 2, 2], [1], 0), ("undrain", [2, 2, 2], [1], 0),
            ("cut off", [2, nil, 2], [0, 1], 210), ("back", [2, 2, 2], [0], 0), ("all stop", [0, 1, 0], [1], 0),
        ]
        for step in story {
            let gap = gap(ranks: step.ranks)
            let holders = gateways.indices.filter { gateways[$0].localHeartbeat.holdsAddresses }
            #expect(
                gap <= .milliseconds(step.milliseconds) && holders == step.holders,
                "\(step.what): \(gap) \(holders)"
            )
        }
        #expect(gateways[0].tick(rank: 0, now: now + .seconds(1)) == nil, "its own stall is not the holder's death")
    }
}
