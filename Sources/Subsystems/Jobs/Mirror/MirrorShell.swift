import BatchSystem
import ClusterState
import JobModel
import LinuxSystem
import Waiting

/// Submits, polls and cancels one job in an external batch system, as the state machine ``MirrorCore`` decides.
@NodeActor struct MirrorShell {
    let key: ContainerKey
    let mirroring: Mirroring
    let now: @Sendable () -> Timestamp
    let intent: @NodeActor () async -> MirrorCore.Intent
    var timeLimit: Duration?
    /// Called with the batch job's status after a submission and after each query.
    var onProgress: @NodeActor (MirrorCore.Progress) async -> Void = { _ in }
    /// Called for a transient failure, and not again until a query has succeeded.
    let onProblem: @NodeActor (String) async -> Void

    /// The interval for copying the log and checking whether the job should still run.
    private static let period = Duration.seconds(1)
    private var folder: MirrorFolder { mirroring.folder(of: key) }
    private var token: String { "job:\(key)" }

    /// Runs until the batch job has ended, and returns the final journal.
    func run(from journal: MirrorCore.Journal) async -> MirrorCore.Journal {
        var core = MirrorCore(journal, now: now())
        var lastIntent = MirrorCore.Intent?.none
        var lastListing = Timestamp?.none
        var isFailureReported = false
        while core.journal.end == nil {
            let currentIntent = await intent()
            let previousJournal = core.journal
            var failures: [String] = []
            if currentIntent != lastIntent {
                lastIntent = currentIntent
                failures = await perform(core.receive(currentIntent, now: now()), in: &core)
            } else {
                do {
                    let listing = try await mirroring.queue.listing()
                    if listing.startedAt != lastListing {
                        let markers = try await tryOnThread { [folder] in try folder.markers() }
                        lastListing = listing.startedAt
                        let effects = core.receive(
                            listing.jobs[token] ?? [],
                            listed: listing.startedAt,
                            markers,
                            await intent()
                        )
                        failures = await perform(effects, in: &core)
                        isFailureReported = isFailureReported && !failures.isEmpty
                    }
                } catch { failures = ["\(error)"] }
            }
            if let failure = failures.first, !isFailureReported {
                isFailureReported = true
                await onProblem(failure)
            }
            // Best effort: only the attempt count must be durable, and `submit` has stored it. The rest can mostly be
            // queried again.
            if core.journal != previousJournal {
                await bestEffort("store a mirrored job's journal", of: key) { try await store(core.journal) }
            }
            guard core.journal.end == nil else { break }
            if core.journal.progress?.started != nil { await copyLog(isLast: false) }
            if let currentProgress = core.journal.progress { await onProgress(currentProgress) }
            try? await Task.sleep(for: min(Self.period, max(.milliseconds(10), mirroring.queue.timeUntilNextQuery)))
        }
        await copyLog(isLast: true)
        return core.journal
    }

    /// Runs the effects, and returns their transient failures.
    private func perform(_ effects: [MirrorCore.Effect], in core: inout MirrorCore) async -> [String] {
        var failures: [String] = []
        for effect in effects {
            switch effect {
            case .submit:
                let answer = await submit(after: core.journal)
                core.receive(answer, now: now())
                if case .failure(let error) = answer, error.kind != .refused { failures.append(error.description) }
            case .cancel(let id):
                do { try await mirroring.commandLock.run { try await mirroring.queue.commands.cancel(id) } } catch {
                    failures.append("\(error)")
                }
            }
        }
        return failures
    }

    private func submit(after journal: MirrorCore.Journal) async -> Result<String, BatchError> {
        var request = BatchRequest(token: token, script: folder.wrapper, folder: folder.workingDirectory)
        request.output = folder.systemLog
        request.options = timeLimit.map { ["--time=\(Int(($0.inSeconds / 60).rounded(.up)))"] } ?? []
        do {
            return .success(
                try await mirroring.commandLock.run {
                    try await store(journal)
                    return try await mirroring.queue.commands.submit(request)
                }
            )
        } catch {
            return .failure(error as? BatchError ?? BatchError(.unavailable, "\(error)"))
        }
    }

    private func store(_ journal: MirrorCore.Journal) async throws {
        try await tryOnThread { [folder] in try folder.store(journal) }
    }

    private func copyLog(isLast: Bool) async {
        let log = mirroring.log(of: key)
        let time = now()
        // A failed copy is retried in the next period, so only a failure of the final copy is logged. The job's stored
        // output does not depend on this copy.
        guard isLast else { return await onThread { try? log.update(at: time, isLast: false) } }
        await bestEffort("copy a mirrored job's log", of: key) {
            try await tryOnThread { try log.update(at: time, isLast: true) }
        }
    }
}
