package import JobModel

// Queries about jobs on several nodes.
extension ClusterState {
    /// The members of a gang by number; empty before its first placement, and for other jobs.
    package func members(of gang: JobID) -> [JobRecord] { jobTable.members(of: gang) }

    /// The gang of a member; nil for other jobs.
    package func gang(of member: JobRecord) -> JobRecord? { member.gangID.flatMap(job) }

    /// The records that have a job's containers and checkpoint files: the members of a gang, or else the job itself.
    package func parts(of job: JobRecord) -> [JobRecord] { job.role.isGang ? members(of: job.id) : [job] }

    /// The checkpoints of a job as users see them; the holders of a gang's are all nodes that have a part.
    package func listedCheckpoints(of job: JobRecord) -> [CatalogEntry] { jobTable.listedCheckpoints(of: job) }

    /// The record whose container stands for a job: member 0 of a placed gang, an instance of a service, or its own.
    package func container(of job: JobRecord) -> JobRecord {
        if let instances = service(job.id)?.instances {
            return instances.first(where: \.isServing) ?? instances.first { $0.state == .running } ?? job
        }
        return job.role.isGang && job.state.mayHaveContainer ? self.job(job.mainPartID) ?? job : job
    }

    /// What a leader proposes for the gangs whose start timeout has passed.
    package func expiredStarts(at now: Timestamp) -> [Command] {
        jobs(in: .startingGangs).filter { $0.stateSince + ($0.specification.gang?.startTimeout ?? .zero) <= now }.map {
            .gang(.expireStart(job: $0.id, attempt: $0.incarnation, time: now))
        }
    }
}

extension Command {
    /// Whether it only reports CPU time or allocations, which every node does often and which end no attempt.
    var isMeasurement: Bool {
        switch self {
        case .job(.ledger), .job(.allocate): true
        default: false
        }
    }
}
