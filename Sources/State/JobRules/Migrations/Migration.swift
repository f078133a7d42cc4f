package import JobModel

/// A live migration, from the choice of the destination until the source has released the job.
///
/// The *handover* is the log entry that passes the job to the destination. Until then the source owns the job, and an
/// abort loses nothing. The source's container stays frozen until the destination has all memory pages, and is thawed
/// only if the log records that the destination has failed. So two containers of a job never run at once.
package struct Migration: Sendable, Codable, Equatable {
    /// The progress of a migration.
    package enum Phase: String, Sendable, Codable, CaseIterable {
        /// The destination checks that it can run the job, and fetches what it needs; the job keeps running.
        case preparing
        /// The destination is ready: the source is to freeze, dump and hand over.
        case prepared
        /// The source's container is frozen, and only the destination may start one.
        case handedOver
        /// The job runs at the destination, and the source still holds the pages that were not fetched yet.
        case running
    }

    /// The source's measurements at the handover.
    package struct Handover: Sendable, Codable, Equatable {
        /// When the container was frozen, by the source's wall clock.
        package var frozen: Timestamp
        /// The time from the freeze until the handover was proposed.
        package var downtime: Duration
        /// The size of the images and the writable layer.
        package var bytes: ByteCount
        /// Whether the memory is fetched after the job has resumed (post-copy).
        package var isLazy: Bool
        /// The last reading of the container's CPU time counter; nil when there was none.
        package var consumed: Duration?

        private enum CodingKeys: String, CodingKey {
            case frozen, bytes, isLazy, consumed
            case downtime = "stoodStill"
        }

        package init(
            frozen: Timestamp,
            downtime: Duration,
            bytes: ByteCount,
            isLazy: Bool = false,
            consumed: Duration? = nil
        ) {
            self.frozen = frozen
            self.downtime = downtime
            self.bytes = bytes
            self.isLazy = isLazy
            self.consumed = consumed
        }
    }

    /// The job's migrations are numbered from 1, and a command with another number is stale.
    package let number: UInt64
    package let source: NodeID
    package let destination: NodeID
    /// The source's container.
    package let incarnation: Incarnation
    /// The requesting user; nil if the leader began the migration, for a drain or to meet a deadline.
    package let by: UserID?
    /// A message that explains the migration and the choice of the destination.
    package let reason: String
    package let began: Timestamp
    package internal(set) var phase = Phase.preparing
    package internal(set) var phaseSince: Timestamp
    /// Set at the handover.
    package internal(set) var handover: Handover?
    /// The incarnation of the destination's container; nil before the handover.
    package internal(set) var next: Incarnation?
    /// Whether the source was lost after the handover, together with the pages that were not fetched yet.
    package internal(set) var isSourceLost = false
    /// Set when the source may kill its container to release the job's file locks.
    @OmitEmpty package internal(set) var releasesLocks = false
    /// The CPU time of the job's earlier containers (`settled`) and of its current container at the handover.
    ///
    /// Both values are restored if the job returns to the source.
    var settled: Duration = .zero
    var current: Duration = .zero
    /// The job's GPUs on the source and on the destination.
    var sourceGPUs: GPUAllocation?
    var destinationGPUs: GPUAllocation?

    package init(_ order: MigrationOrder, number: UInt64, source: NodeID, incarnation: Incarnation) {
        self.number = number
        self.source = source
        self.incarnation = incarnation
        destination = order.to
        by = order.by
        reason = order.reason
        began = order.time
        phaseSince = order.time
    }

    /// Whether only the destination may have a running container.
    package var isHandedOver: Bool { phase == .handedOver || phase == .running }

    /// Whether the source restores its own dump, because a migration failed after ``releasesLocks``.
    package var isRollback: Bool { source == destination }

    /// The timeout for reaching the handover.
    ///
    /// The job runs meanwhile, except during the freeze, for which the source has a shorter timeout.
    package static let preparationTimeout: Duration = .seconds(900)
}

/// The migrations that have failed since the current container started.
package struct FailedMigrations: Sendable, Codable, Equatable {
    /// The number of consecutive failures.
    package internal(set) var count: Int
    package internal(set) var last: Timestamp
    /// The destinations that declined or failed, sorted.
    package internal(set) var nodes: [NodeID]
    /// The message of the latest failure.
    package internal(set) var reason: String

    /// The end of the backoff, before which only a user can begin another migration.
    package var backoffEnd: Timestamp {
        last + Backoff(first: .seconds(5), maximum: .seconds(300)).delay(attempt: count)
    }
}

/// The measurements of a migration, from which the downtime of the next one is predicted.
package struct MeasuredMigration: Sendable, Codable, Equatable {
    /// The time of the freeze plus the downtime.
    package var at: Timestamp
    /// How long the job was frozen or waited for pages.
    package var downtime: Duration
    /// The size of the images and the writable layer that were transferred.
    package var bytes: ByteCount
    /// Whether the memory was fetched after the job had resumed (post-copy).
    package var isLazy: Bool

    private enum CodingKeys: String, CodingKey {
        case at, bytes, isLazy
        case downtime = "stoodStill"
    }
}

/// A request to begin a live migration.
package struct MigrationOrder: Sendable, Codable, Equatable {
    package var job: JobID
    package var to: NodeID
    /// The requesting user; nil for the leader.
    package var by: UserID?
    /// A message that explains the migration and the choice of the destination.
    package var reason: String
    package var time: Timestamp

    package init(job: JobID, to: NodeID, by: UserID?, reason: String, time: Timestamp) {
        self.job = job
        self.to = to
        self.by = by
        self.reason = reason
        self.time = time
    }
}

/// A node's next step in a migration.
package enum MigrationTask: Sendable, Equatable {
    /// The destination checks that it can run the job, and fetches what it needs.
    case prepare
    /// The destination waits for the handover.
    case await
    /// The source freezes, dumps and hands over this incarnation.
    case handOver(Incarnation)
    /// The source keeps this incarnation frozen, and serves its files and pages.
    case hold(Incarnation)
    /// The destination restores the source's dump as this incarnation.
    case receive(Incarnation)
    /// The destination fetches the remaining pages of this incarnation, and reports completion.
    case drain(Incarnation)
}

extension JobRecord {
    /// A node's next step in the job's migration; nil if it has none.
    package func migrationTask(on node: NodeID) -> MigrationTask? {
        guard let migration = migrations.current else { return nil }
        switch (migration.phase, node) {
        case (.preparing, migration.destination): return .prepare
        case (.prepared, migration.destination): return .await
        case (.prepared, migration.source): return state == .running ? .handOver(migration.incarnation) : nil
        case (.handedOver, migration.destination): return .receive(incarnation)
        case (.handedOver, migration.source), (.running, migration.source): return .hold(migration.incarnation)
        case (.running, migration.destination): return .drain(incarnation)
        default: return nil
        }
    }

    /// Whether the leader may migrate the job now: it runs, has no pending request, and is not backing off.
    package func mayMigrate(at now: Timestamp) -> Bool {
        guard state == .running, request == nil, migrations.current == nil, !specification.execution.isExternallyManaged
        else {
            return false
        }
        return migrations.failed.map { $0.last > now || $0.backoffEnd <= now } ?? true
    }

    /// The nodes on which the job occupies capacity.
    package var occupiedNodes: [NodeID] {
        guard !specification.isRemoteCall else { return [] }
        var nodes = state.mayHaveContainer ? [node] : [assignedNode]
        if let migration = migrations.current { nodes += [migration.source, migration.destination] }
        return Set(nodes.compactMap { $0 }).sorted()
    }
}

/// What the replicated state says about a container that its node may have handed over.
package enum MigrationVerdict: Sendable, Equatable {
    /// Only the destination may run the job; the container stays frozen.
    case handedOver
    /// The node still owns the job, and no handover of this migration can be accepted any more.
    case isOurs
    /// The hand-over may still be accepted.
    case undecided
    /// The container is no longer needed.
    case released
}

extension JobRecord {
    /// Whether a node still owns its container, given the progress of the migration with this number.
    ///
    /// A handover that the agent has proposed may still be in flight. So the agent can trust the result only after one
    /// of its later proposals has been applied.
    package func verdict(on incarnation: Incarnation, at node: NodeID, migration number: UInt64) -> MigrationVerdict {
        if let migration = migrations.current, migration.number == number, migration.source == node,
            migration.isHandedOver
        {
            return .handedOver
        }
        guard state.mayHaveContainer, self.node == node, self.incarnation == incarnation else { return .released }
        return migrations.current?.number == number ? .undecided : .isOurs
    }
}
