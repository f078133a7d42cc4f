import JobModel
package import StateCore
package import UserRules

extension JobRecord {
    /// The job's token while it is valid, which is while the job has a container.
    ///
    /// It does not count on the node of another user, who could read it there.
    package var activeToken: UserKey? {
        token != nil && state.mayHaveContainer && !isGang && node?.owner ?? submitter == submitter ? token : nil
    }

    /// Where a container with a token and a network of its own finds its node's agent; nil for all others.
    package var agentPort: Int? { token != nil && (specification.isIsolated || address != nil) ? 7420 : nil }
}

extension JobTable {
    /// Takes their tokens from live jobs; the jobs keep running.
    package mutating func endTokens(into acceptance: inout Acceptance, where isEnded: (UserKey) -> Bool) {
        for var job in jobs(in: .live) where job.token.map(isEnded) == true {
            job.token = nil
            records[job.id] = job
            acceptance.changed.append(job.id)
        }
        acceptance.changed = Set(acceptance.changed).sorted()
    }
}
