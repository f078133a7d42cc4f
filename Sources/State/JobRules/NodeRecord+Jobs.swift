import AccessRules
package import JobModel
package import NodeRules

extension NodeOwner {
    /// Whether the owner's nodes may have a job; `submitter` is nil when that is not known.
    ///
    /// Services need the cluster's network, of which these nodes are no part. Data sets stay on members, where a
    /// withdrawal can delete them.
    package func admits(_ job: JobSpecification, of submitter: UserID?) -> Bool {
        guard let submitter, !job.type.servesRequests, !job.execution.runsInService, !job.usesDatasets else {
            return false
        }
        return submitter == user || account == job.scheduling.account ?? AccountID(rawValue: submitter.rawValue)
    }
}

extension NodeRecord {
    /// Whether the node's owner and site allow it to have any data of a job.
    package func admits(_ job: JobRecord) -> Bool {
        isInside(job.specification.allowedSites) && owner?.admits(job.specification, of: job.submitter) != false
    }

    /// Whether the node may write, read or store a job's checkpoints.
    ///
    /// Cluster members restore checkpoints as root, except portable ones. A node owner who forged a checkpoint would
    /// become root there.
    package func admitsMemory(of job: JobRecord) -> Bool {
        admits(job) && (owner == nil || job.specification.isPortable)
    }
}

extension JobRecord {
    /// The record as a user's own nodes get it, without the path and isolation rules that protect the cluster's nodes.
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
