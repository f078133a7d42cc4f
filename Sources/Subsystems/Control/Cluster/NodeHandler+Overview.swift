import ClusterState
import ControlMessages
import Gossip
import JobModel
import Jobs
import Replication
import SubsystemCore
import SwiftProtobuf
import Transport

extension NodeHandler {
    private static let deadlineLimit = 50

    /// Summarises the cluster from the state and gossip.
    ///
    /// Only the nodes that run the listed jobs are queried.
    func overview(_ request: WireOverviewRequest, _ call: RPCCall) async throws -> WireOverviewReply {
        var reply = WireOverviewReply()
        reply.ageSeconds = await replica.staleness(on: node)
        reply.timeUnixSeconds = now().seconds
        let state = await replica.state
        let visibility = await replica.visibility
        for jobState in JobState.allCases where !jobState.isFinal {
            let count = jobState == .queued ? state.queuedJobCount : state.jobCount(in: jobState)
            if count > 0 { reply.jobCounts[jobState.rawValue] = UInt32(clamping: count) }
        }
        await addNodes(of: state, to: &reply)
        var earliestDeadlines = TopK<JobSortKey>(Self.deadlineLimit, by: <)
        for group in [JobGroup.active, .waitingDeadline] {
            state.visit(group) { job in
                if let deadline = job.deadline, visibility.includes(job) {
                    earliestDeadlines.add(JobSortKey(time: deadline, id: job.id))
                }
                guard job.state.mayHaveContainer, job.role.runsOnNode else { return true }
                reply.vcpus.allocated += job.resources.allocation.rawValue
                reply.memoryBytes.allocated += Double(job.memoryLimit?.rawValue ?? 0)
                reply.gpus.allocated += job.demand.gpus
                return true
            }
        }
        let records = earliestDeadlines.elements.compactMap { state.job($0.id) }
        reply.deadlines = await summaries.summaries(records, summaries.statuses(of: records, for: call))
        return reply
    }

    private func addNodes(of state: ClusterState, to reply: inout WireOverviewReply) async {
        let factsByNode = await gossipedFacts()
        let suspects = await gossip?.suspects() ?? []
        for record in state.nodes where record.state != .left {
            let isSuspect = record.state == .active && suspects.contains(record.node)
            reply.nodeCounts[isSuspect ? "suspect" : record.displayState, default: 0] += 1
            guard record.state == .active else { continue }
            reply.vcpus.capacity += record.vcpus.rawValue
            reply.memoryBytes.capacity += Double(record.memory.rawValue)
            reply.gpus.capacity += Double(record.deviceCount)
            if record.node == node.node {
                reply.vcpus.used += await controller.totalUsage.vcpus.rawValue
                reply.memoryBytes.used += Double(await resources.reading.memoryUsed.rawValue)
            } else if !isSuspect, let load = factsByNode[record.node]?.load {
                reply.vcpus.used += load.used.rawValue
                reply.memoryBytes.used += Double(load.memoryUsed.rawValue)
            }
        }
    }
}

extension ClusterState {
    /// The jobs that users see as queued.
    var queuedJobCount: Int {
        let running = jobs(in: .startedParents).count {
            !$0.role.isAlwaysActive && $0.displayState == .running
        }
        // Functions, stacks, services and their versions are stored as queued jobs that never run, so subtract them.
        let serviceRecordCount = jobs(in: .services).reduce(0) { $0 + 1 + ($1.service?.versions.count ?? 0) }
        return jobCount(in: .queued) - running - serviceRecordCount - count(of: .functions) - count(of: .stacks)
    }
}
