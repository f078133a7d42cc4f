import JobModel

// Events about a job's placement and migrations.
extension JobEvent {
    static func assigned(to node: NodeID, _ sentence: String) -> Self {
        Self(.placed, reason: Reason(.assigned, node: node), sentence)
    }

    static func assignedNodeGone(because why: String) -> Self {
        Self(.placed, "\(why) The job waits for another node.")
    }

    static func migrationPlanned(_ order: MigrationOrder, from source: NodeID) -> Self {
        Self(
            .placed,
            reason: Reason(.migrationPlanned, node: order.to, names: ["source": source.rawValue]),
            "Will migrate from node \(source) to node \(order.to). \(order.reason)"
        )
    }

    static func migrationResumed(_ migration: Migration, downtime: Duration, as incarnation: Incarnation) -> Self {
        Self(
            .migrated,
            reason: migration.cause(.migrationResumed),
            "Migrated from node \(migration.source) to node \(migration.destination); the downtime was \(downtime.text).",
            ["downtimeSeconds": downtime.inSeconds, "incarnation": Double(incarnation.rawValue)]
        )
    }

    static func migrationCompleted(
        _ migration: Migration,
        in total: Duration,
        raw: ByteCount,
        sent: ByteCount,
        waited: (pages: Duration, downtime: Duration)?
    ) -> Self {
        let wait = waited.map {
            " The job waited \($0.pages.text) for pages, so its total downtime was \($0.downtime.text)."
        }
        return Self(
            .migrated,
            reason: Reason(.migrationCompleted, node: migration.destination),
            "The whole migration to node \(migration.destination) took \(total.text): \(raw) of memory and files were sent as "
                + "\(sent).\(wait ?? "") Node \(migration.source) has released the job.",
            [
                "totalSeconds": total.inSeconds, "rawBytes": Double(raw.rawValue), "sentBytes": Double(sent.rawValue),
                "pageWaitSeconds": waited?.pages.inSeconds,
            ]
        )
    }

    static func locksReleased(_ migration: Migration) -> Self {
        Self(.placed, "Its file locks are released until node \(migration.destination) has restored it.")
    }

    static func migrationRollsBack(_ migration: Migration, _ failure: String) -> Self {
        Self(
            .warned,
            reason: migration.cause(.migrationFailed),
            "\(failure) Node \(migration.source) restores the job as it was frozen."
        )
    }

    static func migrationRolledBack(_ rollback: Migration, downtime: Duration) -> Self {
        Self(
            .restored,
            reason: rollback.cause(.migrationFailed),
            "The job continues on node \(rollback.source), after a downtime of \(downtime.text); nothing is lost.",
            ["downtimeSeconds": downtime.inSeconds]
        )
    }

    /// A migration ended before ownership of the job passed to the destination node.
    static func migrationAborted(_ migration: Migration, _ problem: String) -> Self {
        Self(
            .warned,
            reason: migration.cause(.migrationFailed),
            "The migration to node \(migration.destination) was aborted: \(JobChange.clause(problem)). The job stays on node "
                + "\(migration.source)."
        )
    }

    /// A migration failed after ownership of the job passed to the destination, and the source node took the job back.
    static func migrationFailed(_ migration: Migration, _ problem: String, downtime: Duration) -> Self {
        Self(
            .warned,
            reason: migration.cause(.migrationFailed),
            "The migration to node \(migration.destination) failed: \(problem). The job continues on node \(migration.source), "
                + "after a downtime of \(downtime.text); nothing is lost.",
            ["downtimeSeconds": downtime.inSeconds]
        )
    }

    static func migrationSourceGone(_ migration: Migration, because why: String) -> Self {
        Self(
            .warned,
            "\(why) The job has migrated away, and continues on node \(migration.destination) if all of its memory has arrived."
        )
    }
}

extension Migration {
    fileprivate func cause(_ code: Reason.Code) -> Reason {
        Reason(code, node: destination, names: ["source": source.rawValue])
    }
}
