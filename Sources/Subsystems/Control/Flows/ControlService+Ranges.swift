import JobModel
import ClusterState
import ControlMessages
import Replication
import SwiftProtobuf
import Transport

// Commands on several tasks or runs, such as `sweep[5-10]`.
extension ControlService {
    /// Some tasks of an array, or runs of a schedule.
    struct JobRange {
        let parent: JobRecord
        let indices: TaskIndices
    }

    /// Nil when the reference is not a range.
    func ownRange(_ reference: String, _ call: RPCCall) async throws -> JobRange? {
        let split: (parent: String, indices: TaskIndices)?
        do { split = try splitRange(reference) } catch { throw RPCFailure(.invalid, error.description) }
        guard let split else { return nil }
        let parent = try await ownJob(.with { $0.nameOrID = split.parent }, call)
        // Refuses what is neither an array nor a schedule.
        if parent.flow?.turns == nil { _ = try parent.positions(ofTasks: split.indices) }
        return JobRange(parent: parent, indices: split.indices)
    }

    /// The tasks or runs of a range that have not ended.
    func liveJobs(in range: JobRange, limit: Int) async throws -> [JobRecord] {
        let (state, parent) = (await replica.state, range.parent)
        guard let tasks = parent.tasks else { return children(in: range, state) }
        let positions = try parent.positions(ofTasks: range.indices).filter { tasks[$0].end == nil }
        guard positions.count <= limit else {
            throw RPCFailure(
                .invalid,
                "the range has \(positions.count) tasks; name at most \(limit), or the whole array"
            )
        }
        return positions.compactMap(parent.task).compactMap { state.job($0.id) ?? state.unborn($0.id) }
    }

    func cancel(_ range: JobRange, grace: Duration?, _ call: RPCCall) async throws -> WireJobCancelReply {
        let command = FlowCommand.cancelRange(
            job: range.parent.id,
            range: range.indices,
            grace: grace,
            by: user(call),
            time: now()
        )
        _ = try await propose(.flow(command))
        let state = await replica.state
        let stopping = children(in: range, state)
        // The caller does not know the jobs' own grace, and would give up before a long one is over.
        if grace == nil, stopping.contains(where: { state.ownGrace(of: $0) ?? .zero > .seconds(30) }) {
            return .with { $0.state = JobState.stopping.rawValue }
        }
        for job in stopping { _ = try await wait(for: job.id) { $0.state.isFinal } }
        return .with { $0.state = JobState.cancelled.rawValue }
    }

    private func children(in range: JobRange, _ state: ClusterState) -> [JobRecord] {
        state.jobs(in: .children(of: range.parent.id)).filter { $0.index.flatMap(range.indices.position(of:)) != nil }
    }
}
