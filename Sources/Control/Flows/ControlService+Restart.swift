import ClusterModel
import ClusterState
import ControlMessages
import Replication
import SwiftProtobuf
import Transport

// What has ended stays ended: it runs again as a new job of the same name and owner.
extension ControlService {
    func restart(_ request: WireJobRestartRequest, _ call: RPCCall) async throws -> WireJobRestartReply {
        let (record, index) = try await arrayOrItself(ownJob(request.job, call))
        let name = record.specification.name
        let given = request.hasDocument ? try work(request.document).jobs : []
        let restart = Restart(onlyFailed: request.onlyFailed, index: index, given: given, call: call)
        var result: JobRecord?
        if record.flow?.steps != nil {
            result = try await submit(again(workflow: record, restart))
        } else if record.state.isFinal {
            guard !request.onlyFailed || record.state != .completed && record.flow?.turns == nil else {
                let what =
                    record.flow?.turns == nil ? "has not failed" : "is a schedule: name a turn such as '\(name)[1]'"
                throw RPCFailure(.conflict, "'\(name)' \(what); without --failed it runs again as a whole")
            }
            result = try await submit([again(record, after: [], restart)])
        } else if record.tasks != nil {
            _ = try await admit(record.specification, of: record.submitter, call)
            _ = try await propose(
                .flow(
                    .restartTasks(
                        job: record.id,
                        index: index,
                        onlyFailed: request.onlyFailed,
                        by: user(call),
                        time: now()
                    )
                )
            )
            await withdrawPromises(of: [record.id])
        } else {
            throw RPCFailure(.conflict, "'\(name)' has not ended; end it first with `godwit job cancel '\(name)'`")
        }
        if !record.state.isFinal { result = try await replica.job(record.id) }
        return .with { ($0.id, $0.name, $0.message) = (result?.id.rawValue ?? "", name, result?.message ?? "") }
    }

    private struct Restart {
        let onlyFailed: Bool
        let index: Int?
        /// The jobs of the document that came with the request.
        let given: [JobSpecification]
        let call: RPCCall
    }

    private func again(workflow record: JobRecord, _ restart: Restart) async throws -> [Submission] {
        var (steps, all) = (record.flow?.steps ?? [], [Submission]())
        var hasFailed = false
        for (position, step) in steps.enumerated() where step.end != nil {
            if restart.onlyFailed, step.end == .completed { continue }
            // It may have been restarted alone since the workflow's end.
            var job = try await replica.resolve(step.name)
            if job.parent != record.id { job = try await replica.resolve(step.job.rawValue) }
            hasFailed = hasFailed || !step.isSkipped
            let isKept = restart.onlyFailed && job.state == .completed
            if !isKept { all.append(try await again(job, after: all, restart)) }
            steps[position] = WorkflowStep(job: isKept ? job.id : all[all.count - 1].id, name: step.name)
            if isKept { steps[position].end = .completed }
        }
        let name = record.specification.name
        guard !all.isEmpty, hasFailed || record.state != .completed || !restart.onlyFailed, record.request == nil else {
            let what = restart.onlyFailed ? "failed" : "ended"
            throw RPCFailure(
                .conflict,
                "'\(name)' has no \(what) job to restart now; name an array that still runs to restart its tasks"
            )
        }
        guard !record.state.isFinal else { return workflow(name, of: all, steps: steps) }
        for position in all.indices { all[position].flow?.parent = record.id }
        return all
    }

    private func again(_ record: JobRecord, after earlier: [Submission], _ restart: Restart) async throws -> Submission
    {
        var job = record.specification
        let name = job.name.prefix { $0 != "[" }
        if let given = restart.given.first(where: { $0.name == name }) {
            let known = record.hasLostParts ? nil : record.hasSealedParts ? try? await unsealed(record) : job
            guard job.takePrivateParts(of: known ?? given) else {
                throw RPCFailure(
                    .conflict,
                    "'\(name)' was not restarted: the job file has other `files` or `notify`; submit it as a new job"
                )
            }
            job.environment = given.environment
        } else if record.hasLostEnvironment || record.hasLostParts || !restart.given.isEmpty {
            let lost = "the archive keeps no values of `env`, texts of files or tokens in URLs"
            let why = restart.given.isEmpty ? lost : "the file has no such job"
            throw RPCFailure(.conflict, "'\(name)' was not restarted: \(why); give its job file with --env-from")
        } else {
            job = try await unsealed(record)
        }
        // Once its reservation is over, a job is like any other.
        let shares = await replica.state.shares
        if job.terms.reservation.flatMap(shares.reservation).map({ $0.end > now() }) != true {
            job.terms.reservation = nil
        }
        var result = submission(of: job, by: record.submitter)
        // What the owner may do now counts; an administrator gives the job no more than it had.
        result.account = try await admit(job, of: record.submitter, restart.call) ?? record.account
        if record.submitter == user(restart.call) { result.specification = try await settled(job, restart.call) }
        result.flow?.variables = record.flow?.variables
        if record.index == nil { result.flow?.parent = record.parent }
        if var tasks = record.tasks {
            let position = try restart.index.map { try record.position(ofTask: $0) }
            _ = try tasks.restart(onlyFailed: restart.onlyFailed, position: position, as: result.id)
            result.flow?.tasks = tasks
        }
        return try await tied(result, after: earlier, before: record.flow?.awaited)
    }
}
