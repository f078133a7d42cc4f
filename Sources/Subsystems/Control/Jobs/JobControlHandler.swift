import ClusterState
import ControlMessages
import JobModel
import Methods
import Peers
import Replication
import SwiftProtobuf
import TLS
import Transport

/// Answers `job hold`, `release`, `pause`, `resume` and `update`.
struct JobControlHandler: Sendable {
    let replica: Replica
    let lookup: JobLookup
    let deadlines: DeadlineGuard
    let now: @Sendable () -> Timestamp

    var routes: [Route] {
        [Route(.jobSteer, controlJobs)]
    }

    /// The most jobs in one log entry, and the most names in one request.
    private static let batchLimit = 1000

    /// The most names or messages in each list of a reply.
    private static let listedLimit = 20

    func controlJobs(_ request: WireJobSteerRequest, _ call: RPCCall) async throws -> WireJobSteerReply {
        if request.verb == JobControl.Verb.update.rawValue, let update = try ObjectiveUpdate(request) {
            return try await changeObjectives(update, request, call)
        }
        let control = try makeControl(request, call)
        let state = await replica.state
        var reply = WireJobSteerReply()
        var jobs: [(id: JobID, name: String)] = []
        // A workflow has no scheduling options of its own, so an update applies to its steps.
        func parts(of job: JobRecord) -> [JobRecord] {
            guard control.verb == .update, job.flow?.steps != nil || job.flow?.templates != nil else { return [job] }
            return state.jobs(in: .children(of: job.id)).flatMap(parts) + state.jobs(in: .templates(of: job.id))
        }
        let targetJobs = try await selectedJobs(by: request, call, state).flatMap(parts)
        for job in targetJobs {
            do {
                try state.check(control, for: job)
                jobs.append((job.id, job.specification.name))
            } catch {
                if request.jobs.count == 1, targetJobs.count == 1 { throw error }
                Self.add(error, of: job, to: &reply)
            }
        }
        let changed = try await apply(control, for: jobs.map(\.id))
        if control.verb == .pause || control.verb == .resume {
            reply.pending = try await waitForPauseChanges(changed.union(jobs.map(\.id)))
        }
        if control.verb == .pause {
            // A job that is starting can run to its end before its node has frozen it.
            let ended = await jobs.map(\.id).compactMap(replica.state.job).filter(\.state.isFinal)
            for job in ended { Self.add(Refusal(.conflict, "It ended before it was paused."), of: job, to: &reply) }
            let endedIDs = Set(ended.map(\.id))
            jobs.removeAll { endedIDs.contains($0.id) }
        }
        let names = jobs.filter { changed.contains($0.id) }.map(\.name)
        reply.changedCount = UInt32(names.count)
        reply.unchangedCount = UInt32(jobs.count - names.count)
        reply.changed = Array(names.prefix(Self.listedLimit))
        return reply
    }

    /// Changes deadlines or declared work one job at a time, so that each admission check sees the earlier changes.
    private func changeObjectives(
        _ update: ObjectiveUpdate,
        _ request: WireJobSteerRequest,
        _ call: RPCCall
    ) async throws -> WireJobSteerReply {
        let otherSettings = [
            request.hasPriority, request.hasAccount, request.hasQueue, request.hasReservation,
            request.hasLongestRunSeconds, request.hasAtOnce,
        ]
        guard !otherSettings.contains(true) else {
            throw RPCFailure(.invalid, "change the other settings first, and the deadline or work in a second update")
        }
        let jobs = try await selectedJobs(by: request, call, replica.state)
        guard jobs.count <= ObjectiveUpdate.jobLimit else {
            throw RPCFailure(.invalid, "\(jobs.count) jobs match; choose at most \(ObjectiveUpdate.jobLimit) at a time")
        }
        var reply = WireJobSteerReply()
        for job in jobs {
            let name = job.specification.name
            do {
                let change = try update.change(of: job, by: call.user, at: now())
                let verdict = try await deadlines.change(change, of: name, allowsInfeasible: request.allowInfeasible)
                reply.changedCount += 1
                guard reply.changed.count < Self.listedLimit else { continue }
                reply.changed.append(name)
                reply.admissions.append(
                    verdict?.reason ?? FlowSubmitter.deferredAdmissionMessage(of: job.specification)
                )
            } catch let refusal as Refusal {
                if request.jobs.count == 1, jobs.count == 1 { throw refusal }
                Self.add(refusal, of: job, to: &reply)
            }
        }
        return reply
    }

    private static func add(_ refusal: Refusal, of job: JobRecord, to reply: inout WireJobSteerReply) {
        reply.refusedCount += 1
        guard reply.refusals.count < listedLimit else { return }
        let name = "'\(job.specification.name)'"
        reply.refusals.append(refusal.message.contains(name) ? refusal.message : "Job \(name): \(refusal.message)")
        var reason = RPCFailure(refusal).reason
        reason.job = job.id
        reply.refusalReasons.append(reason.wire)
    }

    /// Commits the control command for the jobs, and returns the IDs of the jobs that it changed.
    private func apply(_ control: JobControl, for jobs: [JobID]) async throws -> Set<JobID> {
        let commands = Self.commands(control, for: jobs)
        if control.verb == .release || control.verb == .resume {
            let state = await replica.state
            await deadlines.withdrawGuarantees(of: jobs.filter { state.job($0)?.holdOrPauseState != nil })
        }
        let acceptances =
            switch control.verb {
            case .pause:
                try await deadlines.propose(keepingGuarantees: commands, else: "Nothing was paused", "Let it run")
            case .update:
                try await deadlines.propose(keepingGuarantees: commands, else: "Nothing was updated", "Ask for less")
            default: try await replica.commit(each: commands)
            }
        return Set(acceptances.flatMap(\.changed))
    }

    private func makeControl(_ request: WireJobSteerRequest, _ call: RPCCall) throws -> JobControl {
        guard let verb = JobControl.Verb(rawValue: request.verb) else {
            throw RPCFailure(.invalid, "the action must be hold, release, pause, resume or update")
        }
        var control = JobControl(verb, by: call.user, isAdministrator: call.peer.right == .admin, time: now())
        guard verb == .update else { return control }
        let unchanged = control
        if request.hasPriority { control.priority = Int(request.priority) }
        if request.hasAccount { control.account = AccountID(rawValue: request.account) }
        if request.hasQueue { control.queue = QueueID(rawValue: request.queue) }
        if request.hasReservation { control.reservation = ReservationID(rawValue: request.reservation) }
        if request.hasLongestRunSeconds {
            // Zero means "no limit" in the command, so turn a requested zero into 1 ms, which is rejected as too short.
            control.timeLimit =
                try Duration(limit: request.longestRunSeconds).map { max($0, .milliseconds(1)) } ?? .zero
        }
        if request.hasAtOnce { control.atOnce = Int(request.atOnce) }
        guard control != unchanged else {
            throw RPCFailure(
                .invalid,
                "say what to change: --priority, --at-once, --account, --queue, --reservation, --time-limit, "
                    + "--deadline, --cpu-time or --run-time"
            )
        }
        return control
    }

    /// Applies the request's filters to the named jobs or, if none are named, to all that the caller may control.
    private func selectedJobs(
        by request: WireJobSteerRequest,
        _ call: RPCCall,
        _ state: ClusterState
    ) async throws -> [JobRecord] {
        let stateNames = JobState.allCases.filter { !$0.isFinal }.map(\.rawValue) + ["held", "paused"]
        let states = Set(request.states)
        guard states.isSubset(of: stateNames) else {
            throw RPCFailure(.invalid, "a state is one of \(stateNames.joined(separator: ", "))")
        }
        let isSelection = !request.labels.isEmpty || !states.isEmpty || !request.user.isEmpty
        guard isSelection || !request.jobs.isEmpty, request.jobs.count <= Self.batchLimit else {
            throw RPCFailure(
                .invalid,
                "name 1 to \(Self.batchLimit) jobs, or choose them with --label, --state or --user"
            )
        }
        var jobs =
            request.jobs.isEmpty
            ? state.liveJobs.filter {
                $0.role.countsAsJob && $0.role.isListed && !$0.specification.type.isDeclarative && !$0.isGPUServer
            }
            : []
        for name in request.jobs {
            if let range = try await lookup.authorizedRange(name, call) {
                jobs += try await lookup.liveJobs(in: range, limit: max(0, Self.batchLimit - jobs.count))
            } else {
                jobs.append(try await lookup.authorizedJob(.with { $0.nameOrID = name }, call))
            }
        }
        let owner = call.peer.right == .admin ? nil : call.user
        var seen: Set<JobID> = []
        jobs = jobs.filter { job in
            job.submitter == owner ?? job.submitter && (request.user.isEmpty || job.submitter.rawValue == request.user)
                && (states.isEmpty
                    || !states.isDisjoint(with: [
                        job.state.rawValue, job.displayState.rawValue, job.holdOrPauseState ?? "",
                    ]))
                && job.specification.labels.has(request.labels) && seen.insert(job.id).inserted
        }
        guard !jobs.isEmpty else {
            throw RPCFailure(.notFound, "no job\(owner == nil ? "" : " of yours") matches; `godwit job list` shows all")
        }
        // Drop jobs whose parent is selected too, because a command on a parent also applies to its children.
        return jobs.filter { job in job.parent.map { !seen.contains($0) } ?? true }
    }

    /// Waits up to 10 seconds for nodes to freeze or thaw the jobs, and returns the names of those still pending.
    private func waitForPauseChanges(_ jobs: Set<JobID>) async throws -> [String] {
        let end = ContinuousClock.now + .seconds(10)
        var watchedIDs = jobs.sorted()
        while true {
            let pendingJobs = await watchedIDs.compactMap(replica.state.job).filter {
                $0.state.mayHaveContainer && $0.isPaused != ($0.blockers.frozen != nil)
            }
            if pendingJobs.isEmpty || ContinuousClock.now >= end {
                return pendingJobs.prefix(Self.listedLimit).map(\.specification.name)
            }
            watchedIDs = pendingJobs.map(\.id)
            try await Task.sleep(for: .milliseconds(20))
        }
    }

    /// The log entries that apply a change to these jobs.
    static func commands(_ control: JobControl, for jobs: [JobID]) -> [Command] {
        stride(from: 0, to: jobs.count, by: batchLimit).map {
            .steer(.steer(control, jobs: Array(jobs[$0...].prefix(batchLimit))))
        }
    }
}
