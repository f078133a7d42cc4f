package import ClusterModel

/// The header that says which checkpoint a data file belongs to, so that a swapped file is detected.
///
/// 128 bytes, little-endian: magic (8), version (2), length of the job ID (2), incarnation (4), generation (4),
/// zero (4), taken (8), job ID padded with zeros (88), XXH64 of the 120 bytes before (8).
package struct DataFileHeader: Sendable, Equatable {
    /// The encoded size in bytes.
    package static let length = 128
    /// The longest job ID in bytes.
    package static let jobByteLimit = 88
    /// The version of the header layout.
    private static let version: UInt16 = 1
    private static let magic = Array("GODWITDT".utf8)

    package var job: JobID
    package var incarnation: Incarnation
    package var generation: CheckpointGeneration
    package var takenAt: Timestamp

    package init(job: JobID, incarnation: Incarnation, generation: CheckpointGeneration, takenAt: Timestamp) {
        self.job = job
        self.incarnation = incarnation
        self.generation = generation
        self.takenAt = takenAt
    }

    /// The header that the data file of this index must begin with.
    package init(of index: ImageIndex) {
        self.init(job: index.job, incarnation: index.incarnation, generation: index.generation, takenAt: index.takenAt)
    }

    /// The header that the data file of an earlier generation must begin with.
    package init(of source: DataSource, job: JobID) {
        self.init(job: job, incarnation: source.incarnation, generation: source.generation, takenAt: source.takenAt)
    }

    /// Encodes the header; the job ID must have 1 to `jobByteLimit` bytes.
    package func encoded() -> [UInt8] {
        let identity = Array(job.rawValue.utf8)
        precondition((1...Self.jobByteLimit).contains(identity.count), "invalid job ID length \(identity.count)")
        var writer = ByteWriter()
        writer.append(Self.magic)
        writer.append(Self.version)
        writer.append(UInt16(identity.count))
        writer.append(incarnation.rawValue)
        writer.append(generation.rawValue)
        writer.append(UInt32(0))
        writer.append(UInt64(bitPattern: takenAt.rawValue))
        writer.append(identity)
        writer.append([UInt8](repeating: 0, count: Self.jobByteLimit - identity.count))
        writer.append(XXHash64.hash(writer.bytes.span))
        return writer.bytes
    }

    /// Decodes a header, and rejects anything that `encoded` could not have produced.
    package static func decode(_ bytes: Span<UInt8>) throws(ImageIndexError) -> DataFileHeader {
        var reader = ByteReader(bytes, what: "data file header")
        guard try reader.bytes(8) == magic else { throw .wrongMagicNumber(what: "data file") }
        let version: UInt16 = try reader.integer()
        let identityLength: UInt16 = try reader.integer()
        let incarnation: UInt32 = try reader.integer()
        let generation: UInt32 = try reader.integer()
        let zero: UInt32 = try reader.integer()
        let taken: UInt64 = try reader.integer()
        let identity = try reader.bytes(jobByteLimit)
        let sum = XXHash64.hash(bytes.extracting(first: reader.position))
        guard try reader.integer() == sum else { throw .checksumMismatch(what: "data file header") }
        guard version <= Self.version else { throw .futureVersion(found: version) }
        guard version >= 1, zero == 0, (1...jobByteLimit).contains(Int(identityLength)),
            identity.dropFirst(Int(identityLength)).allSatisfy({ $0 == 0 }),
            let job = String(validating: identity.prefix(Int(identityLength)), as: UTF8.self)
        else { throw .invalid(place: "data file header", problem: "a field has an impossible value") }
        return DataFileHeader(
            job: JobID(rawValue: job),
            incarnation: Incarnation(rawValue: incarnation),
            generation: CheckpointGeneration(rawValue: generation),
            takenAt: Timestamp(rawValue: Int64(bitPattern: taken))
        )
    }
}
