import AccessRules
package import JobModel
package import NodeRules

extension NodeOwner {
    /// Whether a job may run on the nodes that this user owns; `submitter` is nil if unknown.
    ///
    /// Services are excluded because user-owned nodes are outside the cluster network. Jobs with datasets are excluded
    /// because withdrawn data can be reliably deleted only from the cluster's own nodes.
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
        isInAllowedSites(job.specification.allowedSites) && owner?.admits(job.specification, of: job.submitter) != false
    }

    /// Whether the node may write, read or store a job's checkpoints.
    ///
    /// The cluster's own nodes restore a checkpoint as root unless it is portable. A user-owned node may therefore hold
    /// only portable checkpoints. Otherwise its owner could forge a checkpoint and become root on a cluster node.
    package func mayHoldCheckpoints(of job: JobRecord) -> Bool {
        admits(job) && (owner == nil || job.specification.isPortable)
    }
}

extension JobRecord {
    /// The copy of the record that is sent to a user's own nodes.
    ///
    /// For that user's jobs, the copy omits the path restrictions and isolation that protect the cluster's nodes.
    package func onNodes(of owner: UserID) -> JobRecord {
        var record = self
        guard submitter == owner else { return record }
        if !specification.runsOnNodeFiles { record.account = nil }
        // Only this copy loses its isolation. The replicated record keeps it, because the cluster's own nodes also act
        // on the job's behalf.
        if specification.isIsolated, specification.isForNodes(of: owner) {
            record.specification.container.isIsolated = false
        }
        return record
    }
}
