import JobModel
import ClusterState
import Containers
import ResourceSamples

/// Tracks the containers that are shared by the tasks of arrays with `reuse`.
///
/// A container runs one task at a time, and only tasks of the same ``ReuseKey``. A retired container takes no more
/// tasks.
struct ContainerPool {
    /// The settings that tasks must have in common to share a container.
    ///
    /// Other settings do not vary within an array.
    struct ReuseKey: Equatable {
        var array: JobID?
        var image: ImageKey
        var program: String?
        var variableNames: [String]
        var files: [ContainerFile]
        var mounts: [JobSpecification.Mount]
        var devices: [Int]
        var network: ContainerNetwork?
        var cpuLimit: VCPUCount?
        var memoryLimit: ByteCount?
        var scheduling: SchedulingOptions
        var securityContext: SecurityContext?

        init(_ plan: ContainerPlan, image: ImageKey) {
            let job = plan.specification
            array = plan.array
            self.image = image
            program = job.command.first
            variableNames = job.environment.map(\.name)
            files = plan.files
            mounts = job.mounts
            devices = plan.devices
            network = plan.network
            cpuLimit = plan.cpuLimit
            memoryLimit = plan.memoryLimit
            scheduling = job.scheduling
            securityContext = plan.securityContext
        }
    }

    struct Container {
        var channel: TaskChannel
        /// The common settings of the tasks that may run here; nil once the container is retired.
        var reuseKey: ReuseKey?
        /// The command line of the container's init process, which precedes each task's command.
        var prefix: [String] = []
        var environment: [JobSpecification.EnvironmentVariable] = []
        /// The cgroup's counters, which exclude the CPU time of earlier tasks.
        var counters: SystemContainerHost.ContainerCounters?
        var owner: UserID?
        /// The task that is running in the container.
        var task: ContainerKey?
        var taskCount = 0
        var lastUse = ContinuousClock.now
    }

    /// A task from its start until it is removed.
    struct Process {
        var container: ContainerID
        var exit: Task<ClusterModel.ContainerExit, Never>?
        /// The cgroup's counters when the task ended.
        var lastSample: CgroupSample?
    }

    /// The maximum number of tasks that one container runs, which bounds its task journal and its leftover files.
    static let taskLimit = 1000
    /// How long a container waits for another task.
    static let idleLimit = Duration.seconds(1)

    var containers: [ContainerID: Container] = [:]
    var processes: [ContainerKey: Process] = [:]

    /// The container in which a task runs now.
    func container(running key: ContainerKey) -> ContainerID? {
        processes[key].flatMap { containers[$0.container]?.task == key ? $0.container : nil }
    }

    /// Gives a task an idle container with matching settings.
    mutating func claim(_ shape: ReuseKey, for key: ContainerKey) -> Container? {
        guard let id = containers.first(where: { $1.task == nil && $1.reuseKey == shape })?.key else { return nil }
        assign(key, in: id)
        return containers[id]
    }

    mutating func assign(_ key: ContainerKey, in id: ContainerID) {
        containers[id]?.task = key
        containers[id]?.taskCount += 1
        if containers[id]?.taskCount == Self.taskLimit { containers[id]?.reuseKey = nil }
        processes[key] = Process(container: id)
    }

    /// Retires the container in which a task is running.
    mutating func retire(containerOf key: ContainerKey) {
        if let id = container(running: key) { containers[id]?.reuseKey = nil }
    }

    /// Retires a container that has reached the idle limit, and returns whether it is retired and runs no task.
    mutating func isRetiredAndIdle(_ id: ContainerID) -> Bool {
        guard let container = containers[id], container.task == nil else { return false }
        if container.lastUse + Self.idleLimit <= .now { containers[id]?.reuseKey = nil }
        return containers[id]?.reuseKey == nil
    }
}
