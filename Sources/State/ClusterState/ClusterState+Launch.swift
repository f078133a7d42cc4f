package import JobModel

// Queries that let the members of a gang (a multi-node job) reach each other.
extension ClusterState {
    /// All members of a member's gang, in order.
    ///
    /// This does not use the gang's own record, which a user-owned node may lack.
    package func siblings(of member: JobRecord) -> [JobRecord] {
        guard let gang = member.gangID else { return [] }
        return (0..<member.specification.memberCount).compactMap { job(gang.child($0)) }
    }

    /// An error message if no node offers the network or the devices that a job needs.
    package func refusal(ofNetworkOf job: JobSpecification) -> String? {
        if job.memberCount > 1, job.network != nil, network.settings == nil, nodes.allSatisfy({ $0.network == nil }) {
            return "A job on several nodes needs the cluster network, which an administrator switches on with "
                + "`godwit network enable`. To use the nodes' own network instead, without checkpoints, add "
                + "`hostNetwork: true`, or `#SBATCH --network=host`."
        }
        guard job.needsHostAccess else { return nil }
        let denials = nodes.map { HostAccess($0.labels).denial(of: job) }
        guard !denials.contains(nil), case let denied?? = denials.first else { return nil }
        return "No node allows \(denied). An administrator can allow it in the configuration of the agents."
    }
}
