import JobModel
package import StateCore
package import UserRules

extension JobRecord {
    /// The token with which the job's containers act as its owner; nil while the job has no container.
    package var activeToken: UserKey? { state.mayHaveContainer ? token : nil }

    /// The port at which a container with a token and its own network namespace reaches its node's agent.
    ///
    /// Nil for all other containers.
    package var agentPort: Int? { token != nil && (specification.isIsolated || address != nil) ? 7420 : nil }
}

extension JobTable {
    /// Revokes the selected tokens of live jobs, which keep running, and of ended jobs that may be continued.
    package mutating func revokeJobTokens(into acceptance: inout Acceptance, where shouldRevoke: (UserKey) -> Bool) {
        for var job in [
            jobs(in: .live), jobs(in: .keepingCheckpoint), jobs(in: .awaitingAcceptance), jobs(in: .inTrash),
        ].joined()
        where job.token.map(shouldRevoke) == true {
            job.token = nil
            records[job.id] = job
            acceptance.changed.append(job.id)
        }
    }

    /// Revokes the job's token if the job is placed on a node owned by another user, who could read it there.
    ///
    /// This affects all tasks of an array, because they share the token.
    mutating func revokeTokenIfExposed(of job: JobRecord, into acceptance: inout Acceptance) {
        guard let token = job.token else { return }
        let owners = [job.node, job.assignedNode, job.migrations.current?.destination].compactMap { $0?.owner }
        if owners.contains(where: { $0 != job.submitter }) { revokeJobTokens(into: &acceptance) { $0 == token } }
    }
}
