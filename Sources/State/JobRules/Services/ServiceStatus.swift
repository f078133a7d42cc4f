package import JobModel

/// The versions of a service and its update; part of the service's parent record.
package struct ServiceStatus: Sendable, Codable, Equatable {
    /// One numbered specification, which never changes.
    package struct Version: Sendable, Codable, Equatable {
        /// Why a version was made.
        package enum Cause: Sendable, Codable, Equatable {
            case applied
            case restarted
            case secretChanged(String)
            /// A commit of the branch that the service follows was built.
            case delivered(commit: String)
        }

        /// The version's number, from 1.
        package var number: Int
        /// The job record that stores this version's specification, files and encrypted environment; it never runs.
        package var template: JobID
        package var cause: Cause
        package var by: UserID
        package var created: Timestamp
        /// Why the update to this version failed; nil if it did not fail.
        package var failure: UpdateFailure?
        /// The indexes of the instances that have exited with code 0 under `restart: onFailure`; none is replaced.
        package var completed: [Int]?
        /// The version that ran before this one, unless that has the preceding number.
        package var replaced: Int?
    }

    /// A rollout, which replaces the instances of other versions with instances of ``ServiceStatus/target``.
    package struct Update: Sendable, Codable, Equatable {
        /// The phase of an update.
        package enum Phase: String, Sendable, Codable {
            /// Canaries serve beside the old instances until the version is promoted.
            case canary
            case rolling
            /// It has failed and is not rolled back.
            case paused
        }

        package var phase: Phase
        package var began: Timestamp
        /// The time of the last progress, when a new instance first became ready or the phase changed.
        package var progressed: Timestamp
        /// Whether the update is a rollback, which is never rolled back itself.
        package var isRollback: Bool
    }

    /// The number of recent versions that are kept, in addition to the stable one and those with instances.
    package static let versionLimit = 10
    /// The upper limit for a service's number of instances.
    package static let instanceLimit = 1000

    /// The retained versions, oldest first.
    package var versions: [Version] = []
    /// The version that new instances get; the parent has its specification.
    package var target = 0
    /// The version that becomes the target when the service has its turn in the update of its stack.
    package var pending: Int?
    /// The last version whose update has finished; nil until the first rollout finishes.
    package var stable: Int?
    package var update: Update?
    /// The number of instances that should be ready; 0 while it sleeps, and unused with `everyNode`.
    package var desired = 0
    /// The instance counts set by `service scale`, which override the service file's until an `apply` changes the
    /// counts.
    package var scaledTo: ServiceSettings.Instances?
    /// The vCPUs that each instance is guaranteed when it competes with jobs without a deadline.
    package var guarantee = VCPUCount.zero
    /// The reason why further scaling would not help the service to meet its objective.
    package var limit: ScalingLimit?
    /// The index of the newest instance.
    package var lastInstance = 0
    /// Whether an instance is ready, or the service is asleep or has completed.
    ///
    /// Dependencies with `on: ready` wait for this.
    package var isReady = false
    /// The position of the service's stable address in the cluster network, which stays valid if the range changes.
    package var addressIndex: Int?
    /// True if an instance may not start without volumes for its image's `VOLUME`.
    @OmitEmpty package var needsImageVolumes = false

    /// The indexes of the target version's instances that have completed.
    package var completed: [Int] { versions.last { $0.number == target }?.completed ?? [] }

    package init() {}

    /// Records that an instance has completed; a repeated call changes nothing.
    mutating func recordCompletion(of index: Int, version: Int) {
        guard let position = versions.firstIndex(where: { $0.number == version }),
            case let known = versions[position].completed ?? [], !known.contains(index)
        else { return }
        versions[position].completed = known + [index]
    }
}

/// Why the update to a version failed.
package enum UpdateFailure: Sendable, Codable, Equatable {
    /// No further instance became ready in time; `cause` is the message of an instance that is not ready.
    case noProgress(after: Duration, cause: String)
    /// An instance is in a crash loop.
    case restarts(Int, cause: String)
    /// The new version fails too many requests; the values are the error rates of the new and old versions.
    case errors(new: Double, old: Double)
}

/// Why more CPU or more instances do not bring a service within its objective.
package enum ScalingLimit: String, Sendable, Codable {
    /// One thread uses a whole CPU.
    case singleThread
    /// The instances wait for something other than CPU, such as a database.
    case notCPUBound
    case maximumInstances
    /// The nodes' remaining CPU is reserved for jobs with admitted deadlines.
    case noCapacity
}

/// The status that a service instance has in addition to its job's state.
package struct InstanceStatus: Sendable, Codable, Equatable {
    /// The draining of an instance: it gets no new requests, and is stopped when it has finished the open ones.
    package struct Retirement: Sendable, Codable, Equatable {
        /// The step that follows once the instance's open requests have finished.
        package enum Purpose: String, Sendable, Codable { case stop, sleep }

        package var purpose: Purpose
        package var since: Timestamp
    }

    /// The version of its service that it runs.
    package var version: Int
    /// The number, from 0, that selects its own volumes; nil if the service has none for each instance.
    ///
    /// No two live instances share one.
    package var ordinal: Int?
    /// When the readiness check began to pass.
    ///
    /// A migration keeps this time, and any other new container resets it.
    package var readySince: Timestamp?
    /// When it was ready for the first time.
    package var firstReady: Timestamp?
    /// Whether `stopInstance` has been applied and is under way.
    package var isStopping = false
    /// Whether the liveness check of its present container has failed.
    package var isNotAlive = false
    package var retirement: Retirement?
    /// Restarts after an exit or a failed liveness check.
    package var restarts = 0
    /// The last failure of a check or of its program.
    package var lastFailure: String?
    /// When a workspace last failed to take its sleep checkpoint, and therefore kept running.
    package var sleepFailed: Timestamp?
    /// True if a request has arrived during the checkpoint for a sleep, which the node then aborts.
    @OmitEmpty package var cancelsSleep = false
    /// True if it has ended because its program exited with code 0 under `restart: onFailure`.
    @OmitEmpty package var hasCompleted = false

    /// Whether it has ever been ready.
    package var wasReady: Bool { firstReady != nil }

    package init(version: Int) { self.version = version }
}

/// A service with its instances, as policies and front ends read it.
package struct ServiceView: Sendable, Equatable {
    /// The parent record: name, owner, and the specification of the target version.
    package var record: JobRecord
    package var settings: ServiceSettings
    package var status: ServiceStatus
    /// The instances that have not ended, oldest first.
    package var instances: [JobRecord]

    /// The effective minimum and maximum number of instances.
    package var bounds: ServiceSettings.Instances { status.scaledTo ?? settings.instances }
    /// Whether the service scales to zero while it is idle.
    package var maySleep: Bool { record.maySleep }
    /// Whether the service is being removed, and will end when its last instance has stopped.
    package var isRemoving: Bool { record.request != nil }
    /// Whether all instances have exited with code 0, and none is going to replace them.
    package var hasCompleted: Bool { instances.isEmpty && status.completed.count >= max(1, status.desired) }
    /// The ordinal that the next instance with volumes of its own gets.
    package var lowestFreeOrdinal: Int {
        let used = Set(instances.compactMap(\.instance?.ordinal))
        return (0..<used.count).first { !used.contains($0) } ?? used.count
    }
    /// Whether new instances may start, because the service is not removed, held or waiting for a dependency.
    package var mayAddInstances: Bool { record.mayQueueChildren }
}

extension JobRecord {
    /// Set in the parent record of a service.
    package var service: ServiceStatus? { flow?.service }
    /// Set for an instance of a service.
    package var instance: InstanceStatus? { flow?.instance }
    /// Whether this is a service instance whose memory may be discarded.
    ///
    /// A workspace is not replaceable, because its memory is preserved like a job's.
    package var isReplaceable: Bool { instance != nil && !specification.isWorkspace }
    /// Whether this is a service that scales to zero while it is idle.
    package var maySleep: Bool {
        guard let service, case .range(0, 1...)? = service.scaledTo ?? specification.service?.instances else {
            return false
        }
        return true
    }
    /// Whether it is an instance that should get requests.
    package var isServing: Bool { instance?.readySince != nil && instance?.retirement == nil && blockers.lock == nil }
    /// Whether it is an instance that waits with a checkpoint for the next request.
    package var isAsleep: Bool { instance != nil && state == .suspended }
    /// Whether this sleeping or waking instance must run again before it stops, because it may have unwritten data.
    package var needsWakeToStop: Bool {
        isReplaceable && specification.hasWritableStorage && datasets?.denial == nil
            && (isAsleep || checkpoints.resumption?.origin == .newest)
    }
}
