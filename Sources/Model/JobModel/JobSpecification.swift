/// A job as the user submits it: one container with an image, resources, and possibly a deadline.
///
/// Job files are read only through `JobSpecificationParser`, so values of this type are valid. The parser reports each
/// invalid setting with its location and a remedy.
package struct JobSpecification: Sendable, Codable, Equatable {
    /// How a job ends.
    package enum Kind: String, Sendable, Codable, CaseIterable {
        /// Runs once; done when its command ends with exit code 0.
        case batch
        /// Runs its command a given number of times, one iteration each.
        case iterative
    }

    /// The user's name for the job: 1 to 63 characters of `[a-z0-9-]`; unique among the jobs that have not ended.
    package var name: String
    package var kind: Kind
    package var image: ImageSource
    /// The program and its arguments.
    ///
    /// If empty, the image's entry point runs with ``arguments``, or with the image's command if there are none.
    package var command: [String]
    /// Added to the image's environment, sorted by name; a name occurs once.
    package var environment: [EnvironmentVariable]
    /// An absolute path inside the container; nil uses the image's working directory.
    package var workingDirectory: String?
    /// `uid`, `uid:gid` or a name from the image's /etc/passwd; nil uses the image's user.
    package var user: String?
    package var mounts: [Mount]
    package var resources: Resources
    /// The job's deadline and amount of work.
    ///
    /// A job without them is best-effort, and gets the CPU that deadline jobs leave unused.
    package var objective: Objective?
    /// The cluster's estimate of the job's work, for a job that has a deadline but declares no amount of work.
    ///
    /// This is not a key of the job file.
    @BoxedOptional package var estimate: WorkEstimate?
    package var policy: Policy
    /// The tolerated lead of the job over its planned progress, as a fraction; 0.2 is 20 %.
    package var maxOverprogress: Double
    /// Decides which deadlines are missed first when not all can be met, and how spare CPU is divided; 0.01...100,
    /// default 1.
    package var weight: Double
    package var retries: Retries
    package var checkpoint: CheckpointRules
    /// The user's key-value labels, sorted by key.
    package var labels: [Label]
    @BoxedOptional package var array: TaskArray?
    @BoxedOptional package var schedule: Schedule?
    /// The programs that run in sequence; ``image`` and ``command`` are those of the current one.
    package var steps: [JobStep]?
    /// The job's dependencies.
    @OmitEmpty package var after: [Dependency] = []
    /// What happens if a dependency can no longer be met; nil cancels the job.
    package var ifNever: UnmetDependencyPolicy?
    // A `given` field stores the value behind the computed property of the same name, with nil for its default.
    var partitionRule: PartitionRule?
    @BoxedOptional var givenConstraints: Constraints?
    var givenSpread: Spread?
    @BoxedOptional var givenScheduling: SchedulingOptions?
    @BoxedOptional var givenContainer: ContainerSetup?
    @BoxedOptional var givenFiles: JobFiles?
    /// The arguments for ``command`` or the image's entry point, like `args` in Kubernetes.
    @OmitEmpty package var arguments: [String] = []
    /// The keys without a field of their own, by path.
    @OmitEmpty package var extraKeys: [String: ExtraKey] = [:]
    /// The notifications about the job's end, if any.
    @BoxedOptional package var notify: Notify?
    /// The settings of a service, which its versions and instances also carry.
    @BoxedOptional package var service: ServiceSettings?
    /// The stack of a service or step, which versions and instances also carry.
    ///
    /// This is not a key of the job file.
    @BoxedOptional package var stack: StackMember?
    /// The settings of a function, which its calls also carry.
    @BoxedOptional package var function: FunctionSettings?
    /// The git branch that a service or function follows.
    @BoxedOptional package var delivery: DeliverySettings?
    /// The settings of a gang (multi-node job), which its members also carry.
    @BoxedOptional package var gang: GangSettings?
    /// The datasets that the job reads, or nil if there are none.
    package var datasets: [DatasetUse]?
    /// The only sites that may have any data of this job, sorted; nil means all.
    ///
    /// The cluster derives this from the data that the job uses.
    package var allowedSites: [SiteID]?
    /// The container's own IP address; nil means that it shares the node's network.
    @BoxedOptional package var network: Network?

    // The field names in stored records.
    private enum CodingKeys: String, CodingKey {
        case name, kind, image, command, environment, workingDirectory, user, mounts, resources, objective, policy
        case maxOverprogress, weight, retries, checkpoint, labels, network
        case partitionRule = "onPartition"
        case givenConstraints = "constraints"
        case givenSpread = "spread"
        case givenScheduling = "terms"
        case array, schedule, after, ifNever, notify, service, function, gang
        case datasets, allowedSites, estimate, steps, delivery, stack, arguments, extraKeys
        case givenContainer = "container"
        case givenFiles = "files"
    }

    package init(name: String, kind: Kind, image: ImageSource) {
        self.name = name
        self.kind = kind
        self.image = image
        command = []
        environment = []
        mounts = []
        resources = Resources()
        policy = .deadline
        maxOverprogress = 0.2
        weight = 1
        retries = Retries()
        checkpoint = CheckpointRules()
        labels = []
    }
}

extension JobSpecification {
    /// Where the container's root file system comes from.
    package enum ImageSource: Sendable, Codable, Equatable {
        /// An OCI image layout folder, with the tag or manifest to take when it holds several.
        case ociFolder(path: String, reference: String?)
        /// An OCI image layout packed as a tar.
        case ociArchive(path: String, reference: String?)
        /// A root file system folder, used as it is and never written.
        case rootFolder(path: String)
        /// A root file system packed as a tar.
        case rootArchive(path: String)
        /// A reference that skopeo understands, for example `docker://alpine:3.20`.
        case registry(reference: String)
        /// A version of a dataset that holds an OCI image layout.
        case dataset(DatasetReference)
    }

    /// One variable of a container's environment.
    package struct EnvironmentVariable: Sendable, Codable, Equatable {
        /// The variable's name, which is not empty and has no `=`.
        package var name: String
        /// The variable's value, which may be empty.
        package var value: String
        package init(name: String, value: String) {
            self.name = name
            self.value = value
        }
    }

    /// A folder or file on the node, seen inside the container.
    package struct Mount: Sendable, Codable, Equatable {
        /// Absolute path on the node.
        package var source: String
        /// Absolute path inside the container.
        package var target: String
        /// Whether the container may only read it.
        package var isReadOnly: Bool
        /// The extra container that gets it; nil is the main container.
        package var container: String?
        package init(source: String, target: String, isReadOnly: Bool) {
            self.source = source
            self.target = target
            self.isReadOnly = isReadOnly
        }
    }

    /// A container's resource requests and limits.
    package struct Resources: Sendable, Codable, Equatable {
        /// The most vCPUs the job can use at once (its threads); 0.01...4096, default 1.
        package var cpus: VCPUCount = 1
        /// A hard ceiling that holds even on an idle node (cgroup quota); nil means none.
        package var cpuLimit: VCPUCount?
        /// Memory limit; nil means none.
        ///
        /// The kernel kills a container that exceeds the limit.
        package var memory: ByteCount?
        /// The ceiling for automatic increases of the memory limit; nil means that the limit is never raised.
        package var maxMemory: ByteCount?
        /// GPU devices, whole or shared.
        package var gpus: Int = 0
        /// The required model and memory of each GPU; nil means any.
        package var gpuKind: GPUKind?
        var givenGPUOptions: GPUOptions?
        /// The licences that the job holds while it runs, sorted by name.
        ///
        /// A gang needs them once, and not for each member.
        @OmitEmpty package var licences: [LicenceCount] = []
        /// The maximum number of processes and threads.
        package var processLimit: Int = 4096
        package init() {}

        /// The memory usage at which the job is OOM-killed: the larger of its current `limit` and `maxMemory`.
        package func hardMemoryLimit(for limit: ByteCount?) -> ByteCount? { limit.map { max($0, maxMemory ?? $0) } }
    }

    /// An amount of work with its deadline.
    package enum Objective: Sendable, Codable, Equatable {
        /// Grant `amount` of CPU time (user + system) within `frame` of the submission.
        case cpuTime(amount: Duration, frame: Duration)
        /// Complete `count` iterations within `deadline` of the submission.
        ///
        /// `expected` is the user's estimate for one iteration on one vCPU. `startOverhead` bounds the extra time that
        /// each start takes.
        case iterations(count: Int, expected: Duration, startOverhead: Duration, deadline: Duration)
        /// Complete within `frame` of the submission; the cluster estimates the work.
        case deadline(frame: Duration)
    }

    /// The algorithm that sets the job's CPU allocation.
    package enum Policy: String, Sendable, Codable, CaseIterable {
        /// Predicts the finish time from the measured speed, and meets every deadline that can be met.
        case deadline
        /// The published fixed-step method, for comparison (qos.docc says where it is published).
        case paper
    }

    /// The retry policy for a failed container.
    package struct Retries: Sendable, Codable, Equatable {
        /// The maximum number of retries; 0...100.
        package var limit: Int = 0
        /// Wait before the first retry; doubles each time.
        package var backoff: Duration = .seconds(1)
        package var maximumBackoff: Duration = .seconds(300)
        /// The exit codes that fail the job without a retry.
        @OmitEmpty package var finalExitCodes: [Int] = []
        package init() {}
    }

    /// The job's checkpoint and recovery settings.
    package struct CheckpointRules: Sendable, Codable, Equatable {
        /// What a job does when its container is lost in a crash, or killed from outside.
        package enum Recovery: String, Sendable, Codable, CaseIterable {
            /// It restores the newest complete checkpoint, or restarts if there is none.
            case restore
            /// It restarts from the beginning.
            case restart
            /// It fails.
            case fail
        }

        /// What a job does when files outside its container have changed since its checkpoint and cannot be put back.
        package enum ConflictPolicy: String, Sendable, Codable, CaseIterable {
            /// It starts from the beginning, on the files as they are.
            case restart
            /// It is restored onto the files as they are, and every doubt about its result counts as accepted.
            case `continue`
            /// It stays queued until the files match again, or its user restarts it.
            case wait
        }

        /// The time between periodic checkpoints, at least 1 s; nil adapts it to their cost.
        package var interval: Duration?
        /// The number of complete checkpoints that are kept; 1...16, default 2.
        package var generations: Int = 2
        package var recovery: Recovery = .restore
        /// Whether established TCP connections are kept in the images.
        package var tcpEstablished: Bool = false
        var givenReplicas: Int?
        /// Whether one copy must be at another site; nil uses the cluster's setting.
        package var otherSite: Bool?
        /// The disk space for the job's checkpoints on each node, at least 1 MiB; nil means no limit of its own.
        package var spaceLimit: ByteCount?
        /// The action when files outside the container have changed since the checkpoint.
        ///
        /// If nil, the job restarts from the beginning when its own writes to those files cannot be rolled back, and is
        /// restored otherwise.
        package var onConflict: ConflictPolicy?
        package init() {}

        /// The maximum of ``replicas``.
        package static let replicaLimit = 8

        /// How many other nodes store a copy of each checkpoint, if they have space; default 1.
        package var replicas: Int {
            get { givenReplicas ?? 1 }
            set { givenReplicas = newValue == 1 ? nil : newValue }
        }

        // The field names in stored records.
        private enum CodingKeys: String, CodingKey {
            case interval, generations, recovery, tcpEstablished, spaceLimit
            case givenReplicas = "replicas"
            case otherSite, onConflict
        }
    }
}

extension JobSpecification {
    /// The paths that must exist on the job's node: its mounts, and its image unless that is uploaded or pulled.
    package var pathsOnNode: [String] {
        let imagePaths = images.enumerated().flatMap { index, image -> [String] in
            switch image {
            case _ where index == 0 && (files.imageDigest != nil || runsOnNodeFiles): []
            case .rootFolder(let path), .rootArchive(let path), .ociFolder(let path, _), .ociArchive(let path, _):
                [path]
            case .registry, .dataset: []
            }
        }
        return imagePaths + mounts.map(\.source)
    }
}
