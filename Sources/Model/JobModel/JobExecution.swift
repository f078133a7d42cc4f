/// The way in which a job's program is run, which determines the driver that the node uses.
///
/// The switches have no default, so that the compiler flags each one when a case is added.
package enum JobExecution: Sendable {
    /// A container on the job's node.
    case container
    /// A batch system such as Slurm, to which the node submits a script.
    case mirrored
    /// A running service, to which the node sends the input of a function call.
    case warmCall
    /// AWS Lambda or AWS Batch, to which the node sends the image and the input of a function call.
    case remoteCall

    /// Whether the job has a container of its own on its node.
    package var hasContainer: Bool {
        switch self {
        case .container: true
        case .mirrored, .warmCall, .remoteCall: false
        }
    }

    /// Whether the job runs an image, so that the rules for images apply to it.
    package var hasImage: Bool {
        switch self {
        case .container, .remoteCall: true
        case .mirrored, .warmCall: false
        }
    }

    /// Whether the work takes CPU and memory in the cluster, so that the limits and features of nodes apply to it.
    package var usesClusterResources: Bool {
        switch self {
        case .mirrored, .remoteCall: false
        case .container, .warmCall: true
        }
    }

    /// Whether a service of the cluster does the work, so that the job needs access to it and holds no resources.
    package var runsInService: Bool {
        switch self {
        case .warmCall: true
        case .container, .mirrored, .remoteCall: false
        }
    }

    /// Whether another system controls the program.
    ///
    /// The program then outlives its node, and the cluster can neither pause, migrate nor isolate it.
    package var isExternallyManaged: Bool {
        switch self {
        case .mirrored, .remoteCall: true
        case .container, .warmCall: false
        }
    }

    /// Whether the job must be started by an agent on a login node, with the permissions of that agent's Unix user.
    package var needsLoginNode: Bool {
        switch self {
        case .mirrored: true
        case .container, .warmCall, .remoteCall: false
        }
    }

    /// Whether the job's file paths are relative to its own root file system, rather than to its working folder.
    package var hasRootFolder: Bool {
        switch self {
        case .mirrored: false
        case .container, .warmCall, .remoteCall: true
        }
    }

    /// The job's message while it is starting.
    package var startingMessage: String {
        switch self {
        case .container: "Its container is being created."
        case .mirrored: "Is being submitted to the batch system."
        case .warmCall: "Its service is working on it."
        case .remoteCall: "Is being sent to AWS, or waits for a machine there."
        }
    }

    /// The first words of the message about a failed start.
    ///
    /// The wording differs for a warm call, which stays in the starting state until its result arrives.
    package var startFailureSummary: String {
        switch self {
        case .container, .mirrored: "It could not be started"
        case .warmCall, .remoteCall: "It got no result"
        }
    }
}

extension JobSpecification {
    /// The way in which the job's program is run.
    package var execution: JobExecution {
        if isMirrored { return .mirrored }
        if isRemoteCall { return .remoteCall }
        return isWarm ? .warmCall : .container
    }
}
