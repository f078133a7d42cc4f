import DatasetFiles
import FoundationEssentials
import LinuxSystem

/// Overlaps the stages of a transfer: while a batch of pieces arrives, the previous one is written and verified.
actor WritePipeline {
    private static let batchBytes = 4 << 20

    private let writer: ContentWriter
    private var batch: [Data] = []
    private var size = 0
    private var writeTask: Task<Void, any Error>?

    private init(_ writer: ContentWriter) { self.writer = writer }

    /// Fills a target with the pieces that `receive` adds.
    ///
    /// All writes have stopped by the time it returns or throws.
    static func fill(
        _ target: TargetFolder,
        with missing: Selection,
        receive: (WritePipeline) async throws -> Void
    ) async throws {
        let pipeline = WritePipeline(ContentWriter(missing, into: target))
        // Flush every second, or the kernel would buffer gigabytes and make the final flush slow.
        let flusher = Task(name: "dataset.flush") {
            while (try? await Task.sleep(for: .seconds(1))) != nil {
                try await tryOnThread { try TargetFolder.flush(target.root) }
            }
        }
        defer { flusher.cancel() }
        do { try await receive(pipeline) } catch {
            // Write what has arrived, so that a retry resumes from there, but report the original error.
            try? await pipeline.finish()
            throw error
        }
        try await pipeline.finish()
        flusher.cancel()
        // The kernel reports a failed write only once, so the flusher's error must not be lost.
        try await flusher.value
    }

    /// The bytes written so far.
    nonisolated var received: Int64 { writer.receivedBytes }

    func add(_ piece: Data) async throws {
        batch.append(piece)
        size += piece.count
        if size >= Self.batchBytes || batch.count >= 1024 { try await startBatch() }
    }

    private func startBatch() async throws {
        try await writeTask?.value
        writeTask = Task(name: "dataset.write") { [writer, batch] in
            async let verified: Void = tryOnThread { for piece in batch { try writer.verify(piece) } }
            try await tryOnThread { for piece in batch { try writer.write(piece) } }
            try await verified
        }
        batch = []
        size = 0
    }

    private func finish() async throws {
        try await startBatch()
        try await writeTask?.value
        try writer.finish()
    }
}
