import Peers
package import ClusterState
import ControlMessages
package import JobModel
package import Replication
import SwiftProtobuf
import Transport

/// Finds the jobs that requests name, and waits for them to change.
package struct JobLookup: Sendable {
    let replica: Replica
    let hub: ChangeHub

    package init(replica: Replica, hub: ChangeHub) {
        self.replica = replica
        self.hub = hub
    }

    /// Finds a job to change, which the caller must own or administer, and name exactly.
    func authorizedJob(_ reference: WireJobReference, _ call: RPCCall) async throws -> JobRecord {
        try await replica.resolve(reference.nameOrID, changedBy: call.request)
    }

    /// Finds a job for a read that only its owner and administrators may make.
    func managedJob(_ reference: WireJobReference, _ call: RPCCall) async throws -> JobRecord {
        let record = try await replica.resolve(reference.nameOrID)
        try call.request.requireOwner(of: record)
        return record
    }

    /// Waits until the job's record fulfils the condition; the caller's time limit cancels the wait.
    package func wait(for id: JobID, until condition: (JobRecord) -> Bool) async throws -> JobRecord {
        let subscription = hub.subscribe()
        defer { subscription.end() }
        if let record = try await replica.job(id), condition(record) { return record }
        for await _ in subscription.changes where subscription.takeChangedJobs().contains(id) {
            guard let record = try await replica.job(id) else { break }
            if condition(record) { return record }
        }
        try Task.checkCancellation()
        throw RPCFailure(.unavailable, "job \(id) was deleted during the wait")
    }

    /// Some tasks of an array, or runs of a schedule.
    struct JobRange {
        let parent: JobRecord
        let indices: TaskIndices
    }

    /// Resolves a range of tasks or runs that the caller may act on; nil if the reference is not a range.
    func authorizedRange(_ reference: String, _ call: RPCCall) async throws -> JobRange? {
        let split: (parent: String, indices: TaskIndices)?
        do { split = try splitRange(reference) } catch { throw RPCFailure(.invalid, error.description) }
        guard let split else { return nil }
        let parent = try await authorizedJob(.with { $0.nameOrID = split.parent }, call)
        // Throws if the job is neither an array nor a schedule.
        if parent.flow?.schedule == nil { _ = try parent.positions(ofTasks: split.indices) }
        return JobRange(parent: parent, indices: split.indices)
    }

    /// The tasks or runs of a range that have not ended.
    func liveJobs(in range: JobRange, limit: Int) async throws -> [JobRecord] {
        let state = await replica.state
        let parent = range.parent
        guard let tasks = parent.tasks else { return children(in: range, state) }
        let positions = try parent.positions(ofTasks: range.indices).filter { tasks[$0].end == nil }
        guard positions.count <= limit else {
            throw RPCFailure(
                .invalid,
                "the range has \(positions.count) tasks; name at most \(limit), or the whole array"
            )
        }
        return positions.compactMap(parent.task).compactMap { state.job($0.id) ?? state.implicitTask($0.id) }
    }

    func children(in range: JobRange, _ state: ClusterState) -> [JobRecord] {
        state.jobs(in: .children(of: range.parent.id)).filter { $0.index.flatMap(range.indices.position(of:)) != nil }
    }

    /// Returns a task's array and index, or the job itself if it is not a task.
    ///
    /// If a restart has replaced the array, the new array is returned.
    func arrayOrItself(_ record: JobRecord) async throws -> (record: JobRecord, index: Int?) {
        guard record.role.isTask, let (name, index) = splitIndex(record.specification.name) else {
            return (record, nil)
        }
        let newestArray = try await replica.resolve("\(record.submitter)/\(name)")
        if let parent = record.parent, newestArray.tasks?.rounds.contains(parent) != true {
            return (try await replica.resolve(parent.rawValue), index)
        }
        return (newestArray, index)
    }
}
