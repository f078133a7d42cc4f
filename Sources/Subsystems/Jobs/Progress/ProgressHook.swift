import ClusterState
import JobModel
import LinuxSystem
import ResourceSamples

/// Reads the progress of a job with the key `progress`, for as long as its container runs here.
///
/// Each reading has a thread of its own and nothing else waits for it, so a hung mount stops only this job's progress.
struct ProgressHook: JobHook {
    let host: (any ProgressHost)?

    private static let period = Duration.seconds(1)
    /// A slow reading is followed by a pause this many times as long, up to `longestPause`.
    private static let pauseFactor = 50
    private static let longestPause = Duration.seconds(10)
    /// The run times after which a running and an ended job are told that no progress was found.
    private static let silenceLimit = (running: Duration.seconds(300), ended: Duration.seconds(10))

    func update(_ record: JobRecord, in context: HookContext) {
        guard record.specification.reportsProgress, let host, context.container?.isProgressRead == false,
            let key = context.container?.key, let reader = ProgressReader(record)
        else { return }
        context.container?.isProgressRead = true
        Task(name: "job.progress") { await follow(key, with: reader, on: host, in: context) }
    }

    func exited(
        _ key: ContainerKey,
        with exit: ContainerExit,
        lastSample: CgroupSample?,
        in context: HookContext
    ) async -> [Command] {
        guard exit.isSuccess, context.container?.isProgressRead == true,
            context.container?.hasProgressWarning == false, let record = await context.newestState.job(key.job),
            let warning = silence(of: record, beyond: Self.silenceLimit.ended, in: context)
        else { return [] }
        return [.note(warning, of: key.job, at: context.now())]
    }

    private func follow(
        _ key: ContainerKey,
        with initialReader: ProgressReader,
        on host: any ProgressHost,
        in context: HookContext
    ) async {
        var reader = initialReader
        while context.container?.key == key, context.isRunning, !context.isAgentStopping {
            let duration: Duration
            (reader, duration) = await onThread { [previous = reader] in
                var next = previous
                let elapsed = ContinuousClock().measure { next.read(key, on: host) }
                return (next, elapsed)
            }
            await publish(reader, of: key, in: context)
            try? await Task.sleep(for: min(max(Self.period, duration * Self.pauseFactor), Self.longestPause))
        }
    }

    private func publish(_ reader: ProgressReader, of key: ContainerKey, in context: HookContext) async {
        guard let record = await context.newestState.job(key.job), context.container?.key == key, context.isRunning,
            record.incarnation == key.incarnation, record.incarnationStarted != nil
        else { return }
        if let fraction = reader.fraction { context.addProgress(fraction, to: record) }
        let warning =
            reader.problem.map(JobEvent.progressUnreadable)
            ?? silence(of: record, beyond: Self.silenceLimit.running, in: context)
        guard let warning, context.container?.hasProgressWarning == false else { return }
        context.container?.hasProgressWarning = true
        await context.note(warning)
    }

    private func silence(of record: JobRecord, beyond limit: Duration, in context: HookContext) -> JobEvent? {
        let runTime = record.incarnationStarted.map { context.now() - $0 } ?? .zero
        // Usually only one member of a gang prints the progress.
        guard runTime >= limit, record.role.hasOwnLifecycle, record.reportedProgress == nil,
            context.container?.progress == nil
        else { return nil }
        return .progressNotFound(in: runTime)
    }
}
