import JobModel

/// The fault rates of one run, drawn from its seed so that runs differ in kind (swarm testing).
package struct ClusterProfile: Sendable {
    /// The name of a profile, which selects the kinds of fault to inject.
    package enum Name: String, Sendable, CaseIterable {
        /// The seed selects one of the other profiles.
        case mixed
        /// Only message delays, as a baseline.
        case calm
        /// Loss, duplication and long delays.
        case lossy
        /// Symmetric and asymmetric partitions of halves, single agents and single links.
        case partitions
        /// Agent processes that are paused for a while, during which their containers keep running.
        case pauses
        /// Agents that are killed, and machines that lose their power.
        case crashes
        /// Disks that are slow, and stall.
        case disks
        /// Leaders that repeatedly lose or transfer leadership.
        case elections
        /// Leaders that are deposed just as they declare a node lost, after which the node returns.
        case reigns
        /// All faults, at high rates.
        case storm
        /// Clock drift beyond what leases and fencing tolerate; all other properties must still hold.
        case clocks
        /// Partitions between sites while their timeouts are raised and lowered; not part of `mixed`.
        case sites
        /// A mostly idle cluster with the default timeouts, whose faults strike once Raft is quiescent.
        ///
        /// This profile is not part of `mixed`.
        case rest
    }

    package let name: Name
    /// The number of agents.
    package let agentCount: Int
    /// The initial number of voters; the other agents are learners.
    package let voterCount: Int
    /// Lost messages per thousand.
    var lossPermille: Int
    var duplicatePermille: Int
    var latePermille: Int
    var delay: ClosedRange<Int64>
    var diskLatency: ClosedRange<Int64>
    var stallPermille: Int
    /// The agent does nothing else while it persists.
    var blocksOnDisk: Bool
    /// The duration of a stalled sync, in nanoseconds.
    var stallTime: ClosedRange<Int64> = 200_000_000...1_500_000_000
    /// Whether messages use reliable streams, on which a loss delays that message and all later ones.
    var hasStreams = false
    let faultInterval: Int64
    let compactionThreshold: UInt64
    /// The largest clock drift, in parts per million.
    let driftPPM: Int
    let faults: [Fault]
    /// The number of sites over which the agents are distributed.
    var siteCount = 1
    /// The extra one-way latency between sites, in nanoseconds.
    var interSiteDelay: Int64 = 0

    /// A fault to inject; `cut` means a network partition, and `mend` heals all partitions.
    enum Fault: String, CaseIterable {
        case killAgent, crashMachine, powerFailure, cutHalves, cutOne, cutLinks, mend, pauseAgent, pauseLong, transfer
        case changeVoters, cutBusyNode, pauseBusyNode, pauseLeader, isolateLeader
        /// An agent is starved of CPU for a while.
        case starveAgent
        /// An administrator revokes a node permanently.
        case revokeNode
        /// The leader and a busy node are partitioned off together, and the leader is paused.
        case pauseLeaderWithFriend
        /// A node's messages are dropped, and it is paused just as a reply is on its way.
        case pauseAndMute
        /// A machine loses power just after its agent has created a container.
        case crashAtCreation
        /// A busy node is partitioned until it is declared lost; then that leader is partitioned, and the node returns.
        case deposeAtLoss
        /// Partitions the sites into two or three groups, isolates a site that runs a job, or isolates the leader's
        /// site.
        case cutSites, cutBusySite, cutLeadersSite
        /// The partition timeouts of busy sites are raised.
        case raiseTimes
        /// A site's timeout is lowered, and the site is partitioned just before or after confirming it.
        case lowerAndCut
    }

    /// Whether clock drift stays within what leases and fencing tolerate.
    var hasTolerableDrift: Bool { name != .clocks }

    /// The factor by which faults and jobs are lengthened to suit the default timeouts.
    var timeScale: Int64 { name == .rest ? 25 : 1 }

    /// The delay between two requests of one client, in nanoseconds.
    var clientThinkTime: ClosedRange<Int64> { 20_000_000...(name == .rest ? 120_000_000_000 : 500_000_000) }

    /// A profile without faults, in which a round trip and a disk sync each take a millisecond.
    init(quiet count: Int, voters: Int) {
        name = .calm
        agentCount = count
        voterCount = voters
        lossPermille = 0
        duplicatePermille = 0
        latePermille = 0
        stallPermille = 0
        delay = 400_000...600_000
        diskLatency = 500_000...1_500_000
        blocksOnDisk = false
        faultInterval = 0
        compactionThreshold = 2000
        driftPPM = 500
        faults = []
    }

    init(using generator: inout SeededGenerator, name wanted: Name, agents: Int?) {
        func draw(_ range: ClosedRange<Int>) -> Int { Int.random(in: range, using: &generator) }
        let millisecond: Int64 = 1_000_000
        let drawable = Name.allCases.filter { ![.mixed, .sites, .rest].contains($0) }
        let drawn = drawable[draw(0...(drawable.count - 1))]
        name = wanted == .mixed ? drawn : wanted
        let count = agents ?? [3, 3, 3, 4, 5, 5, 7, 9][draw(0...7)]
        agentCount = count
        voterCount = min(count, count >= 5 && draw(0...1) == 0 ? 5 : 3)
        let hasLossyNetwork = name == .lossy || name == .storm
        // The idle profile `rest` needs a reliable network, because one lost or late heartbeat ends quiescence.
        let hasReliableNetwork = name == .calm || name == .rest
        lossPermille = hasLossyNetwork ? draw(1...150) : draw(0...3) == 0 && !hasReliableNetwork ? draw(1...30) : 0
        duplicatePermille = hasLossyNetwork ? draw(0...100) : 0
        latePermille = hasLossyNetwork ? draw(0...30) : hasReliableNetwork ? 0 : draw(0...5)
        delay = 100_000...(Int64(draw(1...(hasLossyNetwork ? 40 : 5))) * millisecond)
        let latency = name == .disks ? draw(20...150) : name == .storm ? draw(1...60) : draw(1...8)
        diskLatency = 50_000...(Int64(latency) * millisecond)
        stallPermille = name == .disks ? draw(1...20) : 0
        blocksOnDisk = draw(0...2) == 0
        faultInterval =
            Int64(draw(name == .storm ? 100...600 : name == .rest ? 1000...4000 : 400...2500)) * millisecond
        compactionThreshold = UInt64(draw(10...120))
        driftPPM = name == .clocks ? 200_000 : draw(0...(name == .rest ? 1000 : ClusterSimulation.clockDriftPPM))
        if name == .sites {
            siteCount = min(count, count <= 9 ? 3 : 100)
            interSiteDelay = Int64(draw(5...70)) * millisecond
        }
        faults =
            switch name {
            case .sites:
                [
                    .raiseTimes, .raiseTimes, .raiseTimes, .lowerAndCut, .lowerAndCut, .lowerAndCut, .cutSites,
                    .cutSites, .cutBusySite, .cutLeadersSite, .killAgent, .pauseBusyNode, .transfer,
                ]
            case .rest:
                [
                    .killAgent, .crashMachine, .cutHalves, .cutOne, .cutBusyNode, .cutBusyNode, .isolateLeader,
                    .pauseLeader, .pauseLong, .transfer,
                ]
            case .mixed, .calm: []
            case .lossy: [.mend, .starveAgent]
            case .partitions:
                [.cutHalves, .cutOne, .cutLinks, .cutBusyNode, .cutBusyNode, .isolateLeader, .revokeNode, .mend]
            case .pauses:
                [
                    .pauseAgent, .pauseLong, .pauseBusyNode, .pauseLeader, .pauseLeader, .pauseLeaderWithFriend,
                    .pauseLeaderWithFriend, .pauseAndMute, .pauseAndMute, .starveAgent, .mend,
                ]
            case .crashes:
                [
                    .killAgent, .killAgent, .crashMachine, .crashMachine, .crashAtCreation, .crashAtCreation,
                    .powerFailure,
                ]
            case .disks:
                [
                    .killAgent, .crashMachine, .crashAtCreation, .crashAtCreation, .powerFailure, .isolateLeader,
                    .starveAgent, .mend,
                ]
            case .elections:
                [.revokeNode, .transfer, .transfer, .isolateLeader, .changeVoters, .mend, .pauseAgent, .killAgent]
            case .reigns: [.deposeAtLoss]
            case .storm:
                [
                    .killAgent, .crashMachine, .powerFailure, .cutHalves, .cutOne, .cutLinks, .mend, .mend, .pauseAgent,
                    .pauseLong, .transfer, .changeVoters, .cutBusyNode, .pauseBusyNode, .isolateLeader, .pauseLeader,
                    .pauseLeaderWithFriend, .pauseAndMute, .crashAtCreation, .starveAgent, .revokeNode,
                ]
            case .clocks:
                [
                    .killAgent, .cutHalves, .cutBusyNode, .pauseAgent, .transfer, .isolateLeader, .isolateLeader,
                    .isolateLeader, .isolateLeader, .mend,
                ]
            }
    }
}
