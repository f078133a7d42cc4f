package import JobModel

extension ClusterState {
    /// The checkpoint of another running instance from which a new service instance is cloned, if `sleep.clones` is
    /// set.
    ///
    /// Only an instance's first start is cloned, because a restart from the same memory could fail in the same way.
    package func cloneSource(for record: JobRecord) -> (job: JobID, checkpoint: CatalogEntry)? {
        guard let instance = record.instance, let service = record.parent, record.state == .starting,
            record.incarnation.rawValue == 1, record.specification.service?.sleep.clones == true
        else { return nil }
        for sibling in jobs(in: .children(of: service))
        where sibling.instance?.version == instance.version && sibling.state == .running
            && sibling.specification.isIsolated == record.specification.isIsolated
            && sibling.specification.allowedSites == record.specification.allowedSites
        {
            if let checkpoint = sibling.checkpoints.newestGood { return (sibling.id, checkpoint) }
        }
        return nil
    }
}
