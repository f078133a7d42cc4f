package import JobModel

// Queries about gangs: jobs that run on several nodes, with one member record for each container.
extension ClusterState {
    /// The members of a gang by number; empty before its first placement, and for other jobs.
    package func members(of gang: JobID) -> [JobRecord] { jobTable.members(of: gang) }

    /// The gang of a member; nil for other jobs.
    package func gang(of member: JobRecord) -> JobRecord? { member.gangID.flatMap(job) }

    /// The records that have a job's containers and checkpoint files: the members of a gang, or else the job itself.
    package func parts(of job: JobRecord) -> [JobRecord] { job.role.isGang ? members(of: job.id) : [job] }

    /// A job's checkpoints as users see them.
    ///
    /// For a gang, every node that stores the checkpoint of any member is listed as a holder.
    package func listedCheckpoints(of job: JobRecord) -> [CatalogEntry] { jobTable.listedCheckpoints(of: job) }

    /// The record whose container represents a job: member 0 of a placed gang, an instance of a service, or the job
    /// itself.
    package func container(of job: JobRecord) -> JobRecord {
        if let instances = service(job.id)?.instances {
            return instances.first(where: \.isServing) ?? instances.first { $0.state == .running } ?? job
        }
        return job.role.isGang && job.state.mayHaveContainer ? self.job(job.primaryJobID) ?? job : job
    }

    /// The leader's commands for the gangs whose start timeout has passed.
    package func expiredStarts(at now: Timestamp) -> [Command] {
        jobs(in: .startingGangs).filter { $0.stateSince + ($0.specification.gang?.startTimeout ?? .zero) <= now }.map {
            .gang(.expireStart(job: $0.id, attempt: $0.incarnation, time: now))
        }
    }
}

extension Command {
    /// Whether the command only reports CPU time or allocations.
    ///
    /// Such commands are frequent, and never cause a gang to stop or restart.
    var isMeasurement: Bool {
        switch self {
        case .job(.ledger), .job(.allocate): true
        default: false
        }
    }
}
