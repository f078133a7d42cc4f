package import JobModel

/// A job's live migrations.
package struct JobMigrations: Sendable, Codable, Equatable {
    /// The live migration that is in progress.
    @BoxedOptional package internal(set) var current: Migration?
    /// The measurements of the latest successful migration.
    @BoxedOptional package internal(set) var lastMeasured: MeasuredMigration?
    /// The number of the latest migration; nil before the first.
    package internal(set) var lastNumber: UInt64?
    /// The failed migrations of the current container.
    @BoxedOptional package internal(set) var failed: FailedMigrations?
    /// The highest incarnation that a failed migration used, so that the number is not reused.
    package internal(set) var lastIncarnation: Incarnation?

    private enum CodingKeys: String, CodingKey {
        case lastIncarnation
        case current = "migration"
        case lastMeasured = "lastMove"
        case lastNumber = "lastMigration"
        case failed = "failedMigrations"
    }
}
