import ClusterState
import ControlMessages
package import JobModel
package import Replication
import TLS
import Transport

/// The checks that a job passes before it enters the cluster.
package struct AdmissionChain: Sendable {
    let replica: Replica
    let secrets: JobSecrets
    let notifyRules: NotifyRules
    let now: @Sendable () -> Timestamp

    package init(
        replica: Replica,
        secrets: JobSecrets,
        notifyRules: NotifyRules,
        now: @escaping @Sendable () -> Timestamp
    ) {
        self.replica = replica
        self.secrets = secrets
        self.notifyRules = notifyRules
        self.now = now
    }

    /// A job with the account, queue and longest run that it gets; refuses what these do not allow.
    func settled(_ specification: JobSpecification, _ call: RPCCall) async throws -> JobSpecification {
        try await replica.state.shares.admit(
            specification,
            of: call.user,
            isAdministrator: call.peer.right == .admin,
            at: now()
        )
    }

    /// Refuses a job that the caller may not run; returns the account that it is bound to, if any.
    ///
    /// `owner` is whose job it is, if that may be another than the caller.
    func admit(_ specification: JobSpecification, of owner: UserID? = nil, _ call: RPCCall) async throws -> Account? {
        let owner = owner ?? call.user
        if let path = specification.lackingEnclosure {
            throw RPCFailure(
                .invalid,
                "\(path) of the submitting machine was not sent; submit the job with godwit \(productVersion) or newer"
            )
        }
        if let lack = await replica.state.secrets.lack(of: specification, owner: owner) {
            throw RPCFailure(.conflict, "job '\(specification.name)': \(lack)")
        }
        if let refusal = await replica.state.refusal(ofCapabilitiesOf: specification) {
            throw RPCFailure(.forbidden, refusal)
        }
        if let notify = specification.notify {
            for case let refusal? in notify.ways.map({ notifyRules.refusal(of: notify, by: $0) }) {
                throw RPCFailure(
                    .forbidden,
                    "job '\(specification.name)': \(refusal)",
                    reason: Reason(.notifyForbidden)
                )
            }
        }
        // Root among the node's own files could read the agent's keys.
        if call.peer.right == .admin, !specification.runsOnNodeFiles { return nil }
        do { return try await replica.state.access.admit(specification, of: owner) } catch {
            throw RPCFailure(.forbidden, "\(error)")
        }
    }

    /// Refuses the import of a checkpoint to a caller who may not run whatever it holds.
    func admitImport(_ call: RPCCall) async throws {
        if call.peer.right == .admin { return }
        do { try await replica.state.access.admitImport(by: call.user) } catch {
            throw RPCFailure(.forbidden, "\(error)")
        }
    }

    /// The job of a checkpoint, without the names that may be of another user or cluster.
    func imported(_ job: JobSpecification, as id: JobID, at time: Timestamp, _ call: RPCCall) async throws -> Submission
    {
        var plain = job
        (plain.terms, plain.notify) = (SchedulingOptions(), nil)
        (plain.terms.longestRun, plain.terms.warning) = (job.terms.longestRun, job.terms.warning)
        let specification = try await settled(plain, call)
        var submission = Submission(id: id, specification: specification, submitter: call.user, time: time)
        if job.objective != nil {
            submission.admission = AdmissionSummary(
                verdict: .bestEffort,
                reason: "Its deadline is aimed at, not promised."
            )
        }
        return try await secrets.sealed(submission)
    }

    /// Applies submissions to a copy of the state, and throws what `submit` would.
    ///
    /// A name that is in use is only told, in the sentence that is returned: `job edit` plans a job beside the one that
    /// it replaces, and other systems' files get a free name when they are submitted.
    func dryRun(_ submissions: [Submission], mayBeSubmitted: Bool) async throws -> String {
        var all: [Submission] = []
        for submission in submissions {
            do { all.append(try await secrets.sealed(submission)) } catch let failure as RPCFailure
                where failure.code == .unavailable
            {
                all.append(submission)
            }
        }
        let command: Command =
            all[0].flow == nil ? .job(.submit(all[0])) : .flow(.submitTogether(first: all[0], others: Array(all[1...])))
        try await replica.requireRoom(for: command)
        var state = await replica.state
        if let objection = state.objection(to: command) { throw objection }
        if let holder = all.lazy.compactMap({ [state] in state.liveJob(named: $0.specification.name) }).first {
            return " The name '\(holder.specification.name)' is in use until job \(holder.id) has ended."
        }
        if mayBeSubmitted, let refusal = state.apply(command).refusal { throw refusal }
        return ""
    }
}
