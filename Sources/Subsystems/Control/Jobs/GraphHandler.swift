import ClusterState
import ControlMessages
import JobModel
import Methods
import Replication
import SwiftProtobuf
import Transport

/// Answers `job graph`.
struct GraphHandler: Sendable {
    let replica: Replica
    let lookup: JobLookup
    let now: @Sendable () -> Timestamp

    var routes: [Route] {
        [Route(.jobGraph, graph)]
    }

    private static let graphLimit = 1000

    func graph(_ request: WireJobGraphRequest, _ call: RPCCall) async throws -> WireJobGraphReply {
        if request.hasDocument { return Self.graph(of: try await DocumentReader().jobFile(request.document).jobs) }
        let first = try await lookup.arrayOrItself(replica.resolve(request.job.nameOrID)).record
        let (state, viewer) = await (replica.state, replica.visibility)
        var pendingIDs = [first.id]
        var seen = Set([first.id])
        var records = [JobRecord]()
        while records.count < Self.graphLimit, !pendingIDs.isEmpty {
            guard let record = try await replica.job(pendingIDs.removeFirst()), viewer.includes(record) else {
                continue
            }
            records.append(record)
            var relatedIDs = (record.flow?.steps ?? []).map(\.job) + (record.flow?.awaited ?? []).map(\.job)
            relatedIDs += record.flow?.templates ?? []
            relatedIDs += state.jobs(in: .after(record.specification.name)).lazy
                .filter { viewer.includes($0) && (!viewer.isPrivate || $0.waits(for: record)) }
                .prefix(Self.graphLimit).map(\.id)
            if record.id == first.id, record.role != .workflow, let parent = record.parent { relatedIDs.append(parent) }
            pendingIDs += relatedIDs.filter { seen.insert($0).inserted }
        }
        var reply = WireJobGraphReply.with { $0.isCut = !pendingIDs.isEmpty }
        var positions: [JobID: Int] = [:]
        var unlistedIDs = Set(records.map(\.id))
        records.sort { $0.sortKey < $1.sortKey }
        // List dependencies first. Submission order is not enough, as a restarted job is newer than its dependents.
        while let next = records.firstIndex(where: {
            $0.flow?.awaited?.contains { unlistedIDs.contains($0.job) } != true
        })
            ?? records.indices.first
        {
            let record = records.remove(at: next)
            let summary = record.wireSummary(status: nil, now: now())
            var job = WireGraphJob.with {
                $0.name = summary.name
                $0.id = summary.id
                $0.state = summary.state
            }
            if summary.hasCounts { job.counts = summary.counts }
            job.after = (record.flow?.awaited ?? []).compactMap { awaited in
                positions[awaited.job].map { WireGraphEdge(from: $0, awaited.reference, awaited.on) }
            }
            positions[record.id] = reply.jobs.count
            unlistedIDs.remove(record.id)
            reply.jobs.append(job)
        }
        return reply
    }

    private static func graph(of jobs: [JobSpecification]) -> WireJobGraphReply {
        var reply = WireJobGraphReply()
        var positions = [String: Int]()
        func position(_ name: String) -> Int {
            if let known = positions[name] { return known }
            positions[name] = reply.jobs.count
            reply.jobs.append(.with { $0.name = name })
            return reply.jobs.count - 1
        }
        for job in jobs {
            let after = job.after.map {
                WireGraphEdge(from: position(splitIndex($0.job)?.parent ?? $0.job), $0.job, $0.on)
            }
            let jobPosition = position(job.name)
            reply.jobs[jobPosition].after = after
            if let array = job.array { reply.jobs[jobPosition].counts.left = UInt32(array.indices.count) }
        }
        return reply
    }
}

extension WireGraphEdge {
    fileprivate init(from: Int, _ job: String, _ on: JobSpecification.Dependency.Condition) {
        self = .with {
            $0.from = UInt32(from)
            $0.job = job
            $0.on = on.rawValue
        }
    }
}

extension JobRecord {
    /// Whether this job depends on `other`, rather than on another user's job of the same name.
    fileprivate func waits(for other: JobRecord) -> Bool {
        flow?.awaited?.contains { $0.job == other.id || $0.owner == other.submitter } == true
    }
}
