import SubsystemCore
import ClusterModel
import ClusterState
import ControlMessages
import Jobs
import Methods
import Peers
import Replication
import SwiftProtobuf
import Transport

/// Brings what jobs have written on a machine to the leader, before the machine goes.
struct OutputFetch: Sendable {
    /// A machine that is paid for waits no longer for one try.
    private static let timeLimit = Duration.seconds(3600)

    private let means: ScalingMeans

    init(_ means: ScalingMeans) { self.means = means }

    func fetch(from record: MachineRecord) async throws {
        guard let output = means.output else { return }
        // What this node has fetched before is not sent again; clocks may differ.
        let last = await means.replica.state.machines.lastKeeper(of: record.name)
        let since = last.flatMap { $0.keeper == means.facts.node ? $0.until - ActStamp.tolerance : nil } ?? .epoch
        let request = WireOutputFetchRequest.with { $0.sinceUnixSeconds = since.seconds }
        try await withThrowingTaskGroup { group in
            group.addTask(name: "scale.output") {
                if await means.replica.state.version >= NodeRecord.keptOutputMovesSince {
                    try await output.kept.takeAll(from: record.name, through: means.link) {
                        try await check($0, on: record)
                    }
                }
                try await output.keep(from: record.name) { take in
                    try await means.link.stream(.outputFetch, request, from: record.name) { piece in
                        if try await mayHaveOutput(record, of: JobID(rawValue: piece.job)) { try take(piece) }
                    }
                }
            }
            group.addTask(name: "scale.output.limit") {
                try await Task.sleep(for: Self.timeLimit)
                throw RPCFailure(.unavailable, "its output was not fetched within \(Self.timeLimit.text)")
            }
            defer { group.cancelAll() }
            try await group.next()
        }
    }

    /// The owner of a machine could make up output of other users' jobs.
    private func mayHaveOutput(_ machine: MachineRecord, of id: JobID, user: String? = nil) async throws -> Bool {
        let state = await means.replica.state
        guard let owner = state.machines.settings(of: machine.name)?.owner.map(state.owner) else { return true }
        guard let job = try await means.replica.job(id) else { return false }
        return owner.admits(job.specification, of: job.submitter)
            && user ?? job.submitter.rawValue == job.submitter.rawValue
    }

    private func check(_ kept: WireKeptOutput, on machine: MachineRecord) async throws {
        guard await means.replica.state.machines.settings(of: machine.name)?.owner != nil else { return }
        let job = JobID(rawValue: kept.job)
        guard [KeptOutputs.id(ofResultOf: job), "\(job)-\(kept.incarnation)"].contains(kept.id),
            try await mayHaveOutput(machine, of: job, user: kept.user)
        else { throw RPCFailure(.forbidden, "it keeps output of a job that is not its owner's") }
    }

    func answer(_ request: WireOutputFetchRequest, _ replies: Replies<WireOutputFetchReply>) async throws {
        try await means.replica.requireVoter(replies.call)
        let since = Timestamp(seconds: min(max(0, request.sinceUnixSeconds), 9e9))
        try await means.output?.send(since: since) { try await replies.send($0) }
    }
}
