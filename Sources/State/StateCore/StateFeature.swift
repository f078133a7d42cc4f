/// A rule of the state machine that holds only from a state version on, so that an old log replays as it was applied.
///
/// A released number must never change. Commands and job keys declare their own versions, as in
/// ``SubsystemCommand/requiredVersion``. Code outside the state asks only whether all nodes run this release.
package enum StateFeature: Sendable {
    /// A node registers the bridge network that it offers to jobs.
    case nodeNetworks

    /// Live migration and preemption.
    case migrations
    /// A node registers its kernel and CPU features.
    case nodePlatforms

    /// A job waits and retries when something blocks its restore.
    case waitingRestores
    /// A node registers its page size if that is not 4 KiB.
    case pageSizes

    /// Commands name the user or node that they come from.
    case attributedCommands
    /// Secrets are encrypted for the voters.
    case encryptedSecrets
    /// Sites have settings, partition timeouts and relays.
    case sites

    /// Arrays, workflows and schedules react to the changes of their jobs.
    case parentJobs
    /// Run times and the usage of accounts are counted.
    case usageAccounting
    /// Ended jobs move to each agent's archive.
    case jobArchive
    /// An idle cluster sends fewer heartbeats and lease requests.
    case quiescence
    /// A node registers the models of its GPUs.
    case gpuModels

    /// Users' work can be hidden and isolated from other users.
    case privacy
    /// A job's sensitive fields (`sensitiveFields`) are encrypted together with its environment.
    case encryptedJobParts
    /// Job records and audit entries store a reason code beside their message.
    case storedReasons
    /// Jobs have numbers, as in Slurm.
    case jobNumbers
    /// A dependent job can wait for another job's start, can be skipped, and waits again if that job is restarted.
    ///
    /// Dependents are also updated in batches.
    case extendedDependencies
    /// Scheduled runs have numbers that are never reused, a backlog of missed runs, and their own deadlines.
    case extendedSchedules
    /// A job fails when its starts have failed for too long.
    case startTimeouts
    /// Usage records are split at a resize and at midnight.
    case usageIntervals
    /// An assignment checks the node's other tenants and the job's volumes, and allocates GPUs.
    case checkedAssignments
    /// A drain visits only the jobs of its node.
    case drainsByNode
    /// The limit on the state's size counts the lists in job records too.
    case listsInStateSize
    /// A delayed registration of a node that has already left the cluster is ignored.
    case finalDepartures
    /// A node registers each GPU, and the leader chooses among them.
    case gpuDevices
    /// The outages of sites are recorded.
    case siteOutages

    /// The work of disabled users, revoked users and former members of accounts is locked.
    case accessLocks
    /// Keys and invitations record the credential that created them, and are revoked with it.
    case credentialOrigins
    /// A new user cannot get a name that still has a grant on a dataset.
    case reservedGranteeNames
    /// A removed dataset keeps its grants, so that its readers can still read their jobs' logs.
    case grantsAfterRemoval
    /// A volume can be limited to one writer.
    case exclusiveVolumes
    /// Removing the last node of a volume storage that still holds volumes must be forced.
    case volumeDepartureCheck
    /// After a disaster recovery, a job waits until an administrator adopts its newer checkpoints from the nodes'
    /// disks.
    case checkpointAdoption
    /// A job stops retrying a restore that keeps failing.
    case restoreAttemptLimit
    /// A restore rolls the job's mounted files back.
    case fileRollback
    /// A sleeping instance is woken to receive its stop signal.
    case wakeToStop
    /// A service's history says why an instance was replaced, and that a failed update has no fallback.
    case detailedServiceEvents
    /// A node reports its public addresses.
    case publicAddresses
    /// Isolated array tasks that reuse a container share its IP address, and are leased to nodes in batches.
    case addressLeases
    /// Whole arrays and workflows, scheduled runs and dependent jobs get admitted deadlines on the existing nodes.
    case sharedDeadlines
    /// Completed runs are remembered, to estimate the work of jobs that declare a deadline but no amount of work.
    case workEstimates
    /// A schedule's message counts its active runs, instead of calling them the runs that are left.
    case activeRunCounts
    /// Nodes report the progress and the peak usage of jobs.
    case jobMeasurements
    /// Only voters and standbys have the log, and every other node has a view of the state.
    case workerViews
    /// A version of a dataset records whether it holds an image.
    case imageFacts
    /// A service has a stable address, and a freed address is not handed out again at once.
    case stableAddresses
    /// A request cancels the checkpoint with which an instance is going to sleep.
    case sleepCancellation
    /// A version of a service records which one ran before it.
    case replacedVersions
    /// Services can form stacks.
    case stacks
    /// Audit entries have a typed action, object and account.
    case activities
    /// An OOM kill of any process fails all work that ends.
    case defaultFailOnOOM
    /// A job counts its restarts, and records which attempt may have run.
    case startCounts

    /// Nodes make and keep backups at the leader's request.
    case backups
    /// A job whose result is in doubt fails instead of completing.
    case resultDoubts
    /// The folders of an image's `VOLUME` get volumes in services and workspaces.
    case imageVolumes
    /// A withdrawal deletes derived versions too, and is unfinished until every node has reported its deletions.
    case completeWithdrawals
    /// A job that did not complete keeps its last good checkpoint, and can be continued from it.
    case keptCheckpoints
    /// Nodes keep second copies of each other's logs, results and kept output.
    case outputCopies
    /// A node reports a volume's missing folder, and an upload of the same files repairs a lost dataset version.
    case lostData
    /// What is removed or overwritten stays in a trash for seven days.
    case trash
    /// A failed update is paused if its rollback would open a route to more people.
    case protectedRollbacks
    /// The names of accounts, queues and reservations may have capitals and underscores.
    case schedulingNames

    /// The state version that introduced the feature.
    package var version: Int {
        switch self {
        case .nodeNetworks: 5
        case .migrations, .nodePlatforms: 6
        case .waitingRestores, .pageSizes: 7
        case .attributedCommands, .encryptedSecrets, .sites: 8
        case .parentJobs, .usageAccounting, .jobArchive, .quiescence, .gpuModels: 9
        case .privacy, .encryptedJobParts, .storedReasons, .jobNumbers, .extendedDependencies, .extendedSchedules,
            .startTimeouts, .usageIntervals, .checkedAssignments, .drainsByNode, .listsInStateSize, .finalDepartures,
            .gpuDevices, .siteOutages:
            10
        case .workerViews, .jobMeasurements, .addressLeases, .accessLocks, .credentialOrigins, .reservedGranteeNames,
            .grantsAfterRemoval, .exclusiveVolumes, .volumeDepartureCheck, .checkpointAdoption, .restoreAttemptLimit,
            .fileRollback, .wakeToStop, .detailedServiceEvents, .publicAddresses, .sharedDeadlines, .activeRunCounts,
            .workEstimates, .stableAddresses, .sleepCancellation, .replacedVersions, .imageFacts, .stacks, .activities:
            11
        case .defaultFailOnOOM, .startCounts, .imageVolumes, .backups, .completeWithdrawals, .keptCheckpoints,
            .outputCopies, .lostData, .trash, .protectedRollbacks, .schedulingNames, .resultDoubts:
            12
        }
    }

    /// Whether a state, or an agent, of this version has the feature.
    package func exists(in version: Int) -> Bool { version >= self.version }
}
