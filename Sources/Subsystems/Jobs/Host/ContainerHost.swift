package import JobModel
package import ClusterState
package import ResourceSamples

package import struct Containers.ContainerAlarm
package import struct Containers.ContainerFile
package import struct Containers.ContainerIsolation
package import struct Containers.ContainerMember
package import struct Containers.PreparedImage

/// One incarnation of one job: what a container on a node is known by.
package struct ContainerKey: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The job that it belongs to.
    package var job: JobID
    package var incarnation: Incarnation

    package init(job: JobID, incarnation: Incarnation) {
        self.job = job
        self.incarnation = incarnation
    }

    package static func < (left: Self, right: Self) -> Bool {
        (left.job, left.incarnation) < (right.job, right.incarnation)
    }

    package var description: String { "\(job)-\(incarnation)" }
}

/// What a container needs to start; the prestart hooks complete it.
package struct ContainerPlan: Sendable {
    var key: ContainerKey
    var specification: JobSpecification
    /// The guarantee to start with.
    var allocation: VCPUCount
    /// The hard ceiling that holds now.
    var cpuLimit: VCPUCount?
    /// The memory limit that holds now.
    var memoryLimit: ByteCount?
    /// What a new container without a limit may use.
    var memoryShare: ByteCount?
    /// Indexes of the GPU devices that it may use.
    var devices: [Int]
    /// The network of its own; nil means the node's.
    var network: ContainerNetwork?
    /// Whether what arrives for a restored container goes on being held until ``NetworkHost/unlockNetwork(_:)``.
    var staysLocked = false
    /// Whether it is frozen when the node's lease expires; see `LeaseFile`.
    var isFenced: Bool
    /// What of the node it may use, and as whom; nil for a job that is bound to no account.
    var securityContext: SecurityContext?
    /// Nil for a job that shares its node's users.
    var isolation: ContainerIsolation?
    /// Whose jobs and services it finds by their short names; nil for none.
    var nameOwner: UserID?
    /// The array that the job is a task of.
    var array: JobID?
    /// The unpacked image; nil leaves it to the host.
    var image: PreparedImage?
    /// Input files and secrets that are put into the container.
    var files: [ContainerFile] = []
    /// Whether `output` gets what the job prints.
    var storesStreams = false
    /// Those whose output precedes this container's.
    var completedIterations = 0
    /// Names the run from the beginning to which its file journal belongs; nil if it has no journal.
    var trackedAttempt: String?
    /// Set for a member of a gang.
    var member: ContainerMember?
    /// The folders of its volumes, or why it may not have them.
    var volumes: Result<[VolumeFolder], Refusal> = .success([])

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

/// A start that came to nothing because the node's lease had ended: the job's container was taken from it, and did not
/// fail.
struct StartFenced: Error, CustomStringConvertible {
    var description: String { "the lease of its node has expired" }
}

/// A memory limit that the kernel does not take, because more is in use and cannot be given back; the old one holds.
struct MemoryLimitRefused: Error, CustomStringConvertible {
    var description: String
}

/// The files of a container that starts, and its environment with the job's secrets.
package typealias JobSupplies = (files: [ContainerFile], environment: [JobSpecification.EnvironmentVariable])

/// What became of a container's output.
package struct OutputReport: Sendable {
    /// The entries of `output.paths` that selected nothing.
    var missing: [String] = []
    /// What else is not stored as the job asked, one sentence each.
    var warnings: [String] = []
    /// What `stageOut` has stored.
    var staging = StagingReport()
    /// Why it was not stored; nil when it was.
    var failure: String?
    /// Whether the node keeps it instead.
    var isKept = false

    /// Of output that was stored whole.
    package init() {}
}

/// A container that an agent found when it started.
package struct FoundContainer: Sendable, Equatable {
    /// What it is doing.
    enum State: Sendable, Equatable {
        case running
        /// It ended while no agent looked.
        case ended(ContainerExit)
    }

    var key: ContainerKey
    var state: State
    /// When it started, where that is known.
    var startedAt: Timestamp?
    /// When it ended, where that is known.
    var endedAt: Timestamp?
    /// Indexes of the GPU devices that it was given.
    var devices: [Int]
    /// The job's move for which it stands still, when it may have been handed over: it was not thawed.
    var heldMigration: UInt64?
    /// Whether anything of it may have run.
    var mayHaveRun: Bool

    init(
        key: ContainerKey,
        state: State,
        endedAt: Timestamp? = nil,
        devices: [Int] = [],
        heldMigration: UInt64? = nil,
        mayHaveRun: Bool = true
    ) {
        self.key = key
        self.state = state
        self.endedAt = endedAt
        self.devices = devices
        self.heldMigration = heldMigration
        self.mayHaveRun = mayHaveRun
    }
}

/// The containers of one node: the boundary between the agent's decisions and runc, CRIU and cgroups.
///
/// `SystemContainerHost` is the real one, `SimulatedContainerHost` (in the tests) the in-memory twin. Every call is
/// about one container; calls about different containers may run at once. Errors say what failed, why, and what to do,
/// in one line.
package protocol ContainerHost: Sendable {
    /// Checkpoints and restores; nil on a host that lacks them.
    var checkpoints: (any CheckpointHost)? { get }
    /// Live migration; nil on a host that lacks it.
    var migration: (any MigrationHost)? { get }
    /// Containers with their own address; nil on a host that lacks them.
    var network: (any NetworkHost)? { get }
    /// Runs jobs in a batch system; nil on a host without one.
    var mirroring: Mirroring? { get }

    /// Every container that exists on the node, whoever started it; what is half-made is removed first.
    func adopt() async throws -> [FoundContainer]
    /// The first of these files and folders, of which containers are made or which they mount, that is not there; nil
    /// when all are, or when that cannot be found out soon.
    func missing(of paths: [String]) async -> String?
    /// Fetches and unpacks the job's image; nil on a host that runs images as they are.
    func image(for plan: ContainerPlan) async throws -> PreparedImage?
    /// Fetches the job's input files and secrets, and checks that its output can be stored.
    func supplies(for plan: ContainerPlan) async throws -> JobSupplies
    /// Makes and starts a container; afterwards it runs, or nothing of it exists.
    ///
    /// Throws ``StartFenced`` when the node has no right to run it for the time being.
    func start(_ plan: ContainerPlan) async throws
    /// Waits for the end of a container's first process; returns at once when it is over already.
    ///
    /// What it returns to a task that was cancelled means nothing.
    func exit(of key: ContainerKey) async -> ContainerExit
    /// Asks it to end, and makes it end after the grace; returns when it is gone, at once when it is gone already. A
    /// frozen container is thawed first.
    func stop(_ key: ContainerKey, grace: Duration) async throws
    /// Stores the output of a container that has ended, or keeps it; may be repeated.
    func storeOutput(
        of key: ContainerKey,
        for job: JobRecord,
        under securityContext: SecurityContext?
    ) async -> OutputReport
    /// Deletes everything of a container that has ended, but not the job's logs.
    func remove(_ key: ContainerKey) async throws
    /// Deletes what is left of a job that is forgotten: its logs.
    func forget(_ job: JobID) async throws
    /// Jobs that keep an image in the cache.
    func jobsWithImages() -> [JobID]
    /// Lets go of the images of jobs that have ended, and shrinks the cache to its limit.
    func releaseImages(of jobs: [JobID]) async
    /// Jobs of which output is kept, whether anybody knows them or not.
    func archivedJobs() async throws -> [JobID]

    /// Reads the counters; nil when the cgroup is gone.
    func sample(_ key: ContainerKey) -> CgroupSample?
    /// Carries out a guarantee: one write to the cgroup.
    func setAllocation(_ allocation: VCPUCount, of key: ContainerKey) throws
    func setCPULimit(_ limit: VCPUCount?, of key: ContainerKey) throws
    /// Sets or lifts it. Throws ``MemoryLimitRefused`` when the container needs more than that.
    func setMemoryLimit(_ limit: ByteCount?, of key: ContainerKey) throws
    /// Bounds a container without a limit; throws if it uses more already.
    func setMemoryShare(_ share: ByteCount, of key: ContainerKey) async throws

    /// Has it warned and killed at a moment, also when no agent runs then; nil is never.
    func setAlarm(_ alarm: ContainerAlarm?, of key: ContainerKey) throws
    /// Freezes it until this is taken back, also across ``adopt()``.
    func setPaused(_ isPaused: Bool, of key: ContainerKey) async throws
    func isPaused(_ key: ContainerKey) -> Bool

    /// Freezes it because the node's lease has expired; nothing but ``thawAfterLease(_:)`` lets it run again.
    func freezeForLease(_ key: ContainerKey) throws
    /// The containers that are frozen so, by this agent or by their shims.
    func frozenForLease() -> [ContainerKey]
    /// Takes that freeze back; a paused container stays frozen.
    func thawAfterLease(_ key: ContainerKey) throws
}

// A host has the abilities whose protocols it adopts, unless it overrides these.
extension ContainerHost {
    /// The host itself, if it conforms.
    package var checkpoints: (any CheckpointHost)? { self as? any CheckpointHost }
    /// The host itself, if it conforms.
    package var migration: (any MigrationHost)? { self as? any MigrationHost }
    /// The host itself, if it conforms.
    package var network: (any NetworkHost)? { self as? any NetworkHost }
    /// A host has no batch system by default.
    package var mirroring: Mirroring? { nil }
    /// Sets it as a limit.
    package func setMemoryShare(_ share: ByteCount, of key: ContainerKey) async throws {
        try setMemoryLimit(share, of: key)
    }
}

/// The refusal of a request that needs an ability which the node's host lacks.
enum MissingAbility: Error, CustomStringConvertible {
    case checkpoints, migration, network

    var description: String {
        switch self {
        case .checkpoints: "this node's container runtime does not support checkpoints"
        case .migration: "this node's container runtime does not support live migration"
        case .network: "this node's container runtime cannot give a container its own address"
        }
    }
}
