/// The type of work that a job file describes.
///
/// A service has the same type as its versions and instances, a function as its calls, and a gang as its members.
/// `JobRole` tells those records apart. The switches have no default, so the compiler lists what a new type must
/// answer.
package enum JobType: Sendable {
    /// Runs to completion on one node: once, as an array or on a schedule.
    case batch
    /// The same on several nodes at once.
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

    /// Whether users apply and update it under a lasting name, instead of submitting it.
    package var isApplied: Bool {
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

    /// Whether only its owner may connect to it, through the agent and never over the cluster network.
    package var isOwnerOnly: Bool {
        switch self {
        case .workspace: true
        case .batch, .gang, .service, .function: false
        }
    }

    /// Whether it can be scaled to several interchangeable instances.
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

    /// Whether the files of one checkpoint are enough to resume it, without the state of other records.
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
