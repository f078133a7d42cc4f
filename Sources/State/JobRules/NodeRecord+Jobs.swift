import AccessRules
package import JobModel
package import NodeRules

extension NodeOwner {
    /// Whether the owner's nodes may have a job; `submitter` is nil when that is not known.
    ///
    /// Services need the cluster's network, of which these nodes are no part. Data sets stay on members, where a
    /// withdrawal can delete them.
    package func admits(_ job: JobSpecification, of submitter: UserID?) -> Bool {
        guard let submitter, !job.type.servesRequests, !job.execution.runsInService, !job.usesDatasets else { return false }
        return submitter == user || account == job.scheduling.account ?? AccountID(rawValue: submitter.rawValue)
    }
}

extension NodeRecord {
    /// Whether it may have anything of a job, as far as its owner and its site decide that.
    package func admits(_ job: JobRecord) -> Bool {
        isInside(job.specification.allowedSites) && owner?.admits(job.specification, of: job.submitter) != false
    }

    /// Whether it may write, read or keep the memory of a job.
    ///
    /// A member restores other checkpoints than portable ones as root, so an owner who forged one would be root there.
    package func admitsMemory(of job: JobRecord) -> Bool {
        admits(job) && (owner == nil || job.specification.isPortable)
    }
}

extension JobRecord {
    /// The record as the nodes of a user get it: the cluster's rules for paths and isolation do not protect those.
    package func onNodes(of owner: UserID) -> JobRecord {
        var record = self
        guard submitter == owner else { return record }
        if !specification.runsOnNodeFiles { record.account = nil }
        // It stays isolated in the state, for what members do on its behalf.
        if specification.isIsolated, specification.isForNodes(of: owner) {
            record.specification.container.isIsolated = nil
        }
        return record
    }
}
