// The codes that both agents and clients use. `agents/docs/reference/reason-codes.md` describes them.
extension Reason.Code {
    // MARK: Failures

    /// The name is in use by a job that has not ended.
    package static let nameTaken = Self(rawValue: "nameTaken")
    /// A job was not submitted, because its deadline cannot be met or it cannot start.
    package static let infeasible = Self(rawValue: "infeasible")
    /// Some node runs a release that does not know the request.
    package static let upgradeNeeded = Self(rawValue: "upgradeNeeded")
    /// Administrators do not allow the job's notification address.
    package static let notifyForbidden = Self(rawValue: "notifyForbidden")
    /// The agent does not know the caller's token or login: it has expired or was revoked.
    package static let keyUnknown = Self(rawValue: "keyUnknown")
    /// The leader lacks an input file of a function call, for example because the leader changed after the upload.
    package static let uploadMissing = Self(rawValue: "uploadMissing")
    /// The certificate of the other side has expired.
    package static let certificateExpired = Self(rawValue: "certificateExpired")

    // MARK: Decisions

    /// The job was admitted without a deadline.
    package static let noDeadline = Self(rawValue: "noDeadline")
    /// A node was chosen for the job.
    package static let assigned = Self(rawValue: "assigned")
    /// The job's node, or the one with its checkpoint, stopped answering.
    package static let nodeLost = Self(rawValue: "nodeLost")
    /// The job's node, or the one with its checkpoint, left the cluster.
    package static let nodeLeft = Self(rawValue: "nodeLeft")
    /// A migration was ordered.
    package static let migrationPlanned = Self(rawValue: "migrationPlanned")
    /// The job runs at the destination of its migration.
    package static let migrationResumed = Self(rawValue: "migrationResumed")
    /// The destination has all of the job's memory and files.
    package static let migrationCompleted = Self(rawValue: "migrationCompleted")
    /// A migration was aborted, and the job keeps running on the source node.
    package static let migrationFailed = Self(rawValue: "migrationFailed")

    /// A webhook or mail about the job's end failed.
    package static let notificationFailed = Self(rawValue: "notificationFailed")

    // MARK: Running jobs

    /// The job is running, and there is nothing else to report.
    package static let running = Self(rawValue: "running")
    /// One of the job's iterations runs.
    package static let iterating = Self(rawValue: "iterating")

    // MARK: How a container ended

    /// The program exited by itself.
    package static let exited = Self(rawValue: "exited")
    /// A signal ended the program.
    package static let signalled = Self(rawValue: "signalled")
    /// The kernel killed the program for lack of memory.
    package static let outOfMemory = Self(rawValue: "outOfMemory")
    /// The kernel killed some processes for lack of memory, and the program went on.
    package static let processesKilled = Self(rawValue: "processesKilled")
    /// The container could not be started.
    package static let startFailed = Self(rawValue: "startFailed")
    /// The node ended the container because its lease ran out.
    package static let fenced = Self(rawValue: "fenced")
    /// The node shut down.
    package static let nodeShutdown = Self(rawValue: "nodeShutdown")
    /// The container disappeared without an exit status.
    package static let containerLost = Self(rawValue: "containerLost")
    /// The container exceeded `resources.disk`, or used the most space on a nearly full disk.
    package static let outOfDisk = Self(rawValue: "outOfDisk")
    /// A volume of the container grew beyond its quota.
    package static let volumeFull = Self(rawValue: "volumeFull")
    /// The container exceeded its share of GPU memory.
    package static let outOfGPUMemory = Self(rawValue: "outOfGPUMemory")
}

extension ContainerExit {
    /// How the container ended, for programs.
    package func reason(on node: NodeID?) -> Reason {
        switch self {
        case .exited(let code): Reason(.exited, node: node, numbers: ["exitCode": Double(code)])
        case .signalled(let number, let isOutOfMemory):
            Reason(isOutOfMemory ? .outOfMemory : .signalled, node: node, numbers: ["signal": Double(number)])
        case .notStarted: Reason(.startFailed, node: node)
        case .fenced: Reason(.fenced, node: node)
        case .shutdown: Reason(.nodeShutdown, node: node)
        case .lost: Reason(.containerLost, node: node)
        case .outOfGPUMemory(let used, let limit):
            Reason(
                .outOfGPUMemory,
                node: node,
                numbers: ["usedBytes": Double(used.rawValue), "limitBytes": Double(limit.rawValue)]
            )
        case .volumeFull(_, let used, _): Reason(.volumeFull, node: node, numbers: ["usedBytes": Double(used.rawValue)])
        case .outOfDisk(let used, _, _): Reason(.outOfDisk, node: node, numbers: ["usedBytes": Double(used.rawValue)])
        }
    }
}
