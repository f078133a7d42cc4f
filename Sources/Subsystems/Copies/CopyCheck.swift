import AgentMessages
package import Checkpointing
package import ClusterModel
import ControlMessages
import SwiftProtobuf
import Synchronization
import Transport

/// The progress and result of verifying one node's copy of a checkpoint.
package struct CopyCheck: Sendable, Equatable {
    package var progress: VerificationProgress
    /// Nil while the check runs.
    package var result: ImageVerification?
    /// Whether the copy was deleted, to be fetched again from another holder.
    package var isReplaced: Bool

    package init(
        progress: VerificationProgress = VerificationProgress(checkedBytes: 0, totalBytes: 0),
        result: ImageVerification? = nil,
        isReplaced: Bool = false
    ) {
        self.progress = progress
        self.result = result
        self.isReplaced = isReplaced
    }
}

// A holder is a node that stores a copy of a checkpoint. It verifies its copy when a user asks, or when another node
// has received damaged data from it.
extension CheckpointReplicator {
    /// The interval between progress messages.
    private static var progressInterval: Duration { .milliseconds(250) }

    /// Verifies a copy and handles any damage; `sink` gets periodic progress and then the result.
    ///
    /// Concurrent requests for the same copy share one check.
    ///
    /// - Throws: `RPCFailure`; `notFound` if this node has no such checkpoint.
    package nonisolated func check(
        _ job: JobID,
        _ generation: CheckpointGeneration,
        _ sink: (CopyCheck) async throws -> Void
    ) async throws {
        let running = await beginCheck(job, generation)
        try await withThrowingTaskGroup(of: CopyCheck?.self) { group in
            group.addTask(name: "copy.check.result") { try await running.task.value }
            group.addTask(name: "copy.check.tick") { try await Self.tick() }
            while let next = try await group.next() {
                guard let result = next else {
                    try await sink(CopyCheck(progress: running.progress.withLock { $0 }))
                    group.addTask(name: "copy.check.tick") { try await Self.tick() }
                    continue
                }
                group.cancelAll()
                return try await sink(result)
            }
        }
    }

    private static func tick() async throws -> CopyCheck? {
        try await Task.sleep(for: progressInterval)
        return nil
    }

    /// Reads every byte and handles any damage; throws `RPCFailure`.
    func verifyCopy(
        _ job: JobID,
        _ generation: CheckpointGeneration,
        _ progress: CheckProgress
    ) async throws -> CopyCheck {
        let result: ImageVerification
        do {
            // The rate of 1 TiB/s is never reached. It is set because any rate limit makes the store use a single
            // thread, so that the check does not slow jobs down.
            result = try await checkpointStore.findDamage(job: job, generation: generation, bytesPerSecond: 1 << 40) {
                read in
                progress.withLock { if read.checkedBytes > $0.checkedBytes { $0 = read } }
            }
        } catch CopyProblem.notFound(let reason) {
            throw RPCFailure(.notFound, reason)
        } catch let problem as CopyProblem {
            throw RPCFailure(.unavailable, problem.description)
        }
        var check = CopyCheck(progress: progress.withLock { $0 }, result: result)
        if let problem = result.problem {
            check.isReplaced = await actOnDamage(job, generation, reason: problem)
        } else {
            check.progress.checkedBytes = check.progress.totalBytes
        }
        return check
    }

    /// Asks a holder that has sent damaged data to verify its copy, without waiting for the result.
    nonisolated func requestCheck(_ holder: NodeID, _ job: JobID, _ generation: CheckpointGeneration) {
        Task(name: "copy.blame") { [link] in
            try? await link.checkCopy(job, generation, on: holder) { _ in }
        }
    }
}

/// The progress that a running check shares with its observers.
final class CheckProgress: Sendable {
    private let value = Mutex(VerificationProgress(checkedBytes: 0, totalBytes: 0))

    func withLock<Result>(_ body: (inout VerificationProgress) -> Result) -> Result { value.withLock { body(&$0) } }
}

/// A check that is under way.
struct RunningCheck: Sendable {
    let task: Task<CopyCheck, any Error>
    let progress: CheckProgress
}

extension CopyCheck {
    var wire: WireCopyCheckReply {
        .with { reply in
            reply.checkedBytes = progress.checkedBytes
            reply.totalBytes = progress.totalBytes
            guard let result else { return }
            reply.isDone = true
            reply.problem = result.problem ?? ""
            reply.damagedCount = UInt64(result.damagedCount)
            reply.isReplaced = isReplaced
            reply.damaged = result.damagedRegions.map { region in
                .with {
                    $0.file = region.file
                    $0.region = UInt64(region.region)
                    $0.offset = region.offset
                    $0.length = region.length
                }
            }
        }
    }

    init(_ wire: WireCopyCheckReply) {
        self.init(progress: VerificationProgress(checkedBytes: wire.checkedBytes, totalBytes: wire.totalBytes))
        guard wire.isDone else { return }
        result = ImageVerification(
            damagedRegions: wire.damaged.prefix(ImageVerification.listedRegionLimit).map {
                DamagedRegion(
                    file: $0.file,
                    region: Int(clamping: $0.region),
                    offset: $0.offset,
                    length: $0.length
                )
            },
            damagedCount: Int(clamping: wire.damagedCount),
            problem: wire.problem.isEmpty ? nil : wire.problem
        )
        isReplaced = wire.isReplaced
    }
}
