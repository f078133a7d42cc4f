import JobModel
import ClusterState
import Replication
import Transport

// What `plan` and `submit` both refuse, so that a plan that was accepted can be submitted.
extension ControlService {
    /// Linux passes no longer argument or `NAME=value` to a program (`MAX_ARG_STRLEN`, less the zero byte).
    private static let wordByteLimit = (128 << 10) - 1

    /// Refuses a job whose program could not be started.
    static func requireStartable(_ job: JobSpecification) throws {
        let words = [("command", job.command), ("arguments", job.arguments)].flatMap { key, words in
            words.enumerated().map { (path: "\(key)[\($0)]", count: $1.utf8.count) }
        }
        let variables = job.environment.map {
            (path: "env.\($0.name.prefix(60))", count: $0.name.utf8.count + 1 + $0.value.utf8.count)
        }
        guard let long = (words + variables).first(where: { $0.count > wordByteLimit }) else { return }
        throw RPCFailure(
            .invalid,
            "job '\(job.name)': \(long.path) has \(long.count) bytes, and Linux passes at most \(wordByteLimit) to a "
                + "program; put it into a file, and name that in `files`"
        )
    }

    /// Applies submissions to a copy of the state, and throws what `submit` would.
    ///
    /// A name that is in use is only told, in the sentence that is returned: `job edit` plans a job beside the one that
    /// it replaces, and other systems' files get a free name when they are submitted.
    func dryRun(_ submissions: [Submission], mayBeSubmitted: Bool) async throws -> String {
        var all: [Submission] = []
        for submission in submissions {
            do { all.append(try await sealed(submission)) } catch let failure as RPCFailure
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
