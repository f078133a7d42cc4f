package import ClusterModel

/// One checkpoint of one job as the catalog lists it.
package struct CheckpointRecord: Sendable, Codable, Equatable {
    /// Whether a checkpoint can be restored.
    package enum State: String, Sendable, Codable, CaseIterable {
        /// The index and data were written completely, and no corruption has been found.
        case complete
        /// The checkpoint is corrupt; see `damage`.
        case damaged
    }

    package var job: JobID
    /// The incarnation of the container that was checkpointed.
    package var incarnation: Incarnation
    package var generation: CheckpointGeneration
    /// When the container was frozen.
    package var taken: Timestamp
    /// How long the container was frozen.
    package var frozen: Duration
    /// The time from the request until the images and the index were durable.
    package var total: Duration
    /// The uncompressed size of the images and the writable layer, including holes.
    package var rawBytes: ByteCount
    /// The size of the data file and the index.
    package var storedBytes: ByteCount
    /// The size of earlier checkpoints' data files that this checkpoint refers to, which prevents their deletion.
    package var sharedBytes: ByteCount = .zero
    /// The CPU time that the job had consumed over all incarnations; a restore rolls its progress back to this.
    package var ledger: Duration
    /// A description of the corruption, or nil if none was found.
    package var damage: String?
    /// Whether `damage` describes a read error rather than corruption, in which case the checkpoint may be intact.
    package var isUnread = false
    /// The encryption parameters, or nil if the files are unencrypted and must stay on their node.
    package var seal: ImageEncryptionInfo?

    package init(
        job: JobID,
        incarnation: Incarnation,
        generation: CheckpointGeneration,
        taken: Timestamp,
        frozen: Duration,
        total: Duration,
        rawBytes: ByteCount,
        storedBytes: ByteCount,
        ledger: Duration,
        damage: String? = nil,
        seal: ImageEncryptionInfo? = nil
    ) {
        self.job = job
        self.incarnation = incarnation
        self.generation = generation
        self.taken = taken
        self.frozen = frozen
        self.total = total
        self.rawBytes = rawBytes
        self.storedBytes = storedBytes
        self.ledger = ledger
        self.damage = damage
        self.seal = seal
    }

    /// Whether the job can be restored from this checkpoint, as far as is known.
    package var state: State { damage == nil ? .complete : .damaged }

    /// The freeze time in seconds.
    package var frozenSeconds: Double { frozen.inSeconds }

    /// Seconds from the request until images and index were durable.
    package var totalSeconds: Double { total.inSeconds }
}
