package import Checkpointing
package import ClusterModel
internal import LinuxSystem

extension ImageStore {
    /// Decodes a whole checkpoint, and throws at the first damaged region.
    ///
    /// A positive `bytesPerSecond` limits the check to one thread at that rate.
    @discardableResult
    package func verify(
        _ job: JobID,
        _ generation: CheckpointGeneration,
        bytesPerSecond: Int64 = 0
    ) async throws -> ImageIndex {
        let location = try location(job, generation)
        return try await WorkerThreads.run { cancellation in
            try self.withReadLock(location) {
                let reader = try ImageReader(location, keychain: self.keychain, orOutline: true)
                var configuration = self.configuration
                if bytesPerSecond > 0 { configuration.workerThreads = 1 }
                try reader.decodeAll(
                    into: nil,
                    configuration: configuration,
                    cancellation: cancellation,
                    bytesPerSecond: bytesPerSecond
                )
                return reader.index
            }
        }
    }

    /// Like `verify`, but continues after a damaged region, so that all damage is reported.
    ///
    /// - Throws: `ImageStoreError` when there is no such checkpoint, or it cannot be read now; damage is in the result.
    package func examine(
        _ job: JobID,
        _ generation: CheckpointGeneration,
        bytesPerSecond: Int64 = 0,
        progress: @escaping @Sendable (VerificationProgress) -> Void = { _ in }
    ) async throws -> ImageVerification {
        let location = try location(job, generation)
        return try await WorkerThreads.run { cancellation in
            try self.withReadLock(location) {
                do {
                    let reader = try ImageReader(location, keychain: self.keychain, orOutline: true)
                    var configuration = self.configuration
                    if bytesPerSecond > 0 { configuration.workerThreads = 1 }
                    return try reader.examine(
                        configuration: configuration,
                        cancellation: cancellation,
                        bytesPerSecond: bytesPerSecond,
                        progress: progress
                    )
                } catch let error as ImageStoreError where error.code == .damaged || error.code == .futureVersion {
                    return ImageVerification(problem: "\(error)")
                }
            }
        }
    }

    /// Extracts a checkpoint's files, verifying every byte, and returns its index.
    ///
    /// `imagesFolder` must be empty or absent, and gets mode 0700. The writable layer's archive is written to
    /// `layerArchive`, which must not exist yet. If that is nil, the archive is only verified. On any error, the
    /// extracted files are removed.
    @discardableResult
    package func extract(
        _ job: JobID,
        _ generation: CheckpointGeneration,
        to imagesFolder: String,
        layerArchive: String?
    ) async throws -> ImageIndex {
        let location = try location(job, generation)
        return try await WorkerThreads.run { cancellation in
            try self.withReadLock(location) {
                let reader = try ImageReader(location, keychain: self.keychain)
                let target = try ExtractionTarget(reader.index, imagesFolder: imagesFolder, layerArchive: layerArchive)
                try target.fill(from: reader, configuration: self.configuration, cancellation: cancellation)
                return reader.index
            }
        }
    }
}
