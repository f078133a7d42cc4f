import Replication
import ClusterState
import ControlMessages
import Gossip
import JobModel
import Placement
import SubsystemCore
import SwiftProtobuf

extension NodeRecord {
    /// The node's state as tables show it.
    var displayState: String {
        switch state {
        case .active: isDraining ? "draining" : isCordoned ? "cordoned" : "alive"
        case .joining, .lost, .left: state.rawValue
        }
    }

    /// Describes the node from the replicated state and gossip, without the details that only its agent has.
    func wire(_ cluster: ClusterState, _ facts: NodeFactsSummary? = nil, now: Timestamp) -> WireNode {
        let jobs = cluster.activeJobs(on: node).filter { $0.state.mayHaveContainer && $0.node == node }
        var wire = WireNode()
        wire.name = node.rawValue
        wire.site = site.rawValue
        wire.role = role.rawValue
        wire.state = displayState
        wire.address = address
        wire.owner = owner?.user.rawValue ?? ""
        wire.ownerAccount = owner?.account?.rawValue ?? ""
        wire.version = version
        wire.labels = cluster.shares.labels(of: node).wire
        wire.capacityVcpus = vcpus.rawValue
        wire.allocatedVcpus = jobs.reduce(0) { $0 + $1.resources.allocation.rawValue }
        wire.memoryBytes = UInt64(max(0, memory.rawValue))
        wire.count(running: jobs)
        wire.takesJobs = takesJobs
        if let facts, state == .active {
            wire.usedVcpus = facts.load.used.rawValue
            if facts.load.memoryTotal > .zero {
                wire.memoryBytes = UInt64(facts.load.memoryTotal.rawValue)
                wire.memoryUsedBytes = UInt64(max(0, facts.load.memoryUsed.rawValue))
            }
            // `startedAt` comes from that node's wall clock, which may be ahead of this one.
            if facts.startedAt > 0 { wire.uptimeSeconds = max(0, now.seconds - Double(facts.startedAt)) }
            wire.kernel = facts.kernel
        }
        return wire
    }

    /// What will happen to each job on a draining node; empty for other nodes.
    func departures(_ cluster: ClusterState, now: Timestamp) -> [WireJobDeparture] {
        guard isDraining else { return [] }
        let plan = MigrationPlan()
        let nodes = NodeView.all(of: cluster, suspects: [], now: now)
        let viewer = cluster.visibility(for: .present)
        return cluster.jobsLeft(on: node).filter(viewer.includes).map { job in
            let departure = plan.drainStatus(of: job, among: nodes, now: now)
            return .with { wire in
                wire.name = job.specification.name
                wire.to = departure.to?.rawValue ?? ""
                wire.message = departure.message
                wire.isBlocked = departure.isBlocked
            }
        }
    }
}

extension WireNode {
    /// Marks the node as suspect, and clears its outdated measurements.
    mutating func markSuspect() {
        state = "suspect"
        uptimeSeconds = 0
        usedVcpus = 0
        memoryUsedBytes = 0
    }
}

extension WireNode {
    /// Counts the jobs that have a container on this node, and sums their requested resources.
    mutating func count(running jobs: [JobRecord]) {
        runningJobs = UInt32(jobs.count)
        for job in jobs {
            requestedVcpus += job.specification.resources.cpus.rawValue
            let memory = UInt64(clamping: job.memoryLimit?.rawValue ?? 0)
            requestedMemoryBytes = requestedMemoryBytes.saturatingAdding(memory)
            if job.assignment?.gpus == nil { requestedGpus += UInt32(job.specification.resources.gpus) }
        }
        // A shared device counts once.
        requestedGpus += UInt32(Set(jobs.flatMap { $0.assignment?.gpus?.ids ?? [] }).count)
    }
}
