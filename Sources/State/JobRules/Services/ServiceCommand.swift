package import JobModel
import StateCore

/// The commands for services, from users, the leader and the instances' nodes.
package enum ServiceCommand: SubsystemCommand {
    /// The result of an instance's health checks.
    package enum Health: Sendable, Codable, Equatable {
        case ready
        case notReady(String)
        /// The liveness check failed.
        ///
        /// The node stops the container, and the exit that follows restarts the instance.
        case notAlive(String)
    }

    /// Why the leader changes the CPU or the number of instances.
    package enum ScalingCause: Sendable, Codable, Equatable {
        /// The measured value of the service's scaling metric: seconds of latency, CPU use, or requests in flight.
        case measured(Double)
        case idle
        case request
    }

    // MARK: From users

    /// Creates the service of the submission's name, or adds a version to it; the submission becomes the template.
    ///
    /// The command is refused as stale unless `replacing` is the current target version, or 0 if the service does not
    /// exist yet.
    indirect case applyService(Submission, replacing: Int? = nil)
    /// Restarts all instances by rolling out a copy of the target version.
    ///
    /// The leader proposes this command itself when a `secret` that the service uses has changed.
    case restartService(service: JobID, secret: String?, by: UserID, time: Timestamp)
    /// Rolls back to an earlier version.
    ///
    /// If `to` is nil, the service returns to its stable version. If the stable version is already the target, the
    /// service returns to the last good version before it.
    case rollBackService(service: JobID, to: Int?, by: UserID, time: Timestamp)
    /// Ends the canary phase; `by` is nil when the leader does so after `promoteAfter`.
    case promoteService(service: JobID, version: Int, by: UserID?, time: Timestamp)
    /// Overrides the minimum and maximum number of instances.
    case setServiceBounds(service: JobID, instances: ServiceSettings.Instances, by: UserID, time: Timestamp)
    /// Wakes a workspace, or lets it sleep now.
    case setWorkspaceAwake(service: JobID, isAwake: Bool, by: UserID, time: Timestamp)
    /// Creates a stack or adds a version to it, with all of its services, steps and volumes.
    indirect case applyStack(StackApplication)
    case changeStack(stack: JobID, change: StackChange, by: UserID, time: Timestamp)

    // MARK: From the leader

    /// Sets the desired number of instances and the CPU guarantee of each.
    case scaleService(
        service: JobID,
        desired: Int,
        guarantee: VCPUCount,
        limit: ScalingLimit?,
        cause: ScalingCause,
        time: Timestamp
    )
    /// Queues a new instance.
    ///
    /// The command is refused as stale unless `index` is the next unused index. `node` pins the instance of an
    /// `everyNode` service.
    case addInstance(service: JobID, index: Int, version: Int, node: NodeID?, time: Timestamp)
    /// Stops routing requests to an instance or, with a nil `purpose`, routes them to it again.
    ///
    /// If the instance is being checkpointed for a sleep, a nil `purpose` takes effect once its node has aborted that.
    /// `cause` is a message for the instance's history.
    case retireInstance(job: JobID, purpose: InstanceStatus.Retirement.Purpose?, time: Timestamp, cause: String? = nil)
    /// Stops an instance that no longer gets requests, with a checkpoint if it is to sleep.
    case stopInstance(job: JobID, time: Timestamp)
    /// Restores a sleeping instance from its checkpoint, or starts it from scratch if the restore fails.
    case wakeInstance(job: JobID, time: Timestamp)
    /// Completes the update, which makes the target version the stable version.
    case finishUpdate(service: JobID, version: Int, time: Timestamp)
    /// Rolls the update back, or pauses it.
    case failUpdate(service: JobID, version: Int, failure: UpdateFailure, time: Timestamp)

    // MARK: From an instance's node

    /// The result of a check has changed.
    case reportHealth(job: JobID, incarnation: Incarnation, health: Health, time: Timestamp)

    /// The commands' names in the replicated log, which must never change.
    package enum CodingKeys: String, CodingKey, CaseIterable {
        case applyService, restartService, rollBackService, promoteService, scaleService, addInstance
        case setServiceBounds = "boundService"
        case retireInstance, stopInstance, wakeInstance, finishUpdate, failUpdate, reportHealth, setWorkspaceAwake
        case applyStack, changeStack
    }

    package var requiredVersion: Int {
        switch self {
        case .applyService(let submission, _): max(10, submission.requiredVersion)
        case .applyStack(let file) where file.entries.contains(where: { !$0.afterStart.isEmpty }): 12
        case .applyStack(let file): file.submissions.reduce(11) { max($0, $1.requiredVersion) }
        case .changeStack: 11
        default: 10
        }
    }

    package var time: Timestamp? {
        switch self {
        case .applyService(let submission, _): submission.time
        case .applyStack(let file): file.time
        case .setWorkspaceAwake(_, _, _, let time), .changeStack(_, _, _, let time): time
        case .restartService(_, _, _, let time), .rollBackService(_, _, _, let time),
            .promoteService(_, _, _, let time), .setServiceBounds(_, _, _, let time),
            .scaleService(_, _, _, _, _, let time), .addInstance(_, _, _, _, let time),
            .retireInstance(_, _, let time, _), .stopInstance(_, let time), .wakeInstance(_, let time),
            .finishUpdate(_, _, let time), .failUpdate(_, _, _, let time), .reportHealth(_, _, _, let time):
            time
        }
    }
}
