import ClusterState
import JobModel
import LinuxSystem
import ResourceSamples

/// Polls the progress of a job whose job file has the key `progress`, for as long as its container runs here.
///
/// Each poll runs on its own thread, and nothing else waits for it. A hung mount therefore stops only this job's
/// progress reports.
struct ProgressHook: JobHook {
    let host: (any ProgressHost)?

    private static let period = Duration.seconds(1)
    /// The delay after a slow poll lasts this many times as long as the poll did, up to `maximumDelay`.
    private static let delayFactor = 50
    private static let maximumDelay = Duration.seconds(10)
    /// The minimum run time before a warning that no progress was found, for a running job and for an ended job.
    private static let warningDelay = (running: Duration.seconds(300), ended: Duration.seconds(10))

    func applies(to record: JobRecord) -> Bool { record.specification.reportsProgress }

    func update(_ record: JobRecord, in context: RunContext) {
        guard let host, context.container?.isProgressRead == false,
            let key = context.container?.key, let reader = ProgressReader(record)
        else { return }
        context.container?.isProgressRead = true
        Task(name: "job.progress") { await follow(key, with: reader, on: host, in: context) }
    }

    func exited(
        _ key: ContainerKey,
        with exit: ContainerExit,
        lastSample: CgroupSample?,
        in context: RunContext
    ) async -> [Command] {
        guard exit.isSuccess, context.container?.isProgressRead == true,
            context.container?.hasProgressWarning == false, let record = await context.newestState.job(key.job),
            let warning = noProgressWarning(of: record, beyond: Self.warningDelay.ended, in: context)
        else { return [] }
        return [.recordEvent(warning, of: key.job, at: context.now())]
    }

    private func follow(
        _ key: ContainerKey,
        with initialReader: ProgressReader,
        on host: any ProgressHost,
        in context: RunContext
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
            try? await Task.sleep(for: min(max(Self.period, duration * Self.delayFactor), Self.maximumDelay))
        }
    }

    private func publish(_ reader: ProgressReader, of key: ContainerKey, in context: RunContext) async {
        guard let record = await context.newestState.job(key.job), context.container?.key == key, context.isRunning,
            record.incarnation == key.incarnation, record.incarnationStarted != nil
        else { return }
        if let fraction = reader.fraction { context.addProgress(fraction, to: record) }
        let warning =
            reader.problem.map(JobEvent.progressUnreadable)
            ?? noProgressWarning(of: record, beyond: Self.warningDelay.running, in: context)
        guard let warning, context.container?.hasProgressWarning == false else { return }
        context.container?.hasProgressWarning = true
        await context.recordEvent(warning)
    }

    private func noProgressWarning(of record: JobRecord, beyond limit: Duration, in context: RunContext) -> JobEvent? {
        let runTime = record.incarnationStarted.map { context.now() - $0 } ?? .zero
        // Usually only one member of a gang prints the progress.
        guard runTime >= limit, record.role.hasOwnLifecycle, record.progress.reported == nil,
            context.container?.progress == nil
        else { return nil }
        return .progressNotFound(in: runTime)
    }
}
