import JobModel

/// What may go wrong in one run, drawn from its seed: runs differ in kind, not only in detail.
package struct ClusterProfile: Sendable {
    /// Kinds of bad luck.
    package enum Name: String, Sendable, CaseIterable {
        /// Each seed draws one of the others.
        case mixed
        /// Nothing but delays: what goes wrong here goes wrong always.
        case calm
        /// Loss, duplication and long delays.
        case lossy
        /// Cuts, in one direction and in both, of halves, of one agent, of links.
        case partitions
        /// Agents that do not run for a while, although their containers do.
        case pauses
        /// Agents that are killed, and machines that lose their power.
        case crashes
        /// Disks that are slow, and stall.
        case disks
        /// Leaders that lose or hand over their office again and again.
        case elections
        /// Leaders that lose their office just when they declare a node lost, which is then heard again.
        case reigns
        /// Everything, often.
        case storm
        /// Clocks that run wrong beyond what fencing and leases bear; everything else must hold.
        case clocks
        /// Sites that are cut off from each other while their times are raised and lowered; `mixed` leaves it out.
        case sites
        /// Requests are seldom and faults wait until the cluster rests, with the shipped times; `mixed` leaves it out.
        case rest
    }

    package let name: Name
    /// Agents of the cluster.
    package let agentCount: Int
    /// How many of them vote at the beginning; the others are learners.
    package let voterCount: Int
    /// Of a thousand messages.
    var lossPermille: Int
    var repeatPermille: Int
    var latePermille: Int
    var delay: ClosedRange<Int64>
    var diskLatency: ClosedRange<Int64>
    var stallPermille: Int
    /// The agent does nothing else while it persists.
    var blocksOnDisk: Bool
    /// How long a sync takes that stalls.
    var stallTime: ClosedRange<Int64> = 200_000_000...1_500_000_000
    /// Whether messages travel on streams, which lose nothing: what is lost is sent again, and what follows it waits.
    var hasStreams = false
    let faultInterval: Int64
    let compactionThreshold: UInt64
    /// Clocks run that much too fast or too slow at most, in parts per million.
    let driftPPM: Int
    let faults: [Fault]
    /// The agents are dealt out to so many sites.
    var siteCount = 1
    /// What a message takes more between two sites.
    var lineDelay: Int64 = 0

    /// What can be inflicted.
    enum Fault: String, CaseIterable {
        case killAgent, crashMachine, powerFailure, cutHalves, cutOne, cutLinks, mend, pauseAgent, pauseLong, transfer
        case changeVoters, cutBusyNode, pauseBusyNode, pauseLeader, isolateLeader
        /// An agent gets little of its processor for a while.
        case starveAgent
        /// An administrator shuts a node out for ever.
        case revokeNode
        /// The leader and a node that runs something are cut off together, and the leader stops for a while.
        case pauseLeaderWithFriend
        /// A node is heard no more, and stops just when an answer is on the way to it.
        case pauseAndMute
        /// A machine loses its power when its agent has just begun a container.
        case crashAtCreation
        /// A busy node is cut off until it is declared lost; then the leader that does so is, and the node is there
        /// again.
        case deposeAtLoss
        /// The sites fall into two or three groups; a site that runs something, or the leader's, is cut off alone.
        case cutSites, cutBusySite, cutLeadersSite
        /// The sites that run something get a long time.
        case raiseTimes
        /// A site's time is lowered, and it is cut off a moment before or after it has confirmed that.
        case lowerAndCut
    }

    /// Whether clocks stay within what leases and fencing bear.
    var hasSoundClocks: Bool { name != .clocks }

    /// By how much the time of faults and jobs is stretched, to fit the shipped times.
    var slowness: Int64 { name == .rest ? 25 : 1 }

    /// Between two requests of one client, in nanoseconds.
    var clientPause: ClosedRange<Int64> { 20_000_000...(name == .rest ? 120_000_000_000 : 500_000_000) }

    /// Nothing goes wrong, a round trip takes a millisecond, and so does a sync of a disk.
    init(quiet count: Int, voters: Int) {
        name = .calm
        agentCount = count
        voterCount = voters
        lossPermille = 0
        repeatPermille = 0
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
        let isBad = name == .lossy || name == .storm
        // One heartbeat that is lost or late ends a rest.
        let isSound = name == .calm || name == .rest
        lossPermille = isBad ? draw(1...150) : draw(0...3) == 0 && !isSound ? draw(1...30) : 0
        repeatPermille = isBad ? draw(0...100) : 0
        latePermille = isBad ? draw(0...30) : isSound ? 0 : draw(0...5)
        delay = 100_000...(Int64(draw(1...(isBad ? 40 : 5))) * millisecond)
        let latency = name == .disks ? draw(20...150) : name == .storm ? draw(1...60) : draw(1...8)
        diskLatency = 50_000...(Int64(latency) * millisecond)
        stallPermille = name == .disks ? draw(1...20) : 0
        blocksOnDisk = draw(0...2) == 0
        faultInterval =
            Int64(draw(name == .storm ? 100...600 : name == .rest ? 1000...4000 : 400...2500)) * millisecond
        compactionThreshold = UInt64(draw(10...120))
        driftPPM = name == .clocks ? 200_000 : draw(0...(name == .rest ? 1000 : ClusterSimulation.clockDriftPPM))
        if name == .sites {
            (siteCount, lineDelay) = (min(count, count <= 9 ? 3 : 100), Int64(draw(5...70)) * millisecond)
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
