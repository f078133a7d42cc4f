package import ClusterState
package import JobModel

extension JobRecord {
    /// The job under whose ID a node reports a hung file system that this job mentions.
    package var mountFaultOwner: JobID { arrayID ?? gangID ?? serviceID ?? id }

    /// The keys in `keys` that the job needs, each with its name for messages.
    package func mounts(among keys: Set<MountKey>) -> [(key: MountKey, name: String)] {
        keys.isEmpty ? [] : specification.mounts(among: keys, of: submitter, job: mountFaultOwner, task: gangID ?? id)
    }
}

extension PlacementCandidate {
    /// The keys in `keys` that the job needs, each with its name for messages.
    func mounts(among keys: Set<MountKey>) -> [(key: MountKey, name: String)] {
        specification.mounts(among: keys, of: submitter, job: mountFaultOwner ?? id, task: id)
    }
}
