/// The type of work that a job file describes.
///
/// A service shares its type with its versions and instances, a function with its calls, and a gang with its members.
/// `JobRole` tells those records apart. The switches have no default, so that the compiler flags each one when a case
/// is added.
package enum JobType: Sendable {
    /// Runs to completion on one node: once, as an array or on a schedule.
    case batch
    /// Runs to completion on several nodes at once.
    case gang
    case service
    /// A service with one instance, for one user's interactive work.
    case workspace
    case function

    /// The key of a job file that holds the name.
    package var nameKey: String {
        switch self {
        case .batch, .gang: "name"
        case .service, .workspace: "service"
        case .function: "function"
        }
    }

    /// Whether users create and update the workload by name, as with `kubectl apply`, instead of submitting it.
    package var isDeclarative: Bool {
        switch self {
        case .service, .workspace, .function: true
        case .batch, .gang: false
        }
    }

    /// Whether its containers answer requests until they are stopped, instead of running to completion.
    package var servesRequests: Bool {
        switch self {
        case .service, .workspace: true
        case .batch, .gang, .function: false
        }
    }

    /// Whether only the owner may connect to the workload, through the agent and never over the cluster network.
    package var isOwnerOnly: Bool {
        switch self {
        case .workspace: true
        case .batch, .gang, .service, .function: false
        }
    }

    /// Whether the workload can be scaled to several interchangeable instances.
    package var isReplicated: Bool {
        switch self {
        case .service: true
        case .batch, .gang, .workspace, .function: false
        }
    }

    /// Whether its containers are placed and restored together or not at all.
    package var isCoscheduled: Bool {
        switch self {
        case .gang: true
        case .batch, .service, .workspace, .function: false
        }
    }

    /// Whether each container needs all the vCPUs that it asks for, because a slow one would stall the others.
    package var requiresAllCPUs: Bool {
        switch self {
        case .gang: true
        case .batch, .service, .workspace, .function: false
        }
    }

    /// Whether one checkpoint's files are enough to resume the job, without the state of related job records.
    package var hasSelfContainedCheckpoints: Bool {
        switch self {
        case .batch, .function: true
        case .gang, .service, .workspace: false
        }
    }
}

extension JobSpecification {
    /// The type of work; the parser refuses a file that combines types.
    package var type: JobType {
        if function != nil { return .function }
        if service != nil { return isWorkspace ? .workspace : .service }
        return gang == nil ? .batch : .gang
    }
}
