import ClusterState
import JobModel
import LinuxSystem
import Raft
import Replication
import Secrets

/// A call that the leader is about to propose.
struct NewCall: Sendable {
    /// The call's job, not yet encrypted.
    let specification: JobSpecification
    /// The time from which its deadline counts.
    let arrived: Timestamp
    let origin: FunctionCommand.Origin

    init(_ specification: JobSpecification, arrived: Timestamp, origin: FunctionCommand.Origin) {
        self.specification = specification
        self.arrived = arrived
        self.origin = origin
    }
}

// What the leader proposes for a trigger, whether that is listed or a queue.
extension FunctionDependencies {
    /// Encrypts and commits calls, and throws the first refusal that is not merely stale.
    func propose(_ calls: [NewCall], of function: JobRecord, in term: Term) async throws {
        let version = function.function?.version ?? 0
        let time = now()
        var commands = [Command]()
        var generator = SystemRandomNumberGenerator()
        for call in calls {
            let submission = Submission(
                id: .random(using: &generator),
                specification: call.specification,
                submitter: function.submitter,
                time: call.arrived
            )
            let sealed = try await secrets.encrypted(submission)
            commands.append(
                .function(
                    .addCall(function: function.id, version: version, call: sealed, origin: call.origin, time: time)
                )
            )
        }
        let refusals = try await replica.propose(commands, in: term).compactMap(\.refusal)
        if let refusal = refusals.first(where: { $0.code != .stale }) { throw refusal }
    }

    /// Adds the beginning or the end of an outage to the function's history.
    func recordOutage(_ error: String?, of function: JobRecord, in term: Term) async {
        guard let trigger = function.specification.files.trigger else { return }
        let verb = trigger.queue == nil ? "listed" : "read"
        let event =
            error.map {
                JobEvent(.warned, reason: Reason(.triggerFailing), "\(trigger.source) cannot be \(verb): \($0)")
            } ?? JobEvent(.started, code: "triggerRecovered", "\(trigger.source) can be \(verb) again.")
        let decision = event.decision(for: function.id, at: now())
        await bestEffort("record the state of a trigger", of: function.id) {
            try await replica.propose(.job(.note([decision])), in: term)
        }
    }
}
