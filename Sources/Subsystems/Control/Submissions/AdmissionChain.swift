package import Certificates
package import ClusterState
import ControlMessages
package import JobModel
import Placement
package import Replication
package import TLS
package import Transport

/// The checks that a job passes before it enters the cluster.
package struct AdmissionChain: Sendable {
    /// An admission check, implemented in `admit`.
    enum Check: CaseIterable {
        /// Checks the account, queue, priority, time limit, reservation and resources, and fills in their defaults.
        case shares
        case attachments, secrets, capabilities, notifications, image
        /// Runs the checks that features have added.
        case features
        /// Checks the host paths that the job uses, and chooses its Unix user.
        case access
        /// Decides whether the job is isolated from its node and other users, and whether it gets an address.
        case isolation
        /// Checks that some node offers the network and the devices that the job needs.
        case network
        /// Checks that the owner may use the job's datasets, and fills in their sites for the start forecast.
        case datasets
        /// Checks that the owner has the job's volumes, and binds the job to their nodes.
        case volumes
    }

    /// A way for a job to enter the cluster, with the checks that apply to it, in order.
    package struct Entry: Sendable {
        let checks: [Check]
        /// The job's owner; nil if that is the caller.
        var owner: UserID?
        /// Whether this is a dry run (`job plan`), which submits nothing.
        var isPlan = false
        /// The state with the volumes that the same request creates; nil if it creates none.
        var stateWithVolumes: ClusterState?

        /// A job from `job submit` or `job edit`; each job of a workflow is checked separately.
        package static let submission = Entry(checks: Check.allCases)

        /// A plan by a user who may submit.
        package static let plan = Entry(checks: Check.allCases, isPlan: true)

        /// A plan by a user who may not submit, and so must learn nothing about secrets or paths.
        package static let preview = Entry(checks: [.shares], isPlan: true)

        /// An imported checkpoint, which brings no attachments or `notify`.
        ///
        /// Its isolation stays as it is, because its memory can be restored only into the same namespaces.
        static let checkpoint = Entry(
            checks: Check.allCases.filter { ![.attachments, .notifications, .isolation].contains($0) }
        )

        /// A restart.
        ///
        /// The scheduling options are rechecked only if the owner's restart creates a new job.
        static func restart(of owner: UserID, checksShares: Bool) -> Entry {
            Entry(checks: Check.allCases.filter { $0 != .shares } + (checksShares ? [.shares] : []), owner: owner)
        }
    }

    let replica: Replica
    let secrets: JobSecrets
    let notifyRules: NotifyRules
    let resourceRules: ResourceRules
    private let featureChecks: [any AdmissionCheck]
    /// Issues job tokens; nil if requests are unsigned, in which case jobs get no tokens.
    let callers: CallerCredentials?
    let now: @Sendable () -> Timestamp

    package init(
        replica: Replica,
        secrets: JobSecrets,
        notifyRules: NotifyRules,
        resourceRules: ResourceRules = ResourceRules(),
        featureChecks: [any AdmissionCheck] = [],
        callers: CallerCredentials? = nil,
        now: @escaping @Sendable () -> Timestamp
    ) {
        self.replica = replica
        self.secrets = secrets
        self.notifyRules = notifyRules
        self.resourceRules = resourceRules
        self.featureChecks = featureChecks
        self.callers = callers
        self.now = now
    }

    /// Runs the checks of an entry in order, and throws the first refusal.
    ///
    /// Returns the job with its scheduling options filled in, and the Unix user that it must run as, if any.
    package func admit(
        _ specification: JobSpecification,
        _ entry: Entry,
        _ call: RPCCall
    ) async throws -> (job: JobSpecification, account: UnixUser?) {
        try await admit(specification, entry, by: call.peer)
    }

    /// Admits a job with the rights of `peer`, who need not have made a request.
    package func admit(
        _ specification: JobSpecification,
        _ entry: Entry,
        by peer: PeerIdentity
    ) async throws -> (job: JobSpecification, account: UnixUser?) {
        let user = UserID(rawValue: peer.commonName)
        let owner = entry.owner ?? user
        var job = specification
        var account = UnixUser?.none
        // Nobody follows a restart, and agents with an older format would not mark the output.
        if job.isFollowed { job.isFollowed = await replica.state.hasNewestFormat && entry.owner == nil }
        // Agents with an older format would not store these digests.
        if job.files.inputs.contains(where: { $0.contentDigest != nil }), await !replica.state.hasNewestFormat {
            for index in job.files.inputs.indices { job.files.inputs[index].contentDigest = nil }
        }
        for check in entry.checks {
            switch check {
            case .shares:
                job = try resourceRules.admit(job)
                job = try await replica.state.shares.admit(
                    job,
                    of: owner,
                    isAdministrator: peer.right == .admin,
                    at: now()
                )
            case .attachments:
                if let path = job.missingAttachment {
                    throw RPCFailure(
                        .invalid,
                        "\(path) of the submitting machine was not sent; submit the job with godwit \(productVersion) or newer"
                    )
                }
            case .secrets:
                if let secretProblem = await replica.state.secrets.missingSecretMessage(for: job, owner: owner) {
                    throw RPCFailure(.conflict, "job '\(job.name)': \(secretProblem)")
                }
            case .capabilities:
                if let refusal = await replica.state.refusal(ofCapabilitiesOf: job) {
                    throw RPCFailure(.forbidden, refusal)
                }
            case .notifications:
                if let notify = job.notify {
                    for case let refusal? in notify.channels.map({ notifyRules.refusal(of: notify, by: $0) }) {
                        throw RPCFailure.notifyForbidden(job.name, refusal)
                    }
                }
            case .image where job.image == .unbuilt:
                guard entry.isPlan else {
                    throw RPCFailure(
                        .invalid,
                        "`image.build` works only in a job file that godwit \(productVersion) or newer submits; build "
                            + "the image with `godwit image build --name NAME`, and write image: {dataset: NAME}"
                    )
                }
            case .image:
                do { try await replica.state.access.checkImages(of: job) } catch {
                    throw RPCFailure(.forbidden, "\(error)", reason: Reason(.imageNotTrusted))
                }
            case .features: job = try applyFeatureChecks(to: job, of: owner, in: await replica.state)
            case .access:
                // Administrators are exempt, unless the job runs on the host's files, where root can read the agent's
                // keys.
                let isExempt = peer.right == .admin && !job.runsOnNodeFiles
                // When an administrator restarts a user's job, it keeps its Unix user.
                if isExempt, owner != user { continue }
                do {
                    var checked = job
                    // A plan checks the job as it will be, with its image in a dataset.
                    if job.image == .unbuilt {
                        checked.image = .dataset(DatasetReference(DatasetID(rawValue: "image")))
                    }
                    if !isExempt { account = try await replica.state.access.admit(checked, of: owner) }
                    try job.checkNesting(boundTo: account)
                } catch {
                    throw RPCFailure(.forbidden, "\(error)")
                }
            case .isolation:
                let state = await replica.state
                if job.execution.needsLoginNode {
                    // Only a standalone agent needs this check. In a cluster, such a job runs only on its owner's node.
                    guard peer.right != .admin, state.isStandalone,
                        state.nodes.contains(where: \.takesMirroredJobs)
                    else { continue }
                    throw RPCFailure(
                        .forbidden,
                        "a mirrored job would run as this agent's Unix user, which needs the admin role"
                    )
                }
                // When an administrator restarts a user's job, it keeps its isolation setting.
                if peer.right != .admin {
                    job.container.isIsolated = state.access.isEnforced(.privacy)
                }
                // A build gets SYS_ADMIN, which is safe only in the user namespace of an isolated job.
                if job.build != nil { job.container.isIsolated = true }
                if job.hasOnlyLoopback, state.assignsAddress(to: job, of: owner) {
                    job.network = JobSpecification.Network()
                }
            case .datasets:
                guard job.usesDatasets else { continue }
                job.allowedSites = nil
                // A job that starts later may read data that other jobs have yet to write, so leave the check to the
                // state machine, which sees those jobs too.
                guard !job.startsOnEvent, !job.awaitsImage else { continue }
                let state = await replica.state
                _ = try state.admitDatasets(of: [job], for: owner, at: now())
                job.allowedSites = try state.pins(of: job, for: owner, at: now()).sites
            case .volumes:
                guard !job.volumes.isEmpty || job.service != nil else { continue }
                let present = await replica.state
                let state = entry.stateWithVolumes ?? present
                try state.checkInstanceVolumes(of: job, for: owner, at: now())
                job = try state.admitVolumeWriter(state.admitVolumes(of: job, for: owner), of: owner)
            case .network:
                if let refusal = await replica.state.refusal(ofNetworkOf: job) { throw RPCFailure(.conflict, refusal) }
            }
        }
        if job.hasBareDeadline { job = await replica.state.estimated(job, of: owner, at: now()) }
        return (job, account)
    }

    /// The job with what the features fill in; throws if one of them refuses it.
    func applyFeatureChecks(
        to job: JobSpecification,
        of owner: UserID,
        in state: ClusterState
    ) throws -> JobSpecification {
        try featureChecks.reduce(job) { try $1.admit($0, of: owner, in: state) }
    }

    /// The token that lets the caller's job make requests as the caller; nil for an empty hash.
    func token(hash: String, _ call: RPCCall) async throws -> UserKey? {
        hash.isEmpty ? nil : try await callers?.jobToken(hash: hash, for: call, at: now())
    }

    /// Refuses a checkpoint import unless the caller is trusted to run anything that a checkpoint may contain.
    func admitImport(_ call: RPCCall) async throws {
        if call.peer.right == .admin { return }
        do { try await replica.state.access.admitImport(by: call.user) } catch {
            throw RPCFailure(.forbidden, "\(error)")
        }
    }

    /// The submission for an imported checkpoint, without the account, queue and notifications of the original job.
    func imported(_ job: JobSpecification, as id: JobID, at time: Timestamp, _ call: RPCCall) async throws -> Submission
    {
        var strippedJob = job
        strippedJob.scheduling = SchedulingOptions()
        strippedJob.notify = nil
        strippedJob.scheduling.timeLimit = job.scheduling.timeLimit
        strippedJob.scheduling.warning = job.scheduling.warning
        let (specification, account) = try await admit(strippedJob, .checkpoint, call)
        var submission = Submission(id: id, specification: specification, submitter: call.user, time: time)
        submission.account = account
        if job.objective != nil {
            submission.admission = AdmissionSummary(
                verdict: .bestEffort,
                reason: "Its deadline is best effort, not guaranteed."
            )
        }
        return try await secrets.encrypted(submission)
    }

    /// Applies submissions to a copy of the state, and throws any error that a real submission would throw.
    ///
    /// A name that is already in use is not an error, and is only mentioned in the returned remark. `job edit` plans a
    /// job while the old one still exists, and job files of other systems get an unused name at submission.
    func dryRun(_ submissions: [Submission], mayBeSubmitted: Bool) async throws -> String {
        var sealedSubmissions: [Submission] = []
        for submission in submissions {
            do { sealedSubmissions.append(try await secrets.encrypted(submission)) } catch let failure as RPCFailure
                where failure.code == .unavailable
            {
                sealedSubmissions.append(submission)
            }
        }
        let command: Command =
            sealedSubmissions[0].flow == nil
            ? .job(.submit(sealedSubmissions[0]))
            : .flow(.submitTogether(first: sealedSubmissions[0], others: Array(sealedSubmissions[1...])))
        try await replica.requireFitsInEntry(for: command)
        var state = await replica.state
        if let objection = state.versionRefusal(to: command) { throw objection }
        for submission in sealedSubmissions {
            guard let holder = state.conflictingJob(named: submission.specification.name, for: submission.submitter)
            else {
                continue
            }
            return " The name '\(holder.specification.name)' is in use until job \(holder.id) has ended."
        }
        if mayBeSubmitted, let refusal = state.apply(command).refusal { throw refusal }
        return ""
    }
}
