package import JobModel
package import ClusterState
package import ResourceSamples

package import struct Containers.ContainerAlarm
package import struct Containers.ContainerFile
package import struct Containers.ContainerID
package import struct Containers.ContainerIsolation
package import struct Containers.ContainerMember
package import struct Containers.PreparedImage
package import struct Containers.ResultPlacement
package import struct Containers.Submounts
package import struct Containers.SuppliedMount

/// Identifies a container by its job and its incarnation, which counts the job's containers.
package struct ContainerKey: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The container's job.
    package var job: JobID
    package var incarnation: Incarnation

    package init(job: JobID, incarnation: Incarnation) {
        self.job = job
        self.incarnation = incarnation
    }

    /// The ID of the container that is made for this key; a task in a reused container runs in another.
    package var containerID: ContainerID { ContainerID(job: job, incarnation: incarnation) }

    package static func < (left: Self, right: Self) -> Bool {
        (left.job, left.incarnation) < (right.job, right.incarnation)
    }

    package var description: String { "\(job)-\(incarnation)" }
}

/// The settings for starting a container, which the prestart hooks complete.
package struct ContainerPlan: Sendable {
    package var key: ContainerKey
    package var specification: JobSpecification
    /// The guaranteed vCPUs at the start, which become the cgroup's CPU weight.
    var allocation: VCPUCount
    /// The current CPU quota.
    var cpuLimit: VCPUCount?
    /// The current memory limit.
    var memoryLimit: ByteCount?
    /// The memory that a new container without a limit may use.
    var memoryShare: ByteCount?
    /// The indexes of the GPUs that the container may use.
    var devices: [Int]
    /// The container's own address and gateway; nil if it has none.
    var network: ContainerNetwork?
    /// Whether the address belongs to an `AddressLease`, and so outlasts this task.
    var isAddressLeased = false
    /// Whether a restored container's incoming frames stay buffered until ``NetworkHost/unlockNetwork(_:)``.
    var keepsNetworkLocked = false
    /// Whether the container is frozen when the node's lease expires; see `LeaseFile`.
    package var isFenced: Bool
    /// The job's Unix user and the node paths that it may use; nil if the job is not bound to a Unix user.
    var securityContext: SecurityContext?
    /// The settings of an isolated container; nil for a job that shares the node's user IDs.
    package var isolation: ContainerIsolation?
    /// The user whose jobs and services the container resolves by their short DNS names.
    var nameOwner: UserID?
    /// The array that the job is a task of.
    var array: JobID?
    /// The unpacked image; if nil, the host prepares it.
    package var image: PreparedImage?
    /// Input files and secrets that are put into the container.
    package var files: [ContainerFile] = []
    /// Whether stdout and stderr are stored with the job's `output`.
    var storesStreams = false
    /// The number of iterations whose output precedes this container's.
    var completedIterations = 0
    /// The attempt to which the container's file journal belongs; nil if it has no journal.
    var trackedAttempt: String?
    /// Whether the job has run before, and its user has not accepted whatever files it finds.
    var needsEarlierFolders = false
    /// The file systems below the job's mounts; if nil, the host finds them.
    var submounts: Submounts?
    /// The gang settings; nil unless the job is a member of a multi-node job.
    var gangMember: ContainerMember?
    /// Further lines for `/etc/hosts`.
    var hosts = ""
    /// The folders of the job's volumes, or the reason that it may not mount them.
    var volumes: Result<[VolumeFolder], Refusal> = .success([])
    /// The init container or sidecar that `specification` describes; nil for the job's main container.
    var extraContainer: ExtraContainer?
    /// Whether the job has several containers, and all run as its Unix user because one sees the node's files.
    var sharesUnixUser = false
    /// Folders of the node that a hook mounts into the container.
    package var suppliedMounts: [SuppliedMount] = []

    init(
        key: ContainerKey,
        specification: JobSpecification,
        allocation: VCPUCount,
        cpuLimit: VCPUCount?,
        memoryLimit: ByteCount?,
        devices: [Int] = [],
        network: ContainerNetwork? = nil,
        isFenced: Bool = false,
        securityContext: SecurityContext? = nil
    ) {
        self.key = key
        self.specification = specification
        self.allocation = allocation
        self.cpuLimit = cpuLimit
        self.memoryLimit = memoryLimit
        self.devices = devices
        self.network = network
        self.isFenced = isFenced
        self.securityContext = securityContext
    }
}

/// A start was refused because the node's lease had expired; this does not count as a failure of the job.
struct StartFenced: Error, CustomStringConvertible {
    var description: String { "the lease of its node has expired" }
}

/// The kernel refused a memory limit because it cannot reclaim enough memory; the old limit remains.
struct MemoryLimitRefused: Error, CustomStringConvertible {
    var description: String
}

/// The files of a container that starts, and its environment with the job's secrets.
package typealias ContainerInputs = (files: [ContainerFile], environment: [JobSpecification.EnvironmentVariable])

/// The result of storing a container's output.
package struct OutputReport: Sendable {
    /// The entries of `output.paths` that selected nothing.
    var missingPaths: [String] = []
    /// Why something was left out of the output, one sentence each.
    var omissions: [String] = []
    /// Other deviations from what the job asked for, one sentence each.
    var warnings: [String] = []
    /// Where the output has gone in `output.to`.
    var placement = ResultPlacement()
    /// The files that `stageOut` has stored.
    var staging = StagingReport()
    /// Why the output was not stored; nil if it was.
    var failure: String?
    /// Whether the node keeps the output that could not be stored.
    var isKept = false
    /// Whether a dataset got no version, because there was nothing to store or something was missing.
    var isWithheld = false

    /// A report of complete success.
    package init() {}
}

/// A container that an agent found when it started.
package struct FoundContainer: Sendable, Equatable {
    enum State: Sendable, Equatable {
        case running
        /// The container ended while no agent was running.
        case ended(ContainerExit)
    }

    var key: ContainerKey
    var state: State
    var startedAt: Timestamp?
    var endedAt: Timestamp?
    /// Indexes of the GPU devices that it was given.
    var devices: [Int]
    /// The number of an interrupted migration whose destination may already have resumed the job.
    ///
    /// If it is set, the container was left frozen.
    var interruptedMigration: UInt64?
    /// False if the job's program has certainly not run in this container.
    var mayHaveRun: Bool

    init(
        key: ContainerKey,
        state: State,
        endedAt: Timestamp? = nil,
        devices: [Int] = [],
        interruptedMigration: UInt64? = nil,
        mayHaveRun: Bool = true
    ) {
        self.key = key
        self.state = state
        self.endedAt = endedAt
        self.devices = devices
        self.interruptedMigration = interruptedMigration
        self.mayHaveRun = mayHaveRun
    }
}

/// The containers of one node: the boundary between the agent's decisions and runc, CRIU and cgroups.
///
/// `SystemContainerHost` is the real implementation, and tests use `SimulatedContainerHost`. Calls for different
/// containers may run concurrently. An error says in one line what failed, why, and what to do.
package protocol ContainerHost: Sendable {
    /// What this host can do beyond running containers.
    var abilities: HostAbilities { get }

    /// Removes partly created containers, and lists all other containers left by earlier runs of the agent.
    func adopt() async throws -> [FoundContainer]
    /// The first of these image or mount paths that is missing; nil if all exist or the check times out.
    func firstMissingPath(of paths: [String]) async -> String?
    /// Fetches and unpacks the job's image; nil on a host that runs images as they are.
    func image(for plan: ContainerPlan) async throws -> PreparedImage?
    /// Fetches the job's input files and secrets, and checks that its output can be stored.
    func fetchInputs(for plan: ContainerPlan) async throws -> ContainerInputs
    /// Creates and starts a container; a failure leaves nothing behind.
    ///
    /// Throws ``StartFenced`` if the node has no lease.
    func start(_ plan: ContainerPlan) async throws
    /// Disconnects and kills what a blocked start or restore has created, so that its program does not run later.
    func disableBlockedStart(of key: ContainerKey) async
    /// Waits until the container's first process has exited.
    ///
    /// The result is meaningless if the task was cancelled.
    func exit(of key: ContainerKey) async -> ContainerExit
    /// Sends the stop signal, kills the container after the grace period, and returns when it has ended.
    ///
    /// A frozen container is thawed first.
    func stop(_ key: ContainerKey, grace: Duration) async throws
    /// Stores an ended container's output, or keeps it on the node if that fails; safe to repeat.
    func storeOutput(
        of key: ContainerKey,
        for job: JobRecord,
        hasFinished: Bool,
        under securityContext: SecurityContext?
    ) async -> OutputReport
    /// One of the files that an ended container has written at these paths or patterns; nil if there is none.
    func firstWrittenFile(of key: ContainerKey, for job: JobRecord, at paths: [String]) async -> String?
    /// Keeps what an ended container has written in its own file system; nil if that is nothing. Safe to repeat.
    func keepFiles(
        of key: ContainerKey,
        for job: JobRecord,
        _ scope: KeptFiles.Scope,
        near missingPath: String?
    ) async -> KeptFiles?
    /// Removes an ended container and its files, except for the job's logs.
    func remove(_ key: ContainerKey) async throws
    /// Deletes the logs of a job that the cluster no longer records.
    func deleteJobData(_ job: JobID) async throws
    /// Jobs that keep an image in the cache.
    func jobsWithImages() -> [JobID]
    /// Unpins the images of jobs that have ended, and shrinks the cache to its limit.
    func releaseImages(of jobs: [JobID]) async
    /// The jobs that have logs on this node, including those that the state does not know.
    func archivedJobs() async throws -> [JobID]

    /// Reads the counters; nil when the cgroup is gone.
    func sample(_ key: ContainerKey) -> CgroupSample?
    /// Sets the cgroup's CPU weight for these guaranteed vCPUs.
    func setAllocation(_ allocation: VCPUCount, of key: ContainerKey) throws
    func setCPULimit(_ limit: VCPUCount?, of key: ContainerKey) throws
    /// Sets or removes the memory limit; throws ``MemoryLimitRefused`` if the container uses more.
    func setMemoryLimit(_ limit: ByteCount?, of key: ContainerKey) throws
    /// Bounds the memory of a container that has no limit; throws if it already uses more.
    func setMemoryShare(_ share: ByteCount, of key: ContainerKey) async throws

    /// Sets or clears the times at which the shim warns and kills the container, even without an agent.
    func setAlarm(_ alarm: ContainerAlarm?, of key: ContainerKey) throws
    /// Pauses or resumes the container; a pause survives an agent restart.
    func setPaused(_ isPaused: Bool, of key: ContainerKey) async throws
    func isPaused(_ key: ContainerKey) -> Bool

    /// Freezes the container because the lease has expired; only ``thawAfterLease(_:)`` lets it run again.
    func freezeForLease(_ key: ContainerKey) throws
    /// The containers that this agent or their shims have frozen because the lease expired.
    func frozenForLease() -> [ContainerKey]
    /// Undoes ``freezeForLease(_:)``; a paused container stays frozen.
    func thawAfterLease(_ key: ContainerKey) throws
}

extension ContainerHost {
    /// Finds nothing, for a host whose containers have no files.
    package func firstWrittenFile(of key: ContainerKey, for job: JobRecord, at paths: [String]) async -> String? { nil }
    /// Keeps nothing, for a host whose containers have no files.
    package func keepFiles(
        of key: ContainerKey,
        for job: JobRecord,
        _ scope: KeptFiles.Scope,
        near missingPath: String?
    ) async -> KeptFiles? { nil }
    /// Does nothing, for a host whose starts cannot block.
    package func disableBlockedStart(of key: ContainerKey) async {}
    /// Applies the share as an ordinary memory limit.
    package func setMemoryShare(_ share: ByteCount, of key: ContainerKey) async throws {
        try setMemoryLimit(share, of: key)
    }
}

/// The error for a request that needs a feature which this node's container host lacks.
enum UnsupportedHostFeature: Error, CustomStringConvertible {
    case checkpoints, migration, network

    var description: String {
        switch self {
        case .checkpoints: "this node's container runtime does not support checkpoints"
        case .migration: "this node's container runtime does not support live migration"
        case .network: "this node's container runtime cannot give a container its own address"
        }
    }
}
